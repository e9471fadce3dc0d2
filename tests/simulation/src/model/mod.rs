//! The properties that must hold in every run. The tests give each check a violation.

mod cached;
mod forks;
mod given_up;
mod lines;
mod records;
mod stored;
#[cfg(test)]
mod tests;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;

use bytes::Bytes;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_protocol::records::Marker;
use thalweg_protocol::{LeaderEpoch, NodeId, PartitionIndex, ProducerEpoch, ProducerId, TimestampMs};
use thalweg_raft_types::{EntryKind, GroupId, Incarnation, LogEntry, RaftIndex, Rewind, Term};
use thalweg_storage::log::PartitionLog;

pub(super) use self::records::{BatchName, CommittedRecord, Read, Records, name};
pub(super) use self::stored::StoredEnd;
pub(super) use self::view::View;
use super::operator::Cleanup;
use super::run::current_history;
use super::seen::{Count, Seen};

pub(super) type Verdict = Result<(), String>;

/// One incarnation of a partition. Its committed entries never change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct History {
    pub(super) group: GroupId,
    pub(super) origin: Origin,
    pub(super) incarnation: Incarnation,
}

/// Distinguishes the partitions to which two lines of the metadata gave one group id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Origin(u64);

impl Origin {
    pub(super) fn of(topic_id: &[u8; 16], partition: PartitionIndex, founders: &[u64]) -> Self {
        let mut hasher = DefaultHasher::new();
        (topic_id, partition.0, founders).hash(&mut hasher);
        Self(hasher.finish())
    }
}

impl History {
    pub(super) fn of(log: &PartitionLog) -> Self {
        let descriptor = log.descriptor();
        let origin = Origin::of(&descriptor.topic_id, descriptor.partition, &descriptor.voters);
        Self { group: log.group(), origin, incarnation: descriptor.incarnation }
    }

    /// Each generation of the controller's log is a history.
    pub(super) fn of_metadata(generation: Generation) -> Self {
        let [number, node] = [u16::try_from(generation.number).unwrap(), u16::try_from(generation.node).unwrap()];
        let packed = u64::from(generation.date) << 32 | u64::from(number) << 16 | u64::from(node);
        Self { group: GroupId::CONTROLLER, origin: Origin(0), incarnation: Incarnation(packed) }
    }

    /// The inverse of [`Self::of_metadata`].
    fn generation(self) -> Generation {
        let packed = self.incarnation.0;
        Generation { date: (packed >> 32) as u32, number: ((packed >> 16) as u16).into(), node: (packed as u16).into() }
    }
}

/// An event on a host.
pub(super) enum Observation {
    /// Entries that were applied together, and the high watermark after them.
    Committed(History, Vec<LogEntry>, i64),
    /// The next commit precedes the leader's own write.
    CommittedEarly,
    /// A process ends before it has applied these committed entries. Its successor may start after them.
    Unapplied(History, Vec<LogEntry>),
    /// A replica was closed with this high watermark and these uncommitted batches. A recovery commits them.
    Closed(History, i64, Vec<Bytes>),
    /// A leader with these voters serves these entries before their commit.
    Exposed(History, Vec<LogEntry>, Vec<NodeId>),
    /// A process ends before these entries are durable on it.
    Dropped(History, Vec<(RaftIndex, Term)>),
    /// DeleteRecords with this offset was requested.
    Deleting(History, i64),
    /// DeleteRecords was answered with this log start.
    Deleted(History, i64),
    Read(History, Read),
    /// A recovery has replaced the kept log with the remote store's records.
    Restarted(History, StoredEnd),
    /// A recovery gives the kept log this start, which the remote store has.
    StoredStart(History, i64),
    Migrated,
    /// The log with this creation time was removed or set aside. A crash can undo that.
    Removed(History, TimestampMs),
    /// Reconciliation with an image of this generation removed records without moving them into the quarantine.
    Discarded(History, Generation),
    /// A host no longer has the records before this offset, which it had committed in a history that a recovery ended.
    Destroyed(History, i64),
    /// A host of this generation passed a message of this history to its replica.
    Heard(History, Generation),
    Counted(Count),
}

