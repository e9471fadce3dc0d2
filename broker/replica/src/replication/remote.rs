//! A core's part in the remote store: it tells the uploads about its leaders, and carries out their orders.

use std::time::Duration;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::{KafkaOffset, ProducerId};
use thalweg_raft_types::remote::{RemoteChange, SegmentList};
use thalweg_raft_types::{EntryKind, GroupId, Limit, LogEntry, RaftIndex, Term};
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogRef, PartitionLog, aborted_transactions, read};

use super::slow_drives::unless_hanging;
use super::{ReplicaHost, log_start};
use crate::orders::remote::{Done, Holding, Inventory, Order, Standing, may_be_uploaded};
use crate::orders::{OrderError, Result};
use crate::partition::{Partition, PartitionRef};

const READ_BYTES: usize = 1 << 20;
const COMMIT_TIME_MAX: Duration = Duration::from_secs(10);

/// The open replicas of the topics that may be uploaded, in order.
fn replicas(host: &impl ReplicaHost, image: &ClusterImage) -> Vec<PartitionRef> {
    let is_wanted = |it: &Partition| {
        image.groups.get(&it.group).and_then(|(name, _)| image.topic(name)).is_some_and(|topic| may_be_uploaded(topic))
    };
    host.replicas().groups_where(is_wanted).into_iter().filter_map(|group| host.replicas().get(group)).collect()
}

fn standing(host: &impl ReplicaHost, image: &ClusterImage, partition: &Partition) -> Option<Standing> {
    partition.standing(&image.remote.lost, host.timestamp()).filter(|_| !host.is_stopping())
}

/// Of one topic, or of all.
pub fn scan(host: &impl ReplicaHost, topic: Option<&str>) -> Vec<Standing> {
    let image = host.metadata();
    let of_topic = |name| {
        let partitions = image.topic(name).filter(|topic| may_be_uploaded(topic)).map(|topic| &topic.partitions);
        partitions.into_iter().flatten().filter_map(|info| host.replicas().get(info.group)).collect()
    };
    let wanted: Vec<PartitionRef> = topic.map_or_else(|| replicas(host, &image), of_topic);
    wanted.iter().filter_map(|partition| standing(host, &image, &partition.borrow())).collect()
}

pub fn inventory(host: &impl ReplicaHost) -> Inventory {
    let (image, mut inventory) = (host.metadata(), Inventory::default());
    for partition in replicas(host, &image) {
        let partition = partition.borrow();
        let (log, status) = (partition.log.borrow(), host.replicas().raft.borrow().status(partition.group));
        // A replica that has lost its log may also have forgotten a later term.
        let Some(status) = status.filter(|_| log.commit_index() >= log.descriptor().votes_from) else { continue };
        // A fenced replica's terms say nothing about the current incarnation.
        if image.partition_of_group(partition.group).is_none_or(|it| it.recovery.incarnation != partition.incarnation())
        {
            continue;
        }
        inventory.terms.push((partition.group.0, status.term.0));
        let Some(standing) = standing(host, &image, &partition).filter(|it| it.term == status.term) else { continue };
        let proposed = pending_changes(&log).filter_map(RemoteChange::into_added).collect();
        let segments = log.remote().segments().clone();
        inventory.led.push(Holding { standing, epochs: log.epochs(), segments, proposed });
    }
    inventory
}

/// The changes of the list that are not committed yet.
fn pending_changes(log: &PartitionLog) -> impl Iterator<Item = RemoteChange> {
    let indexes = log.commit_index().0 + 1..=log.last_index().0;
    let pending = indexes.filter_map(|index| log.entry_in_memory(RaftIndex(index)));
    pending.filter(|entry| entry.kind == EntryKind::Remote).filter_map(|entry| RemoteChange::decode(&entry.data))
}

/// Whether the next entry will find these extents in the list, but for those that the log start has passed.
fn stays_listed(log: &PartitionLog, seen: &SegmentList) -> bool {
    let is_later = |change: RemoteChange| change.into_added().is_some_and(|added| added.start() >= seen.end());
    log.remote().segments().has_rest_of(seen) && pending_changes(log).all(is_later)
}

