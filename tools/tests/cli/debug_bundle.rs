//! `thalweg debug bundle`

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::thread;

use flate2::read::GzDecoder;
use serde_json::{Value, json};
use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::support::thalweg;

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
/// A part of every secret in these tests.
const CANARY: &str = "c4n4ry";

/// The files of a bundle, by their path below its top folder.
fn unpack(path: &Path) -> BTreeMap<String, String> {
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(path).unwrap()));
    let files = archive.entries().unwrap().map(Result::unwrap).map(|entry| {
        let name = entry.path().unwrap().to_str().unwrap().split_once('/').unwrap().1.to_owned();
        (name, io::read_to_string(entry).unwrap())
    });
    files.collect()
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn a_bundle_describes_live_nodes_and_notes_a_dead_one() {
    let dir = tempfile::tempdir().unwrap();
    let secret = write(dir.path(), "rpc", &CANARY.repeat(8));
    let mut nodes = Cluster::start_with::<3>(Options::default().cores(1), |_| {
        vec![format!("thalweg.rpc.secret.file={}", secret.display())]
    });
    let at = nodes.bootstrap();
    thalweg(&at, &["topic", "create", "orders", "-p", "1", "-r", "3", "-c", "retention.ms=7654321"]).ok();
    nodes.node(3).kill9();
    thalweg(&at, &["produce", "orders", CANARY]).ok();

    let path = dir.path().join("bundle.tar.gz");
    let command = ["debug", "bundle", "--seconds", "2", "-o", path.to_str().unwrap()];
    let printed = thread::scope(|scope| {
        let bundling = scope.spawn(|| thalweg(&at, &command).ok());
        // The profile needs a busy core.
        while !bundling.is_finished() {
            thalweg(&at, &["config", "get", "broker", "1"]).ok();
        }
        bundling.join().unwrap()
    });
    assert!(printed.contains("missing node-3: "), "{printed}");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(thalweg(&at, &command).failed().contains("--output"), "an existing file is kept");

    let files = unpack(&path);
    assert!(files.values().all(|text| !text.contains(CANARY)));
    assert!(files["bundle.json"].contains("node-3: "));
    assert_eq!(parse(&files["cluster/health.json"])["nodes"], 3);
    assert_eq!(parse(&files["cluster/topic-settings.json"])["orders"], json!({ "retention.ms": "7654321" }));
    let profile = &files["node-1/cpu.folded"];
    let is_unwound =
        |line: &str| line.contains(";thalweg_reactor::executor::") && line.contains(";thalweg_server::net::");
    assert!(profile.lines().any(|line| line.starts_with("core-0;") && is_unwound(line)), "{profile}");
    for node in [1, 2] {
        let file =
            |name: &str| files.get(&format!("node-{node}/{name}")).unwrap_or_else(|| panic!("{name}: {printed}"));
        assert_eq!(parse(file("settings.json"))["node.id"]["value"], node.to_string());
        assert!(nodes.get(node).log().contains(file("thalwegd.log").lines().next().unwrap()));
        let replica = file("raft.jsonl").lines().map(parse).find(|replica| replica["topic"] == "orders").unwrap();
        assert_eq!(replica["voters"], json!([1, 2, 3]));
        let drive = &parse(file("drives.json"))[0];
        assert!(drive["free_bytes"].as_u64() > Some(0) && drive["mount"].is_string(), "{drive}");
        assert!(file("proc/self/limits").contains("Max open files"));
        assert!(file("metrics-3.prom").contains("thalweg_connections"));
    }
}

#[test]
fn a_bundle_needs_an_administrator_and_holds_no_secret() {
    let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let (trusted, key_store) =
        (write(dir.path(), "authority.pem", authority.pem()), authority.vouch_for("server").pem());
    let settings = [
        "node.id=1".to_owned(),
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.location={}", write(dir.path(), "server.pem", &key_store).display()),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!(
            "listener.name.sasl_ssl.plain.sasl.jaas.config={MODULE} user_admin=\"{CANARY}\" user_guest=\"{CANARY}\";"
        ),
        format!("delegation.token.secret.key={CANARY}"),
        format!("sasl.oauthbearer.client.credentials.client.secret={CANARY}"),
        format!("sasl.oauthbearer.token.endpoint.url=https://user:{CANARY}@provider.invalid/token?key={CANARY}"),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        "super.users=User:admin".to_owned(),
    ];
    let broker = Broker::start(Options::default().protocol("SASL_SSL").settings(&settings));
    let run = |user: &str, arguments: &[&str]| {
        let login = format!(
            "security.protocol=SASL_SSL\nssl.ca.location={}\nsasl.mechanism=PLAIN\nsasl.username={user}\nsasl.password={CANARY}\n",
            trusted.display()
        );
        let login = write(dir.path(), user, &login);
        thalweg(broker.bootstrap(), &[&["--command-config", login.to_str().unwrap()], arguments].concat())
    };
    let path = dir.path().join("bundle.tar.gz");
    let bundle = ["debug", "bundle", "--seconds", "1", "--json", "-o", path.to_str().unwrap()];
    let trace = ["log", "level", "set", "root", "trace"];
    run("admin", &trace).ok();
    for denied in [&bundle[..], &trace, &["log", "level"]] {
        assert!(run("guest", denied).failed().contains("CLUSTER_AUTHORIZATION_FAILED"), "{denied:?}");
    }
    assert!(!path.exists());
    run("guest", &["group", "delete", "g\nFORGED"]).failed();
    run("admin", &["config", "set", "broker", "1", &format!("listener.name.sasl_ssl.ssl.key.password={CANARY}")]).ok();

    let written = run("admin", &bundle).json();
    let files = unpack(&path);
    let key = key_store.lines().skip_while(|line| !line.contains("PRIVATE KEY")).nth(2).unwrap();
    for (name, text) in &files {
        assert_eq!(text.lines().find(|line| line.contains(CANARY) || line.contains(key)), None, "{name}");
    }
    let settings = parse(&files["node-1/settings.json"]);
    assert_eq!(settings["delegation.token.secret.key"]["source"], "STATIC_BROKER_CONFIG");
    assert_eq!(
        settings["sasl.oauthbearer.token.endpoint.url"]["value"],
        "https://REDACTED@provider.invalid/token?REDACTED"
    );
    let log = &files["node-1/thalwegd.log"];
    assert!(log.contains("g\\nFORGED") && !log.contains("\nFORGED"), "{log}");
    assert_eq!(written["notes"], json!([]));
}