/// A transaction whose outcome its producer has learned.
#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub(super) producer: ProducerId,
    pub(super) epoch: ProducerEpoch,
    pub(super) commit: bool,
    /// The offsets of its batches.
    pub(super) written: Vec<(GroupId, i64)>,
}

/// The observations of one history.
#[derive(Clone, Default)]
struct Facts {
    entries: BTreeMap<RaftIndex, LogEntry>,
    records: Records,
    /// The index of each rewind, and the records before it. A replica that lags still serves those.
    rewound: Vec<(RaftIndex, Records)>,
    cached: cached::Cached,
    /// The first view at each commit index.
    views: BTreeMap<RaftIndex, View>,
    /// The offset that each batch's producer was told.
    acknowledged: BTreeMap<BatchName, i64>,
    acknowledged_end: i64,
    requested_start: i64,
    answered_start: i64,
    /// The highest term that each host ever had in its log.
    terms: BTreeMap<NodeId, Term>,
}

impl Facts {
    fn rewind(&mut self, index: RaftIndex, end: i64) {
        let kept = self.records.before(end);
        self.rewound.push((index, std::mem::replace(&mut self.records, kept)));
        self.acknowledged.retain(|_, offset| *offset < end);
        (self.acknowledged_end, self.answered_start) = (self.acknowledged_end.min(end), self.answered_start.min(end));
    }
}

#[derive(Clone, Default)]
pub(super) struct Model {
    histories: BTreeMap<History, Facts>,
    /// The last known history and high watermark of each replica.
    replicas: BTreeMap<(NodeId, GroupId), (History, i64)>,
    removed: BTreeMap<(NodeId, History), TimestampMs>,
    uncommitted: BTreeMap<(NodeId, GroupId), Vec<Bytes>>,
    leaders: BTreeMap<GroupId, BTreeSet<(LeaderEpoch, History, NodeId)>>,
    pub(super) lines: lines::Lines,
    ended: Vec<Transaction>,
    /// The controller's images, by version.
    images: BTreeMap<u64, Rc<ClusterImage>>,
    expiring: Vec<GroupId>,
    cleanups: BTreeMap<Origin, Cleanup>,
    /// The partitions that a link has copied into. Their log starts follow their source's.
    mirrored: BTreeSet<GroupId>,
    /// The partitions that began with records from the remote store. `links/restores.rs` checks their reads.
    restored: BTreeSet<GroupId>,
    pub(super) seen: Seen,
}

impl Model {
    pub(super) fn observes(&mut self, host: NodeId, observation: Observation) -> Verdict {
        match observation {
            Observation::Committed(history, entries, high_watermark) => {
                self.advance(host, history, high_watermark);
                return self.commits(host, history, entries);
            }
            Observation::CommittedEarly => self.seen.note(Count::EarlyCommits),
            Observation::Unapplied(history, entries) => return self.commits(host, history, entries),
            Observation::Read(history, _) if self.restored.contains(&history.group) => {}
            Observation::Read(history, read) => return self.reads(host, history, &read),
            Observation::Exposed(history, entries, voters) => return self.exposes(host, history, entries, &voters),
            Observation::Dropped(history, positions) => self.enter(host, history).cached.drop_from(host, positions),
            Observation::Closed(history, high_watermark, uncommitted) => {
                self.advance(host, history, high_watermark);
                self.uncommitted.insert((host, history.group), uncommitted);
            }
            Observation::Deleting(history, offset) => raise(&mut self.enter(host, history).requested_start, offset),
            Observation::Deleted(history, offset) => {
                raise(&mut self.facts(history).answered_start, offset);
                self.seen.note(Count::Deletions);
            }
            Observation::Removed(history, created) => {
                self.replicas.remove(&(host, history.group));
                self.uncommitted.remove(&(host, history.group));
                self.removed.insert((host, history), created);
            }
            Observation::Discarded(history, generation) => {
                if self.lines.is_foreign(generation, history) && !self.lines.has_deleted(host, generation, history) {
                    return Err(format!("host {host} deletes the records of a lost line, in {history:?}"));
                }
            }
            Observation::Destroyed(history, end) => return self.destroys(host, history, end),
            Observation::Heard(history, generation) => {
                if self.lines.is_foreign(generation, history) {
                    return Err(format!("host {host} of generation {generation} hears another line, in {history:?}"));
                }
            }
            Observation::Restarted(history, end) => return self.restarts(host, history, end),
            Observation::StoredStart(history, start) => self.takes_start(host, history, start),
            Observation::Counted(what) => self.seen.note(what),
            Observation::Migrated => self.seen.note(Count::Migrations),
        }
        Ok(())
    }

