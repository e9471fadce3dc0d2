//! Works on this node's kept replicas that wait for the store. Every step can be repeated.

use std::rc::Rc;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use thalweg_model::metadata::{ClusterImage, Command, Recovery, Topic};
use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_replica::orders::recovery::{LogState, Order};
use thalweg_service::cluster::Cluster as _;

use super::decide::{Decision, decide};
use super::search::Search;
use super::{ask_replica, stored_segment, transactions};
use crate::limits::{CONCURRENCY, RETRY_MAX, RETRY_MIN, SCAN_INTERVAL};
use crate::node::Shared;
use crate::{Error, Result, Site};

const SUBJECT: &str = "recoveries";
const DISPUTED: &str = "its records there may be those of another copy of this cluster, because they are not \
    from after a `thalweg remote claim`; choose a cut with `thalweg topic restore --at`";

/// A partition whose kept replica is on this node.
struct Waiting {
    topic: Arc<Topic>,
    index: PartitionIndex,
    group: GroupId,
    recovery: Recovery,
}

fn waiting_on(image: &ClusterImage, node: i32) -> Vec<Waiting> {
    let mut waiting = Vec::new();
    for topic in image.topics.values() {
        for (info, index) in topic.partitions.iter().zip(0..).filter(|(info, _)| info.recovery.awaits_store) {
            if info.seat(node).is_some_and(|seat| seat.votes_from == Some(RaftIndex::ZERO)) {
                let index = PartitionIndex(index);
                waiting.push(Waiting { topic: Arc::clone(topic), index, group: info.group, recovery: info.recovery });
            }
        }
    }
    waiting
}

pub(super) fn start_if_due<S: Site>(shared: &Rc<Shared<S>>) {
    let is_resuming = &shared.recoveries.is_resuming;
    if !is_resuming.get() && !waiting_on(&shared.site.image(), shared.site.node()).is_empty() {
        is_resuming.set(true);
        shared.site.spawn(run(Rc::clone(shared)));
    }
}

async fn run<S: Site>(shared: Rc<Shared<S>>) {
    let site = &shared.site;
    let mut pause = RETRY_MIN;
    loop {
        let waiting = waiting_on(&site.image(), site.node());
        if waiting.is_empty() {
            break;
        }

        let wanted = waiting.iter().map(|partition| (Arc::clone(&partition.topic), partition.index));
        let problem = match Search::begin(&shared, wanted.collect()).await {
            Ok(search) => resume_all(&shared, &search, &waiting).await,
            Err(error) => Some(format!("{} recovered partitions wait for the store: {error}", waiting.len())),
        };
        let hint = "`thalweg cluster recover` with --without-store continues from the replica alone";
        shared.tell(SUBJECT, problem.map(|problem| format!("{problem}; {hint}")));

        // Another recovery does not wait for the pause of one that fails.
        let retry_at = site.now() + pause;
        let recoveries = |waiting: &[Waiting]| waiting.iter().map(|partition| partition.recovery).collect::<Vec<_>>();
        while site.now() < retry_at && recoveries(&waiting) == recoveries(&waiting_on(&site.image(), site.node())) {
            site.sleep(SCAN_INTERVAL).await;
        }
        pause = if site.now() < retry_at { RETRY_MIN } else { (2 * pause).min(RETRY_MAX) };
    }

    shared.tell(SUBJECT, None);
    shared.recoveries.is_resuming.set(false);
}

/// Returns the problem of one partition that still waits.
async fn resume_all<S: Site>(shared: &Shared<S>, search: &Search, waiting: &[Waiting]) -> Option<String> {
    let attempt = async |partition: &Waiting| match resume(shared, search, partition).await {
        Ok(()) | Err(Error::Moved) => None,
        Err(error) => Some(format!("{}-{} waits for the store: {error}", partition.topic.name, partition.index)),
    };
    let problems: Vec<_> = stream::iter(waiting).map(attempt).buffer_unordered(CONCURRENCY).collect().await;
    problems.into_iter().flatten().next()
}

async fn resume<S: Site>(shared: &Shared<S>, search: &Search, waiting: &Waiting) -> Result<()> {
    let Waiting { topic, index, group, recovery } = waiting;
    let kept = ask_replica(shared, *group, recovery.term, Order::LookAtKept).await?;
    let copies = search.copies(shared, topic, *index).await?;
    let config = shared.site.settings().topic_config(&topic.configs);
    // A compacted log would need room before its first entry, for the segments that it downloads.
    let may_lack_first_files = kept.starts_with_copy && !config.cleanup_policy.compact;
    let needs_list = topic.origin.is_some() || config.remote_storage_enable || may_lack_first_files;

    let decision = decide(&kept, &copies.own, needs_list);
    if decision != decide(&kept, &copies.all, needs_list) {
        return Err(Error::Invalid(DISPUTED.to_owned()));
    }

    let order = match decision {
        Decision::Keep => None,
        Decision::Relist(stored) => Some(Order::Relist(Box::new(stored))),
        Decision::Trim(start) => Some(Order::Relist(Box::new(LogState { start, end: start, ..LogState::default() }))),
        Decision::Restart(stored) => {
            check_replacements(shared, &kept, &stored).await?;
            let cut = search.cut_with_transactions(topic, *index);
            let needs_every_marker =
                config.cleanup_policy.compact || transactions::needs_every_marker(&shared.site.image(), topic);
            let unfinished = transactions::unfinished(shared, &stored, cut, needs_every_marker).await?;
            Some(Order::Restart { stored: Box::new(stored), unfinished })
        }
    };
    if let Some(order) = order {
        let end = ask_replica(shared, *group, recovery.term, order).await?.end;
        tracing::warn!(topic = %topic.name, partition = index.0, replica_end = %kept.end, %end,
            "a recovered partition continues from the remote store");
    }

    let command = Command::ResumePartition { id: topic.id, partition: index.0, incarnation: recovery.incarnation.0 };
    Ok(shared.site.submit(vec![command]).await?)
}

/// Fails unless the store has an object for each record on the replica's drive, which may be the last copy.
/// Those after the store's end move into the quarantine.
async fn check_replacements<S: Site>(shared: &Shared<S>, kept: &LogState, stored: &LogState) -> Result<()> {
    let mut next = kept.local_start.max(stored.start);
    while next < kept.end.min(stored.end) {
        let segment = stored_segment(shared, stored, next).await?;
        shared.bucket.index(&segment).await?;
        next = segment.next_offset;
    }
    Ok(())
}
