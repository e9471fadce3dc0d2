//! Logins, denials, secrets and floods.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use thalweg_client::security::{Properties, Security};
use thalweg_client::{Connection, Connector, text, topic_name};
use thalweg_messages::audit::{Event, LOST, TOPIC};
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::{
    CreateAclsRequest, CreateDelegationTokenRequest, DeleteAclsRequest, ExpireDelegationTokenRequest, MetadataRequest,
};
use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Cluster, Options, Secured};

use super::changes::replacement;
use super::{PATIENCE, assert_has, connect, deletion, events, eventually, parse, run};

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn log_in(at: &str, file: &Path) -> thalweg_client::Result<Connection> {
    Connector::new("test", Security::read(&Properties::load(file)?)?).open(at, PATIENCE)
}

/// A literal ACL for any host; the numbers are Kafka's codes of resource type, operation and permission.
fn acl(principal: &str, name: &str, [resource_type, operation, permission]: [i8; 3]) -> CreateAclsRequest {
    let acl = AclCreation::default().with_resource_type(resource_type).with_resource_name(text(name));
    let acl = acl.with_principal(text(principal)).with_host(text("*")).with_resource_pattern_type(3);
    CreateAclsRequest::default().with_creations(vec![acl.with_operation(operation).with_permission_type(permission)])
}

#[test]
fn logins_denials_and_credentials_are_recorded_without_secrets() {
    let secured = Secured::new();
    let more = [AUTHORIZER, "super.users=User:admin", "delegation.token.secret.key=secret"].map(str::to_owned);
    let broker =
        Broker::start(Options::default().protocol("SASL_SSL").settings(&[&secured.settings[..], &more].concat()));
    let at = broker.bootstrap();
    let alice = secured.scram_login(at);
    let dir = Path::new(&alice).parent().unwrap();
    for user in ["admin", "alice"] {
        let wrong = fs::read_to_string(dir.join(user)).unwrap().replace("=secret", "=wrong-secret");
        assert!(log_in(at, &write(dir, "wrong", &wrong)).is_err());
    }
    log_in(at, alice.as_ref()).unwrap().call_in(&deletion("orders"), 5).unwrap();
    let mut admin = log_in(at, &dir.join("admin")).unwrap();
    let secrets = [("listener.name.sasl_ssl.ssl.key.password", "secret"), ("ssl.key.pasword", "secret")];
    admin.call(&replacement(4, "", &secrets)).unwrap();
    let token = admin.call(&CreateDelegationTokenRequest::default()).unwrap();
    admin.call(&ExpireDelegationTokenRequest::default().with_hmac(token.hmac).with_expiry_time_period_ms(-1)).unwrap();

    let read = format!("audit --json --command-config {alice}");
    assert!(run(at, &read).failed().contains("CLUSTER_AUTHORIZATION_FAILED"));
    admin.call(&acl("User:alice", "kafka-cluster", [4, 8, 3])).unwrap();
    assert!(run(at, &read).failed().contains("needs READ permission"));
    admin.call(&acl("User:alice", TOPIC, [2, 3, 3])).unwrap();
    let expected = [
        "login.sasl alice SASL_AUTHENTICATION_FAILED mechanism=SCRAM-SHA-512",
        "access.deny orders TOPIC_AUTHORIZATION_FAILED operation=DESCRIBE",
        "topic.delete orders TOPIC_AUTHORIZATION_FAILED",
    ];
    assert_has(&parse(&run(at, &format!("{read} --user alice --failed")).ok()), &expected);

    let any =
        DeleteAclsFilter::default().with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
    let any = any.with_resource_type_filter(1).with_operation(1).with_permission_type(1);
    admin.call(&DeleteAclsRequest::default().with_filters(vec![any])).unwrap();
    let all = events(at, &format!("--command-config {}", dir.join("admin").display()));
    let rule = "host=* operation=READ pattern=LITERAL permission=ALLOW principal=User:alice";
    let expected = [
        "login.sasl admin OK mechanism=PLAIN",
        "login.sasl admin SASL_AUTHENTICATION_FAILED mechanism=PLAIN",
        "login.sasl alice OK mechanism=SCRAM-SHA-512",
        "user.set alice OK mechanism=SCRAM-SHA-512",
        "config.replace <default> INVALID_REQUEST set:listener.name.sasl_ssl.ssl.key.password=[hidden] set:ssl.key.pasword=[hidden]",
        &format!("token.create {} OK owner=admin renewers=", token.token_id.as_str()),
        &format!("token.expire {} OK", token.token_id.as_str()),
        &format!("acl.create {TOPIC} OK {rule}"),
        &format!("acl.delete {TOPIC} OK {rule}"),
    ];
    assert_has(&all, &expected);
    assert!(!format!("{all:?}").contains("secret"), "{all:#?}");
}

