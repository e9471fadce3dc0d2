//! Carries out a link's orders on a mirror's leader.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use thalweg_messages::link::{End, Stage, Stop};
use thalweg_model::limits::BATCH_MAX_BYTES;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::{EntryKind, GroupId, Limit, LogEntry, Rewind, Term};
use thalweg_storage::log::{LogRef, read};

use super::{ReplicaHost, log_start, pace};
use crate::orders::mirror::{Append, Done, Order, Position};
use crate::orders::{OrderError, Result};
use crate::partition::{Partition, PartitionRef};

/// A mirror's leader epoch stays at least this far above its source's, and jumps twice as far. Clients that have seen
/// elections at the source which the link has missed can then still follow.
const EPOCH_MARGIN: i32 = 500;
const EPOCH_MAX: i32 = 1 << 30;
const COMMIT_TIME_MAX: Duration = Duration::from_secs(10);
const ROOM_INTERVAL: Duration = Duration::from_millis(2);
/// After this many bytes an append waits for their commit, so that a mirror's writes do not queue before producers'.
const SLICE_BYTES: usize = 1 << 20;
const READ_BYTES: usize = 1 << 20;

/// A replica, for as long as it leads in one epoch.
struct Leading<'a, H> {
    host: &'a H,
    group: GroupId,
    epoch: LeaderEpoch,
    partition: PartitionRef,
}

