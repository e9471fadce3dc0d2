//! What must hold in every run. Each check says what it found wrong; a test feeds each one something wrong.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::records::Marker;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId, ProducerEpoch, ProducerId, TimestampMs};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex};
use thalweg_storage::log::PartitionLog;
use thalweg_storage::log::producers::ProducerEntry;

use super::operator::deletes;

pub(super) type Verdict = Result<(), String>;

/// A producer's batch, by its first sequence number.
pub(super) type BatchName = (i64, i32);

/// A batch's name by its header.
pub(super) fn name(id: ProducerId, epoch: ProducerEpoch, sequence: i32) -> BatchName {
    (id.0 << 16 | i64::from(epoch.0), sequence)
}

/// A transaction of whose end its producer was told.
#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub(super) producer: ProducerId,
    pub(super) commit: bool,
    /// Where its batches are.
    pub(super) written: Vec<(GroupId, i64)>,
}

#[derive(Default)]
pub(super) struct Model {
    ended: Vec<Transaction>,
    committed: BTreeMap<(GroupId, RaftIndex), LogEntry>,
    /// Who served clients in which epoch.
    leaders: BTreeMap<(GroupId, LeaderEpoch), NodeId>,
    /// What replicas show, by the index up to which they have committed.
    shown: BTreeMap<(GroupId, RaftIndex), View>,
    /// Where the newest log begins, of each group.
    starts: BTreeMap<GroupId, i64>,
    /// Where each batch is, as its producer was told.
    acknowledged: BTreeMap<(GroupId, BatchName), i64>,
    /// The end of all that was acknowledged.
    ends: BTreeMap<GroupId, i64>,
    /// What the controller's log makes, by version.
    images: BTreeMap<u64, Rc<ClusterImage>>,
}

/// A replica, as of its commit index.
#[derive(Clone, Debug)]
pub(super) struct View {
    /// It began here, behind what was deleted, and knows nothing of before.
    pub(super) began: i64,
    pub(super) log_start: i64,
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    /// `None` where it has something that is not committed: that counts too.
    pub(super) producers: Option<Vec<(ProducerId, ProducerEntry)>>,
}

impl View {
    fn of(log: &PartitionLog) -> Self {
        let is_whole = log.commit_index() == log.last_index();
        Self {
            began: log.descriptor().start.next_offset.0,
            log_start: log.log_start_offset().0,
            high_watermark: log.high_watermark().0,
            last_stable_offset: log.last_stable_offset().0,
            producers: is_whole.then(|| log.producers().iter().map(|(id, entry)| (id, shared(entry))).collect()),
        }
    }

    /// How readers see the first open transaction where the log begins at `log_start`.
    fn stable_from(&self, log_start: i64) -> i64 {
        self.last_stable_offset.max(log_start)
    }

    /// Whether two replicas that have committed the same can be like this.
    fn agrees(&self, other: &Self) -> bool {
        let (old, new) = if self.began <= other.began { (self, other) } else { (other, self) };
        let log_start = old.log_start.max(new.log_start);
        let (before, after) = (old.stable_from(log_start), new.stable_from(log_start));
        // Of a transaction that began before it did, a replica knows what came later, if anything.
        let stable = if old.began == new.began { before == after } else { before <= after };
        let producers = match (&old.producers, &new.producers) {
            (Some(one), Some(two)) if old.began == new.began => one == two,
            (Some(one), Some(two)) => written_from(new.began, one) == written_from(new.began, two),
            _ => true,
        };
        old.high_watermark == new.high_watermark && stable && producers
    }
}

/// What all replicas know of a producer: each has its own time at which that wrote.
fn shared(entry: &ProducerEntry) -> ProducerEntry {
    ProducerEntry { written_at: TimestampMs::NONE, ..entry.clone() }
}

/// Last sequences and offsets of the batches that are remembered, as far as they begin at or behind `offset`.
fn written_from(offset: i64, producers: &[(ProducerId, ProducerEntry)]) -> Vec<(i64, i32, i64)> {
    let batches = producers.iter().flat_map(|(id, entry)| entry.batches.iter().map(move |batch| (id.0, batch)));
    let later = batches.filter(|(_, batch)| batch.base_offset().0 >= offset);
    later.map(|(id, batch)| (id, batch.last_sequence, batch.last_offset.0)).collect()
}

impl Model {
    /// A committed entry never changes.
    pub(super) fn commits(&mut self, host: NodeId, group: GroupId, entry: &LogEntry) -> Verdict {
        let first = self.committed.entry((group, entry.index)).or_insert_with(|| entry.clone());
        match first == entry {
            true => Ok(()),
            false => Err(format!("host {host} commits something else at {} of {group}", entry.index)),
        }
    }

    /// Replicas that have committed the same show the same, and nothing is deleted that is to stay.
    pub(super) fn shows(&mut self, host: NodeId, log: &PartitionLog) -> Verdict {
        self.sees(host, log.group(), log.commit_index(), View::of(log))
    }

