//! The setting that names a group's queue, and the headers that describe a dead letter (KIP-1191).

/// The group's setting that names its queue.
pub const QUEUE_SETTING: &str = "errors.deadletterqueue.topic.name";

const PREFIX: &str = "__dlq.errors.";

pub const TOPIC: &str = "__dlq.errors.topic";
pub const PARTITION: &str = "__dlq.errors.partition";
pub const OFFSET: &str = "__dlq.errors.offset";
pub const GROUP: &str = "__dlq.errors.group";
pub const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
pub const MESSAGE: &str = "__dlq.errors.message";
/// Thalweg's own, for the copy of a transaction's record that its group has read whether it was committed or not.
pub const ISOLATION: &str = "__dlq.errors.isolation";

/// The end of the name of the group whose offsets remember the letters that were sent back.
pub const MEMORY_SUFFIX: &str = ".retries";
/// The start of those offsets' metadata.
pub const MEMORY_TAG: &str = "retried";

/// Whether a header of this name describes a dead letter, and is none of the record's own.
pub fn is_description(name: &[u8]) -> bool {
    name.starts_with(PREFIX.as_bytes())
}
