//! The variables of compose files, with the image's own file.

use std::fs;

use super::machine;
use crate::config::{BrokerTable, Config, Environment, Listener, Loaded};

const IMAGE: &str = include_str!("../../../../../packaging/container.properties");
const COMBINED: &str =
    "KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=C KAFKA_LISTENERS=PLAINTEXT://:1,C://:2";

/// A container's files.
struct Container(tempfile::TempDir);

impl Container {
    fn with(files: &[(&str, &str)]) -> Self {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Self(root)
    }

    /// Variables and overrides are `name=value` between spaces.
    fn start(&self, variables: &str, overrides: &str) -> Result<Loaded, String> {
        let pairs = variables.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        let environment =
            Environment::new(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())), self.0.path());
        let overrides: Vec<_> = overrides.split_whitespace().map(str::to_owned).collect();
        let file = IMAGE.replace("/var/lib/thalweg", self.0.path().join("data").to_str().unwrap());

        let loaded = Config::from_sources(BrokerTable::default(), "image", &file, &environment, &overrides, machine())
            .map_err(|error| error.to_string())?;
        match loaded.ignored.iter().find(|setting| setting.stops_fresh_node) {
            Some(refused) => Err(refused.warning.to_string()),
            None => Ok(loaded),
        }
    }
}

fn start(variables: &str) -> Result<Loaded, String> {
    Container::with(&[]).start(variables, "")
}

fn addresses(listeners: &[Listener]) -> String {
    listeners.iter().map(|listener| listener.address.to_string()).collect::<Vec<_>>().join(",")
}

#[test]
fn variables_beat_files_and_overrides_beat_variables() {
    let container =
        Container::with(&[("mnt/shared/config/server.properties", "node.id=7\nnum.partitions=2\nbroker.rack=file")]);
    let variables =
        "KAFKA_CFG_NUM_PARTITIONS=3 KAFKA_BROKER_RACK=variable KAFKA_LISTENER_NAME_A__B___C_SSL_CLIENT_AUTH=required";
    let config = container.start(variables, "broker.rack=override").unwrap().config;

    assert_eq!((config.node_id.0, config.num_partitions, config.broker_rack.as_deref()), (7, 3, Some("override")));
    assert_eq!(config.layers.text("listener.name.a_b-c.ssl.client.auth"), Some("required"));
}

#[test]
fn only_a_doubtful_variable_gets_a_warning() {
    let others = "KAFKA_PORT=tcp://a:1 KAFKA_PORT_9092_TCP=x KAFKA_SERVICE_HOST=a KAFKA_JMX_PORT=1 KAFKA_HEAP_OPTS=x";
    let warnings = start(&format!("{others} KAFKA_SUPER_USER=secret")).unwrap().warnings;
    let warnings: Vec<_> = warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        warnings,
        ["KAFKA_SUPER_USER: super.user is ignored: unknown key super.user: did you mean super.users?"]
    );
}

#[test]
fn listeners_follow_each_images_convention() {
    for (variables, overrides, bound, advertised) in [
        ("", "", "0.0.0.0:9092", "localhost:9092"),
        ("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1", "", "0.0.0.0:1", "a:1"),
        ("KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1", "", "0.0.0.0:9092", "a:1"),
        ("KAFKA_LISTENERS=PLAINTEXT://:1", "", "0.0.0.0:1", "tide.example:1"),
        ("", "advertised.listeners=PLAINTEXT://a:1", "0.0.0.0:9092", "a:1"),
        ("", "listeners=PLAINTEXT://:1", "0.0.0.0:1", "localhost:9092"),
    ] {
        let config = Container::with(&[]).start(variables, overrides).unwrap().config;
        assert_eq!([addresses(&config.listeners), addresses(&config.advertised_listeners)], [bound, advertised]);
    }
}

#[test]
fn the_images_registry_gives_way_to_two_security_protocols() {
    let two = "listeners=PLAINTEXT://:1,SASL_PLAINTEXT://:2 sasl.enabled.mechanisms=SCRAM-SHA-512";
    let has_registry = |more| {
        Container::with(&[])
            .start("", &format!("{two} {more}"))
            .map(|loaded| loaded.config.http.registry.address.is_some())
    };

    assert_eq!(has_registry(""), Ok(false));
    assert_eq!(has_registry("thalweg.registry.security.listener=PLAINTEXT"), Ok(true));
    assert!(has_registry("thalweg.registry.listener=:3").is_err());
}