    fn sees(&mut self, host: NodeId, group: GroupId, commit: RaftIndex, view: View) -> Verdict {
        if view.last_stable_offset > view.high_watermark {
            return Err(format!(
                "host {host}: the last stable offset of {group} is beyond the high watermark: {view:?}"
            ));
        }
        let start = self.starts.entry(group).or_default();
        *start = view.log_start.max(*start);
        if view.log_start > 0 && !self.may_delete(group) {
            return Err(format!("host {host}: {group} begins at {}, and nothing of it was to go", view.log_start));
        }
        let first = self.shown.entry((group, commit)).or_insert_with(|| view.clone());
        if !first.agrees(&view) {
            return Err(format!("host {host} shows {view:?} at commit {commit} of {group}, another showed {first:?}"));
        }
        if first.producers.is_none() {
            *first = view;
        }
        Ok(())
    }

    fn may_delete(&self, group: GroupId) -> bool {
        // The newest image that had it.
        let topic = |image: &Rc<ClusterImage>| Some(deletes(image.topic(&image.groups.get(&group)?.0)?));
        self.images.values().rev().find_map(topic).unwrap_or(false)
    }

    /// All hosts have the same image at the same version.
    pub(super) fn decides(&mut self, host: NodeId, image: &ClusterImage) -> Verdict {
        let first = self.images.entry(image.version).or_insert_with(|| Rc::new(image.clone()));
        match first.topics == image.topics && first.brokers == image.brokers {
            true => Ok(()),
            false => Err(format!("host {host} has another image of version {}", image.version)),
        }
    }

    /// What the controller decided last.
    pub(super) fn image(&self) -> Rc<ClusterImage> {
        self.images.last_key_value().map(|(_, image)| Rc::clone(image)).unwrap_or_default()
    }

    /// A producer hears that its batch is kept: always at the same place, unless that may be forgotten.
    pub(super) fn acknowledges(&mut self, group: GroupId, batch: BatchName, offset: i64, end: i64) -> Verdict {
        let first = *self.acknowledged.entry((group, batch)).or_insert(offset);
        let ends = self.ends.entry(group).or_default();
        *ends = end.max(*ends);
        match first == offset || first < self.start(group) {
            true => Ok(()),
            false => Err(format!("batch {batch:?} of {group} was acknowledged at {first}, and then at {offset}")),
        }
    }

    fn start(&self, group: GroupId) -> i64 {
        self.starts.get(&group).copied().unwrap_or_default()
    }

    /// Whoever serves is the only one in its epoch, and has all that was acknowledged, unless it was deposed and has not heard of it: then
    /// nothing that it takes is acknowledged.
    pub(super) fn serves(&mut self, host: NodeId, group: GroupId, end: KafkaOffset, epoch: LeaderEpoch) -> Verdict {
        let leader = *self.leaders.entry((group, epoch)).or_insert(host);
        if leader != host {
            return Err(format!("{group} is served by {leader} and {host} in epoch {epoch}"));
        }
        let later = (Bound::Excluded((group, epoch)), Bound::Included((group, LeaderEpoch(i32::MAX))));
        let is_deposed = self.leaders.range(later).next().is_some();
        let acknowledged = self.ends.get(&group).copied().unwrap_or_default();
        match is_deposed || end.0 >= acknowledged {
            true => Ok(()),
            false => Err(format!("host {host} serves {group} up to {end}, acknowledged was up to {acknowledged}")),
        }
    }

    /// All batches of a replica, in order: each once, each producer's in its order, and what was acknowledged where it was said to be.
    pub(super) fn holds(&self, host: NodeId, group: GroupId, batches: &[(BatchName, i64)]) -> Verdict {
        let start = self.start(group);
        let mut last: BTreeMap<i64, i32> = BTreeMap::new();
        for ((producer, sequence), _) in batches.iter().filter(|(_, offset)| *offset >= start) {
            if last.insert(*producer, *sequence).is_some_and(|before| before >= *sequence) {
                return Err(format!(
                    "host {host} has sequence {sequence} of producer {producer} twice, or too late, in {group}"
                ));
            }
        }
        let found: BTreeMap<BatchName, i64> = batches.iter().copied().collect();
        let of_group = self.acknowledged.iter().filter(|((of, _), offset)| *of == group && **offset >= start);
        for ((_, batch), offset) in of_group {
            if found.get(batch) != Some(offset) {
                return Err(format!("host {host} has {batch:?} of {group} at {:?}, not at {offset}", found.get(batch)));
            }
        }
        Ok(())
    }

    pub(super) fn ended(&mut self, transaction: Transaction) {
        self.ended.push(transaction);
    }

    /// Transactions over several partitions whose producer was told how they ended.
    pub(super) fn ended_wide(&self) -> usize {
        self.ended.iter().filter(|transaction| transaction.written.len() > 1).count()
    }

