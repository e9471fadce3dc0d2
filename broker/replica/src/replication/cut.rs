//! A core's part in a cut of this cluster. `thalweg_service::cut` leads the steps, and judges the answers.

mod commits;
mod history;

use std::rc::Rc;
use std::time::Duration;

use thalweg_coordinator::group::{GroupShard, OFFSETS_TOPIC};
use thalweg_coordinator::share::{self, ShareStateShard};
use thalweg_coordinator::transaction::{STATE_TOPIC, TopicPartition, TransactionShard};
use thalweg_coordinator::{Now, Writer, partition_for};
use thalweg_messages::link::{Bounds, CommitQuery, CutStep, End, Quorum, Stage, Survey};
use thalweg_model::internal_topics::SHARE_STATE_TOPIC;
use thalweg_model::metadata::{ClusterImage, Mirror, PartitionInfo};
use thalweg_model::selection::Selection;
use thalweg_protocol::{NodeId, StrBytes};
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::log::{FlushMode, flush};

pub use self::history::READING_TIME_MAX;
use super::ReplicaHost;
use super::served_end::{ServedEnd, await_commits};
use crate::shards::Hosted;
use crate::shards::drive::{self, ShardHost};

/// A source's coordinators resume their markers after this time, whatever becomes of the cut.
const HOLD_TIME_MAX: Duration = Duration::from_secs(2);

/// The markers in progress get this long to finish.
const SETTLE_TIME_MAX: Duration = Duration::from_millis(500);
const SETTLE_INTERVAL: Duration = Duration::from_millis(1);
/// Acknowledged records get this long to be committed. A partition that takes longer is cut before them.
const COMMIT_TIME_MAX: Duration = Duration::from_millis(300);

/// Gives the loaded shard of a partition that this core serves.
pub trait CutHost: ReplicaHost + ShardHost<TransactionShard> + ShardHost<GroupShard> {
    fn transactions(&self, group: GroupId) -> Option<Rc<Hosted<TransactionShard>>>;
    fn groups(&self, group: GroupId) -> impl Future<Output = Option<Rc<Hosted<GroupShard>>>>;
    fn shares(&self, group: GroupId) -> impl Future<Output = Option<Rc<Hosted<ShareStateShard>>>>;
}

pub async fn survey(host: &impl CutHost, step: &CutStep) -> Survey {
    let image = host.metadata();
    let mut survey =
        Survey { topics_versions: vec![image.topics_version], versions: vec![image.version], ..Survey::default() };
    let here = |topic: &str| replicas_of(host, &image, topic);
    match step {
        CutStep::HoldLeniently { id, commits } => hold(host, &image, *id, commits.as_ref(), &mut survey).await,
        CutStep::StoreCommits { withdrawn_topics, commits } => {
            commits::store(host, &image, withdrawn_topics, commits, &mut survey).await;
        }
        CutStep::Read { topics, groups } => {
            if let Some(Ok(selection)) = groups.as_deref().map(Selection::parse) {
                let is_topic = |name: &str| topics.binary_search_by(|it| it.as_str().cmp(name)).is_ok();
                for group in here(OFFSETS_TOPIC) {
                    let hosted = if host.replicas().serves(group) { host.groups(group).await } else { None };
                    let shard = hosted.as_ref().map(|hosted| hosted.shard.borrow());
                    let offsets = shard.as_ref().and_then(|it| it.committed_offsets(|id| selection.has(id), is_topic));
                    report(host, group, offsets.is_some(), &mut survey);

                    let Some((shard, offsets)) = shard.zip(offsets) else { continue };
                    if !image.links.is_empty() {
                        let is_active = |id: &&String| shard.is_group_active(&StrBytes::from_string((*id).clone()));
                        survey.active_groups.extend(offsets.keys().filter(is_active).cloned());
                        let moved = shard.moved_positions(is_topic, Writer::has_moved_to).unwrap_or_default();
                        survey.moved.extend(moved.into_iter().filter(|position| offsets.contains_key(&position.group)));
                        survey.staging.extend(shard.staging_producers(is_topic).iter().map(|producer| producer.0));
                    }
                    survey.groups.extend(offsets);
                }
            }

            let replicas: Vec<GroupId> = topics.iter().flat_map(|topic| here(topic)).collect();
            if groups.is_some() {
                // A later round reads the ends that count.
                replicas.into_iter().for_each(|group| report(host, group, true, &mut survey));
            } else {
                report_ends(host, replicas, &mut survey).await;
            }
        }
        CutStep::Release { id } => {
            for group in here(STATE_TOPIC) {
                let has_lasted = host.transactions(group).is_some_and(|hosted| {
                    let (has_lasted, effects) = hosted.shard.borrow_mut().release(*id, coordinator_time(host));
                    drive::act_on(host, &hosted, effects);
                    has_lasted
                });
                report(host, group, has_lasted, &mut survey);
            }
        }
        CutStep::Compaction { group, end } => {
            survey.compacted_end = compacted_end(host, GroupId(*group), *end).await;
            if survey.compacted_end.is_some() {
                report(host, GroupId(*group), false, &mut survey);
            }
        }
        CutStep::PauseDeletion { is_paused, compacted } => pause_deletion(host, *is_paused, compacted),
        CutStep::Ties { topics, from } => {
            history::report_ties(host, topics, from, &mut survey).await;
            history::report_plain(host, topics, &mut survey);
        }
        CutStep::Commits { topics, from } => history::report_commits(host, topics, from, &mut survey).await,
        CutStep::Staged { from } => history::report_staged(host, from, &mut survey).await,
        CutStep::Checksums { before } => history::report_checksums(host, before, &mut survey).await,
        CutStep::EndSessions { topics: _ } => {
            here(OFFSETS_TOPIC).into_iter().for_each(|group| report(host, group, true, &mut survey));
        }
        CutStep::Moved { topics } => report_moved(host, &image, topics, Writer::has_moved_to, &mut survey).await,
        CutStep::HandedBack { topics } => report_moved(host, &image, topics, Writer::is_handed_back, &mut survey).await,
        CutStep::Producers { groups } => history::report_producers(host, groups, &mut survey),
        CutStep::OpenAt { ends } => history::report_open(host, ends, &mut survey).await,
    }
    survey
}

