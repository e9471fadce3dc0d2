//! A core's part in a cut of this cluster. `thalweg_service::cut` leads the steps, and judges the answers.

use std::rc::Rc;
use std::time::Duration;

use thalweg_coordinator::group::{GroupShard, OFFSETS_TOPIC};
use thalweg_coordinator::transaction::{STATE_TOPIC, TransactionShard};
use thalweg_model::metadata::ClusterImage;
use thalweg_model::selection::Selection;
use thalweg_protocol::link::{Bounds, CutStep, End, Stage, Survey};
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::log::{FlushMode, flush};

use super::ReplicaHost;
use super::served_end::{ServedEnd, await_commits};
use crate::shards::Hosted;
use crate::shards::drive::{self, ShardHost};

/// A source's coordinators resume their markers after this time, whatever becomes of the cut.
const HOLD_TIME_MAX: Duration = Duration::from_secs(2);

/// The markers in progress get this long to finish.
const SETTLE_TIME_MAX: Duration = Duration::from_millis(500);
const SETTLE_INTERVAL: Duration = Duration::from_millis(1);
/// Cached records get this long to be committed. A partition that takes longer is cut before them.
const CACHED_COMMIT_TIME_MAX: Duration = Duration::from_millis(300);

/// Gives the loaded shard of a partition that this core serves.
pub trait CutHost: ReplicaHost + ShardHost<TransactionShard> {
    fn transactions(&self, group: GroupId) -> Option<Rc<Hosted<TransactionShard>>>;
    fn groups(&self, group: GroupId) -> impl Future<Output = Option<Rc<Hosted<GroupShard>>>>;
}

pub async fn survey(host: &impl CutHost, step: &CutStep) -> Survey {
    let image = host.metadata();
    let mut survey = Survey { topics_versions: vec![image.topics_version], ..Survey::default() };
    let here = |topic: &str| replicas_of(host, &image, topic);
    match step {
        CutStep::Hold { id } => {
            let until = host.coordinator_time().monotonic.plus(HOLD_TIME_MAX.as_millis() as i64);
            let mut shards: Vec<_> = here(STATE_TOPIC).into_iter().filter_map(|it| host.transactions(it)).collect();
            shards.retain(|hosted| hosted.shard.borrow_mut().hold(*id, until));
            shards.iter().for_each(|hosted| host.note_deadline(hosted));
            let is_held = |hosted: &Rc<Hosted<TransactionShard>>| hosted.shard.borrow().is_held(*id);
            let began = host.instant();
            while shards.iter().any(|it| is_held(it) == Some(false)) && host.instant() < began + SETTLE_TIME_MAX {
                host.sleep(SETTLE_INTERVAL).await;
            }
            let held: Vec<_> = shards.iter().filter(|it| is_held(it) == Some(true)).map(|it| it.group).collect();
            here(STATE_TOPIC).into_iter().for_each(|group| report(host, group, held.contains(&group), &mut survey));
        }
        CutStep::Read { topics, groups } => {
            if let Some(Ok(selection)) = groups.as_deref().map(Selection::parse) {
                let is_topic = |name: &str| topics.binary_search_by(|it| it.as_str().cmp(name)).is_ok();
                for group in here(OFFSETS_TOPIC) {
                    let hosted = if host.replicas().serves(group) { host.groups(group).await } else { None };
                    let offsets =
                        hosted.and_then(|it| it.shard.borrow().committed_offsets(|id| selection.has(id), is_topic));
                    report(host, group, offsets.is_some(), &mut survey);
                    survey.groups.extend(offsets.unwrap_or_default());
                }
            }
            let replicas: Vec<GroupId> = topics.iter().flat_map(|topic| here(topic)).collect();
            let partitions = replicas.iter().filter_map(|group| host.replicas().get(*group));
            let ends: Vec<ServedEnd> = partitions.map(ServedEnd::of).collect();
            await_commits(host, &ends, CACHED_COMMIT_TIME_MAX).await;
            replicas.into_iter().for_each(|group| report(host, group, true, &mut survey));
        }
        CutStep::Release { id } => {
            for group in here(STATE_TOPIC) {
                let has_lasted = host.transactions(group).is_some_and(|hosted| {
                    let (has_lasted, effects) = hosted.shard.borrow_mut().release(*id, host.coordinator_time());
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
    }
    survey
}

/// `None` while the answer could still grow: before the replica has all records in its segments, and holds compaction.
async fn compacted_end(host: &impl ReplicaHost, group: GroupId, end: i64) -> Option<i64> {
    let log = host.replicas().with(group, |it| {
        (it.stage() == Some(Stage::Returning) && it.committed_offset().0 >= end).then(|| Rc::clone(&it.log))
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
    // A replica that has lost its log may also have forgotten a later term.
    if log.commit_index() >= log.descriptor().votes_from {
        survey.terms.push((group.0, status.term.0));
    }
    if is_done && partition.serves() && partition.term() == Some(status.term) {
        let end = log.committed_offset();
        let end = End { offset: end.0, stable: log.last_stable_offset().min(end).0 };
        survey.led.push((group.0, status.term.0, Bounds { start: log.log_start_offset().0, end }));
        survey.open.extend(log.open_transactions().iter().map(|(id, first)| (group.0, status.term.0, id.0, first.0)));
    }
}
