//! The proxy's limits. `docs/applications/http.md` states those that a client can meet.

use std::time::Duration;

/// A request with records, or one record of a stream or of a poll.
pub(crate) const RECORDS_BODY_BYTES_MAX: usize = 16 << 20;
/// Any other request.
pub(crate) const BODY_BYTES_MAX: usize = 1 << 20;
/// The elements and members in its JSON.
pub(crate) const BODY_VALUES_MAX: usize = 100_000;
/// The records of a request, and the headers of a record.
pub(crate) const LIST_ITEMS_MAX: usize = 50_000;
/// A response with metadata or with a group's offsets.
pub(crate) const LISTING_BYTES_MAX: usize = 32 << 20;
pub(crate) const NAME_BYTES_MAX: usize = 512;

/// Elections and reconnections are waited out for this long. Load balancers often give up after 30 seconds.
pub(crate) const RETRYING_TIME_MAX: Duration = Duration::from_secs(25);
/// For one response of a node. It leaves time for another leader.
pub(crate) const NODE_TIMEOUT: Duration = Duration::from_secs(8);
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// A node learns of a topic shortly after the one that has created it.
pub(crate) const UNKNOWN_TOPIC_PATIENCE: Duration = Duration::from_millis(500);

/// The keys, values and headers of one poll. A larger record comes alone.
pub(crate) const PAGE_BYTES_MAX: usize = 1 << 20;
pub(crate) const PAGE_RECORDS_MAX: usize = 5000;
pub(crate) const POLL_TIME_MAX: Duration = Duration::from_secs(60);
/// The partitions or the topics of one instance.
pub(crate) const INSTANCE_PARTITIONS_MAX: usize = 10_000;
/// The offsets in one request to a coordinator. Each can have kilobytes of metadata, for which no budget pays.
pub(crate) const OFFSETS_AT_ONCE: usize = 500;
/// An event's id has an offset for each.
pub(crate) const STREAM_PARTITIONS_MAX: usize = 1000;

/// Reads of metadata, settings, groups and ACLs that run at once. As many changes run beside them.
pub(crate) const CLUSTER_CALLS_MAX: usize = 8;
pub(crate) const TENDING_INTERVAL: Duration = Duration::from_secs(1);
