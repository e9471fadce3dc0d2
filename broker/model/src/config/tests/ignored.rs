//! Settings about membership or identity that cannot be honoured.

use super::{config, layers, load, overrides};
use crate::config::alter::{BrokerTarget, replace_broker};
use crate::config::ignored_dynamic;

const COMBINED: &str = "process.roles=broker,controller controller.listener.names=C listeners=PLAINTEXT://:1,C://:2";
const CLUSTER: &str = "thalweg.rpc.listener=a:3 controller.quorum.bootstrap.servers=a:3,b:3";

/// Other lines, the line in question, and its fate on a fresh node.
const CASES: &[(&str, &str, &str)] = &[
    ("", "process.roles=broker", "refused"),
    (CLUSTER, "process.roles=broker", "fine"),
    (COMBINED, "controller.quorum.voters=1@kafka:2", "fine"),
    (COMBINED, "controller.quorum.voters=2@localhost:2", "refused"),
    (COMBINED, "controller.quorum.voters=localhost:2", "refused"),
    (CLUSTER, "controller.quorum.voters=1@a:3", "told"),
    (COMBINED, "controller.quorum.bootstrap.servers=localhost:2", "fine"),
    (COMBINED, "controller.quorum.bootstrap.servers=tide.example:2", "fine"),
    (COMBINED, "controller.quorum.bootstrap.servers=localhost:7", "refused"),
    (COMBINED, "controller.quorum.bootstrap.servers=other:2", "refused"),
    ("process.roles=broker,controller", "controller.quorum.bootstrap.servers=localhost:2", "fine"),
    ("", "controller.quorum.bootstrap.servers=localhost:2", "refused"),
    ("broker.id=1", "zookeeper.connect=z:2181", "told"),
    ("broker.id=2", "zookeeper.connect=z:2181", "refused"),
    ("", "zookeeper.connect=z:2181", "refused"),
    (CLUSTER, "zookeeper.connect=z:2181", "fine"),
    ("", "zookeeper.metadata.migration.enable=true", "refused"),
    ("", "broker.id.generation.enable=true", "told"),
    ("broker.id=0", "broker.id.generation.enable=true", "fine"),
    (CLUSTER, "broker.id.generation.enable=true", "refused"),
    ("", "inter.broker.listener.name=SSL", "fine"),
    (CLUSTER, "inter.broker.listener.name=PLAINTEXT", "fine"),
    (CLUSTER, "inter.broker.listener.name=SSL", "refused"),
    (CLUSTER, "controller.listener.names=SASL_PLAINTEXT", "refused"),
    ("", "principal.builder.class=org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", "fine"),
    ("", "principal.builder.class=", "fine"),
    ("", "principal.builder.class=x", "refused"),
    ("", "listener.name.PLAINTEXT.principal.builder.class=x", "refused"),
    (COMBINED, "listener.name.c.principal.builder.class=x", "fine"),
    ("", "listener.name.plaintext.ssl.engine.factory.class=x", "refused"),
    ("", "ssl.trustmanager.algorithm=Spiffe", "refused"),
    ("", "ssl.keymanager.algorithm=PKIX", "fine"),
    ("", "security.providers=x", "refused"),
    ("", "listener.name.plaintext.authorizer.class.name=x", "refused"),
    ("", "listener.name.misspelt.ssl.client.auth=required", "told"),
    ("", "listener.name.rpc.ssl.client.auth=required", "fine"),
    ("", "delegation.token.master.key=x", "told"),
];

#[test]
fn a_setting_about_membership_or_identity_is_never_just_ignored() {
    for (others, line, expected) in CASES {
        let loaded = load(&format!("{line} {others}").replace(' ', "\n")).unwrap();
        let fate = match loaded.ignored.as_slice() {
            [] => "fine",
            [ignored] if ignored.stops_fresh_node => "refused",
            [_] => "told",
            several => panic!("{line}: {several:?}"),
        };
        assert_eq!(fate, *expected, "{line} beside {others}");

        for ignored in &loaded.ignored {
            assert!(line.starts_with(&ignored.warning.key) && loaded.warnings.contains(&ignored.warning), "{line}");
        }
    }
}

#[test]
fn a_foreign_class_cannot_be_set_at_run_time_and_a_stored_one_is_told() {
    let entries = [("principal.builder.class".to_owned(), Some("x".to_owned()))];
    let stored = "principal.builder.class=x";

    assert!(replace_broker(BrokerTarget::This, &overrides(""), &entries, &config("")).is_err());
    assert!(replace_broker(BrokerTarget::This, &overrides(stored), &entries, &config("")).is_ok());
    assert_eq!(ignored_dynamic(&layers("", "", stored)).len(), 1);
}

#[test]
fn the_host_check_knows_the_default_size_of_the_logs() {
    assert_eq!(config("").wal_file_bytes, thalweg_host::WalDrive::FILE_BYTES);
    assert_eq!(config("").wal_files_max as u64, thalweg_host::WalDrive::FILES_MAX);
}
