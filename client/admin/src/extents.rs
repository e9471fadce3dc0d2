//! The starts and ends of many topics' logs, and their offsets at points in time.

use std::collections::BTreeMap;

use thalweg_client::metadata::Topic;
use thalweg_client::offsets::{self, Moment, OffsetsByTopic, TopicOffsets};
use thalweg_client::{Brokers, Result};

pub struct Extents {
    starts: OffsetsByTopic,
    ends: OffsetsByTopic,
    /// By milliseconds since 1970.
    times: BTreeMap<i64, OffsetsByTopic>,
}

/// The offsets of one topic's partitions.
#[derive(Clone, Copy)]
pub struct Extent<'a> {
    pub starts: &'a TopicOffsets,
    /// The high watermarks.
    pub ends: &'a TopicOffsets,
    /// The first records at or after the time, if one was named.
    pub times: Option<&'a TopicOffsets>,
}

impl Extents {
    pub async fn look_up(brokers: &mut impl Brokers, topics: &[&Topic]) -> Self {
        let starts = offsets::of_topics(brokers, topics, Moment::Earliest).await;
        let ends = offsets::of_topics(brokers, topics, Moment::Latest { read_committed: false }).await;
        Self { starts, ends, times: BTreeMap::new() }
    }

    /// Looks up a time in each of these topics. Topics with the same time share their requests.
    pub async fn look_up_times(&mut self, brokers: &mut impl Brokers, wanted: &[(&Topic, i64)]) {
        let mut by_time = BTreeMap::<i64, Vec<&Topic>>::new();
        for &(topic, unix_ms) in wanted {
            by_time.entry(unix_ms).or_default().push(topic);
        }

        self.times.clear();
        for (unix_ms, topics) in by_time {
            let found = offsets::of_topics(brokers, &topics, Moment::Time { unix_ms, read_committed: false }).await;
            self.times.insert(unix_ms, found);
        }
    }

    /// Fails if one of the topic's leaders did not respond.
    ///
    /// # Panics
    /// If the time was not looked up.
    pub fn of(&self, topic: &str, unix_ms: Option<i64>) -> Result<Extent<'_>> {
        let starts = self.starts.of(topic)?;
        let ends = self.ends.of(topic)?;
        let times = unix_ms.and_then(|unix_ms| self.times.get(&unix_ms));
        assert_eq!(times.is_some(), unix_ms.is_some(), "the time was looked up");
        Ok(Extent { starts, ends, times: times.map(|times| times.of(topic)).transpose()? })
    }
}
