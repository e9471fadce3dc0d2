//! Prepares topics of this cluster to become mirrors, from the end of the records that their source also has.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use thalweg_client::metadata;
use thalweg_messages::link::{End, PlannedTopic, TopicGeneration};
use thalweg_messages::loss::Losses;
use thalweg_model::metadata::{ClusterLevel, ForkCause, Link, MirrorPartition, NewMirror, Topic};
use thalweg_protocol::KafkaOffset;

use super::losses::retention;
use super::parting::{self, Parting};
use crate::fork::{self, Side};
use crate::lead::positions;
use crate::{Error, GroupKind, Result, Site, SourceCluster};

const SEARCHES_AT_ONCE_MAX: usize = 64;
/// A partition gets this long for an election.
const ATTEMPTS_MAX: usize = 6;
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

/// A topic that shares its history with one of the source.
pub(super) struct Candidate<'a> {
    pub(super) local: &'a Topic,
    pub(super) source_name: String,
    pub(super) generation: TopicGeneration,
    /// If it is known: the end of each partition's copy, after which one of the sites has written its own records.
    pub(super) copy_ends: Option<Vec<End>>,
    /// Those ends have their true stable offsets, and not zero.
    pub(super) has_stable_ends: bool,
    /// The source's settings that do not replace this cluster's.
    pub(super) known_settings: Option<BTreeMap<String, String>>,
    /// A position that the source lacks was committed here after the switch, perhaps with results that are set aside.
    pub(super) hands_back_unmarked: bool,
}

#[derive(Default)]
pub(super) struct Returns {
    pub(super) mirrors: Vec<(NewMirror, PlannedTopic)>,
    /// The topics whose forks are unknown, with the reasons.
    pub(super) failed: BTreeMap<String, Error>,
    pub(super) losses: Losses,
    pub(super) notes: Vec<String>,
}

/// A topic in trouble does not prevent the others.
pub(super) async fn prepare<S: Site>(
    site: &S,
    source: &S::Source,
    link: &Link,
    mut candidates: Vec<Candidate<'_>>,
) -> Result<Returns> {
    let own = site.own();
    let mut returns = Returns::default();
    // Without them, the plan names the records that do not come back.
    let readers = match link.spec.follows.log_start {
        true => positions::read(source, link, &[GroupKind::Consumer, GroupKind::Share]).await.ok(),
        false => None,
    };

    for attempt in 0..ATTEMPTS_MAX {
        if candidates.is_empty() {
            break;
        }
        if attempt > 0 {
            site.sleep(ATTEMPT_INTERVAL).await;
        }

        let ours =
            Side::read(&own, &candidates.iter().map(|candidate| &*candidate.local.name).collect::<Vec<_>>()).await?;
        let theirs =
            Side::read(source, &candidates.iter().map(|candidate| &*candidate.source_name).collect::<Vec<_>>()).await?;
        let places = candidates
            .iter()
            .flat_map(|candidate| (0..candidate.local.partitions.len()).map(move |index| (candidate, index)));
        let searches = stream::iter(places).map(|(candidate, index)| search(&ours, &theirs, candidate, index));
        let mut partings = searches.buffered(SEARCHES_AT_ONCE_MAX).collect::<Vec<_>>().await.into_iter();

        returns.failed.clear();
        for candidate in std::mem::take(&mut candidates) {
            let found: Vec<Result<Parting>> = partings.by_ref().take(candidate.local.partitions.len()).collect();
            match (found.into_iter().collect::<Result<Vec<_>>>(), theirs.topics.get(&candidate.source_name)) {
                (Ok(mut found), Some((topic, _))) => {
                    note_readers(&topic.name, &mut found, readers.as_ref());
                    returns.notes.extend(parting::notes(&candidate.local.name, &found, link.spec.follows.log_start));
                    returns.notes.extend(note_on_table(site, link, candidate.local, &found));
                    let deleted: Vec<_> = found.iter().map(Parting::deleted_at_source).collect();
                    returns.losses.extend(retention::of_follower(site, source, link, candidate.local, &deleted).await);
                    returns.mirrors.push(mirror_of(&candidate, topic, &found, site.image().level));
                }
                (found, _) => {
                    returns.failed.insert(candidate.local.name.to_string(), found.err().unwrap_or(Error::Moved));
                    candidates.push(candidate);
                }
            }
        }
    }
    Ok(returns)
}

/// Only the rewind learns how far the replicas have compacted.
fn note_on_table(site: &impl Site, link: &Link, topic: &Topic, partings: &[Parting]) -> Option<String> {
    let is_compacted = site.settings().topic_config(&topic.configs).cleanup_policy.compact;
    let is_rewound = partings.iter().any(|parting| parting.fork.offset < parting.own.end);
    let first = if link.spec.follows.log_start { "" } else { " All its records are set aside first." };
    (is_compacted && is_rewound).then(|| {
        format!(
            "`{}` is compacted, so it may be emptied and copied again; it lacks keys until that copy has finished.{first}",
            topic.name
        )
    })
}

