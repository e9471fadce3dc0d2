//! Consumers. `Reader` has the positions and fetch sessions, for the blocking [`Consumer`] and for the async one.
//!
//! A consumer keeps one Fetch request in flight per leader. Its memory is one response per leader and one decompressed
//! batch.

mod blocking;
mod cursor;
mod leader;
mod lookup;
mod reader;
mod routing;
mod topics;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub use self::blocking::Consumer;
pub use self::cursor::{Cursor, NoOffset};
pub(crate) use self::leader::Leader;
pub use self::lookup::{Lookups, Outcome};
pub(crate) use self::reader::{LeaderSession, Reader};
use crate::fetch::FetchLimits;
use crate::metadata::Topic;
use crate::{Error, wall_clock};

/// A partition: its topic's number, and its index.
pub type PartitionKey = (usize, i32);

/// Selects topics.
pub type Pattern = Arc<dyn Fn(&Topic) -> bool + Send + Sync>;

/// The partitions that a consumer reads.
#[derive(Default)]
pub struct Selection {
    pub topics: Vec<Topic>,
    /// The indexes to read in each topic, outside a group. Empty for all.
    pub partitions: Vec<i32>,
    /// Selects further topics when they are created.
    pub pattern: Option<Pattern>,
}

impl From<Topic> for Selection {
    fn from(topic: Topic) -> Self {
        Self { topics: vec![topic], ..Self::default() }
    }
}

/// The partition of a record.
#[derive(Clone, Copy, Debug)]
pub struct Origin<'a> {
    pub topic: &'a str,
    pub partition: i32,
}

impl fmt::Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A gap or a repetition in the records, after which the consumer continues.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Notice {
    #[error("{partition} has no offset {from} any more; continuing at {to}")]
    OutOfRange { partition: String, from: i64, to: i64 },
    #[error("the leader of {partition} lacks the records from offset {to} to before {from}; continuing at {to}")]
    Truncated { partition: String, from: i64, to: i64 },
    #[error("topic `{topic}` was deleted")]
    Deleted { topic: String },
}

/// The points at which each partition is finished. The first one that is reached counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Until {
    /// The high watermark in its first response. A reader of committed records waits for the transactions before it.
    pub end: bool,
    /// The first offset that is not read.
    pub offset: Option<i64>,
    /// Its first record at or after this time. Once the time has passed, also its end.
    pub unix_ms: Option<i64>,
}

impl Until {
    fn is_at_end_now(&self) -> bool {
        self.end || self.unix_ms.is_some_and(|time| time <= wall_clock().0)
    }
}

/// A position in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Start {
    Beginning,
    End,
    Offset(i64),
    /// This many offsets before the end, or the beginning of a shorter partition.
    Tail(i64),
    /// The first record at or after this time, in milliseconds since 1970, or else the end.
    Time(i64),
}

#[derive(Clone, Debug)]
pub struct Config {
    pub limits: FetchLimits,
    pub checks_crcs: bool,
    /// The position for a partition whose offset is out of range or was never committed. `None` makes both an error.
    pub reset: Option<Start>,
    /// Without `reset`: a partition whose next records were deleted continues at its beginning.
    pub skips_deleted: bool,
    pub until: Until,
    pub retry_backoff: Duration,
    /// The interval at which new partitions and topics are looked for.
    pub metadata_age_max: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            limits: FetchLimits {
                wait_ms: 500,
                min_bytes: 1,
                max_bytes: 50 << 20,
                partition_max_bytes: 1 << 20,
                read_committed: true,
            },
            checks_crcs: true,
            reset: None,
            skips_deleted: false,
            until: Until::default(),
            retry_backoff: Duration::from_millis(100),
            metadata_age_max: Duration::from_secs(300),
        }
    }
}

fn no_offset(origin: Origin<'_>) -> Error {
    Error::NoOffset { topic: origin.topic.to_owned(), partition: origin.partition }
}
