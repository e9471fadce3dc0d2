//! The client's side of Fetch: sessions (KIP-227), a reused response buffer, and records read in place.

mod fetcher;
mod legacy;
mod records;
mod session;

use thalweg_protocol::messages::TopicName;
use uuid::Uuid;

pub use self::fetcher::Fetcher;
pub use self::records::{Position, Reading, Visit, next_offset};
pub use self::session::Session;
use crate::metadata::Topic;
use crate::topic_name;

/// The first version with sessions.
const FETCH_FIRST: i16 = 7;
/// The last version with topic names. Later versions need the topic ids from the metadata.
const FETCH_NAMED_LAST: i16 = 12;
/// Later versions add fields for replicas only.
const FETCH_LAST: i16 = 17;

/// A topic's name and id. The version of a request decides which of them it has.
#[derive(Clone, Debug)]
pub struct FetchedTopic {
    pub name: TopicName,
    /// Nil if the broker knows none.
    pub id: Uuid,
}

impl From<&Topic> for FetchedTopic {
    fn from(topic: &Topic) -> Self {
        Self { name: topic_name(&topic.name), id: topic.id }
    }
}

/// The parameters of every Fetch request.
#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    pub wait_ms: i32,
    pub min_bytes: i32,
    pub max_bytes: i32,
    pub partition_max_bytes: i32,
    pub read_committed: bool,
}
