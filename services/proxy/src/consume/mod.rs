//! The routes that deliver records: consumer instances, and server-sent events.
//!
//! **Invariant:** a partition has one position, and it moves only past records that go into a response. Commits take
//! these positions, so they never cover a record that was only fetched.

mod event_id;
mod event_writer;
pub(crate) mod events;
mod instance;
pub(crate) mod instances;
mod lane;
mod membership;
mod pages;
pub(crate) mod poll;
mod reader;
pub(crate) mod relay;
mod render;
pub(crate) mod requests;
mod routing;

use std::collections::BTreeMap;
use std::rc::Rc;

use thalweg_client::group::Partitions;

pub(crate) use self::instances::Instances;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    topic: Rc<str>,
    partition: i32,
}

/// The next offset to read in each partition.
type Positions = BTreeMap<Place, i64>;

impl Place {
    fn new(topic: &str, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

fn by_topic<'a>(places: impl IntoIterator<Item = &'a Place>) -> Partitions {
    let mut partitions = Partitions::new();
    for place in places {
        partitions.entry(place.topic.to_string()).or_default().push(place.partition);
    }
    partitions
}
