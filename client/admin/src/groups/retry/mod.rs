//! Sends a share group's dead letters back to their topics, and remembers which were sent.
//!
//! The caller reads the queue and writes the records. A letter is remembered after its write, so a crash can repeat a
//! letter, but cannot hide one.

mod sent;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use thalweg_client::coordinator::{BACKOFF, Key, is_moving};
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_client::producer::partition_for_key;
use thalweg_client::{Brokers, To, check, check_with_message, text, topic_name};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::dead_letters::{self as header, QUEUE_SETTING};
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{DescribeConfigsRequest, GroupId, OffsetCommitRequest};

use self::sent::{METADATA_BYTES_MAX, SentOffsets};
use super::committed;
use crate::{Error, Result, nodes, scope, topic_settings};

/// Kafka's `ConfigResource.Type`.
const GROUP_RESOURCE: i8 = 32;
/// The last version in which a commit can name its own retention.
const COMMIT_VERSION: i16 = 4;
/// The memory must last as long as the queue's letters, which may be kept for good.
const RETENTION_MS: i64 = 100 * 365 * 86_400_000;

/// The record that a dead letter stands for, as its headers describe it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Origin {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub reason: String,
    /// It belongs to a transaction, and the group also reads aborted ones.
    pub may_be_aborted: bool,
}

/// A record of the queue that describes itself as a dead letter.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Letter {
    pub partition: i32,
    pub offset: i64,
    pub origin: Origin,
    /// It has a key or a value.
    pub has_copy: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Unsent,
    Sent,
    /// Its group copies no records, or the record was deleted or too large.
    NoCopy,
    /// The group does not read the topic that it names. Whoever may write to the queue can forge such a letter.
    ForeignTopic,
}

/// Some of a queue's letters: `PARTITION`, `PARTITION:OFFSET` or `PARTITION:FIRST-LAST`.
#[derive(Clone, Debug)]
pub struct Choice {
    pub partition: i32,
    pub offsets: Range<i64>,
}

/// A group's queue, and the letters that were sent from it.
pub struct Queue {
    group: String,
    pub topic: Topic,
    /// The number of partitions of each topic in which the group has a position.
    sources: BTreeMap<String, usize>,
    /// By partition.
    sent: BTreeMap<i32, SentOffsets>,
    /// For each partition, the start of the run of offsets without an unsent letter that the reader has reached.
    run_starts: BTreeMap<i32, i64>,
    /// The partition and the offset of each letter that was taken, and has not been written.
    unwritten: BTreeSet<(i32, i64)>,
}

/// The offsets that count as sent once a letter is written. Besides its own, they have those of other groups' letters
/// before it, so that a shared queue does not scatter the memory.
#[derive(Clone, Debug)]
pub struct Receipt {
    partition: i32,
    offsets: Range<i64>,
}

/// The group whose offsets remember the sent letters.
pub fn memory_of(group: &str) -> String {
    format!("{group}{}", header::MEMORY_SUFFIX)
}

impl Origin {
    /// `None` unless the headers describe a dead letter. The last header of a name counts.
    pub fn of<'a>(headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>) -> Option<Self> {
        let described: BTreeMap<_, _> = headers.filter(|(name, _)| header::is_description(name)).collect();
        let get = |name: &str| str::from_utf8((*described.get(name.as_bytes())?)?).ok();
        Some(Self {
            group: get(header::GROUP)?.to_owned(),
            topic: format!("{:.249}", get(header::TOPIC)?),
            partition: get(header::PARTITION)?.parse().ok().filter(|partition| *partition >= 0)?,
            offset: get(header::OFFSET)?.parse().ok()?,
            reason: format!("{:.200}", get(header::MESSAGE).unwrap_or_default()),
            may_be_aborted: get(header::ISOLATION).is_some(),
        })
    }
}

impl Receipt {
    const fn letter(&self) -> (i32, i64) {
        (self.partition, self.offsets.end - 1)
    }
}

