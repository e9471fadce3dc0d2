//! Writes a partition's head after each change of its list, and deletes the heads that no recovery needs.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_messages::link::Stage;
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::{GroupId, RaftIndex, Term};
use thalweg_replica::orders::recovery::Order;
use thalweg_replica::orders::remote::Standing;
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

use super::ask_replica;
use super::head::{self, ListedHead, PartitionId};
use crate::lead::signs;
use crate::node::Shared;
use crate::settings::RemoteSettings;
use crate::{Error, Result, Site};

const WRITERS_MAX: usize = 8;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// A longer list is being folded into pages, and gets its head after that.
const EXTENTS_MAX: usize = 4096;

#[derive(Default)]
pub(super) struct Heads {
    /// The latest version of each tiered partition that this node leads.
    wanted: RefCell<BTreeMap<GroupId, Version>>,
    /// The partitions that are in the queue, or being written. One writer at a time keeps a head's versions in order.
    pending: RefCell<BTreeSet<GroupId>>,
    queue: RefCell<VecDeque<GroupId>>,
    writers: Cell<usize>,
    /// The folder in which this node has seen its cluster's mark, and no newer sign of life.
    checked: Cell<Option<u64>>,
    /// The time since which the metadata has lacked each of these topics with heads.
    unknown_since: RefCell<BTreeMap<Uuid, Instant>>,
}

/// It changes whenever a head's name or content does.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    owner: u64,
    partition: PartitionId,
    term: Term,
    list_index: RaftIndex,
    log_start: KafkaOffset,
    /// A mirror's rewind changes the list and the open transactions without an entry of the list.
    remote_end: KafkaOffset,
    stage: Option<Stage>,
    /// Before a claim, a copy of the cluster may have overwritten or superseded the head.
    claimed_round: Option<u64>,
    /// The claim in the head's name.
    claim: Option<u64>,
}

pub(super) fn note_scan<S: Site>(shared: &Rc<Shared<S>>, led: &[Standing]) {
    let groups: BTreeSet<_> = led.iter().map(|leader| leader.group).collect();
    shared.recoveries.heads.wanted.borrow_mut().retain(|group, _| groups.contains(group));
    led.iter().for_each(|leader| note_change(shared, leader));
}

/// Has the partition's head written, unless it is current.
pub(crate) fn note_change<S: Site>(shared: &Rc<Shared<S>>, leader: &Standing) {
    if !leader.may_have_sole_copies {
        return;
    }
    let Ok(owner) = shared.owner() else { return };

    let image = shared.site.image();
    let heads = &shared.recoveries.heads;
    let partition = PartitionId { topic: Uuid::from_bytes(leader.topic_id), index: leader.partition };
    let version = Version {
        owner,
        partition,
        term: leader.term,
        list_index: leader.list_index,
        log_start: leader.log_start,
        remote_end: leader.remote_end,
        stage: image.topic_by_id(partition.topic).and_then(|topic| Some(topic.mirror.as_ref()?.stage)),
        claimed_round: image.remote.claimed_round,
        claim: head::last_claim(&image),
    };
    let is_known = heads.wanted.borrow_mut().insert(leader.group, version) == Some(version);
    if is_known || !heads.pending.borrow_mut().insert(leader.group) {
        return;
    }

    heads.queue.borrow_mut().push_back(leader.group);
    if heads.writers.get() < WRITERS_MAX {
        heads.writers.set(heads.writers.get() + 1);
        shared.site.spawn(write_queued(Rc::clone(shared)));
    }
}

async fn write_queued<S: Site>(shared: Rc<Shared<S>>) {
    let heads = &shared.recoveries.heads;
    loop {
        let Some(group) = heads.queue.borrow_mut().pop_front() else { break };
        let wanted = || heads.wanted.borrow().get(&group).copied();
        let Some(version) = wanted() else {
            heads.pending.borrow_mut().remove(&group);
            continue;
        };

        let outcome = write(&shared, group, version).await;
        if let Err(error) = &outcome {
            if !matches!(error, Error::Moved) {
                shared.tell("heads", Some(error.to_string()));
            }
            shared.site.sleep(RETRY_INTERVAL).await;
        }

        if outcome.is_ok() && wanted() == Some(version) {
            heads.pending.borrow_mut().remove(&group);
            shared.tell("heads", None);
        } else {
            heads.queue.borrow_mut().push_back(group);
        }
    }

    heads.writers.set(heads.writers.get() - 1);
    if heads.writers.get() == 0 {
        shared.tell("heads", None);
    }
}

