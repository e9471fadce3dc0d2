//! Users, ACLs, roles, quotas, tokens, certificates and profiles, on a broker that `thalweg cluster init` set up.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::support::{add_user, eventually, may_write, secured, utf16};

#[test]
fn rules_allow_what_they_name_and_nothing_else() {
    let (operator, _broker) = secured();
    let run = |line: &str| operator.run(line);
    let writable = || ["orders", "payments"].map(|topic| may_write(&operator, "alice", topic));
    add_user(&operator, "alice");
    run("acl grant alice --topic orders --produce --dry-run").ok();
    assert_eq!(writable(), [false, false]);
    run("acl grant alice --topic ord* --produce").ok();
    assert_eq!(writable(), [true, false]);
    assert_eq!(run("topic describe orders --profile alice --json").json()["topics"][0]["config"], json!(null));
    assert!(run("consume orders -e --profile alice").failed().contains("--consume"));
    run("acl grant User:alice --topic orders --group billing --consume").ok();
    assert_eq!(run("consume orders -e --group billing --profile alice").ok(), "x\n");
    assert_eq!(run("acl list alice --topic orders --json").json()["rules"].as_array().unwrap().len(), 2);

    assert!(run("acl deny alice --topic ord.* --produce --dry-run").stderr.contains("does not deny topic `orders`"));
    run("acl deny * --topic * --produce --host 127.0.0.1").ok();
    assert_eq!(writable(), [false, false]);
    assert!(run("acl revoke * --all").failed().contains("--denials"));
    run("acl revoke * --all --denials").ok();
    assert_eq!(writable(), [true, false]);
    assert!(run("acl revoke alice --topic orders --produce").failed().contains("nothing was revoked"));
    run("acl revoke alice --topic ord* --produce").ok();
    assert_eq!(writable(), [false, false]);
    run("consume orders -e --profile alice").ok();

    for (line, says) in [
        ("acl grant alice --topic orders", "--topic orders --produce"),
        ("acl grant alice --topic orders --group billing --produce", "applies to group billing"),
        ("acl grant alice --topic orders --operation read,cluster-action", "`cluster-action` applies to none"),
        ("acl grant alice --topic orders --produce --host laptop", "IP address"),
        ("acl revoke alice", "--all"),
    ] {
        assert!(run(line).refused().contains(says), "{line}");
    }
}

#[test]
fn members_follow_their_roles() {
    let (operator, _broker) = secured();
    let run = |line: &str| operator.run(line);
    let writable = || ["orders", "payments"].map(|topic| may_write(&operator, "alice", topic));
    add_user(&operator, "alice");
    run("role grant shop --topic orders --produce").ok();
    run("role grant clerk --topic orders --produce").ok();
    assert!(run("role assign shpo alice").failed().contains("did you mean `shop`"));
    assert_eq!(writable(), [false, false]);
    run("role assign shop alice bob").ok();
    run("role assign clerk alice").ok();
    run("role grant shop --topic payments --produce").ok();
    assert_eq!(writable(), [true, true]);
    assert_eq!(run("role list --json").json()["roles"][1]["members"], json!(["User:alice", "User:bob"]));
    assert_eq!(run("acl list alice --json").json()["rules"][0]["roles"], json!(["clerk", "shop"]));
    assert!(run("acl revoke alice --topic payments").failed().contains("thalweg role unassign shop"));
    assert!(run("acl revoke Role:shop --all").failed().contains("these rules record a role"));

    run("role unassign shop alice").ok();
    assert_eq!(writable(), [true, false]);
    run("role revoke clerk --topic orders").ok();
    assert_eq!(writable(), [false, false]);
    run("role delete shop").ok();
    run("role delete clerk").ok();
    assert_eq!(run("role list --json").json(), json!({"roles": []}));
    assert_eq!(run("acl list --json").json(), json!({"rules": []}));
}