#[test]
fn data_from_a_release_that_ignored_the_variables_stays_in_use() {
    let dir_of = |files| Container::with(files).start("KAFKA_LOG_DIRS=/no/logs", "").unwrap().config.log_dirs.remove(0);
    assert!(dir_of(&[]).ends_with("logs"));
    assert!(dir_of(&[("data/meta.properties", "")]).ends_with("data"));
}

/// A container with these mounts besides its root, each as `directory-on-the-host mount-point`. All are on one device.
///
/// Options and a file system may follow, as in `ro - tmpfs`.
fn with_mounts(mounts: &[&str]) -> Container {
    let container = Container::with(&[("proc/self/mountinfo", "")]);
    let default_dir = container.0.path().join("data");
    let lines = ["/ /"].iter().chain(mounts).map(|mount| {
        let usual = if mount.contains(" - ") { "" } else { " rw - ext4" };
        format!("1 1 8:1 {mount}{usual} /dev/sda1 rw\n")
    });
    let text = lines.collect::<String>().replace("DEFAULT", default_dir.to_str().unwrap());
    fs::write(container.0.path().join("proc/self/mountinfo"), text).unwrap();
    container
}

#[test]
fn a_volume_on_the_roots_own_device_takes_the_data() {
    let config = with_mounts(&["/host/kafka /var/lib/kafka/data"]).start("", "").unwrap().config;
    assert!(config.log_dirs[0].ends_with("var/lib/kafka/data"));
}

#[test]
fn a_lasting_volume_takes_the_data_unless_another_has_it() {
    let anonymous = |point: &str| format!("/var/lib/docker/volumes/{}/_data {point}", "0f".repeat(32));
    let (anonymous_own, anonymous_kafka) = (anonymous("DEFAULT"), anonymous("/var/lib/kafka/data"));
    let (named, tmpfs) = ("/named DEFAULT", "/ /var/lib/kafka/data rw - tmpfs");
    let (own, kafka, bitnami) = ("data", "var/lib/kafka/data", "bitnami/kafka/data");

    for (mounts, in_use, expected) in [
        ([named, anonymous_kafka.as_str()], None, own),
        ([named, tmpfs], None, own),
        ([named, "/host /var/lib/kafka ro - ext4"], None, own),
        ([named, "/host /var/lib/kafka"], None, kafka),
        ([tmpfs, "/host /bitnami"], None, bitnami),
        ([anonymous_own.as_str(), tmpfs], None, kafka),
        ([named, anonymous_kafka.as_str()], Some(kafka), kafka),
        ([anonymous_own.as_str(), "/host /var/lib/kafka"], Some(own), own),
        (["/host /var/lib/kafka", "/other /bitnami"], Some(bitnami), bitnami),
    ] {
        let container = with_mounts(&mounts);
        let root = container.0.path();
        if let Some(dir) = in_use {
            fs::create_dir_all(root.join(dir)).unwrap();
            fs::write(root.join(dir).join("meta.properties"), "").unwrap();
        }
        assert_eq!(container.start("", "").unwrap().config.log_dirs[0], root.join(expected), "{mounts:?}");
    }
}

#[test]
fn data_outside_a_volume_gets_a_warning() {
    let anonymous = format!("/var/lib/docker/volumes/{}/_data DEFAULT", "0f".repeat(32));
    for (mount, variables, warning) in [
        ("/var/lib/docker/volumes/data/_data DEFAULT", "", None),
        ("/host /mnt", "KAFKA_LOG_DIRS=/mnt/logs", None),
        ("/host /mnt", "", Some("on no volume")),
        ("/host DEFAULT", "KAFKA_LOG_DIRS=/tmp/logs", Some("on no volume")),
        ("/host DEFAULT", "KAFKA_THALWEG_WAL_DIR=/var/lib/wal", Some("/var/lib/wal on no volume")),
        ("/host /mnt", "KAFKA_LOG_DIRS=/mnt/logs KAFKA_THALWEG_WAL_DIR=/mnt/wal", None),
        (anonymous.as_str(), "", Some("on an anonymous volume")),
    ] {
        let warnings = with_mounts(&[mount]).start(variables, "").unwrap().warnings;
        match warning {
            Some(words) => assert!(warnings.iter().any(|found| found.problem.contains(words)), "{mount}: {warnings:?}"),
            None => assert!(warnings.is_empty(), "{mount}: {warnings:?}"),
        }
    }
}

#[test]
fn kafkas_controllers_become_the_founders() {
    for list in ["VOTERS=0@a:2,1@b:2,2@c:2", "BOOTSTRAP_SERVERS=a:2,b:2,c:2 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://b:1"]
    {
        let config = start(&format!("{COMBINED} KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_{list}")).unwrap().config;
        assert_eq!(config.layers.text("controller.quorum.bootstrap.servers"), Some("a:2,b:2,c:2"));
        assert_eq!(config.rpc_address().unwrap(), "b:2");
        assert!(config.rpc_listener.unwrap().is_wildcard());
    }
}

