//! The names that brokers and tools both need to protect a topic's records.

/// The schema registry's storage.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// The key under which requests, commands and cuts carry the pause of a topic's retention.
pub const RETENTION_PAUSED: &str = "thalweg.retention.paused";
/// The key under which they carry the cluster whose topic this is a copy of.
pub const MIRROR_ORIGIN: &str = "thalweg.mirror.origin";

/// The setting that keeps a topic from being deleted.
pub const DELETION_PROTECTION: &str = "thalweg.deletion.protection";

/// Whether a key stands for a mark in the topic's metadata. A list of the topic's settings that lacks it leaves it alone.
pub fn is_mark(key: &str) -> bool {
    matches!(key, RETENTION_PAUSED | MIRROR_ORIGIN)
}