    /// A transaction ends the same in all its partitions: as its producer was told. `markers` are all of a replica, in order.
    pub(super) fn decided(&self, host: NodeId, group: GroupId, markers: &[(ProducerId, i64, Marker)]) -> Verdict {
        for transaction in &self.ended {
            let told = if transaction.commit { Marker::Commit } else { Marker::Abort };
            for (_, offset) in transaction.written.iter().filter(|(of, _)| *of == group) {
                let mut later = markers.iter().filter(|(id, at, _)| *id == transaction.producer && at > offset);
                let found = later.next().map(|(.., marker)| *marker);
                if found != Some(told) {
                    return Err(format!("host {host} has {found:?} behind {offset} of {group}: {transaction:?}"));
                }
            }
        }
        Ok(())
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use thalweg_raft_types::{EntryKind, Term};

    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);
    const GROUP: GroupId = GroupId(1);

    fn view(began: i64, last_stable_offset: i64, high_watermark: i64) -> View {
        View { began, log_start: 0, high_watermark, last_stable_offset, producers: None }
    }

    #[test]
    fn what_is_committed_stays() {
        let mut model = Model::default();
        let entry = |term| {
            let data = Bytes::from_static(b"a");
            LogEntry { index: RaftIndex(1), term: Term(term), kind: EntryKind::Batch, data }
        };
        model.commits(A, GROUP, &entry(1)).unwrap();
        model.commits(B, GROUP, &entry(2)).unwrap_err();
    }

    #[test]
    fn replicas_show_the_same() {
        let mut model = Model::default();
        model.sees(A, GROUP, RaftIndex(1), view(0, 3, 4)).unwrap();
        model.sees(B, GROUP, RaftIndex(1), view(0, 4, 4)).unwrap_err();
        model.sees(B, GROUP, RaftIndex(1), view(2, 4, 4)).unwrap();
        model.sees(B, GROUP, RaftIndex(1), view(2, 2, 4)).unwrap_err();
        model.sees(B, GROUP, RaftIndex(1), view(0, 3, 5)).unwrap_err();
        model.sees(B, GROUP, RaftIndex(2), view(0, 5, 4)).unwrap_err();
        model.sees(B, GROUP, RaftIndex(2), View { log_start: 1, ..view(0, 4, 4) }).unwrap_err();
    }

    #[test]
    fn who_serves_has_all_and_is_alone() {
        let mut model = Model::default();
        model.acknowledges(GROUP, (7, 0), 10, 12).unwrap();
        model.acknowledges(GROUP, (7, 0), 11, 13).unwrap_err();
        let mut model = Model::default();
        model.acknowledges(GROUP, (7, 0), 10, 12).unwrap();
        model.serves(A, GROUP, KafkaOffset(12), LeaderEpoch(3)).unwrap();
        model.serves(B, GROUP, KafkaOffset(12), LeaderEpoch(3)).unwrap_err();
        model.serves(B, GROUP, KafkaOffset(11), LeaderEpoch(4)).unwrap_err();
        model.serves(A, GROUP, KafkaOffset(11), LeaderEpoch(3)).unwrap();
    }

    #[test]
    fn logs_hold_what_was_acknowledged_once() {
        let mut model = Model::default();
        model.acknowledges(GROUP, (7, 0), 10, 12).unwrap();
        model.holds(A, GROUP, &[((7, 0), 10), ((8, 0), 12)]).unwrap();
        model.holds(A, GROUP, &[((7, 0), 10), ((7, 0), 12)]).unwrap_err();
        model.holds(A, GROUP, &[((7, 2), 8), ((7, 0), 10)]).unwrap_err();
        model.holds(A, GROUP, &[((7, 0), 11)]).unwrap_err();
        model.holds(A, GROUP, &[]).unwrap_err();
    }

    #[test]
    fn a_transaction_ends_as_its_producer_was_told() {
        let mut model = Model::default();
        model.ended(Transaction { producer: ProducerId(7), commit: true, written: vec![(GROUP, 4)] });
        let decided = |markers: &[(i64, i64, Marker)]| {
            let markers: Vec<_> = markers.iter().map(|(id, at, marker)| (ProducerId(*id), *at, *marker)).collect();
            model.decided(A, GROUP, &markers)
        };
        decided(&[(7, 3, Marker::Abort), (8, 5, Marker::Abort), (7, 6, Marker::Commit)]).unwrap();
        decided(&[(7, 6, Marker::Abort), (7, 8, Marker::Commit)]).unwrap_err();
        decided(&[(7, 3, Marker::Commit)]).unwrap_err();
    }

    #[test]
    fn hosts_have_the_same_image() {
        let mut model = Model::default();
        let register = |node_id| thalweg_model::metadata::Command::RegisterBroker {
            node_id,
            endpoints: Vec::new(),
            rack: None,
            rpc: None,
            directory_id: uuid::Uuid::nil(),
        };
        let image = |node_id| {
            let mut image = ClusterImage::default();
            image.apply(register(node_id)).unwrap();
            image
        };
        model.decides(A, &image(1)).unwrap();
        model.decides(B, &image(2)).unwrap_err();
    }
}