#[test]
fn a_quota_throttles_its_user() {
    let (operator, broker) = secured();
    let run = |line: &str| operator.run(line);
    add_user(&operator, "alice");
    run("acl grant alice --topic orders --produce").ok();
    run("quota set --user * --request-percent 500").ok();
    let set = run("quota set --user alice --produce 1KiB --consume 1.5MB --json").json();
    let limits = json!({"producer_byte_rate": 1024.0, "consumer_byte_rate": 1_500_000.0});
    assert_eq!(set, json!({"quotas": [{"entity": {"user": "alice"}, "limits": limits}]}));
    operator.pipe("x".repeat(100_000), "produce orders --profile alice").ok();
    eventually(|| {
        let page = broker.admin_get("/metrics").unwrap().1;
        let is_throttled = |line: &str| {
            line.starts_with("thalweg_throttled_requests_total{")
                && line.contains("producer_byte_rate")
                && !line.ends_with(" 0")
        };
        page.lines().any(is_throttled).then_some(()).ok_or(page)
    });

    run("quota delete produce --user alice").ok();
    assert_eq!(
        run("quota list --user alice --json").json()["quotas"][0]["limits"],
        json!({"consumer_byte_rate": 1_500_000.0})
    );
    run("quota delete --user alice").ok();
    assert_eq!(
        run("quota list --json").json()["quotas"],
        json!([{"entity": {"user": null}, "limits": {"request_percentage": 500.0}}])
    );
    assert!(run("quota delete --user alice").failed().contains("thalweg quota list"));
    assert!(run("quota set --ip 127.0.0.1 --produce 1MB").refused().contains("cannot be used with"));
    assert!(run("quota set --produce 1MB").refused().contains("--user NAME"));
    assert!(run("quota set --user alice --produce fast").refused().contains("10MB"));
}

#[test]
fn a_token_has_its_owners_rights_until_it_is_revoked() {
    let (operator, _broker) = secured();
    let run = |line: &str| operator.run(line);
    add_user(&operator, "alice");
    run("acl grant alice --topic orders --produce").ok();
    let printed = run("token create --profile alice --lifetime 2h").ok();
    let profile = fs::read_to_string(operator.path(".config/thalweg/profiles/alice.properties")).unwrap();
    operator.save("job.properties", profile + &printed);
    run("profile create job --command-config job.properties").ok();
    assert_eq!(["orders", "payments"].map(|topic| may_write(&operator, "job", topic)), [true, false]);
    assert!(run("token create --profile job").failed().contains("not with a token"));

    let listed = &run("token list --profile alice --json").json()["tokens"][0];
    let id = listed["id"].as_str().unwrap();
    let renewed = run(&format!("token renew {id} --for 30m --profile alice --json")).json();
    assert!(renewed["expiry_ms"].as_i64() < listed["expiry_ms"].as_i64(), "{renewed} {listed}");
    run(&format!("token revoke {id} --profile alice")).ok();
    run("topic list --profile job").failed();
    assert!(run(&format!("token revoke {id}")).failed().contains("thalweg token list"));
}

#[test]
fn a_certificate_is_renewed_on_a_running_node() {
    let (operator, _broker) = secured();
    let run = |line: &str| operator.run(line);
    run("cert check").ok();
    let issued =
        run("cert issue thalweg-node --host 127.0.0.1 --host a.example --authority site --days 10 -o new.pem --json");
    assert_eq!(issued.json()["certificates"][0]["hosts"], json!(["127.0.0.1", "a.example"]));
    assert!(run("cert issue other --authority site -o new.pem").failed().contains("nothing is overwritten"));
    for secret in ["new.pem", "site/authority.key", "site/admin.properties", ".config/thalweg/profiles/site.properties"]
    {
        assert_eq!(operator.path(secret).metadata().unwrap().permissions().mode() & 0o077, 0, "{secret}");
    }
    let resave = |name: &str| operator.save(name, utf16(&fs::read_to_string(operator.path(name)).unwrap()));
    resave("new.pem");
    fs::rename(operator.path("new.pem"), operator.path("site/127.0.0.1/node.pem")).unwrap();
    eventually(|| Some(run("cert check")).filter(|it| it.stderr.contains("within 30 days")).ok_or("no warning".into()));
    resave("site/authority.pem");
    let admin = fs::read_to_string(operator.path(".config/thalweg/profiles/site.properties")).unwrap();
    operator
        .save("admin.properties", admin + "ssl.truststore.certificates=\nssl.truststore.location=site/authority.pem\n");
    run("profile create by-file --command-config admin.properties").ok();
    run("cert check --days 5 --profile by-file").ok();

    run("cert authority other").ok();
    run("profile create wary --from site --tls-ca other/authority.pem").ok();
    assert!(run("topic list --profile wary").failed().contains("no TLS with"));
    fs::copy(operator.path("site/authority.key"), operator.path("other/authority.key")).unwrap();
    assert!(run("cert issue x --authority other -o x.pem").failed().contains("is not the key of"));
    assert!(run("cert show site/authority.key").failed().contains("no certificate"));
    assert!(run("cluster init site 127.0.0.1").failed().contains("exists already"));
}