async fn write<S: Site>(shared: &Shared<S>, group: GroupId, version: Version) -> Result<()> {
    let checked = &shared.recoveries.heads.checked;
    if checked.get() != Some(version.owner) {
        shared.bucket.check_mark(version.owner).await?;
        signs::check_not_behind(shared, version.owner).await?;
        checked.set(Some(version.owner));
    }

    let leader = ask_replica(shared, group, version.term, Order::LookAtLeader).await?;
    if leader.list.extents().len() > EXTENTS_MAX {
        return Ok(());
    }
    let pieces = head::seal(&leader, &shared.site.keys(), shared.new_object(version.owner));
    shared.bucket.put(&head::path(version.owner, version.partition, version.term, version.claim), pieces).await
}

/// The heads of a folder, by partition.
pub(super) async fn list<S: Site>(shared: &Shared<S>, owner: u64) -> Result<BTreeMap<PartitionId, Vec<ListedHead>>> {
    let mut heads = BTreeMap::<_, Vec<_>>::new();
    let mut from = None;
    loop {
        let page = shared.bucket.list_page(&head::folder(owner), from).await?;
        for head in page.objects.iter().filter_map(ListedHead::parse) {
            heads.entry(head.partition).or_default().push(head);
        }

        from = page.next;
        if from.is_none() {
            return Ok(heads);
        }
    }
}

/// Has the next scan write those of these leaders' heads again that the store has lost.
pub(crate) async fn audit_heads<S: Site>(shared: &Shared<S>, led: &[Standing]) -> Result<()> {
    if !led.iter().any(|leader| leader.may_have_sole_copies) {
        return Ok(());
    }

    let listed = list(shared, shared.owner()?).await?;
    let claim = head::last_claim(&shared.site.image());
    let mut wanted = shared.recoveries.heads.wanted.borrow_mut();
    for leader in led {
        let partition = PartitionId { topic: Uuid::from_bytes(leader.topic_id), index: leader.partition };
        let is_current = |head: &ListedHead| head.term == leader.term && head.claim == claim;
        let is_listed = listed.get(&partition).is_some_and(|heads| heads.iter().any(is_current));
        if !is_listed && !shared.recoveries.heads.pending.borrow().contains(&leader.group) {
            wanted.remove(&leader.group);
        }
    }
    Ok(())
}

/// Deletes superseded heads. Those of a topic that the metadata lacks stay for as long as unnamed objects do.
pub(crate) async fn tidy_heads<S: Site>(shared: &Shared<S>, owner: u64, keeps_unnamed: bool) -> Result<()> {
    let listed = list(shared, owner).await?;
    let image = shared.site.image();
    let now = shared.site.now();
    let retention = shared.site.settings().service::<RemoteSettings>().unnamed_retention;

    let unknown_before = shared.recoveries.heads.unknown_since.take();
    let mut unknown_since = BTreeMap::new();
    let mut doomed = Vec::new();
    for (partition, heads) in &listed {
        let is_known = image.topic_by_id(partition.topic).is_some();
        let since = unknown_before.get(&partition.topic).copied().unwrap_or(now);
        if !is_known {
            unknown_since.insert(partition.topic, since);
        }

        let has_expired = !is_known && !keeps_unnamed && now - since > retention;
        let is_unneeded = |head: &&ListedHead| has_expired || heads.iter().any(|other| other.supersedes(head));
        let paths: Vec<_> = heads.iter().filter(is_unneeded).map(|head| head.path(owner)).collect();
        assert!(!is_known || paths.len() < heads.len(), "a partition keeps its latest head");
        doomed.extend(paths);
    }

    shared.recoveries.heads.unknown_since.replace(unknown_since);
    shared.bucket.delete(doomed).await
}

/// Deletes the heads of a cluster that an operator has declared dead.
pub(crate) async fn delete_all_heads<S: Site>(shared: &Shared<S>, owner: u64) -> Result<()> {
    assert_ne!(shared.site.image().remote.owner, Some(owner), "a cluster keeps its own heads");
    let listed = list(shared, owner).await?;
    let paths: Vec<_> = listed.values().flatten().map(|head| head.path(owner)).collect();
    shared.bucket.delete(paths).await
}
