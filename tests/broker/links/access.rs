//! The source's login, and what a link copies on request.

use std::path::Path;
use std::process::Command;

use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Options, Secured};

use super::commits::{commit_of, is_confirmed};
use super::site::transact;
use super::{becomes, eventually, numbers, one, one_with, options, three};
use crate::provider::{ISSUER, Provider, Signer};
use crate::share_member::create_group;

fn guarded() -> Options {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    options().property("authorizer.class.name", authorizer).property("super.users", "User:ANONYMOUS")
}

/// The files below `dir` that hold this text.
fn holders(dir: &Path, text: &str) -> String {
    let found = Command::new("grep").args(["-rlaF", text]).arg(dir).output().unwrap();
    String::from_utf8(found.stdout).unwrap()
}

#[test]
fn a_login_over_tls_works_on_every_node_and_is_stored_only_encrypted() {
    let secured = Secured::new();
    let (_source, east) = one_with(options().protocol("SASL_SSL").settings(&secured.settings));
    let login = secured.scram_login(&east.bootstrap);
    east.run(&format!("topic create orders -p 3 --command-config {login}"));
    let (mut cluster, west) = three();
    let create = format!("link create east --from {} --topics orders", east.bootstrap);
    west.refuses(&create, "--from-config");
    // This node learns the key from the others.
    cluster.node(3).kill9();
    eventually(|| west.try_run(&format!("{create} --from-config {login} -r 2")));
    cluster.node(3).restart();
    eventually(|| west.try_run("reassign start --topic orders --replicas 3"));
    let records = cluster.get(1).dir().join("records");
    std::fs::write(&records, numbers(0..5).join("\n")).unwrap();
    east.run(&format!("produce orders -p 0 --file {} --command-config {login}", records.display()));
    becomes(numbers(0..5), || west.read("orders", 0));

    let said = west.run("link status --json") + &west.says("audit", "link.create");
    assert!(!said.contains("secret") && !said.contains("alice"), "{said}");
    let (bundle, unpacked) = (cluster.get(1).dir().join("bundle.tar.gz"), thalweg_testkit::scratch_dir());
    west.run(&format!("debug bundle --seconds 1 -o {}", bundle.display()));
    assert!(Command::new("tar").arg("-xf").arg(bundle).current_dir(&unpacked).status().unwrap().success());
    assert_ne!(holders(unpacked.path(), "orders"), "");
    ["\"secret\"", "\"secret\\", "alice", "CERTIFICATE"]
        .iter()
        .for_each(|it| assert_eq!(holders(unpacked.path(), it), ""));
    for node in 1..=3 {
        cluster.node(node).stop();
        assert_ne!(holders(cluster.get(node).dir(), &east.bootstrap), "", "the search finds the link itself");
        ["secret\"", "alice", "CERTIFICATE"].iter().for_each(|it| assert_eq!(holders(cluster.get(node).dir(), it), ""));
    }
}

#[test]
fn a_source_whose_certificate_is_rejected_may_serve() {
    let (secured, renewed) = (Secured::new(), Secured::new());
    let (mut source, east) = one_with(options().protocol("SASL_SSL").settings(&secured.settings));
    let (_west, west) = one();
    let login = secured.scram_login(&east.bootstrap);
    east.run(&format!("topic create orders --command-config {login}"));
    west.run(&format!("link create east --from {} --topics orders --from-config {login}", east.bootstrap));
    west.await_cut();

    *source.options_mut() = options().protocol("SASL_SSL").settings(&renewed.settings);
    source.restart();
    west.refuses("link failover east --force", "it may serve, and does not tell: no TLS with");

    source.kill9();
    west.run("link failover east --force");
}

#[test]
fn without_cuts_no_position_returns_in_active_active() {
    let open = || one_with(guarded().property("super.users", "").property("allow.everyone.if.no.acl.found", true));
    let ((_east, east), (_west, west)) = (open(), open());
    for site in [&east, &west] {
        site.run("topic create orders");
        site.write("orders", &numbers(0..10));
        site.run("acl grant ANONYMOUS --cluster --operation all");
        site.run("acl deny ANONYMOUS --cluster --operation cluster-action");
    }
    for (site, name, other) in [(&east, "east", &west), (&west, "west", &east)] {
        other.run(&format!("link create {name} --from {} --topics .* --prefix {name}.", site.bootstrap));
    }
    east.commit("deleted", "orders", 9);
    becomes(Some(9), || west.committed("deleted", "east.orders"));
    east.run("group delete deleted");
    east.commit("later", "orders", 1);
    becomes(Some(1), || west.committed("later", "east.orders"));

    // The rounds that copy these would bring the deleted group back.
    for offset in [4, 5] {
        west.commit("other", "orders", offset);
        becomes(Some(offset), || east.committed("other", "west.orders"));
    }
    assert_eq!(east.committed("deleted", "orders"), None);
}