/// # Errors
/// [`OrderError::Moved`] unless the replica leads in this epoch, and its mirror is in the order's stage.
pub async fn execute(host: &impl ReplicaHost, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done> {
    let leading = Leading { host, group, epoch, partition: host.replicas().get(group).ok_or(OrderError::Moved)? };
    match order {
        Order::Follow { source_epoch } => leading.follow(LeaderEpoch(source_epoch)).await.map(Done::Position),
        Order::Rest(stage) => leading.rest(stage).await.map(Done::Position),
        Order::Append(append) => leading.append(append).await.map(Done::Appended),
        Order::AbortWithin(gap) => leading.abort_within(gap).await.map(Done::Position),
        Order::Read { from } => leading.read_retained(KafkaOffset(from)).await.map(Done::Batches),
        Order::Rewind { stage, end, rewind } => leading.rewind(stage, end, &rewind).map(Done::Position),
    }
}

impl<H: ReplicaHost> Leading<'_, H> {
    fn log(&self) -> LogRef {
        LogRef::clone(&self.partition.borrow().log)
    }

    /// Runs `act` if the replica still serves, in a wanted stage.
    fn with<T>(&self, is_wanted: impl Fn(Stage) -> bool, act: impl FnOnce(&mut Partition) -> Result<T>) -> Result<T> {
        let mut partition = self.partition.borrow_mut();
        let serves = partition.serves() && partition.leader_epoch() == self.epoch && !self.host.is_stopping();
        // A log's term must show whether it has missed a failback, so nothing is copied before the fork's election.
        let is_forking = partition.stage() == Some(Stage::Following) && partition.epoch_to_reach().is_some();
        if !serves || is_forking || !partition.stage().is_some_and(is_wanted) || partition.log.borrow().is_rewinding() {
            return Err(OrderError::Moved);
        }
        act(&mut partition)
    }

    /// Waits for the commit of all entries so far.
    async fn commit(&self) -> Result<()> {
        let (log, replicas) = (self.log(), self.host.replicas());
        let last = log.borrow().last_index();
        if log.borrow().commit_index() >= last {
            return Ok(());
        }
        replicas.turn.raise();
        let batches = self.with(|_| true, |partition| Ok(partition.await_all()))?;
        let committed = async {
            batches.await.map_err(|_| OrderError::Moved)?.map_err(|_| OrderError::Moved)?;
            while log.borrow().commit_index() < last {
                self.with(|_| true, |_| Ok(()))?;
                replicas.progress.wait(replicas.progress.count()).await;
            }
            Ok(())
        };
        let late = || Err(OrderError::Unavailable("the mirror's followers do not acknowledge".to_owned()));
        self.host.within(COMMIT_TIME_MAX, committed).await.unwrap_or_else(late)
    }

    fn end(partition: &Partition) -> End {
        let log = partition.log.borrow();
        let end = log.committed_offset();
        End { offset: end.0, stable: log.last_stable_offset().min(end).0 }
    }

    /// It may visit every segment.
    fn position(partition: &Partition) -> Position {
        let log = partition.log.borrow();
        Position {
            log_start: log.log_start_offset().0,
            end: Self::end(partition),
            last: None,
            last_epoch: log.last_epoch(),
            is_compacted: partition.config.cleanup_policy.compact,
            compacted_end: log.compactable_up_to().0,
        }
    }

    /// Starts an election, unless this leader's epoch is far enough above the source's.
    async fn outdo(&self, source: LeaderEpoch) -> Result<()> {
        if source.0 > EPOCH_MAX {
            let offset = self.log().borrow().next_offset().0;
            return Err(Stop::Invalid { offset, problem: format!("its leader epoch is {source}") }.into());
        }
        if source == LeaderEpoch::NONE || self.epoch.0 >= source.0 + EPOCH_MARGIN {
            return Ok(());
        }
        self.commit().await?;
        self.with(Stage::is_copying, |_| Ok(()))?;
        let term = Term::from(LeaderEpoch(source.0 + 2 * EPOCH_MARGIN - 1));
        self.host.replicas().raft.borrow_mut().campaign_above(self.group, term);
        // The partition must learn of its term before its next proposal.
        self.host.take_turn_now();
        Err(OrderError::Moved)
    }

    async fn follow(&self, source_epoch: LeaderEpoch) -> Result<Position> {
        self.outdo(source_epoch).await?;
        self.commit().await?;
        let position = self.with(Stage::is_copying, |partition| Ok(Self::position(partition)))?;
        if position.log_start == position.end.offset {
            return Ok(position);
        }
        let last = self.read(KafkaOffset(position.end.offset - 1), 0).await?;
        Ok(Position { last: last.first().and_then(|chunk| Some(batches(chunk).next()?.ok()?.header)), ..position })
    }

    async fn rest(&self, stage: Stage) -> Result<Position> {
        let is_wanted = |own| own == stage;
        let start = self.with(is_wanted, |partition| {
            if stage == Stage::Promoted {
                partition.abort_mirrored(self.host, self.host.timestamp())?;
            }
            Ok(partition.log_start_offset())
        })?;
        // A deposed leader cannot commit it, and so reports no end that its successor has passed.
        if stage != Stage::Promoted {
            log_start::propose(self.host, self.group, start).map_err(|_| OrderError::Moved)?;
        }
        self.commit().await?;
        self.with(is_wanted, |partition| Ok(Self::position(partition)))
    }

    async fn append(&self, Append { at, batches, fill_to, log_start, may_yield, whole_from }: Append) -> Result<End> {
        let size_max_bytes = self.host.settings().socket_request_max_bytes.min(BATCH_MAX_BYTES);
        let may_yield = may_yield && batches.iter().map(Bytes::len).sum::<usize>() > pace::SLICE_BYTES;
        let (mut end, mut batches) = (KafkaOffset(at), batches.into_iter());
        loop {
            let slice_max_bytes =
                if may_yield { self.yield_to_producers(batches.as_slice()).await? } else { SLICE_BYTES };
            self.await_room().await?;
            let mut epoch = LeaderEpoch::NONE;
            self.with(Stage::is_copying, |partition| {
                if partition.log.borrow().next_offset() != end {
                    return Err(OrderError::Moved);
                }
                partition.check_appendable(self.host)?;
                partition.copy_whole_from = KafkaOffset(whole_from);
                let mut slice_bytes = 0;
                while let Some(batch) = batches.as_slice().first().cloned()
                    && !Limit::MirrorSliceBytes.is_reached(slice_bytes, slice_max_bytes)
                {
                    let header = BatchHeader::parse(&batch).map_err(|_| OrderError::Moved)?;
                    if batch.len() > size_max_bytes {
                        let problem = format!("its {} bytes exceed socket.request.max.bytes or 100 MiB", batch.len());
                        return Err(Stop::Invalid { offset: header.base_offset.0, problem }.into());
                    }
                    if header.leader_epoch >= self.epoch {
                        epoch = header.leader_epoch;
                        return Ok(());
                    }
                    slice_bytes += batch.len();
                    partition.append_mirrored(self.host, batch)?;
                    batches.next();
                }
                if batches.as_slice().is_empty() {
                    partition.fill_to(self.host, KafkaOffset(fill_to))?;
                }
                end = partition.log.borrow().next_offset();
                Ok(())
            })?;
            self.host.store().wal().flush();
            self.outdo(epoch).await?;
            if batches.as_slice().is_empty() {
                break;
            }
            self.commit().await?;
        }
        let start = KafkaOffset(log_start).min(end);
        if start > self.log().borrow().log_start_offset() {
            log_start::yield_to_cut(self.host, log_start::PAUSE_WAIT_MAX).await;
            self.with(Stage::is_copying, |_| Ok(()))?;
            log_start::propose(self.host, self.group, start).map_err(|_| OrderError::Moved)?;
        }
        self.commit().await?;
        self.with(|_| true, |partition| Ok(Self::end(partition)))
    }

    async fn abort_within(&self, gap: Range<i64>) -> Result<Position> {
        self.with(Stage::is_copying, |partition| partition.abort_within(self.host, gap, self.host.timestamp()))?;
        self.commit().await?;
        self.with(Stage::is_copying, |partition| Ok(Self::position(partition)))
    }

    /// Returns the size of the next slice. A switch does not yield, because producers wait for it.
    async fn yield_to_producers(&self, batches: &[Bytes]) -> Result<usize> {
        let is_following = self.with(Stage::is_copying, |partition| Ok(partition.stage() == Some(Stage::Following)))?;
        let (pace, rate) = (&self.host.replicas().pace, self.host.settings().bulk_bytes_per_second);
        let slice_bytes = pace::slice_bytes(batches.iter().map(Bytes::len));
        let turn = is_following.then(|| pace.take_turn(slice_bytes, rate, self.host.instant())).flatten();
        let Some(wait) = turn else { return Ok(SLICE_BYTES) };
        self.host.sleep(wait).await;
        Ok(slice_bytes)
    }

    /// Producers wait for the same memory.
    async fn await_room(&self) -> Result<()> {
        while !self.host.store().has_room_for_producers() {
            self.with(Stage::is_copying, |_| Ok(()))?;
            self.host.sleep(ROOM_INTERVAL).await;
        }
        Ok(())
    }

    /// A mirror's own retention can overtake a reader of its oldest records, also during a read.
    async fn read_retained(&self, from: KafkaOffset) -> Result<Vec<Bytes>> {
        let log = self.log();
        loop {
            let from = from.max(log.borrow().log_start_offset());
            let outcome = self.read(from, Limit::BulkReadBytes.of(READ_BYTES)).await;
            if outcome.is_ok() || log.borrow().log_start_offset() <= from {
                return outcome;
            }
        }
    }

    async fn read(&self, from: KafkaOffset, size_max_bytes: usize) -> Result<Vec<Bytes>> {
        let end = self.with(|_| true, |partition| Ok(partition.committed_offset()))?;
        match read(&self.log(), from, end, size_max_bytes).await {
            Ok(found) if found.out_of_range => Err(OrderError::Moved),
            Ok(found) => Ok(found.batches),
            Err(error) => Err(OrderError::Unavailable(error.to_string())),
        }
    }

    fn rewind(&self, stage: Stage, end: i64, rewind: &Rewind) -> Result<Position> {
        let is_wanted = |own: Stage| own == stage || own.is_copying() && stage.is_copying();
        self.with(is_wanted, |partition| {
            partition.check_appendable(self.host)?;
            let log = partition.log.borrow();
            let is_replaced = rewind.may_be_compacted && log.is_compacted_beyond(rewind.stable_offset());
            if log.next_offset().0 != end || log.committed_offset().0 != end || is_replaced {
                return Err(OrderError::Moved);
            }
            drop(log);
            let replicas = self.host.replicas();
            let (index, term) =
                replicas.raft.borrow_mut().propose_rewind(self.group, rewind).map_err(|_| OrderError::Moved)?;
            self.host
                .store()
                .persist_entry(self.group, LogEntry { index, term, kind: EntryKind::Rewind, data: rewind.encode() });
            replicas.turn.raise();
            Ok(Self::position(partition))
        })
    }
}