/// The partition of `__consumer_offsets` that has a group's offsets.
pub fn coordinator_of<'a>(image: &'a ClusterImage, group: &str) -> Option<&'a PartitionInfo> {
    let partitions = &image.topic(OFFSETS_TOPIC)?.partitions;
    partitions.get(partition_for(group, partitions.len() as u32).0 as usize)
}

/// The partition of `__share_group_state` that has this share group's state in a topic's partition.
pub fn share_coordinator_of<'a>(
    image: &'a ClusterImage,
    group: &str,
    topic: uuid::Uuid,
    partition: i32,
) -> Option<&'a PartitionInfo> {
    let key = share::StateKey { group: StrBytes::from_string(group.to_owned()), topic, partition };
    let partitions = &image.topic(SHARE_STATE_TOPIC)?.partitions;
    partitions.get(partition_for(&key.coordinator_key(), partitions.len() as u32).0 as usize)
}

/// A group's offset may rest on any acknowledged record, so an end waits for their commits. The other ends are read
/// at once, as on the other cores.
async fn report_ends(host: &impl ReplicaHost, groups: Vec<GroupId>, survey: &mut Survey) {
    let mut waiting = Vec::new();
    let mut ends = Vec::new();
    for group in groups {
        let Some(end) = host.replicas().get(group).map(ServedEnd::acknowledged) else { continue };
        if end.is_committed() {
            report(host, group, true, survey);
        } else {
            waiting.push(group);
            ends.push(end);
        }
    }

    await_commits(host, &ends, COMMIT_TIME_MAX).await;
    for (group, end) in waiting.into_iter().zip(ends) {
        report(host, group, true, survey);
        if !end.is_committed() && host.replicas().serves(group) {
            survey.uncommitted.push(group.0);
        }
    }
}

async fn hold(host: &impl CutHost, image: &ClusterImage, id: u64, query: Option<&CommitQuery>, survey: &mut Survey) {
    let until = coordinator_time(host).monotonic.plus(HOLD_TIME_MAX.as_millis() as i64);
    let replicas = replicas_of(host, image, STATE_TOPIC);
    let mut shards: Vec<_> = replicas.iter().filter_map(|group| host.transactions(*group)).collect();
    shards.retain(|hosted| hosted.shard.borrow_mut().hold(id, until));
    for hosted in &shards {
        host.note_deadline(hosted.as_ref());
        if let Some(query) = query {
            let group = hosted.group.0;
            let after = query.after.iter().find(|(known, _)| *known == group).map(|(_, cursor)| *cursor);
            let report = hosted.shard.borrow().report_commits(group, after, coordinator_time(host));
            survey.commits.add(report);
        }
        for (producer, partitions) in hosted.shard.borrow().deciding() {
            let groups = groups_of(image, partitions.iter());
            survey.producers.extend(groups.iter().map(|group| (producer.0, *group)));
            survey.ties.push(groups);
        }
    }

    // Waiting for a partition without a leader would only delay the other transactions.
    let has_leader = |group: &u64| {
        image.partition_of_group(GroupId(*group)).is_some_and(|info| info.leadership.leader().node.is_some())
    };
    let deadline = host.instant() + SETTLE_TIME_MAX;
    loop {
        survey.unmarked = shards.iter().flat_map(|hosted| groups_of(image, hosted.shard.borrow().unmarked())).collect();
        if !survey.unmarked.iter().any(has_leader) || host.instant() >= deadline {
            break;
        }
        host.sleep(SETTLE_INTERVAL).await;
    }

    for group in replicas {
        report(host, group, shards.iter().any(|hosted| hosted.group == group), survey);
    }
}