fn note_readers(topic: &str, partings: &mut [Parting], readers: Option<&positions::Read>) {
    for (parting, index) in partings.iter_mut().zip(0..) {
        parting.note_readers(readers.iter().flat_map(|read| read.positions_in(topic, index)));
    }
}

async fn search<C: SourceCluster>(
    ours: &Side<'_, C>,
    theirs: &Side<'_, C>,
    candidate: &Candidate<'_>,
    index: usize,
) -> Result<Parting> {
    let leaderless = |site| Error::Unavailable(format!("partition {index} has no leader {site}"));
    let own = ours.log(&candidate.local.name, index).ok_or_else(|| leaderless("in the cluster that follows"))?;
    let own_end = own.extent.end.0;
    let own_offsets = own.extent.start.0..own_end;
    if theirs.topics.get(&candidate.source_name).is_some_and(|(topic, _)| index >= topic.partitions.len()) {
        return Ok(Parting::new(End::default(), own_offsets, None));
    }

    let other = theirs.log(&candidate.source_name, index).ok_or_else(|| leaderless("at its source"))?;
    let copy_end = candidate.copy_ends.as_ref().map(|ends| ends.get(index).copied().unwrap_or_default());
    let mut offset = fork::find(&own, &other, copy_end.map(|end| KafkaOffset(end.offset))).await?.0;
    if offset <= other.extent.start.0 {
        // The other site has deleted the records that could show whether it has copied a recovery of this one.
        let forks = candidate.local.partitions.get(index).into_iter().flat_map(|info| info.forks.iter());
        let recoveries = forks.filter(|fork| fork.cause == ForkCause::Recovery);
        offset = recoveries.map(|fork| fork.offset.max(own.extent.start).0).fold(offset, i64::min);
    }
    assert!(offset <= own_end && offset <= other.extent.end.0, "the fork at {offset} is beyond a log");

    // The open transactions are known only at the end of a copy. For any other fork, the log is read from its start.
    let stable = copy_end.filter(|end| candidate.has_stable_ends && end.offset == offset).map(|end| end.stable);
    let fork = End { offset, stable: stable.unwrap_or(0) };
    Ok(Parting { stable, ..Parting::new(fork, own_offsets, Some(other.extent.start.0..other.extent.end.0)) })
}

fn mirror_of(
    candidate: &Candidate<'_>,
    source: &metadata::Topic,
    partings: &[Parting],
    level: ClusterLevel,
) -> (NewMirror, PlannedTopic) {
    let local = candidate.local;
    let mut planned = PlannedTopic {
        name: local.name.to_string(),
        partitions: partings.len(),
        replication_factor: local.partitions.first().map_or(0, |info| info.replication_factor()),
        ..PlannedTopic::default()
    };
    let mut mirror = NewMirror {
        name: local.name.to_string(),
        id: local.id,
        source_id: source.id,
        is_returning: true,
        generation: candidate.generation,
        known_settings: candidate.known_settings.clone(),
        hands_back_unmarked: candidate.hands_back_unmarked,
        ..NewMirror::default()
    };

    // Any other topic may take a record before it becomes a mirror.
    let is_still = local.fence.is_some();
    for (parting, index) in partings.iter().zip(0..) {
        let Parting { fork, stable, own, source, starts_over } = parting;
        planned.offsets += parting.offsets_to_copy();
        if fork.offset < own.end {
            planned.beyond.push((index, fork.offset, own.end));
        }
        let source_end = source.as_ref().map(|source| source.end);
        let known = local.mirror.as_ref().and_then(|mirror| mirror.partitions.get(index as usize));
        let is_being_recopied = known.and_then(|known| known.recopy_end).is_some_and(|end| fork.offset < end);
        mirror.partitions.push(MirrorPartition {
            may_skip_to: source_end.unwrap_or(-1),
            recopy_end: source_end.filter(|_| is_being_recopied),
            end: *fork,
            kept_stable: stable.filter(|_| level >= ClusterLevel::SAFEGUARDS),
            starts_over: *starts_over,
            keeps_all: is_still && fork.offset == own.end,
            ..MirrorPartition::default()
        });
    }
    (mirror, planned)
}

impl Returns {
    /// After the other topics have become mirrors.
    pub(super) fn check_complete(failed: &BTreeMap<String, Error>) -> Result<()> {
        let Some((topic, error)) = failed.first_key_value() else { return Ok(()) };
        let count = failed.len();
        Err(Error::Unavailable(format!(
            "{count} of the topics do not follow yet, and the others do; `{topic}`: {error}; repeat the command"
        )))
    }
}