    fn facts(&mut self, history: History) -> &mut Facts {
        self.histories.entry(history).or_default()
    }

    /// Records a replica's high watermark.
    fn advance(&mut self, host: NodeId, history: History, high_watermark: i64) -> &mut Facts {
        self.enter(host, history);
        self.replicas.insert((host, history.group), (history, high_watermark));
        self.facts(history)
    }

    /// The first replica of a later incarnation is the survivor of a recovery. It must keep all that it had committed.
    fn enter(&mut self, host: NodeId, history: History) -> &mut Facts {
        let before = self.replicas.get(&(host, history.group)).copied();
        let before = before.filter(|(earlier, _)| earlier.origin == history.origin);
        if let Some((earlier, committed)) = before.filter(|_| !self.histories.contains_key(&history)) {
            let earlier = &self.histories[&earlier];
            let kept = earlier.acknowledged.iter().filter(|(_, offset)| **offset < committed);
            let mut records = earlier.records.before(committed);
            self.uncommitted
                .remove(&(host, history.group))
                .into_iter()
                .flatten()
                .for_each(|batch| records.insert(batch));
            let facts = Facts {
                records,
                acknowledged: kept.map(|(batch, offset)| (*batch, *offset)).collect(),
                acknowledged_end: earlier.acknowledged_end.min(committed),
                requested_start: earlier.requested_start,
                ..Facts::default()
            };
            self.histories.insert(history, facts);
            let is_metadata = history.group == GroupId::CONTROLLER;
            self.seen.note(if is_metadata { Count::MetadataRecoveries } else { Count::Recoveries });
        }
        self.facts(history)
    }

    /// A committed entry never changes.
    fn commits(&mut self, host: NodeId, history: History, entries: Vec<LogEntry>) -> Verdict {
        if history.group == GroupId::CONTROLLER {
            self.lines.commit(host, history.generation(), &entries);
        }
        let facts = self.enter(host, history);
        for entry in entries {
            if *facts.entries.entry(entry.index).or_insert_with(|| entry.clone()) != entry {
                return Err(format!("host {host} commits something else at {} of {history:?}", entry.index));
            }
            if facts.cached.commit(&entry).map_err(|what| format!("{what}, in {history:?}"))? {
                let (batch, offsets) = (records::name_of(&entry.data), records::offsets(&entry.data));
                facts.acknowledged.insert(batch, offsets.start);
                raise(&mut facts.acknowledged_end, offsets.end);
            }
            match entry.kind {
                _ if facts.rewound.last().is_some_and(|(index, _)| entry.index <= *index) => {}
                EntryKind::Batch => facts.records.insert(entry.data),
                EntryKind::Rewind => facts.rewind(entry.index, Rewind::decode(&entry.data).unwrap().offset.0),
                _ => {}
            }
        }
        Ok(())
    }

    fn exposes(&mut self, host: NodeId, history: History, entries: Vec<LogEntry>, voters: &[NodeId]) -> Verdict {
        self.seen.note(Count::Exposures);
        let facts = self.enter(host, history);
        for entry in entries {
            // A deposed leader can get receipts late.
            let committed = facts.entries.get(&entry.index);
            facts.cached.expose(entry, voters);
            committed.map_or(Ok(false), |committed| facts.cached.commit(committed))?;
        }
        Ok(())
    }

    /// Whether the producer's next sequence may be refused, because write caching has lost one of its batches.
    pub(super) fn may_lose(&self, history: History, producer: ProducerId) -> bool {
        self.histories.get(&history).is_some_and(|facts| facts.cached.may_lose(producer))
    }