async fn report_moved(
    host: &impl CutHost,
    image: &ClusterImage,
    topics: &[String],
    is_listed: fn(Writer, &Mirror) -> bool,
    survey: &mut Survey,
) {
    let is_topic = |name: &str| topics.binary_search_by(|topic| topic.as_str().cmp(name)).is_ok();
    for group in replicas_of(host, image, OFFSETS_TOPIC) {
        let hosted = if host.replicas().serves(group) { host.groups(group).await } else { None };
        let moved = hosted.and_then(|hosted| hosted.shard.borrow().moved_positions(is_topic, is_listed));
        report(host, group, moved.is_some(), survey);
        survey.moved.extend(moved.into_iter().flatten());
    }
    for group in replicas_of(host, image, share::STATE_TOPIC) {
        let hosted = if host.replicas().serves(group) { host.shares(group).await } else { None };
        let moved = hosted.and_then(|hosted| hosted.shard.borrow().moved_positions(image, is_topic, is_listed));
        report(host, group, moved.is_some(), survey);
        survey.moved.extend(moved.into_iter().flatten());
    }
}

/// All kinds of shards have the same clock.
fn coordinator_time(host: &impl ShardHost<TransactionShard>) -> Now {
    host.coordinator_time()
}

fn pause_deletion(host: &impl ReplicaHost, is_paused: bool, compacted: &[u64]) {
    let replicas = host.replicas();
    replicas.log_start_pause.set(is_paused, host.instant());

    for partition in compacted.iter().filter_map(|group| replicas.get(GroupId(*group))) {
        let partition = partition.borrow();
        let mut log = partition.log.borrow_mut();
        if is_paused {
            log.hold_compaction();
        } else {
            log.release_compaction();
        }
    }
}

/// The Raft groups of those of a transaction's partitions that still exist.
fn groups_of<'a>(image: &ClusterImage, partitions: impl Iterator<Item = &'a TopicPartition>) -> Vec<u64> {
    let find = |partition: &TopicPartition| image.topic(&partition.topic)?.partitions.get(partition.index as usize);
    partitions.filter_map(find).map(|info| info.group.0).collect()
}

/// `None` while the answer could still grow: before the replica has all records in its segments, and holds compaction.
async fn compacted_end(host: &impl ReplicaHost, group: GroupId, end: i64) -> Option<i64> {
    let log = host.replicas().with(group, |it| {
        let log = it.log.borrow();
        let is_flushable = log.committed_offset().0 >= end && log.last_committed() == log.commit_index();
        (it.stage() == Some(Stage::Returning) && is_flushable).then(|| Rc::clone(&it.log))
    })??;
    match flush(&log, FlushMode::FullBlocks).await {
        Ok(()) => return Some(log.borrow().compactable_up_to().0),
        Err(error @ StorageError::SyncFailed { .. }) => host.fail_storage(error),
        // The store's own flushes meet the same failure, and handle it.
        Err(_) => {}
    }
    None
}

fn replicas_of(host: &impl ReplicaHost, image: &ClusterImage, topic: &str) -> Vec<GroupId> {
    let groups = image.topic(topic).into_iter().flat_map(|topic| &topic.partitions).map(|info| info.group);
    groups.filter(|group| host.replicas().get(*group).is_some()).collect()
}

fn report(host: &impl ReplicaHost, group: GroupId, is_done: bool, survey: &mut Survey) {
    let replicas = host.replicas();
    let Some((partition, status)) = replicas.get(group).zip(replicas.raft.borrow().status(group)) else { return };
    let partition = partition.borrow();
    let log = partition.log.borrow();
    let image = host.metadata();
    // The terms of an earlier incarnation say nothing about the current one.
    let info = image.partition_of_group(group).filter(|info| info.recovery.incarnation == partition.incarnation());
    let Some(info) = info else { return };

    // A replica that has lost its log may also have forgotten a later term.
    if log.commit_index() >= log.descriptor().votes_from {
        survey.terms.push((group.0, status.term.0));
    }
    // A restored log seems to begin at its end until it has its seed.
    let is_serving = partition.serves() && !partition.awaits_seed();
    if is_done && is_serving && partition.term() == Some(status.term) {
        let end = log.committed_offset();
        let end = End { offset: end.0, stable: log.last_stable_offset().min(end).0 };
        survey.led.push((group.0, status.term.0, Bounds { start: log.log_start_offset().0, end }));
        survey.open.extend(log.open_transactions().iter().map(|(id, first)| (group.0, status.term.0, id.0, first.0)));
        if partition.is_mirror() {
            survey.mirrored.push(group.0);
            if end.offset < partition.copy_whole_from.0 {
                survey.lacking_keys.push(group.0);
            }
        }
        if partition.is_fenced_off() {
            survey.fenced.push(group.0);
        }
        if !info.adding.is_empty() || !info.removing.is_empty() {
            report_voters(host, info, survey);
        }
    }
}

fn report_voters(host: &impl ReplicaHost, info: &PartitionInfo, survey: &mut Survey) {
    let Some(members) = host.replicas().raft.borrow().membership(info.group) else { return };
    for ids in [members.voters, members.voters_outgoing].iter().filter(|ids| !ids.is_empty()) {
        let voters = info.replicas.iter().copied().filter(|node| ids.contains(&raft_id(NodeId(*node)))).collect();
        survey.quorums.push(Quorum { group: info.group.0, voters, majority: ids.len() / 2 + 1 });
    }
}