impl State {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unsent => "not sent",
            Self::Sent => "sent",
            Self::NoCopy => "has no copy",
            Self::ForeignTopic => "names a topic that the group does not read",
        }
    }
}

impl std::str::FromStr for Choice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let Some((partition, offsets)) = text.split_once(':') else {
                return Some(Self { partition: text.parse().ok()?, offsets: 0..i64::MAX });
            };
            let (first, last) = offsets.split_once('-').unwrap_or((offsets, offsets));
            let end = last.parse::<i64>().ok()?.checked_add(1)?;
            Some(Self { partition: partition.parse().ok()?, offsets: first.parse().ok()?..end })
        };
        let valid = parse().filter(|choice| choice.partition >= 0 && !choice.offsets.is_empty());
        valid.ok_or("expected PARTITION, PARTITION:OFFSET or PARTITION:FIRST-LAST of the queue")
    }
}

impl std::fmt::Display for Choice {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { partition, offsets: Range { start, end } } = self;
        match end - start {
            i64::MAX => write!(formatter, "{partition}"),
            1 => write!(formatter, "{partition}:{start}"),
            _ => write!(formatter, "{partition}:{start}-{}", end - 1),
        }
    }
}

impl Choice {
    pub fn has(&self, letter: &Letter) -> bool {
        self.partition == letter.partition && self.offsets.contains(&letter.offset)
    }
}

impl Queue {
    /// `name` is that of the queue, if it is not the group's present one.
    pub async fn open(brokers: &mut impl Brokers, group: &str, name: Option<&str>) -> Result<Self> {
        let name = match name {
            Some(name) => name.to_owned(),
            None => configured_name(brokers, group).await?,
        };
        let topic = scope::topic(brokers, &name).await?;

        let positions = committed::of(brokers, group, true).await?;
        let mut names: Vec<&str> = positions.keys().map(|(topic, _)| topic.as_str()).collect();
        names.dedup();
        let found = brokers.topics_named(&names).await;
        let sources = found.found().into_iter().map(|topic| (topic.name.clone(), topic.partitions.len())).collect();

        let mut queue = Self {
            group: group.to_owned(),
            topic,
            sources,
            sent: BTreeMap::new(),
            run_starts: BTreeMap::new(),
            unwritten: BTreeSet::new(),
        };
        queue.sent = queue.load(brokers).await?;
        Ok(queue)
    }

    /// `None` for another group's letter.
    pub fn state_of(&self, letter: &Letter) -> Option<State> {
        Some(match () {
            () if letter.origin.group != self.group => return None,
            () if !letter.has_copy => State::NoCopy,
            () if self.sent.get(&letter.partition).is_some_and(|sent| sent.has(letter.offset)) => State::Sent,
            () if !self.sources.contains_key(&letter.origin.topic) => State::ForeignTopic,
            () => State::Unsent,
        })
    }

    /// Whether the letter can be written, for the first time or again.
    pub fn can_send(&self, letter: &Letter) -> bool {
        letter.origin.group == self.group && letter.has_copy && self.sources.contains_key(&letter.origin.topic)
    }

    /// Notes a letter that will be sent. Each partition's letters must come here or to [`Self::pass`], in their order.
    pub fn take(&mut self, letter: &Letter) -> Receipt {
        assert!(self.can_send(letter), "a letter goes only to a topic of its group");
        self.unwritten.insert((letter.partition, letter.offset));
        let start = *self.run_starts.entry(letter.partition).or_insert(letter.offset);
        Receipt { partition: letter.partition, offsets: start..letter.offset + 1 }
    }

    /// Notes a letter that stays.
    pub fn pass(&mut self, letter: &Letter) {
        match self.state_of(letter) {
            Some(State::Unsent | State::ForeignTopic) => _ = self.run_starts.remove(&letter.partition),
            Some(State::Sent) => _ = self.run_starts.entry(letter.partition).or_insert(letter.offset),
            Some(State::NoCopy) | None => {}
        }
    }