#[test]
fn an_address_beats_the_current_profile_and_gets_none_of_its_secrets() {
    let (operator, secured) = secured();
    let plain = crate::support::broker();
    let run = |line: &str| operator.run(line);
    let address = |flags: &str| run(&format!("cluster info --json{flags}")).json()["brokers"][0]["address"].clone();
    assert_eq!(address(""), secured.bootstrap());
    assert_eq!(address(&format!(" -b {}", plain.bootstrap())), plain.bootstrap());
    run(&format!("profile create test -b {}", plain.bootstrap())).ok();
    assert_eq!([address(""), address(" --profile test")], [secured.bootstrap(), plain.bootstrap()]);
    let compared = run("config diff broker --with-profile test --json").json();
    let difference = json!({"key": "super.users", "values": ["User:admin;User:CN=thalweg-node", null]});
    assert!(compared["differences"].as_array().unwrap().contains(&difference), "{compared}");
    run("profile use test").ok();
    assert_eq!(address(""), plain.bootstrap());
    assert!(run("profile list").ok().contains("test*"));
    assert!(run("topic list --profile tset").refused().contains("did you mean `test`"));
    assert!(run("profile create ../x -b a").refused().contains("letter or digit"));
    run("profile delete test").ok();
    assert_eq!(run("profile list --json").json()["profiles"][0]["current"], false);
}

/// Apache Kafka 4.3.1 wrote the dump, after a change of alice's password and the deletion of carol.
#[test]
fn users_of_kafka_keep_their_passwords() {
    let (operator, _broker) = secured();
    let dump = include_str!("testdata/kafka-users.txt");
    let import = |options: &str| operator.pipe(dump, format!("user import - {options}").trim());
    let logs_in = |password: &str| {
        operator.pipe(password, "profile create alice --from site --user alice --replace");
        let listed = operator.run("topic list --profile alice").code == Some(0);
        operator.run("profile delete alice");
        listed
    };
    operator.pipe("local-secret", "user create alice --mechanism SCRAM-SHA-256,SCRAM-SHA-512").ok();
    assert!(import("").failed().contains("--replace"));
    assert!(import("--replace --dry-run").ok().contains("would import 2 users"));
    assert!(import("--if-not-exists").ok().contains("imported 1 user"));
    assert_eq!(["local-secret", "alice-secret"].map(logs_in), [true, false]);

    assert!(import("--replace").ok().contains("imported 1 user"));
    assert_eq!(["local-secret", "alice-old", "alice-secret"].map(logs_in), [false, false, true]);
    assert!(import("").ok().contains("imported 0 users"));
    let listed = operator.run("user list --json").json();
    let expected = [
        json!({"name": "alice", "mechanisms": ["SCRAM-SHA-512"]}),
        json!({"name": "bob \"b\", é", "mechanisms": ["SCRAM-SHA-256", "SCRAM-SHA-512"]}),
    ];
    assert_eq!(listed["users"], json!(expected));
}

#[test]
fn emptying_the_quarantine_reports_and_audits_the_deletions_beside_a_denial() {
    let (operator, broker) = secured();
    let run = |line: &str| operator.run(line);
    let entries = ["orders-0", "payments-0"].map(|name| broker.data_dir().join("quarantine/1").join(name));
    for entry in &entries {
        fs::create_dir_all(entry).unwrap();
        fs::write(entry.join("00000000000000000000.log"), []).unwrap();
    }
    add_user(&operator, "alice");
    run("acl grant alice --cluster --operation alter,describe").ok();
    run("acl grant alice --topic payments --operation delete").ok();

    let emptied = run("quarantine empty --all --execute --accept removed-records --profile alice");
    assert!(emptied.failed().contains("orders-0") && emptied.failed().contains("1 of 2"), "{emptied}");
    assert!(emptied.text().contains("payments-0") && !emptied.text().contains("orders-0"), "{emptied}");
    assert_eq!(entries.map(|entry| entry.exists()), [true, false]);
    eventually(|| {
        let events = run("audit --action quarantine.delete");
        if events.text().contains("User:alice") { Ok(()) } else { Err(events.to_string()) }
    });

    fs::create_dir_all(broker.data_dir().join("thalweg/returned-0.lost")).unwrap();
    assert!(run("quarantine empty --topic orders").ok().contains("leaves out the kept write-ahead logs (1)"));
}

#[test]
fn the_right_to_create_a_topic_is_enough_to_create_it() {
    let (operator, _broker) = secured();
    add_user(&operator, "maker");
    operator.run("acl grant maker --topic made --operation create").ok();
    operator.run("topic create made --profile maker").ok();
}
