//! A consumer's topics, and their changes: added partitions, new topics that match, and deletions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::metadata_response::MetadataResponseTopic;

use super::{Cursor, Notice, Origin, PartitionKey, Reader, Selection, Start};
use crate::error::unless_retriable;
use crate::fetch::FetchedTopic;
use crate::metadata::Topic;
use crate::{Brokers, Error, Result, check};

pub(super) struct Topics {
    /// A topic's number is its index here. Topics are only appended.
    pub(super) all: Arc<[FetchedTopic]>,
    selection: Selection,
    /// The time from which the metadata has lacked a topic.
    missing_since: BTreeMap<usize, Instant>,
    deleted: BTreeSet<usize>,
    last_refresh: Instant,
}

impl Topics {
    pub(super) fn new(selection: Selection) -> Self {
        let all = selection.topics.iter().map(FetchedTopic::from).collect();
        Self { all, selection, missing_since: BTreeMap::new(), deleted: BTreeSet::new(), last_refresh: Instant::now() }
    }

    /// The selected partitions at the start.
    pub(super) fn first_keys(&self) -> Vec<PartitionKey> {
        self.selection.topics.iter().enumerate().flat_map(|(number, topic)| self.keys(number, topic)).collect()
    }

    fn keys(&self, number: usize, topic: &Topic) -> impl Iterator<Item = PartitionKey> {
        let (only, indexes) = (&self.selection.partitions, topic.partitions.iter().map(|partition| partition.index));
        indexes.filter(|index| only.is_empty() || only.contains(index)).map(move |index| (number, index))
    }

    pub(super) fn number_of(&self, name: &str) -> Option<usize> {
        self.all.iter().rposition(|topic| topic.name.as_str() == name).filter(|number| !self.deleted.contains(number))
    }

    pub(super) fn origin(&self, (topic, partition): PartitionKey) -> Origin<'_> {
        Origin { topic: self.name(topic), partition }
    }

    fn name(&self, number: usize) -> &str {
        self.all.get(number).map_or("", |topic| topic.name.as_str())
    }

    /// Whether the metadata describes this topic, and not a later one of its name.
    fn is_same(&self, number: usize, found: &MetadataResponseTopic) -> bool {
        let has_other_id =
            |topic: &FetchedTopic| !topic.id.is_nil() && !found.topic_id.is_nil() && topic.id != found.topic_id;
        found.error_code != ErrorCode::UnknownTopicOrPartition.code() && !self.all.get(number).is_some_and(has_other_id)
    }
}

impl<C> Reader<C> {
    /// Adds new partitions and topics, from their beginning. In a group, the assignment adds the partitions.
    /// Returns whether there are new topics.
    pub(crate) async fn discover(&mut self, brokers: &mut impl Brokers) -> Result<bool> {
        let pattern = self.topics.selection.pattern.clone();
        let may_grow = !self.config.until.end && (!self.is_in_group || pattern.is_some());
        if !may_grow || self.topics.last_refresh.elapsed() < self.config.metadata_age_max {
            return Ok(false);
        }
        self.topics.last_refresh = Instant::now();
        let names: Vec<&str> = self.topics.all.iter().map(|topic| topic.name.as_str()).collect();
        let response = unless_retriable(brokers.metadata(pattern.is_none().then_some(&names)).await)?;
        let (count, mut added) = (self.topics.all.len(), Vec::new());
        for found in response.iter().flat_map(|response| &response.topics).filter(|found| found.error_code == 0) {
            let topic = Topic::from_metadata(found);
            let number = match self.topics.number_of(&topic.name) {
                Some(number) if self.topics.is_same(number, found) => number,
                None if pattern.as_ref().is_some_and(|matches| matches(&topic)) => {
                    added.push(FetchedTopic::from(&topic));
                    count + added.len() - 1
                }
                _ => continue,
            };
            for key in self.topics.keys(number, &topic).filter(|_| !self.is_in_group) {
                self.cursors.entry(key).or_insert_with(|| Cursor::new(Start::Beginning, &self.config));
            }
        }
        if !added.is_empty() {
            self.topics.all = self.topics.all.iter().cloned().chain(added).collect();
            // A fetch session has a fixed list of topics.
            self.drop_leaders();
        }
        Ok(self.topics.all.len() > count)
    }

    /// Returns the topics that can be described now.
    pub(super) async fn look_up_topics(
        &mut self,
        brokers: &mut impl Brokers,
        numbers: &BTreeSet<usize>,
    ) -> Result<Vec<(usize, Topic)>> {
        let names: Vec<&str> = numbers.iter().map(|number| self.topics.name(*number)).collect();
        let response = brokers.metadata(Some(&names)).await;
        self.is_disconnected = response.is_err();
        let mut topics = Vec::new();
        for found in unless_retriable(response)?.iter().flat_map(|response| &response.topics) {
            let topic = Topic::from_metadata(found);
            let Some(number) = self.topics.number_of(&topic.name) else { continue };
            if self.topics.is_same(number, found) {
                self.topics.missing_since.remove(&number);
                unless_retriable(check(&format!("cannot look up topic `{}`", topic.name), found.error_code))?;
                topics.push((number, topic));
            } else {
                self.note_missing(number, topic.name, brokers.timeout())?;
            }
        }
        Ok(topics)
    }

    /// A broker with stale metadata can lack a topic, so it counts as deleted only after the timeout. That is an error
    /// unless the pattern chose it.
    fn note_missing(&mut self, number: usize, topic: String, timeout: Duration) -> Result<()> {
        if self.topics.missing_since.entry(number).or_insert_with(Instant::now).elapsed() < timeout {
            return Ok(());
        }
        if self.topics.selection.pattern.is_none() {
            return Err(Error::TopicDeleted { topic });
        }
        self.topics.deleted.insert(number);
        self.cursors.retain(|(of, _), _| *of != number);
        self.notices.push(Notice::Deleted { topic });
        self.drop_leaders();
        Ok(())
    }
}