#[test]
fn a_topology_that_cannot_work_gets_the_lines_to_change() {
    start("KAFKA_ZOOKEEPER_CONNECT=z:1 KAFKA_BROKER_ID=1").unwrap();
    for variables in [
        "KAFKA_PROCESS_ROLES=controller",
        "KAFKA_PROCESS_ROLES=broker KAFKA_CONTROLLER_QUORUM_VOTERS=7@a:2",
        "KAFKA_PROCESS_ROLES=broker KAFKA_CONTROLLER_QUORUM_VOTERS=7@a:2,8@b:2",
        &format!("{COMBINED} KAFKA_CONTROLLER_QUORUM_VOTERS=7@a:2,8@b:2"),
        "KAFKA_ZOOKEEPER_CONNECT=z:1 KAFKA_BROKER_ID=2",
        "KAFKA_ZOOKEEPER_CONNECT=z:1 KAFKA_BROKER_ID=0",
        "KAFKA_ZOOKEEPER_CONNECT=z:1",
        "KAFKA_ZOOKEEPER_CONNECT=z:1 KAFKA_BROKER_ID=1 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3",
    ] {
        let message = start(variables).unwrap_err();
        assert!(message.contains("\n  KAFKA_PROCESS_ROLES: broker,controller\n"), "{variables}: {message}");
    }
}

#[test]
fn a_chosen_id_is_not_used_where_a_repeat_would_mix_two_clusters() {
    let id = |more| start(&format!("CLUSTER_ID=chosen {more}")).unwrap().config.founding_id().map(str::to_owned);
    assert_eq!(id("").as_deref(), Some("chosen"));
    assert_eq!(id("KAFKA_THALWEG_REMOTE_URL=file:///store"), None);
}

#[test]
fn users_and_passwords_come_from_where_kafkas_images_have_them() {
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let jaas = format!(
        "Client {{ {module} user_eve=\"x\"; }};\n// it's the broker's\nKafkaServer{{\n{module}\n user_ann=\"a}}//\\\"\"; }};"
    );
    let container = Container::with(&[("jaas.conf", &jaas), ("etc/kafka/secrets/word", "sesame\n")]);
    let sasl = "KAFKA_LISTENERS=SASL_PLAINTEXT://:1 KAFKA_SASL_ENABLED_MECHANISMS=PLAIN KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SASL_PLAINTEXT";

    for users in [
        "KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf",
        "KAFKA_CLIENT_USERS=ann KAFKA_CLIENT_PASSWORDS=a}//\"",
    ] {
        let config = container.start(&format!("{sasl} {users} KAFKA_SSL_KEY_CREDENTIALS=word"), "").unwrap().config;
        let known = &config.sasl.of(0).unwrap().users;
        assert!(known.knows("ann", "a}//\"") && !known.knows("eve", "x"), "{users}");
        assert_eq!(config.layers.text("ssl.key.password"), Some("sesame"));
    }
}

#[test]
fn no_variable_weakens_a_files_security_silently() {
    let file = "ssl.client.auth=none\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let container = Container::with(&[("mnt/shared/config/server.properties", file)]);

    let config = container.start("KAFKA_TLS_CLIENT_AUTH=required", "").unwrap().config;
    assert_eq!(config.layers.text("ssl.client.auth"), Some("required"));
    assert!(container.start("KAFKA_AUTHORIZER_CLASS_NAME=", "").unwrap_err().contains("is empty"));
}

#[test]
fn the_images_registry_gives_way_to_listeners_with_their_own_logins() {
    let two = "listeners=A://:1,B://:2 advertised.listeners=A://a:1,B://a:2 sasl.enabled.mechanisms=SCRAM-SHA-512 \
        listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT";
    let has_registry =
        |more| Container::with(&[]).start("", &format!("{two} {more}")).unwrap().config.http.registry.address.is_some();
    assert!(has_registry(""));
    assert!(!has_registry("listener.name.b.sasl.enabled.mechanisms=SCRAM-SHA-256"));
}

#[test]
fn a_variable_that_is_not_utf_8_is_refused() {
    let refusal = Container::with(&[]).start("KAFKA_BROKER_RACK=Z\u{fffd}rich", "").unwrap_err();
    assert!(refusal.starts_with("KAFKA_BROKER_RACK: the value is not UTF-8"), "{refusal}");
}