    /// The epoch and the end offset of each batch that write caching has lost.
    pub(super) fn lost(&self, history: History) -> Vec<(LeaderEpoch, i64)> {
        let Some(facts) = self.histories.get(&history) else { return Vec::new() };
        // A failback can return the very same batch from a mirror.
        let lost = facts.cached.lost.iter().filter(|(_, batch)| !facts.records.has_remains_of(batch));
        lost.map(|((_, term), batch)| (term.leader_epoch(), records::offsets(batch).end)).collect()
    }

    /// A read returns the committed records, and names exactly the aborted ones.
    fn reads(&mut self, host: NodeId, history: History, read: &Read) -> Verdict {
        let is_compacted = self.cleanup_of(history) == Cleanup::Compaction;
        let facts = self.enter(host, history);
        let is_exposed = |batch: &&Bytes| facts.cached.uncommitted().any(|exposed| exposed == *batch);
        let committed = read.batches.len() - read.batches.iter().rev().take_while(is_exposed).count();
        let read = Read { batches: read.batches[..committed].to_vec(), aborted: read.aborted.clone(), ..*read };
        let earlier = facts.rewound.iter().filter(|(index, _)| read.commit < *index).map(|(_, records)| records).next();
        let checked = earlier.unwrap_or(&facts.records).check(&read, is_compacted);
        let has_skipped = checked.map_err(|what| format!("host {host} serves {what}, in {history:?}"))?;
        self.seen.note(Count::Reads);
        self.seen.add(Count::CompactedReads, has_skipped);
        Ok(())
    }

    /// Replicas with the same commit index show the same, and records are deleted only as configured or requested.
    pub(super) fn shows(&mut self, host: NodeId, history: History, view: View) -> Verdict {
        if view.last_stable_offset > view.high_watermark {
            return Err(format!(
                "host {host} has a last stable offset beyond its high watermark in {history:?}: {view:?}"
            ));
        }
        let is_recreated = self.removed.get(&(host, history)).is_some_and(|created| *created != view.created);
        if is_recreated && view.votes_from == RaftIndex::ZERO {
            return Err(format!("host {host} has removed its replica of {history:?}, and votes as a founder again"));
        }
        let may_delete = self.cleanup_of(history) == Cleanup::Retention
            || [&self.mirrored, &self.restored].iter().any(|set| set.contains(&history.group));
        let facts = self.advance(host, history, view.high_watermark);
        if facts.views.is_empty() {
            // Requests to an earlier incarnation cannot reach beyond the survivor's log.
            facts.requested_start = facts.requested_start.min(view.end);
        }
        raise(facts.terms.entry(host).or_default(), view.last_term);
        if view.log_start > facts.requested_start && !may_delete {
            return Err(format!(
                "host {host} has deleted {history:?} up to {}, which nobody asked for",
                view.log_start
            ));
        }
        let first = facts.views.entry(view.commit).or_insert_with(|| view.clone());
        if !first.agrees(&view) {
            return Err(format!("host {host} shows {view:?} of {history:?}, another showed {first:?}"));
        }
        if first.producers.is_none() {
            *first = view;
        }
        Ok(())
    }

    /// Most clocks are about to pass the partition's retention time.
    pub(super) fn let_expire(&mut self, group: GroupId) {
        self.expiring.push(group);
    }

    pub(super) fn cleanup(&self, group: GroupId) -> Cleanup {
        current_history(&self.image(), group).map_or(Cleanup::Never, |history| self.cleanup_of(history))
    }

    fn cleanup_of(&self, history: History) -> Cleanup {
        if self.expiring.contains(&history.group) {
            return Cleanup::Retention;
        }
        self.cleanups.get(&history.origin).copied().unwrap_or(Cleanup::Never)
    }