#[test]
fn without_cuts_commits_come_from_the_transaction_log_if_the_link_may_read_it() {
    let (_east, east) =
        one_with(guarded().property("super.users", "").property("allow.everyone.if.no.acl.found", true));
    let (_west, west) = one();
    east.run("topic create orders");
    east.run("acl grant ANONYMOUS --cluster --operation all");
    east.run("acl deny ANONYMOUS --cluster --operation cluster-action");
    east.run("acl deny ANONYMOUS --topic __transaction_state --operation read");
    transact(&east.transactional("sink"), &["orders"], "result", Some(true)).unwrap();
    let commit = commit_of(&east, "sink");

    west.mirror(&east);
    west.says("link status east", "may not read the source's topic `__transaction_state`");
    west.says("link promote east --dry-run", "transactional ids are not copied");

    east.run("acl revoke ANONYMOUS --topic __transaction_state --operation read --denials");
    west.says("txn list", "sink");
    assert!(is_confirmed(&west, &commit));
}

#[test]
fn rules_quotas_and_schemas_are_followed_on_request() {
    let ((source, east), (node, west)) = (one_with(guarded().with_registry()), one_with(guarded().with_registry()));
    let file = source.dir().join("schema.avsc");
    std::fs::write(&file, r#"{"type":"record","name":"Order","fields":[]}"#).unwrap();
    eventually(|| {
        east.try_run(&format!("schema create orders-value {} --registry http://{}", file.display(), source.registry()))
    });
    east.run("acl grant alice --topic orders --produce");
    east.run("quota set --user alice --produce 123kB");
    west.run("acl grant bob --topic orders --produce");
    west.run(&format!("link create east --from {} --topics .* --follow rules,quotas,schemas", east.bootstrap));
    west.says("acl list", "alice");
    west.says("quota list", "alice");
    west.says(&format!("schema list --registry http://{}", node.registry()), "orders-value");
    let create = |subject, broker: &Broker| {
        format!("schema create {subject} {} --registry http://{}", file.display(), broker.registry())
    };
    west.run(&create("orders-value", &node));
    west.refuses(&create("later-value", &node), "`thalweg link promote east --topics _schemas`");
    west.run("link promote east --topics _schemas --quiet 0s");
    eventually(|| west.try_run(&create("later-value", &node)));
    east.refuses(&create("later-value", &source), "has moved it to another cluster");
    east.run("acl revoke alice --topic orders --produce");
    becomes((false, true), || ["alice", "bob"].map(|user| west.run("acl list").contains(user)).into());
}

#[test]
fn links_need_rights() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let ((_east, east), (_west, west)) = (one(), one_with(options().property("authorizer.class.name", authorizer)));
    for line in
        ["status".to_owned(), "failover east".to_owned(), format!("create e --from {} --topics x", east.bootstrap)]
    {
        west.refuses(&format!("link {line}"), "AUTHORIZATION");
    }
}

#[test]
fn a_link_logs_in_with_oauths_client_credentials() {
    let provider = Provider::start(Signer::new("key"));
    let options = options()
        .protocol("SASL_PLAINTEXT")
        .property("sasl.enabled.mechanisms", "OAUTHBEARER")
        .property("sasl.oauthbearer.jwks.endpoint.url", provider.url("/keys"))
        .property("sasl.oauthbearer.expected.audience", "kafka")
        .property("sasl.oauthbearer.expected.issuer", ISSUER);
    let ((source, east), (_west, west)) = (one_with(options), one());

    let login = |name: &str, credentials: &str| {
        let (file, url) = (source.dir().join(name), provider.url("/token"));
        let common =
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url";
        std::fs::write(&file, format!("{common}={url}\n{credentials}\n")).unwrap();
        file.display().to_string()
    };
    let module = "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
    let java = login("java", &format!("{module} clientId='alice' clientSecret=\"secret\";"));
    let librdkafka = login("librdkafka", "sasl.oauthbearer.client.id=alice\nsasl.oauthbearer.client.secret=secret");

    eventually(|| east.try_run(&format!("topic create orders --command-config {librdkafka}")));
    east.run(&format!("produce orders one --command-config {librdkafka}"));
    west.run(&format!("link create east --from {} --topics orders --from-config {java}", east.bootstrap));
    becomes(vec!["one".to_owned()], || west.read("orders", 0));
}

