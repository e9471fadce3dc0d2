//! The client's side of Fetch: sessions (KIP-227), a reused response buffer, and records read in place.

mod fetcher;
mod legacy;
mod records;
mod session;

use thalweg_protocol::messages::{ApiKey, FetchRequest, TopicName};
use thalweg_protocol::{FetchView, Request as _};
use uuid::Uuid;

pub use self::fetcher::Fetcher;
pub use self::legacy::upgraded_from;
pub use self::records::{Position, Reading, Visit, next_offset};
pub use self::session::Session;
use crate::metadata::Topic;
use crate::{Error, Result, Versions, frame, topic_name};

/// The first version with sessions.
const FETCH_FIRST: i16 = 7;
/// The last version with topic names. Later versions need the topic ids from the metadata.
const FETCH_NAMED_LAST: i16 = 12;
/// Later versions add fields for replicas only.
const FETCH_LAST: i16 = 17;
/// A response can exceed `max_bytes`, because its first batch is always complete (KIP-74). Brokers accept requests of up
/// to 100 MiB by default.
const EXCESS_MAX_BYTES: usize = 100 << 20;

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

/// The Fetch version to use with a broker.
pub fn version(versions: &Versions, has_topic_ids: bool) -> Result<i16> {
    versions.pick(ApiKey::Fetch, FETCH_FIRST..=if has_topic_ids { FETCH_LAST } else { FETCH_NAMED_LAST })
}

pub(crate) fn response_size_max_bytes(max_bytes: i32) -> usize {
    usize::try_from(max_bytes).unwrap_or_default() + EXCESS_MAX_BYTES
}

/// The response in a frame without its size prefix. It must have this correlation id.
pub(crate) fn view(frame: &[u8], version: i16, correlation_id: i32) -> Result<FetchView<'_>> {
    let view = FetchView::parse(frame, version).map_err(|error| Error::decode(FetchRequest::KEY, error))?;
    frame::check_correlation(FetchRequest::KEY, correlation_id, view.correlation_id)?;
    Ok(view)
}