/// # Errors
/// [`OrderError::Moved`] unless the replica leads in this term, before the order and after it.
pub async fn execute(host: &impl ReplicaHost, group: GroupId, term: Term, order: Order) -> Result<Done> {
    if let Order::Recovery(order) = order {
        let state = super::recovery::stored::execute(host, group, term, order).await?;
        return Ok(Done::Recovery(Box::new(state)));
    }

    let partition = host.replicas().get(group).ok_or(OrderError::Moved)?;
    let check =
        || Some(&partition.borrow()).filter(|it| it.uploads_in() == Some(term)).map(drop).ok_or(OrderError::Moved);
    check()?;
    let log = LogRef::clone(&partition.borrow().log);
    let index = match order {
        Order::Look | Order::Recovery(_) => RaftIndex::ZERO,
        Order::HoldCompaction => {
            log.borrow_mut().hold_compaction();
            RaftIndex::ZERO
        }
        Order::ReleaseCompaction => {
            log.borrow_mut().release_compaction();
            RaftIndex::ZERO
        }
        Order::WakeCleaner => {
            host.store().wake_cleaner();
            RaftIndex::ZERO
        }
        Order::Read { from, up_to } => {
            if log.borrow().config().compact_enabled && log.borrow().rewritten_up_to() > Some(from) {
                log.borrow_mut().hold_compaction();
            }
            let size_max_bytes = Limit::BulkReadBytes.of(READ_BYTES);
            let reading = async move |log: &LogRef| read(log, from, up_to, size_max_bytes).await;
            let found = unless_hanging(host, &log, reading).await?.map_err(failed)?;

            let rate = host.settings().bulk_bytes_per_second;
            if let Some(wait) = host.replicas().pace.take_upload_turn(found.size_bytes(), rate, host.instant()) {
                host.sleep(wait).await;
            }
            return check().and(if found.out_of_range {
                Err(OrderError::Moved)
            } else {
                Ok(Done::Batches(found.batches))
            });
        }
        Order::Aborts { from, up_to } => {
            let stable = log.borrow().last_stable_offset().min(up_to);
            let reading = async move |log: &LogRef| aborted_transactions(log, from, up_to).await;
            let mut aborted = unless_hanging(host, &log, reading).await?.map_err(failed)?;

            let later = aborted.extract_if(.., |it| it.last_offset >= up_to).map(|it| it.first_offset);
            let stable = later.fold(stable, KafkaOffset::min);
            return check().map(|()| Done::Aborts(aborted, stable));
        }
        Order::Uncommitted(offset) => {
            let transactions = uncommitted_at(host, &log, offset).await?;
            // A deletion may have taken abort markers with it.
            if log.borrow().log_start_offset() > offset {
                return Err(OrderError::Moved);
            }
            return check().map(|()| Done::Uncommitted(transactions));
        }
        Order::Record(change) => propose(host, group, &change)?,
        Order::List => return Ok(Done::List(log.borrow().remote().segments().clone())),
        Order::Reshape { seen, mut reshaped } => {
            assert_eq!(seen.start()..seen.end(), reshaped.start()..reshaped.end(), "group {group} keeps its offsets");
            if !stays_listed(&log.borrow(), &seen) {
                return Err(OrderError::Moved);
            }
            // The objects that have left the list meanwhile may be deleted, and must not return to it.
            reshaped.start_at(log.borrow().remote().segments().start());
            propose(host, group, &RemoteChange::Splice(reshaped))?
        }
        Order::MoveStart(offset) => log_start::propose(host, group, offset).map_err(|_| OrderError::Moved)?,
    };
    if log.borrow().commit_index() < index {
        await_commit(host, &partition, term, index).await?;
    }
    check()?;
    let standing = standing(host, &host.metadata(), &partition.borrow()).ok_or(OrderError::Moved)?;
    Ok(Done::Standing(Box::new(standing)))
}

/// As [`Order::Uncommitted`].
pub(super) async fn uncommitted_at(
    host: &impl ReplicaHost,
    log: &LogRef,
    offset: KafkaOffset,
) -> Result<Vec<(ProducerId, KafkaOffset)>> {
    // The open ones come first, so an abort during the read is not missed.
    let mut found = log.borrow().open_transactions();
    found.retain(|(_, first)| *first < offset);

    let reading = async move |log: &LogRef| aborted_transactions(log, offset, offset).await;
    let aborted = unless_hanging(host, log, reading).await?.map_err(failed)?;
    found.extend(aborted.iter().map(|aborted| (aborted.producer, aborted.first_offset)));
    found.sort_unstable();
    found.dedup();
    Ok(found)
}

/// Also ends with the term.
async fn await_commit(host: &impl ReplicaHost, partition: &PartitionRef, term: Term, index: RaftIndex) -> Result<()> {
    let log = LogRef::clone(&partition.borrow().log);
    let committed = {
        let host = host.clone();
        let partition = PartitionRef::clone(partition);
        async move |log: &LogRef| {
            let progress = &host.replicas().progress;
            while partition.borrow().uploads_in() == Some(term) && log.borrow().commit_index() < index {
                progress.wait(progress.count()).await;
            }
        }
    };

    let late = || OrderError::Unavailable("the partition's followers do not acknowledge".to_owned());
    host.within(COMMIT_TIME_MAX, unless_hanging(host, &log, committed)).await.ok_or_else(late)?
}

fn failed(error: StorageError) -> OrderError {
    match error {
        StorageError::LogReplaced { .. } => OrderError::Moved,
        error => OrderError::Unavailable(error.to_string()),
    }
}

/// Like a batch, the entry goes into the log at once.
fn propose(host: &impl ReplicaHost, group: GroupId, change: &RemoteChange) -> Result<RaftIndex> {
    let (replicas, data) = (host.replicas(), change.encode());
    let (index, term) =
        replicas.raft.borrow_mut().propose_remote(group, data.clone()).map_err(|_| OrderError::Moved)?;
    host.store().persist_entry(group, LogEntry { index, term, kind: EntryKind::Remote, data });
    replicas.turn.raise();
    Ok(index)
}
