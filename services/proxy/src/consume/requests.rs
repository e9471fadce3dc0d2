//! An instance's subscription, assignments, positions and offsets.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::rc::Rc;

use serde::Deserialize;
use serde_json::json;
use thalweg_client::consumer::Start;
use thalweg_client::fetch::Position;
use thalweg_client::group::{Commit, Participant};
use thalweg_model::java_pattern::WholePattern;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::check_topic_name;

use super::commits::committed_positions;
use super::instance::Standing;
use super::membership::{Membership, Subscription, Wanted};
use super::reader::{Reader, check_partition_count};
use super::{ConsumedPartition, by_topic, instances};
use crate::error::{Code, Error, Result, retrying};
use crate::formats::json::{self, List, Loose};
use crate::http::{Call, Reply};
use crate::limits::{INSTANCE_PARTITIONS_MAX, LISTING_BYTES_MAX, NAME_BYTES_MAX, OFFSETS_AT_ONCE};

/// A compiled pattern with its caches, for each byte of its text.
const PATTERN_MEMORY_FACTOR: usize = 1024;

/// A partition in a request. Clients send whole records back, so other fields are ignored.
#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: Loose<i32>,
    offset: Option<Loose<i64>>,
    timestamp: Option<Loose<String>>,
    metadata: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Partitions {
    partitions: Option<List<Entry>>,
}

impl Entry {
    fn topic_partition(&self) -> Result<ConsumedPartition> {
        require_topic_name(&self.topic)?;
        if self.partition.0 < 0 {
            Err(Error::no_partition(&self.topic, self.partition.0))
        } else {
            Ok(ConsumedPartition::new(&self.topic, self.partition.0))
        }
    }

    fn offset_from(&self, least: i64) -> Result<i64> {
        let offset = self.offset.map(|offset| offset.0).filter(|offset| (least..i64::MAX).contains(offset));
        offset
            .ok_or_else(|| Code::Unprocessable.because(format_args!("Each entry needs an offset of at least {least}.")))
    }
}

fn require_topic_name(name: &str) -> Result<()> {
    check_topic_name(name).map_err(|why| Code::Unprocessable.because(format_args!("Invalid topic name: {why}.")))
}

/// Each partition once, in the order of its first entry. `None` for a request without a body, which changes nothing.
fn topic_partitions_in(call: &Call) -> Result<Option<Vec<ConsumedPartition>>> {
    let Some(List(entries)) = call.json::<Partitions>()?.partitions else { return Ok(None) };
    let mut topic_partitions: Vec<_> = entries.iter().map(Entry::topic_partition).collect::<Result<_>>()?;
    let mut seen = BTreeSet::new();
    topic_partitions.retain(|topic_partition| seen.insert(topic_partition.clone()));
    Ok(Some(topic_partitions))
}

/// `None` for an empty list of topics.
fn subscription_in(call: &Call) -> Result<Option<Subscription>> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Request {
        topics: Option<List<String>>,
        #[serde(alias = "topicPattern")]
        topic_pattern: Option<String>,
    }

    let mut request: Request = call.json()?;
    if let Some(List(names)) = &mut request.topics {
        names.sort_unstable();
        names.dedup();
    }
    // All nodes of a build have the same hash.
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let digest = hasher.hash_one((request.topics.as_ref().map(|names| &names.0), &request.topic_pattern));

    let (bytes, wanted) = match (request.topics, request.topic_pattern) {
        (Some(List(names)), None) if names.is_empty() => return Ok(None),
        (Some(List(names)), None) if names.len() <= INSTANCE_PARTITIONS_MAX => {
            for name in &names {
                require_topic_name(name)?;
                call.require(Operation::Read, ResourceType::Topic, name)?;
            }
            (names.len() * NAME_BYTES_MAX, Wanted::Topics(names))
        }
        (None, Some(text)) if text.len() <= NAME_BYTES_MAX => (
            text.len() * PATTERN_MEMORY_FACTOR,
            Wanted::Pattern(WholePattern::parse(&text).map_err(|why| Code::Unprocessable.because(why))?),
        ),
        (Some(_), Some(_)) => return Err(Code::WrongState.because("Give either topics or topic_pattern.")),
        _ => {
            return Err(Code::Unprocessable.because(format_args!(
                "Give up to {INSTANCE_PARTITIONS_MAX} topics, or a topic_pattern of up to {NAME_BYTES_MAX} bytes."
            )));
        }
    };
    Ok(Some(Subscription { wanted, digest, _memory: call.proxy.unread.take(bytes)? }))
}