    /// The partition for a letter without a key, or for one that keeps its partition.
    pub fn original_partition(&self, origin: &Origin) -> Option<i32> {
        let count = i32::try_from(*self.sources.get(&origin.topic)?).ok()?;
        origin.partition.checked_rem(count)
    }

    /// The partition that Kafka's Java producer chooses for a key.
    pub fn partition_of_key(&self, origin: &Origin, key: &[u8]) -> Option<i32> {
        let count = self.sources.get(&origin.topic).filter(|count| **count > 0)?;
        i32::try_from(partition_for_key(key, *count)).ok()
    }

    /// The losses of letters that go back to these topics.
    ///
    /// Fails at a mirror. The memory follows its queue between the sites, so it must be written where both are writable.
    pub async fn losses(&self, brokers: &mut impl Brokers, topics: &[&str], may_be_aborted: bool) -> Result<Losses> {
        let names = topics.iter().copied().chain([self.topic.name.as_str()]).map(str::to_owned).collect();
        match nodes::call_thalweg(brokers, &AdminRequest::Mirrors { topics: names }).await {
            Ok(AdminReply::Mirrors(mirrors)) if let Some(topic) = mirrors.first().cloned() => {
                return Err(Error::RetryAtMirror { topic });
            }
            Ok(_) | Err(Error::Unsupported) => {}
            Err(error) => return Err(error),
        }

        let mut losses = Losses::default();
        for topic in topics {
            let settings = topic_settings::if_allowed(brokers, topic, &["cleanup.policy"]).await?;
            let detail = match settings.values().next() {
                Some(policy) if !policy.contains("compact") => continue,
                Some(_) => "it is compacted, so a letter replaces the newer records of its key",
                None => {
                    "you lack DESCRIBE_CONFIGS on it; if it is compacted, a letter replaces its key's newer records"
                }
            };
            losses.push(Loss::new(LossKind::RemovedRecords, format!("topic {topic}"), detail));
        }
        if may_be_aborted {
            let detail = "it has read without share.isolation.level=read_committed, so a letter may be part of an aborted transaction";
            losses.push(Loss::new(LossKind::SplitTransactions, format!("group {}", self.group), detail));
        }
        Ok(losses)
    }

    /// Fails if these letters could not be remembered. It writes the memory as it is, to prove the right to that.
    pub async fn prepare(&mut self, brokers: &mut impl Brokers, receipts: &[Receipt]) -> Result<()> {
        let present = self.load(brokers).await?;
        let mut unwritten = self.unwritten.clone();
        receipts.iter().for_each(|receipt| _ = unwritten.remove(&receipt.letter()));
        with_receipts(present.clone(), receipts, &unwritten)?;
        self.store(brokers, &present, receipts).await
    }

    /// Takes the receipts of the letters that were written. The others that were taken stay unsent.
    pub async fn remember(&mut self, brokers: &mut impl Brokers, receipts: &[Receipt]) -> Result<()> {
        receipts.iter().for_each(|receipt| _ = self.unwritten.remove(&receipt.letter()));
        // Another operator may have sent letters meanwhile.
        let sent = with_receipts(self.load(brokers).await?, receipts, &self.unwritten)?;
        self.store(brokers, &sent, receipts).await?;
        self.sent = sent;
        Ok(())
    }

    async fn load(&self, brokers: &mut impl Brokers) -> Result<BTreeMap<i32, SentOffsets>> {
        let starts = brokers.offsets(&self.topic, Moment::Earliest).await?;
        let mut all = BTreeMap::new();
        for ((topic, partition), commit) in committed::of(brokers, &memory_of(&self.group), false).await? {
            if topic == self.topic.name {
                let mut sent = SentOffsets::from_commit(commit.offset, commit.metadata.as_deref().unwrap_or_default());
                sent.forget_before(starts.get(partition).unwrap_or(0));
                all.insert(partition, sent);
            }
        }
        Ok(all)
    }