#[test]
fn certificate_logins_are_recorded() {
    let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let stores = |identity: String, name: &str| {
        let (own, trusted) = (write(dir.path(), name, &identity), write(dir.path(), "ca", authority.pem()));
        let stores = [("key", own), ("trust", trusted)];
        stores
            .map(|(kind, path)| {
                [format!("ssl.{kind}store.type=PEM"), format!("ssl.{kind}store.location={}", path.display())]
            })
            .concat()
    };
    let login = |issuer: &Authority, name: &str| {
        let stores = stores(issuer.vouch_for(name).pem(), name).join("\n");
        format!(
            "--command-config {}",
            write(dir.path(), "login", &format!("security.protocol=SSL\n{stores}")).display()
        )
    };
    let mut settings = stores(authority.vouch_for("server").pem(), "server");
    settings.push("ssl.client.auth=required".to_owned());
    let broker = Broker::start(Options::default().protocol("SSL").settings(&settings));
    run(broker.bootstrap(), &format!("topic list {}", login(&Authority::new("other"), "eve"))).failed();
    let bob = login(&authority, "bob");
    eventually(|| !events(broker.bootstrap(), &format!("{bob} --action login.tls --failed")).is_empty());
    let logins = events(broker.bootstrap(), &format!("{bob} --action login.tls"));
    assert!(logins.iter().any(|login| login.result == "OK" && login.resource.contains("CN=bob")), "{logins:#?}");
}

/// Causes one denial for each name.
fn describe(client: &mut Connection, names: impl Iterator<Item = String>) {
    let topics = names.map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(&name))));
    client.call(&MetadataRequest::default().with_topics(Some(topics.collect()))).unwrap();
}

#[test]
fn a_flood_and_a_failing_drive_lose_no_change_and_count_the_rest() {
    const FLOOD: u64 = 2_500;
    let settings = [
        AUTHORIZER,
        "allow.everyone.if.no.acl.found=true",
        "thalweg.audit.file.bytes=1000000",
        "thalweg.audit.files.max=3",
    ];
    let mut nodes = Cluster::start_with::<1>(Options::default().cores(1), |_| settings.map(str::to_owned).to_vec());
    let (at, dir) = (&nodes.bootstrap(), nodes.get(1).data_dir().join("thalweg/audit"));
    let mut client = connect(at, "x".repeat(5_000).leak());
    let mut deny = acl("User:*", "no-", [2, 2, 2]);
    deny.creations[0].resource_pattern_type = 4;
    client.call(&deny).unwrap();
    let total = |events: Vec<Event>| events.iter().map(|event| event.count).sum::<u64>();
    assert_eq!(total(events(at, "--action acl")), 1);

    // Directories in the place of the newest files fail all writes.
    let obstacles = ["changes", "access"].map(|stream| dir.join(format!("{stream}-00000009.jsonl")));
    obstacles.iter().for_each(|path| fs::create_dir(path).unwrap());
    describe(&mut client, (0..FLOOD).map(|number| format!("no-{number}")));
    run(at, "topic create orders").ok();
    assert!(run(at, "audit").failed().contains("events may be missing"));
    obstacles.iter().for_each(|path| fs::remove_dir(path).unwrap());
    let (written, lost) =
        (total(events(at, "--action deny --limit 0")), total(events(at, &format!("--action {LOST}"))));
    assert!(lost > 0 && written + lost == FLOOD, "{written} written, {lost} lost");

    describe(&mut client, (0..FLOOD).map(|number| format!("no-more-{number}")));
    assert_eq!(total(events(at, "--topic orders")), 1);
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 1 + 3);
    assert!(!dir.join("access-00000001.jsonl").exists());

    // A line that a crash tore does not damage the next one.
    nodes.node(1).kill9();
    fs::File::options().append(true).open(dir.join("changes-00000001.jsonl")).unwrap().write_all(b"{\"ti").unwrap();
    nodes.node(1).restart();
    assert_eq!(total(events(at, "--action node.start")), 2);

    // Repeats are folded, and a clean stop writes their count.
    let mut client = connect(at, "retrying");
    (0..50).for_each(|_| describe(&mut client, std::iter::once("no-again".to_owned())));
    nodes.node(1).stop();
    let files: String =
        fs::read_dir(&dir).unwrap().map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    let repeats: Vec<Event> = files.lines().filter(|line| line.contains("no-again")).flat_map(parse).collect();
    assert!(repeats.len() < 25, "{repeats:#?}");
    assert_eq!(total(repeats), 50);
}