    /// All hosts have the same image at the same version.
    pub(super) fn decides(&mut self, host: NodeId, image: &ClusterImage) -> Verdict {
        let first = self.images.entry(image.version).or_insert_with(|| {
            tracing::debug!(%host, version = image.version, groups = ?image.groups, "the metadata changes");
            for topic in image.topics.values() {
                let histories = topic.partitions.iter().filter_map(|info| current_history(image, info.group));
                self.cleanups.extend(histories.map(|history| (history.origin, Cleanup::of(topic))));
                self.mirrored.extend(topic.mirror.iter().flat_map(|_| &topic.partitions).map(|info| info.group));
                self.restored.extend(topic.origin.iter().flat_map(|_| &topic.partitions).map(|info| info.group));
            }
            Rc::new(image.clone())
        });
        match first.topics == image.topics && first.brokers == image.brokers {
            true => Ok(()),
            false => Err(format!("host {host} has another image of version {}", image.version)),
        }
    }

    /// Whether no replica has committed more than this one, and its partition exists.
    pub(super) fn is_latest_commit(&self, log: &PartitionLog) -> bool {
        let last = self.histories.get(&History::of(log)).and_then(|facts| facts.entries.last_key_value());
        !self.was_deleted(log.group()) && last.is_some_and(|(index, _)| *index <= log.commit_index())
    }

    /// The controller's latest image.
    pub(super) fn image(&self) -> Rc<ClusterImage> {
        self.images.last_key_value().map(|(_, image)| Rc::clone(image)).unwrap_or_default()
    }

    /// A batch is always acknowledged with the same offset.
    pub(super) fn acknowledges(&mut self, history: History, batch: BatchName, offset: i64, end: i64) -> Verdict {
        self.seen.note(Count::Acknowledged);
        let facts = self.facts(history);
        let is_this = |exposed: &Bytes| (records::name_of(exposed), records::offsets(exposed).start) == (batch, offset);
        if facts.cached.uncommitted().any(is_this) {
            return Ok(());
        }
        raise(&mut facts.acknowledged_end, end);
        match *facts.acknowledged.entry(batch).or_insert(offset) {
            first if first == offset => Ok(()),
            first => Err(format!("batch {batch:?} of {history:?} was acknowledged at {first}, and then at {offset}")),
        }
    }

    /// A leader is the only one of its epoch. It has every acknowledged record and every answered deletion, unless it
    /// has been deposed without knowing.
    pub(super) fn serves(&mut self, host: NodeId, history: History, epoch: LeaderEpoch, view: &View) -> Verdict {
        let group = history.group;
        let leaders = self.leaders.entry(group).or_default();

        let mut is_deposed = false;
        for (other_epoch, other, leader) in leaders.iter().rev().take_while(|(other_epoch, ..)| *other_epoch >= epoch) {
            if *other_epoch == epoch && *leader != host && !self.lines.are_apart(history, *other) {
                return Err(format!("{group} is served by {leader} and {host} in epoch {epoch}"));
            }
            is_deposed |= *other_epoch > epoch && !self.lines.are_apart(history, *other);
        }
        leaders.insert((epoch, history, host));
        if is_deposed {
            return Ok(());
        }
        let Facts { acknowledged_end, answered_start, .. } = *self.facts(history);
        if view.end < acknowledged_end {
            return Err(format!(
                "host {host} serves {group} up to {}, acknowledged was up to {acknowledged_end}",
                view.end
            ));
        }
        match view.log_start >= answered_start {
            true => Ok(()),
            false => {
                Err(format!("host {host} serves {group} from {}, deleted was up to {answered_start}", view.log_start))
            }
        }
    }

    /// An in-sync follower has stored an entry of its leader's term, and so all that was committed before.
    pub(super) fn calls_in_sync(&mut self, leader: NodeId, history: History, term: Term, in_sync: &[i32]) -> Verdict {
        let terms = &self.facts(history).terms;
        let is_behind = |node: &NodeId| *node != leader && terms.get(node).is_none_or(|last| *last < term);
        match in_sync.iter().copied().map(NodeId).find(is_behind) {
            Some(node) => {
                Err(format!("host {leader} calls host {node} in sync with {history:?} before term {term} reached it"))
            }
            None => Ok(()),
        }
    }

