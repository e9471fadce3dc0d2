//! Limits on the memory that a client can use in a shard. Kafka bounds these only by the request size.

pub(crate) use thalweg_protocol::TOPIC_NAME_LENGTH_MAX;

/// Longest string that the record formats of `__consumer_offsets` can hold: an int16 length.
pub(crate) const STRING_LENGTH_MAX: usize = i16::MAX as usize;

/// Longest `group.instance.id`. Kafka's clients apply the limit for topic names.
pub(crate) const INSTANCE_ID_LENGTH_MAX: usize = TOPIC_NAME_LENGTH_MAX;

/// Longest prefix of a client id in a generated member id.
pub(crate) const MEMBER_ID_PREFIX_LENGTH_MAX: usize = 1024;

/// Assignment protocols that one member may offer.
pub(crate) const MEMBER_PROTOCOLS_MAX: usize = 64;

/// Total size of one member's protocol names and metadata. A larger member could not be stored anyway, because the
/// whole group's record must fit the topic's `max.message.bytes`.
pub(crate) const MEMBER_METADATA_SIZE_MAX_BYTES: usize = 4 * 1024 * 1024;

/// Entries of a list in a classic member's subscription. With more, the coordinator treats it as unreadable.
pub(crate) const SUBSCRIPTION_ENTRIES_MAX: usize = 100_000;

/// Members of one group, regardless of `group.max.size`. This bounds every loop over a group's members.
pub(crate) const GROUP_MEMBERS_MAX: usize = 10_000;

/// Members of one group that received a member id and have not rejoined with it (KIP-394).
pub(crate) const PENDING_MEMBERS_MAX: usize = 10_000;

/// Topics and subtopologies in one Streams topology, and the resulting tasks. The limits keep topology configuration
/// and task assignment from stalling a core.
pub(crate) const TOPOLOGY_NAMES_MAX: usize = 5_000;
pub(crate) const TASKS_MAX: i64 = 100_000;

/// Stored size of a topology description (KIP-1331). It fits a few thousand topology nodes.
pub(crate) const TOPOLOGY_DESCRIPTION_SIZE_MAX_BYTES: usize = 256 * 1024;

/// Groups of one shard.
pub(crate) const GROUPS_MAX: usize = 1_000_000;

/// Groups checked for expired offsets per tick. The rest follow on later ticks, so the core stays responsive.
#[cfg(not(test))]
pub(crate) const EXPIRY_GROUPS_PER_TICK_MAX: usize = 10_000;
#[cfg(test)]
pub(crate) const EXPIRY_GROUPS_PER_TICK_MAX: usize = 2;

/// Groups, members and offsets that one tick looks at for a fork. One group is never divided.
pub(crate) const FORK_ITEMS_PER_TICK_MAX: usize = if cfg!(test) { 3 } else { 10_000 };

/// Decompressed size of one `__consumer_offsets` batch during loading.
pub(crate) const LOAD_BATCH_SIZE_MAX_BYTES: usize = 256 * 1024 * 1024;

const _: () = {
    assert!(INSTANCE_ID_LENGTH_MAX < STRING_LENGTH_MAX);
    assert!(TOPIC_NAME_LENGTH_MAX < STRING_LENGTH_MAX);
    // A generated member id is the prefix, a dash and a UUID.
    assert!(MEMBER_ID_PREFIX_LENGTH_MAX + 37 < STRING_LENGTH_MAX);
};
