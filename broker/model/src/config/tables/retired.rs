//! Keys of older Kafka versions and of plug-ins, which existing files still contain. Kafka 4 only logs them.

use crate::config::schema::Use::{self, NoEffect};

const GONE: &str = "it does not exist in Kafka 4";
const ZOOKEEPER: &str = "there is no ZooKeeper";
const PLUGIN: &str = "it is a plug-in's setting, and Java classes cannot be loaded";
const LISTENERS: &str = "it was removed in Kafka 3; use listeners or advertised.listeners";
const DOWNCONVERSION: &str = "messages of format 0 and 1 are neither stored nor served, as in Kafka 4";

/// A name that ends in `.` matches every key with that prefix.
pub(in crate::config) const FOREIGN: &[(&str, Use)] = &[
    ("zookeeper.", NoEffect(ZOOKEEPER)),
    ("rsm.config.", NoEffect(PLUGIN)),
    ("rlmm.config.", NoEffect(PLUGIN)),
    ("config.providers.", NoEffect(PLUGIN)),
    ("confluent.", NoEffect("it is specific to Confluent Server")),
    ("log4j.", NoEffect("the environment variable THALWEG_LOG configures logging")),
    ("advertised.host.name", NoEffect(LISTENERS)),
    ("advertised.port", NoEffect(LISTENERS)),
    ("host.name", NoEffect(LISTENERS)),
    ("port", NoEffect(LISTENERS)),
    ("auto.include.jmx.reporter", NoEffect(GONE)),
    ("broker.id.generation.enable", NoEffect(GONE)),
    ("control.plane.listener.name", NoEffect(GONE)),
    ("controlled.shutdown.max.retries", NoEffect(GONE)),
    ("controlled.shutdown.retry.backoff.ms", NoEffect(GONE)),
    ("delegation.token.master.key", NoEffect(GONE)),
    ("eligible.leader.replicas.enable", NoEffect("it is a feature in Kafka 4, not a setting")),
    ("group.coordinator.new.enable", NoEffect(GONE)),
    ("inter.broker.protocol.version", NoEffect(GONE)),
    ("leader.imbalance.per.broker.percentage", NoEffect(GONE)),
    ("log.message.downconversion.enable", NoEffect(DOWNCONVERSION)),
    ("log.message.format.version", NoEffect(GONE)),
    ("log.message.timestamp.difference.max.ms", NoEffect(GONE)),
    ("offsets.commit.required.acks", NoEffect(GONE)),
    ("password.encoder.", NoEffect(GONE)),
    ("quota.consumer.default", NoEffect(GONE)),
    ("quota.producer.default", NoEffect(GONE)),
    ("reserved.broker.max.id", NoEffect(GONE)),
    (
        "sasl.oauthbearer.header.urlencode",
        NoEffect("only clients need it, because the broker never logs in to another service"),
    ),
    ("unstable.metadata.versions.enable", NoEffect(GONE)),
];

/// The effect of a key outside the tables; `None` if the key is unknown.
pub fn usage_of_foreign(key: &str) -> Option<Use> {
    let known = |name: &str| {
        if name.ends_with('.') { key.starts_with(name) } else { key == name }
    };
    FOREIGN.iter().find(|(name, _)| known(name)).map(|&(_, usage)| usage)
}
