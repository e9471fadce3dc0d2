//! The listener of the schema registry, the decoders, and the validation of a topic's records. The registry's crate
//! declares its other settings.

use crate::config::schema::Check::{Any, AtLeast, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(crate) const KEYS: &[ConfigKey] = keys! {
    "thalweg.registry.listener": String = Unset, Any, High, ReadOnly, Used;
        "HTTP listener of the schema registry, as host:port. If unset, the node serves no registry, except that a \
         start without any settings serves it on 127.0.0.1:8081."
    "thalweg.registry.security.listener": String = Unset, Any, High, ReadOnly, Used;
        "Name of the Kafka listener whose TLS and users the registry shares. If unset, the first one; it must be set \
         if the listeners have different security protocols."
    "thalweg.registry.topic.replication.factor": Short = Is("3"), AtLeast(1), Medium, ReadOnly, Used;
        "Replication factor of `_schemas`. If unset, it is 1 until the cluster has three nodes."
    "thalweg.decoder.memory.bytes": Long = Unset, AtLeast(134_217_728), Low, ReadOnly, Used;
        "Memory limit for all decoders, the child processes that parse schemas and decode records. They share it \
         equally: four, and one more each for the HTTP proxy and for tables. Each gets at most 512 MiB. If unset, it is a quarter of \
         the available memory."
    "thalweg.decoder.time.ms": Long = Is("10000"), AtLeast(100), Low, ReadOnly, Used;
        "CPU time after which a decoder's job fails. A job is one schema, 1 MiB of a batch, or one fetch of a search."
};

const CONFLUENT: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const STRATEGIES: &[&str] = &[
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
    CONFLUENT,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];

/// [`SchemaRules`](crate::config::SchemaRules) reads them.
pub(crate) const TOPIC_KEYS: &[ConfigKey] = keys! {
    "confluent.key.schema.validation": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether each key must name a schema of its subject."
    "confluent.key.subject.name.strategy": String = Is(CONFLUENT), OneOf(STRATEGIES), Medium, ClusterWide, Used;
        "Subject of the keys: `TOPIC-key`, the record's full name, or `TOPIC-` and that name."
    "confluent.value.schema.validation": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether each value must name a schema of its subject."
    "confluent.value.subject.name.strategy": String = Is(CONFLUENT), OneOf(STRATEGIES), Medium, ClusterWide, Used;
        "Subject of the values: `TOPIC-value`, the record's full name, or `TOPIC-` and that name."
    "redpanda.key.schema.id.validation": Boolean = Is("false"), Any, Low, ClusterWide, Used;
        "Redpanda's name for `confluent.key.schema.validation`. Either turns the check on."
    "redpanda.key.subject.name.strategy": String = Is("TopicNameStrategy"), OneOf(STRATEGIES), Low, ClusterWide, Used;
        "Redpanda's name for `confluent.key.subject.name.strategy`, which wins if both are set."
    "redpanda.value.schema.id.validation": Boolean = Is("false"), Any, Low, ClusterWide, Used;
        "Redpanda's name for `confluent.value.schema.validation`. Either turns the check on."
    "redpanda.value.subject.name.strategy": String = Is("TopicNameStrategy"), OneOf(STRATEGIES), Low, ClusterWide, Used;
        "Redpanda's name for `confluent.value.subject.name.strategy`, which wins if both are set."
    "thalweg.key.payload.validation": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether each key must name a schema of its subject, and decode under it."
    "thalweg.value.payload.validation": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether each value must name a schema of its subject, and decode under it."
    "thalweg.validation.mode": String = Is("enforce"), OneOf(&["enforce", "report"]), Medium, ClusterWide, Used;
        "Whether an invalid batch is refused, or is stored and only reported."
};
