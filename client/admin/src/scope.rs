//! Partitions as an operator names them.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_client::Brokers;
use thalweg_client::metadata::{NamedTopics, Partition, Topic};
use thalweg_protocol::ErrorCode;

use crate::{Error, Result};

/// `TOPIC`, or `TOPIC:0,2`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    topic: String,
    /// `None`: all.
    partitions: Option<BTreeSet<i32>>,
}

impl Scope {
    pub fn whole(topic: &str) -> Self {
        Self { topic: topic.to_owned(), partitions: None }
    }

    pub fn one(topic: &str, partition: i32) -> Self {
        Self { topic: topic.to_owned(), partitions: Some(BTreeSet::from([partition])) }
    }

    /// The topic, with only the named partitions. Fails if one does not exist.
    pub async fn look_up(&self, brokers: &mut impl Brokers) -> Result<Topic> {
        let mut topic = topic(brokers, &self.topic).await?;
        check_partitions(&topic, self.partitions.iter().flatten())?;
        topic.partitions.retain(|it| self.partitions.as_ref().is_none_or(|named| named.contains(&it.index)));
        Ok(topic)
    }
}

/// One topic, or an error that lists the others.
pub async fn topic(brokers: &mut impl Brokers, name: &str) -> Result<Topic> {
    Topics::look_up(brokers, &[name]).await.get(name).cloned()
}

/// The topics of these names. The error of an unknown one lists the others.
pub struct Topics {
    named: NamedTopics,
    /// All topics, if one of the names is unknown.
    known: Vec<Topic>,
}

impl Topics {
    pub async fn look_up(brokers: &mut impl Brokers, names: &[&str]) -> Self {
        let named = brokers.topics_named(names).await;
        let has_unknown = names.iter().any(|name| named.get(name).is_err_and(|error| is_unknown(&error)));
        let known = if has_unknown { brokers.topics().await.unwrap_or_default() } else { Vec::new() };
        Self { named, known }
    }

    pub fn get(&self, name: &str) -> Result<&Topic> {
        self.named
            .get(name)
            .map_err(|error| if is_unknown(&error) { unknown_topic(name, &self.known) } else { error.into() })
    }

    /// The topics that exist, by name.
    pub fn found(&self) -> Vec<&Topic> {
        self.named.found()
    }
}

fn is_unknown(error: &thalweg_client::Error) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}

pub fn unknown_topic(name: &str, topics: &[Topic]) -> Error {
    Error::UnknownTopic { topic: name.to_owned(), known: topics.iter().map(|topic| topic.name.clone()).collect() }
}

/// Fails unless the topic has all these partitions.
pub fn check_partitions<'a>(topic: &Topic, wanted: impl IntoIterator<Item = &'a i32>) -> Result<()> {
    let is_missing = |index: &&i32| topic.partitions.iter().all(|partition| partition.index != **index);
    let Some(&partition) = wanted.into_iter().find(is_missing) else { return Ok(()) };
    Err(Error::UnknownPartition { topic: topic.name.clone(), partition, count: topic.partitions.len() })
}

/// The named partitions in the order of `topics`, or all without `scopes`. Fails if one does not exist.
pub fn select<'a>(topics: &'a [Topic], scopes: &[Scope]) -> Result<Vec<(&'a str, &'a Partition)>> {
    let (mut wanted, mut selected) = (merge(scopes), Vec::new());
    for topic in topics {
        let Some(listed) = (if scopes.is_empty() { Some(None) } else { wanted.remove(&topic.name) }) else { continue };
        check_partitions(topic, listed.iter().flatten())?;
        let partitions = topic.partitions.iter().filter(|it| listed.as_ref().is_none_or(|all| all.contains(&it.index)));
        selected.extend(partitions.map(|partition| (topic.name.as_str(), partition)));
    }
    wanted.keys().next().map_or(Ok(selected), |missing| Err(unknown_topic(missing, topics)))
}

pub fn parse(text: &str) -> Result<Scope, String> {
    let (topic, partitions) = match text.split_once(':') {
        None => (text, None),
        Some((topic, list)) => (topic, Some(list.split(',').map(index).collect::<Result<_, _>>()?)),
    };
    if topic.is_empty() {
        return Err("a topic is missing".to_owned());
    }
    Ok(Scope { topic: topic.to_owned(), partitions })
}

fn index(text: &str) -> Result<i32, String> {
    let index = text.trim().parse().ok().filter(|index: &i32| *index >= 0);
    index.ok_or_else(|| format!("`{text}` is not a partition; expected TOPIC or TOPIC:0,1"))
}

/// The partitions by topic. A topic that is named once without partitions has all of them.
pub fn merge(scopes: &[Scope]) -> BTreeMap<String, Option<BTreeSet<i32>>> {
    let mut merged: BTreeMap<String, Option<BTreeSet<i32>>> = BTreeMap::new();
    for scope in scopes {
        let partitions = merged.entry(scope.topic.clone()).or_insert_with(|| Some(BTreeSet::new()));
        *partitions = match (partitions.take(), &scope.partitions) {
            (Some(known), Some(more)) => Some(known.union(more).copied().collect()),
            _ => None,
        };
    }
    merged
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::{merge, parse};

    #[test]
    fn topics_with_and_without_partitions() {
        let scopes: Vec<_> = ["a:1,0", "b:2", "a:3", "b"].into_iter().map(|text| parse(text).unwrap()).collect();
        let merged = merge(&scopes);
        let expected = BTreeMap::from([("a".to_owned(), Some(BTreeSet::from([0, 1, 3]))), ("b".to_owned(), None)]);
        assert_eq!(merged, expected);
        for bad in ["", ":1", "a:", "a:x", "a:-1", "a:1,,2"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