#[test]
fn a_token_provider_is_reached_with_the_files_own_certificates() {
    let authority = Authority::new("company");
    let signers = [Signer::new("open"), Signer::new("mutual")];
    let keys = signers.each_ref().map(|signer| signer.published()["keys"][0].clone());
    let [open, mutual] = signers;
    let open = Provider::start_with_tls(open, &authority, false);
    let mutual = Provider::start_with_tls(mutual, &authority, true);

    let dir = thalweg_testkit::scratch_dir();
    let keys = write(dir.path(), "keys.json", &serde_json::json!({ "keys": keys }).to_string());
    let options = options()
        .protocol("SASL_PLAINTEXT")
        .property("sasl.enabled.mechanisms", "OAUTHBEARER")
        .property("sasl.oauthbearer.jwks.endpoint.url", format!("file:{}", keys.display()))
        .property("sasl.oauthbearer.expected.audience", "kafka")
        .property("sasl.oauthbearer.expected.issuer", ISSUER);
    let ((_source, east), (_west, west)) = (one_with(options), one());

    let login = |name: &str, provider: &Provider, lines: &str| {
        let common =
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url";
        write(dir.path(), name, &format!("{common}={}\n{lines}\n", provider.url("/token"))).display().to_string()
    };
    let trusted = write(dir.path(), "authority.pem", authority.pem());
    let identity = write(dir.path(), "alice.pem", &authority.vouch_for("alice").pem());
    let credentials = "sasl.oauthbearer.client.id=alice\nsasl.oauthbearer.client.secret=secret";
    let librdkafka = login("librdkafka", &open, &format!("{credentials}\nhttps.ca.location={}", trusted.display()));
    let module = format!(
        "sasl.jaas.config=a.OAuthBearerLoginModule required clientId=alice clientSecret=secret \
         ssl.truststore.location='{}' ssl.keystore.location='{}';",
        trusted.display(),
        identity.display()
    );
    let java = login("java", &mutual, &module);

    eventually(|| east.try_run(&format!("topic create librdkafka java --command-config {librdkafka}")));
    for (name, file) in [("librdkafka", &librdkafka), ("java", &java)] {
        east.run(&format!("produce {name} one --command-config {file}"));
        west.run(&format!("link create {name} --from {} --topics {name} --from-config {file}", east.bootstrap));
        becomes(vec!["one".to_owned()], || west.read(name, 0));
    }

    // The brokers' authority does not count for the provider.
    let stranger = login("stranger", &open, &format!("{credentials}\nssl.ca.location={}", trusted.display()));
    let said = east.try_run(&format!("topic list --timeout 1 --command-config {stranger}")).unwrap_err();
    assert!(said.contains("gets no token") && said.contains("ssl.ca.location has no effect"), "{said}");
}

#[test]
fn a_share_groups_refused_settings_are_named_and_cost_nothing_else() {
    let guarded = options()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true);
    let ((_east, east), (_west, west)) = (one_with(guarded), one());
    east.run("topic create orders other");
    east.write("orders", &numbers(0..5));
    create_group(&east.bootstrap, "queue", "orders");
    // The group's first rule ends all other rights on it.
    east.run("acl grant ANONYMOUS --topic other --group queue --consume");

    west.mirror(&east);
    west.says("link status", "the source does not describe those of `queue`");
    west.await_equal(&east, "orders", 0);
    west.refuses("link promote east", "share group `queue`: the source does not describe its settings");
    west.run("link promote east --quiet 0s --accept unknown-settings");
}

#[test]
fn offsets_that_a_group_of_another_kind_refuses_are_named_and_set_later() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..5));
    east.commit("jobs", "orders", 3);
    west.run("topic create own");
    west.run("group reset-offsets jobs --share --topic own --to-earliest --execute");

    west.mirror(&east);
    west.says("link status", "group `jobs`: a group of another kind has its name");
    west.refuses("link promote east --quiet 0s", "missing-offsets");
    let promoted = west.run("link promote east --quiet 0s --accept missing-offsets");
    assert!(promoted.contains("offsets that a switch has not set yet: group `jobs`"), "{promoted}");
    west.refuses("link delete east", "missing-offsets");

    west.run("group delete jobs");
    becomes(Some(3), || west.committed("jobs", "orders"));
    eventually(|| west.try_run("link delete east"));
}

#[test]
fn a_revocation_reaches_an_old_site_that_rejoins_without_a_failback() {
    let ((_east, east), (_west, west)) = (one_with(guarded()), one_with(guarded()));
    east.run("topic create orders");
    east.run("acl grant alice --topic orders --produce");
    west.run(&format!("link create east --from {} --topics .* --follow rules", east.bootstrap));
    west.says("acl list", "alice");
    west.await_cut();
    west.run("link failover east --rehearsal");
    west.run("acl revoke alice --topic orders --produce");

    east.run(&format!("link create east --from {} --topics .* --follow rules", west.bootstrap));
    east.run("link follow east");
    becomes(false, || east.run("acl list").contains("alice"));
}

#[test]
fn a_reset_that_one_group_refuses_prints_the_others() {
    let guarded = options()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true);
    let (_node, site) = one_with(guarded);
    site.run("topic create orders");
    site.write("orders", &numbers(0..5));
    site.commit("open", "orders", 1);
    site.commit("closed", "orders", 1);
    site.run("acl grant ANONYMOUS --group closed --operation describe");

    let line = "group reset-offsets closed open --topic orders --shift-by 2 --execute";
    site.refuses(line, "cannot reset group `closed`");
    assert_eq!(["closed", "open"].map(|group| site.committed(group, "orders")), [Some(1), Some(3)]);
    site.refuses(line, "the partitions in the output are reset");
}