    /// Writes the partitions that the receipts name.
    async fn store(
        &self,
        brokers: &mut impl Brokers,
        sent: &BTreeMap<i32, SentOffsets>,
        receipts: &[Receipt],
    ) -> Result<()> {
        let mut partitions = BTreeMap::new();
        for index in receipts.iter().map(|receipt| receipt.partition) {
            partitions.entry(index).or_insert_with(|| {
                let (offset, metadata) = sent.get(&index).cloned().unwrap_or_default().to_commit();
                OffsetCommitRequestPartition::default()
                    .with_partition_index(index)
                    .with_committed_offset(offset)
                    .with_committed_metadata(Some(text(&metadata)))
            });
        }
        if partitions.is_empty() {
            return Ok(());
        }

        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name(&self.topic.name))
            .with_partitions(partitions.into_values().collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(&memory_of(&self.group))))
            .with_generation_id_or_member_epoch(-1)
            .with_retention_time_ms(RETENTION_MS)
            .with_topics(vec![topic]);
        Ok(commit(brokers, &request).await?)
    }
}

/// A receipt covers the offsets before its letter, back to the last letter that is unwritten.
fn with_receipts(
    mut sent: BTreeMap<i32, SentOffsets>,
    receipts: &[Receipt],
    unwritten: &BTreeSet<(i32, i64)>,
) -> Result<BTreeMap<i32, SentOffsets>> {
    for Receipt { partition, offsets } in receipts {
        let last_unwritten = unwritten.range((*partition, offsets.start)..(*partition, offsets.end)).next_back();
        let start = last_unwritten.map_or(offsets.start, |(_, offset)| offset + 1);
        sent.entry(*partition).or_default().add(start..offsets.end);
    }
    match sent.iter().find(|(_, offsets)| offsets.to_commit().1.len() > METADATA_BYTES_MAX) {
        Some((partition, _)) => Err(Error::TooScattered { partition: *partition }),
        None => Ok(sent),
    }
}

async fn commit(brokers: &mut impl Brokers, request: &OffsetCommitRequest) -> thalweg_client::Result<()> {
    let group = request.group_id.as_str();
    let context = format!("cannot remember the sent letters in group `{group}`");
    let deadline = Instant::now() + brokers.timeout();
    loop {
        let attempt = async {
            let coordinator = brokers.find_coordinator(Key::Group(group)).await?;
            let response = brokers.call_in(To::Node(coordinator.node), request, COMMIT_VERSION).await?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| check(&context, partition.error_code))
        };
        match attempt.await {
            Err(error) if error.code().is_some_and(|code| is_moving(code.code())) && Instant::now() < deadline => {
                brokers.sleep(BACKOFF).await;
            }
            outcome => return outcome,
        }
    }
}

async fn configured_name(brokers: &mut impl Brokers, group: &str) -> Result<String> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(text(group))
        .with_configuration_keys(Some(vec![text(QUEUE_SETTING)]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let result = brokers.call(To::Any, &request).await?.results.pop().unwrap_or_default();
    let context = format!("cannot read the settings of group `{group}`");
    check_with_message(&context, result.error_code, result.error_message.as_deref())?;

    let name = result.configs.into_iter().find_map(|config| config.value.filter(|name| !name.is_empty()));
    name.map(|name| name.to_string()).ok_or_else(|| Error::NoQueue { group: group.to_owned() })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_refused_letter_splits_the_memory_once() {
        // Another group has the odd offsets.
        let written = (0..4000).step_by(2).filter(|offset| *offset != 1000);
        let receipts: Vec<_> = written.map(|offset| Receipt { partition: 0, offsets: 0..offset + 1 }).collect();
        let sent = with_receipts(BTreeMap::new(), &receipts, &[(0, 1000), (1, 10)].into()).unwrap();
        assert_eq!(sent.get(&0).unwrap().to_commit().1, "retried 0+999 2+2998");
    }
}
