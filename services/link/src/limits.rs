//! The limits and intervals of links. docs/sites/links.md lists those that operators meet.

use std::time::Duration;

pub(crate) const LINKS_MAX: usize = 32;
pub(crate) const NAME_BYTES_MAX: usize = 64;
pub(crate) const LOGIN_BYTES_MAX: usize = 512 << 10;

/// A node has a thread for copying for each so many cores. The cores store the batches.
pub(crate) const CORES_PER_THREAD: usize = 2;
/// The connections of a node to one broker of a source, each with one fetch in flight.
pub(crate) const FETCHERS_PER_BROKER: usize = 8;
pub(crate) const FETCH_WAIT: Duration = Duration::from_millis(250);
pub(crate) const FETCH_BYTES: usize = 1 << 20;
/// For a fetcher that is behind. A fetcher holds up to three responses: in flight, queued and uncommitted.
pub(crate) const LARGE_FETCH_BYTES: usize = 8 << 20;
pub(crate) const LARGE_FETCHES_MAX: usize = 8;
/// From this round trip on, a fetcher that keeps up sends a second fetch half-way through each.
pub(crate) const ECHO_ROUND_TRIP_MIN: Duration = Duration::from_millis(10);
pub(crate) const ECHO_BYTES_MAX: usize = 256 << 10;

/// A fetcher that waits for its bandwidth asks for the source's ends this often.
pub(crate) const PAUSED_LAG_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) const RETRY_MIN: Duration = Duration::from_millis(20);
pub(crate) const RETRY_MAX: Duration = Duration::from_secs(2);
/// Leaders are not in the metadata's log, so they are polled.
pub(crate) const SUPERVISION_INTERVAL: Duration = Duration::from_millis(100);
pub(crate) const SOURCE_LEADERS_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const DISCOVERY_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const SETTINGS_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const OFFSETS_INTERVAL: Duration = Duration::from_secs(1);
/// A cut takes the positions within another second.
pub(crate) const SHARES_INTERVAL: Duration = Duration::from_secs(4);
pub(crate) const FIRST_SHARES_PATIENCE: Duration = Duration::from_secs(2);
/// The offsets in this cluster are written again, because they may have expired or been deleted.
pub(crate) const OFFSETS_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// A link with a prefix commits unchanged offsets again, so that they do not expire.
pub(crate) const RENEWAL_INTERVAL_MAX: Duration = Duration::from_secs(3600);
pub(crate) const RENEWALS_PER_RETENTION: u32 = 4;
pub(crate) const FENCE_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const WATCH_INTERVAL: Duration = Duration::from_secs(3);
pub(crate) const SWITCH_INTERVAL: Duration = Duration::from_millis(25);
pub(crate) const DRAIN_INTERVAL: Duration = Duration::from_millis(250);
pub(crate) const GROUPS_IN_FLIGHT_MAX: usize = 16;
/// The groups whose positions share a request to their coordinator.
pub(crate) const GROUPS_PER_READ_MAX: usize = 100;

/// A failed cut has held transactions up, so the next one waits.
pub(crate) const CUT_RETRY: Duration = Duration::from_secs(3);
pub(crate) const PENDING_CUTS_MAX: usize = 16;
/// The offsets of transaction logs that a source reads for one cut of a link without trouble, and of each group
/// coordinator's log.
pub(crate) const ROUTINE_HISTORY_OFFSETS_MAX: u64 = 200_000;
pub(crate) const ROUTINE_CUT_AGE_MAX: Duration = Duration::from_secs(3);
pub(crate) const LAST_TIES_PATIENCE: Duration = Duration::from_secs(2);
pub(crate) const LAST_TIES_RETRIES: usize = 2;
/// Each settling is a command of the controller, so compaction follows the cuts only this often.
pub(crate) const SETTLE_INTERVAL: Duration = Duration::from_secs(30);

/// The other topics' cuts wait this long for a topic in trouble, as for an election.
pub(crate) const TROUBLE_PATIENCE: Duration = Duration::from_secs(3);
/// They wait longer for one that is only behind. It may have results of records that a group has read elsewhere.
pub(crate) const LAG_PATIENCE: Duration = Duration::from_secs(30);
/// A switch waits this long for a group or a leader, and then goes on without it.
pub(crate) const SWITCH_PATIENCE: Duration = Duration::from_secs(10);
/// A failover takes a source that has not answered by then for lost.
pub(crate) const LIVE_SOURCE_PATIENCE: Duration = Duration::from_secs(3);
/// A failover loses the source's last seconds. A mirror that was further behind by then needs consent.
pub(crate) const STALE_AGE_MIN: Duration = Duration::from_secs(60);
/// A promotion leaves its source writable while a mirror is further behind.
pub(crate) const FENCE_LAG_MAX: Duration = Duration::from_secs(30);
/// A promotion is cancelled after this time with an obstacle, so that its source takes writes again.
pub(crate) const OBSTACLE_PATIENCE: Duration = Duration::from_secs(30);
