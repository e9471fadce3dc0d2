//! How far a client may fill a shard's memory. Kafka bounds these only by the size of a request.

/// Longest string that the record formats of `__consumer_offsets` can hold: an int16 length.
pub(crate) const STRING_LENGTH_MAX: usize = i16::MAX as usize;

/// Longest `group.instance.id`; Kafka's clients allow what a topic name may be.
pub(crate) const INSTANCE_ID_LENGTH_MAX: usize = 249;

/// Longest topic name, as Kafka's `Topic.MAX_NAME_LENGTH`.
pub(crate) const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// As much of a client id as goes into a generated member id.
pub(crate) const MEMBER_ID_PREFIX_LENGTH_MAX: usize = 1024;

/// Assignment protocols that one member may offer.
pub(crate) const MEMBER_PROTOCOLS_MAX: usize = 64;

/// Names and metadata of all protocols of one member. A member that needs more could not be stored anyway, as the
/// record of the whole group must fit `max.message.bytes` of the topic.
pub(crate) const MEMBER_METADATA_SIZE_MAX_BYTES: usize = 4 * 1024 * 1024;

/// Members of one group, however large `group.max.size` is; loops over the members of a group end here.
pub(crate) const GROUP_MEMBERS_MAX: usize = 10_000;

/// Members of one group that were given a member id and have not come back with it (KIP-394).
pub(crate) const PENDING_MEMBERS_MAX: usize = 10_000;

/// Topics and parts that one Streams application may name, and tasks that follow from them: what is worked out of them must not hold a core up.
pub(crate) const TOPOLOGY_NAMES_MAX: usize = 5_000;
pub(crate) const TASKS_MAX: i64 = 100_000;

/// What an application may say of the nodes of its topology (KIP-1331), as it is stored: some thousand nodes.
pub(crate) const TOPOLOGY_DESCRIPTION_SIZE_MAX_BYTES: usize = 256 * 1024;

/// Groups of one shard.
pub(crate) const GROUPS_MAX: usize = 1_000_000;

/// Groups that are looked at for expired offsets in one go; the rest follow a moment later, so that the core stays free.
#[cfg(not(test))]
pub(crate) const EXPIRY_GROUPS_PER_TICK_MAX: usize = 10_000;
#[cfg(test)]
pub(crate) const EXPIRY_GROUPS_PER_TICK_MAX: usize = 2;

/// Tombstones of one batch where the tombstones need not be written together.
pub(crate) const TOMBSTONES_PER_BATCH_MAX: usize = 1000;

/// Records of one batch of `__consumer_offsets` that are read at load, and their size once decompressed.
pub(crate) const LOAD_BATCH_SIZE_MAX_BYTES: usize = 256 * 1024 * 1024;

const _: () = {
    assert!(INSTANCE_ID_LENGTH_MAX < STRING_LENGTH_MAX);
    assert!(TOPIC_NAME_LENGTH_MAX < STRING_LENGTH_MAX);
    // A generated member id is the prefix, a dash and a UUID.
    assert!(MEMBER_ID_PREFIX_LENGTH_MAX + 37 < STRING_LENGTH_MAX);
};