pub(crate) async fn subscribe(call: &Call) -> Result<Reply> {
    let instance = instances::of(call)?;
    let Some(subscription) = subscription_in(call)? else { return unsubscribe(call).await };
    let topics = subscription.topics(&instance.access)?;
    let mut state = instance.lock().await?;
    match &state.membership {
        Some(membership) => {
            let present = Rc::clone(&membership.subscription);
            let is_change = !present.borrow().topics(&instance.access).is_ok_and(|present| present == topics);
            if is_change {
                instance.stop_reading(&mut state, Standing::Joining).await;
            }
            if present.borrow().digest != subscription.digest {
                instance.move_horizon(&state);
            }
            // The request ends at any wait if its client leaves. The client's retry must then still be a change.
            present.replace(subscription);
        }
        None if state.reader.topic_partitions().next().is_some() => {
            return Err(Code::WrongState.because("The instance has assignments. DELETE its subscription first."));
        }
        None => {
            instance.move_horizon(&state);
            state.membership = Some(Membership::start(Rc::clone(&instance), state.participant()?, subscription));
            state.standing = Standing::Joining;
        }
    }
    Ok(Reply::empty(204))
}

pub(crate) async fn subscription(call: &Call) -> Result<Reply> {
    let instance = instances::of(call)?;
    let topics = match &instance.lock().await?.membership {
        Some(membership) => membership.subscription.borrow().topics(&instance.access)?,
        None => Vec::new(),
    };
    Ok(Reply::json(&json!({"topics": topics})))
}

pub(crate) async fn unsubscribe(call: &Call) -> Result<Reply> {
    let instance = instances::of(call)?;
    let mut state = instance.lock().await?;
    let cover = state.usual_cover();
    instance.release(&mut state, cover).await?;
    Ok(Reply::empty(204))
}

pub(crate) async fn assign(call: &Call) -> Result<Reply> {
    let instance = instances::of(call)?;
    let Some(topic_partitions) = topic_partitions_in(call)? else { return Ok(Reply::empty(204)) };
    check_partition_count(topic_partitions.len())?;
    by_topic(&topic_partitions)
        .keys()
        .try_for_each(|topic| call.require(Operation::Read, ResourceType::Topic, topic))?;
    let mut state = instance.lock().await?;
    if state.membership.is_some() {
        return Err(Code::WrongState.because("The instance has a subscription. DELETE it first."));
    }

    instance.move_horizon(&state);
    let cover = state.usual_cover();
    let kept: BTreeSet<_> = topic_partitions.iter().collect();
    let gives_up = state.reader.topic_partitions().any(|topic_partition| !kept.contains(topic_partition));
    let stored = instance.commit_at_end(&mut state, cover).await;
    let mut committed = retrying(async || committed_positions(&state.participant()?, &topic_partitions).await).await?;
    committed.retain(|topic_partition, _| !state.reader.has(topic_partition));
    instance.take_over(&mut state, topic_partitions, committed)?;
    instance.fix_starts(&mut state).await;
    if gives_up {
        stored?;
    }
    Ok(Reply::empty(204))
}

pub(crate) async fn assignments(call: &Call) -> Result<Reply> {
    let instance = instances::of(call)?;
    let state = instance.lock().await?;
    let partitions: Vec<_> = state
        .reader
        .topic_partitions()
        .map(|topic_partition| json!({"topic": &*topic_partition.topic, "partition": topic_partition.partition}))
        .collect();
    Ok(Reply::json(&json!({"partitions": partitions})))
}

pub(crate) async fn seek(call: &Call) -> Result<Reply> {
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct Request {
        offsets: List<Entry>,
        timestamps: List<Entry>,
    }

    let request: Request = call.json()?;
    let mut starts = Vec::new();
    for entry in request.offsets.0 {
        starts.push((entry.topic_partition()?, Start::Offset(entry.offset_from(0)?)));
    }
    for entry in request.timestamps.0 {
        let unix_ms = crate::formats::parse_time(entry.timestamp.as_ref().map_or("", |text| &text.0))?;
        starts.push((entry.topic_partition()?, Start::Time(unix_ms)));
    }
    move_to(call, |_| starts.clone()).await
}

pub(crate) async fn seek_beginning(call: &Call) -> Result<Reply> {
    let Some(topic_partitions) = topic_partitions_in(call)? else { return Ok(Reply::empty(204)) };
    move_to(call, |reader| each_at(Start::Beginning, &topic_partitions, reader)).await
}

pub(crate) async fn seek_end(call: &Call) -> Result<Reply> {
    let Some(topic_partitions) = topic_partitions_in(call)? else { return Ok(Reply::empty(204)) };
    move_to(call, |reader| each_at(Start::End, &topic_partitions, reader)).await
}

/// As in Java's consumer, an empty list stands for all partitions.
fn each_at(start: Start, topic_partitions: &[ConsumedPartition], reader: &Reader) -> Vec<(ConsumedPartition, Start)> {
    topic_partitions
        .iter()
        .chain(reader.topic_partitions().filter(|_| topic_partitions.is_empty()))
        .map(|topic_partition| (topic_partition.clone(), start))
        .collect()
}