    pub(super) fn ended(&mut self, transaction: Transaction) {
        self.seen.add(Count::Transactions, transaction.written.len() > 1);
        self.ended.push(transaction);
    }

    /// The committed batches of each of the group's histories, the latest last.
    pub(super) fn records(&self, group: GroupId) -> impl DoubleEndedIterator<Item = &Records> {
        self.histories.iter().filter(move |(history, _)| history.group == group).map(|(_, facts)| &facts.records)
    }

    /// Whether a leader of the group has served this cached batch, and it is not committed.
    pub(super) fn is_only_cached(&self, group: GroupId, batch: &Bytes) -> bool {
        let mut of_group = self.histories.iter().filter(|(history, _)| history.group == group);
        of_group.any(|(_, facts)| facts.cached.uncommitted().any(|exposed| exposed == batch))
    }

    /// The highest offset that DeleteRecords was asked for.
    pub(super) fn requested_start(&self, group: GroupId) -> i64 {
        let of_group = self.histories.iter().filter(|(history, _)| history.group == group);
        of_group.map(|(_, facts)| facts.requested_start).max().unwrap_or(0)
    }

    /// The offset of each rewind of the group, and the records before that rewind.
    pub(super) fn rewound(&self, group: GroupId) -> Vec<(i64, &Records)> {
        let mut all = Vec::new();
        for (_, facts) in self.histories.iter().filter(|(history, _)| history.group == group) {
            let offset_of = |index| Rewind::decode(&facts.entries[index].data).unwrap().offset.0;
            all.extend(facts.rewound.iter().map(|(index, records)| (offset_of(index), records)));
        }
        all
    }

    pub(super) fn rewinds(&self) -> usize {
        self.histories.values().map(|facts| facts.rewound.len()).sum()
    }

    /// The host has lost its disk, so a recovery on it can keep nothing.
    pub(super) fn forget_replicas(&mut self, host: NodeId) {
        self.replicas.retain(|(holder, _), _| *holder != host);
    }

    /// Whether this host has opened a replica of the group.
    pub(super) fn has_replica(&self, host: NodeId, group: GroupId) -> bool {
        self.replicas.contains_key(&(host, group))
    }

    /// Whether a recovery of the metadata has undone the deletion of this partition.
    fn was_deleted(&self, group: GroupId) -> bool {
        let exists = self.images.values().map(|image| image.groups.contains_key(&group));
        exists.skip_while(|exists| !exists).any(|exists| !exists)
    }

    /// Whether these bytes are the committed batch at their offset.
    pub(super) fn is_committed(&self, history: History, batch: &[u8]) -> bool {
        self.histories.get(&history).is_some_and(|facts| facts.records.contains(batch))
    }

    /// The final log has each acknowledged batch once and in order, and each transaction ends as its producer was told.
    pub(super) fn concludes(&mut self, history: History) -> Verdict {
        let Some(facts) = self.histories.get(&history) else { return Ok(()) };
        facts.cached.conclude().map_err(|what| format!("{what}, in {history:?}"))?;
        // The batches of coordinators have no sequences.
        if !facts.acknowledged.is_empty() {
            facts.records.holds(&facts.acknowledged).map_err(|what| format!("{history:?} has {what}"))?;
        }
        self.keeps_aborts(history, &facts.records)?;
        // A recovery in any line may lose batches and markers, and a deleted partition gets no markers.
        let is_whole = history.incarnation == Incarnation::ZERO
            && !self.was_deleted(history.group)
            && !self.lines.has_rival(history)
            && facts.rewound.is_empty();
        for transaction in self.ended.iter().filter(|_| is_whole) {
            let told = if transaction.commit { Marker::Commit } else { Marker::Abort };
            for (_, offset) in transaction.written.iter().filter(|(group, _)| *group == history.group) {
                let found = facts.records.marker_after(transaction.producer, *offset);
                if found != Some(told) {
                    return Err(format!("{history:?} has {found:?} after offset {offset}: {transaction:?}"));
                }
            }
        }
        Ok(())
    }
}

fn raise<T: Ord + Copy>(value: &mut T, to: T) {
    *value = to.max(*value);
}