async fn move_to(call: &Call, starts: impl Fn(&Reader) -> Vec<(ConsumedPartition, Start)>) -> Result<Reply> {
    let instance = instances::of(call)?;
    let mut state =
        retrying(async || instance.lock().await.and_then(|state| state.participant().map(drop).map(|()| state)))
            .await?;
    let starts = starts(&state.reader);
    if let Some((ConsumedPartition { topic, partition }, _)) =
        starts.iter().find(|(topic_partition, _)| !state.reader.has(topic_partition))
    {
        return Err(Code::WrongState.because(format_args!("{topic}-{partition} is not assigned to this instance.")));
    }
    let image = instance.access.image();
    for (topic_partition, start) in &starts {
        // A partition that does not exist yet is empty. A later lookup of its end would skip its first records.
        let is_end_of_absent = *start == Start::End && topic_partition.find_in(&image).is_none();
        state.seek(topic_partition, if is_end_of_absent { Start::Beginning } else { *start });
    }
    drop(state);

    // The end means this moment. Other failures are left to the next poll.
    let moved: BTreeSet<_> = starts.into_iter().map(|(topic_partition, _)| topic_partition).collect();
    let find_ends = async || {
        let mut state = instance.lock().await?;
        let routed = state.route().await;
        let Err(unknown) = state.reader.require_known_ends(|topic_partition, _| moved.contains(topic_partition)) else {
            return Ok(());
        };
        match routed {
            // Another partition may lack an offset, which hinders no lookup.
            Err(error) if error.code != Code::WrongState => Err(error),
            _ => Err(unknown),
        }
    };
    retrying(find_ends).await?;
    Ok(Reply::empty(204))
}

/// A request names the last records that were read. Without `offsets`, it means all that were delivered.
pub(crate) async fn commit(call: &Call) -> Result<Reply> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Request {
        offsets: Option<List<Entry>>,
    }

    let instance = instances::of(call)?;
    let read = |entry: Entry| -> Result<Commit> {
        let partition = entry.topic_partition()?.partition;
        let position = Position { offset: entry.offset_from(-1)? + 1, epoch: None };
        // The protocol's strings are no longer. The coordinator applies its own, lower limit.
        if entry.metadata.as_ref().is_some_and(|text| i16::try_from(text.len()).is_err()) {
            return Err(Code::TooLarge.because("An offset's metadata exceeds offset.metadata.max.bytes."));
        }
        Ok(Commit {
            topic: entry.topic,
            partition,
            position,
            metadata: entry.metadata.unwrap_or_default(),
            replaces: None,
            topic_id: None,
        })
    };
    let given = call
        .json::<Request>()?
        .offsets
        .map(|list| list.0.into_iter().map(read).collect::<Result<Vec<_>>>())
        .transpose()?;

    if let Some(received) = call.query("after")? {
        instance.lock().await?.confirm(received)?;
    }

    let attempt = async || {
        let mut state = instance.lock().await?;
        state.check_given(given.as_deref().unwrap_or_default())?;
        let outcome = match &given {
            Some(commits) => state.commit_given(commits.clone()).await,
            None => state.commit_delivered().await,
        };
        match outcome {
            // Its task is about to notice the rebalance.
            Err(error) if error.code == Code::WrongState && state.membership.is_some() => {
                Err(Code::Unavailable.because(error.message))
            }
            outcome => outcome,
        }
    };
    retrying(attempt).await?;
    Ok(Reply::bytes("[]"))
}

pub(crate) async fn committed(call: &Call) -> Result<Reply> {
    let outsider = Participant::new(call.client(), &instances::of(call)?.group);
    let topic_partitions = topic_partitions_in(call)?.unwrap_or_default();

    let mut body = br#"{"offsets":["#.to_vec();
    let mut room = call.reserve(body.len()).await?;
    let mut separator = "";
    for some in topic_partitions.chunks(OFFSETS_AT_ONCE) {
        let partitions = by_topic(some);
        for commit in retrying(async || Ok(outsider.committed(&partitions).await?)).await? {
            body.extend_from_slice(separator.as_bytes());
            separator = ",";
            write_offset(&mut body, &commit);
            if body.len() > LISTING_BYTES_MAX {
                return Err(Code::Unprocessable.because(format_args!(
                    "The offsets exceed {} MiB: ask for fewer partitions.",
                    LISTING_BYTES_MAX >> 20
                )));
            }
            room.grow_to(body.len()).await?;
        }
    }
    body.extend_from_slice(b"]}");
    body.shrink_to_fit();
    Ok(Reply::bytes(body).paid_from(room))
}

fn write_offset(out: &mut Vec<u8>, Commit { topic, partition, position, metadata, .. }: &Commit) {
    json::write(out, &json!({"topic": topic, "partition": partition, "offset": position.offset, "metadata": metadata}));
}
