//! The simulated cluster: its nodes and their network, advanced one step at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::{Bytes, BytesMut};
use thalweg_protocol::NodeId;
use thalweg_raft::{
    GroupReady, GroupStatus, Membership, MessageLimits, MultiRaft, PeerMessage, PeerMessageKind, RaftConfig, RaftError,
    Role, decode_message, encode_message,
};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex, Term};

use crate::checker::Checker;
use crate::disk::{Disk, Write};
use crate::fault::{self, Fault, VIOLATION};
use crate::pulses::FailureDetector;

pub(crate) const GROUP: GroupId = GroupId(9);
const LIMITS: MessageLimits =
    MessageLimits { entries_max: 10_000, entry_size_max_bytes: 1 << 20, snapshot_size_max_bytes: 1 << 20 };

pub(crate) struct Node {
    /// None while it is down.
    pub(crate) raft: Option<MultiRaft>,
    pub(crate) disk: Disk,
    /// State machine: the last index applied, and the hash of everything up to it.
    pub(crate) applied: (RaftIndex, u64),
    hashes: BTreeMap<RaftIndex, u64>,
    pub(crate) reads: VecDeque<(RaftIndex, RaftIndex)>,
    /// Proposals whose clients wait for an acknowledgement.
    waiting: BTreeMap<RaftIndex, Term>,
    pub(crate) detector: FailureDetector,
    /// Incremented at each start.
    pub(crate) incarnation: u64,
    /// Whether the node acts quiescent under [`Fault::UncheckedQuiesce`].
    pub(crate) is_quiescent_unchecked: bool,
}

pub(crate) struct Envelope {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) bytes: Bytes,
}

pub(crate) struct Cluster {
    seed: u64,
    pub(crate) fault: Fault,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) network: VecDeque<Envelope>,
    /// The `(from, to)` links that drop all messages.
    pub(crate) cut: BTreeSet<(u64, u64)>,
    pub(crate) checker: Checker,
    /// A hash of all events in order. Formatting them takes half of a run's time, so it is optional.
    pub(crate) trace: Option<DefaultHasher>,
    pub(crate) coverage: Coverage,
    /// The number of messages sent.
    pub(crate) sent: u64,
}

/// Counts of the rarer events. A run without them proves little.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Coverage {
    pub(crate) elections: usize,
    pub(crate) acknowledged: usize,
    pub(crate) truncations: usize,
    pub(crate) snapshots: usize,
    pub(crate) disk_reads: usize,
    pub(crate) membership_changes: usize,
    pub(crate) readies_in_flight_max: usize,
    /// Steps after which the leader was quiescent.
    pub(crate) quiescent_steps: usize,
}

impl Cluster {
    pub(crate) fn new(seed: u64, voters: u64, fault: Fault, trace: Option<DefaultHasher>) -> Self {
        let mut cluster = Self {
            seed,
            fault,
            nodes: BTreeMap::new(),
            network: VecDeque::new(),
            cut: BTreeSet::new(),
            checker: Checker::default(),
            trace: trace.or_else(|| std::env::var_os("RAFT_TRACE").map(|_| DefaultHasher::new())),
            coverage: Coverage::default(),
            sent: 0,
        };
        let members = Membership { voters: (1..=voters).collect(), ..Membership::default() };
        (1..=voters).for_each(|id| cluster.add(id, members.clone()));
        cluster
    }

    /// Adds and starts a node with this initial membership.
    pub(crate) fn add(&mut self, id: u64, members: Membership) {
        let node = Node {
            raft: None,
            disk: Disk::new(members, self.fault),
            applied: Default::default(),
            hashes: BTreeMap::new(),
            reads: VecDeque::new(),
            waiting: BTreeMap::new(),
            detector: FailureDetector::default(),
            incarnation: 0,
            is_quiescent_unchecked: false,
        };
        self.nodes.insert(id, node);
        self.restart(id);
    }

    pub(crate) fn restart(&mut self, id: u64) {
        let mut config = RaftConfig::new(NodeId(i32::try_from(id).unwrap() - 1), self.seed);
        config.message_size_max_bytes = 200;
        config.inflight_messages_max = 4;
        config.quiesce_ticks = 1 + usize::try_from(self.seed % 4).unwrap();
        let mut raft = MultiRaft::new(config);
        let node = self.nodes.get_mut(&id).unwrap();
        node.applied = (node.disk.durable.base, node.disk.durable.base_hash);
        node.hashes = BTreeMap::from([node.applied]);
        node.disk.members.retain(|index, _| *index <= node.applied.0);
        raft.open(GROUP, node.disk.restore()).unwrap();
        node.raft = Some(raft);
        node.detector = FailureDetector::default();
        node.incarnation += 1;
        node.is_quiescent_unchecked = false;
        self.checker.restarted(id);
        self.note("restart", &id);
    }

    pub(crate) fn crash(&mut self, id: u64, survive: usize) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.raft = None;
        node.reads.clear();
        node.waiting.clear();
        node.disk.crash(survive);
        self.note("crash", &(id, survive));
    }

    pub(crate) fn note(&mut self, what: &str, value: &impl std::fmt::Debug) {
        let Some(trace) = &mut self.trace else { return };
        let line = format!("{what} {value:?}");
        if std::env::var_os("RAFT_TRACE").is_some() {
            println!("{line}");
        }
        line.hash(trace);
    }

    /// Runs `act` on a node's driver if the node is up, and handles the resulting readies.
    pub(crate) fn with<R>(&mut self, id: u64, act: impl FnOnce(&mut MultiRaft) -> R) -> Option<R> {
        let result = act(self.nodes.get_mut(&id)?.raft.as_mut()?);
        self.pump(id);
        Some(result)
    }

    pub(crate) fn status(&self, id: u64) -> Option<GroupStatus> {
        self.nodes.get(&id)?.raft.as_ref()?.status(GROUP)
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        let leads = |id: &&u64| self.status(**id).is_some_and(|status| status.role == Role::Leader);
        self.nodes.keys().filter(leads).max_by_key(|id| self.status(**id).unwrap().term).copied()
    }

    pub(crate) fn pump(&mut self, id: u64) {
        while let Some(raft) = self.nodes.get_mut(&id).unwrap().raft.as_mut() {
            let readies = raft.take_ready();
            if readies.is_empty() {
                break;
            }
            readies.into_iter().for_each(|ready| self.act(id, ready));
        }
        if let Some(status) = self.status(id) {
            assert_holds(self.checker.commits(id, status.commit));
        }
    }

    fn act(&mut self, id: u64, ready: GroupReady) {
        self.note("ready", &(id, &ready));
        let node = self.nodes.get_mut(&id).unwrap();
        self.coverage.truncations +=
            usize::from(ready.entries.first().is_some_and(|it| it.index <= node.disk.view().last()));
        if let Some(snapshot) = &ready.snapshot {
            self.coverage.snapshots += 1;
            node.applied = (snapshot.index, u64::from_le_bytes(snapshot.data[..].try_into().unwrap()));
            node.hashes = BTreeMap::from([node.applied]);
        }
        if ready.number.0 > 0 {
            node.disk.pending.push_back(Write::of(&ready));
        }
        let in_flight = node.disk.pending.iter().filter(|write| write.must_persist).count();
        self.coverage.readies_in_flight_max = self.coverage.readies_in_flight_max.max(in_flight);
        if let Some(role) = ready.role.filter(|role| role.is_leader()) {
            let log = node.disk.view();
            self.coverage.elections += 1;
            let before = log.entries.iter().rev().map(|it| it.term).chain([log.base_term]).find(|it| *it < role.term);
            let before = before.filter(|it| self.fault == Fault::EpochNotBumped && *it > Term(0));
            let epoch = before.unwrap_or(role.term);
            assert_holds(self.checker.leads(id, epoch, &log));
        }
        for message in &ready.messages {
            self.send(id, message);
        }
        for entry in &ready.committed {
            self.apply(id, entry);
        }
        let node = self.nodes.get_mut(&id).unwrap();
        for (index, membership) in ready.membership {
            self.coverage.membership_changes += 1;
            node.disk.members.insert(index, membership);
        }
        node.reads.extend(ready.read_entries);
        if ready.snapshot_wanted.is_some() {
            let (index, hash) = node.applied;
            let data = Bytes::copy_from_slice(&hash.to_le_bytes());
            // This fails while Raft's applied index lags the state machine's, waiting for a write. Raft then requests
            // the snapshot again.
            let _later = node.raft.as_mut().unwrap().set_snapshot(GROUP, index, data);
        }
        if self.fault == Fault::SkippedFsync && ready.must_persist {
            node.raft.as_mut().unwrap().persisted(GROUP, ready.number);
        }
    }

    pub(crate) fn send(&mut self, from: u64, message: &PeerMessage) {
        assert_eq!(message.from, from);
        self.sent += 1;
        if self.fault == Fault::MergedAppends && self.merge_into_queued(message) {
            return;
        }
        let mut bytes = BytesMut::new();
        encode_message(GROUP, message, &mut bytes);
        self.network.push_back(Envelope { from, to: message.to, bytes: bytes.freeze() });
    }

    /// Tries to merge a message into the last one queued on its link. Returns whether it did.
    fn merge_into_queued(&mut self, message: &PeerMessage) -> bool {
        let same_link = |it: &&mut Envelope| it.from == message.from && it.to == message.to;
        let Some(last) = self.network.iter_mut().rev().find(same_link) else { return false };
        let (group, mut waiting) = decode_message(last.bytes.clone(), &LIMITS).unwrap();
        let merged = fault::merge_appends(&mut waiting, message);
        let mut bytes = BytesMut::new();
        encode_message(group, &waiting, &mut bytes);
        last.bytes = bytes.freeze();
        merged
    }

    /// Proposes a client's data to a node.
    pub(crate) fn propose(&mut self, id: u64, data: Bytes) -> Option<(RaftIndex, Term)> {
        let raft = self.nodes.get_mut(&id)?.raft.as_mut()?;
        let proposed = raft.propose(GROUP, data).ok();
        if let (Some((index, term)), Some(node)) = (proposed, self.nodes.get_mut(&id)) {
            node.waiting.insert(index, term);
        }
        self.pump(id);
        proposed
    }

    /// Acknowledges the proposal that waits at this index, if it is the entry committed there.
    fn acknowledge(&mut self, id: u64, entry: &LogEntry) {
        let Some(term) = self.nodes.get_mut(&id).unwrap().waiting.remove(&entry.index) else { return };
        if term == entry.term || self.fault == Fault::DeposedLeaderAcks {
            assert_holds(self.checker.acknowledges(id, entry.index, term));
        }
    }

    fn apply(&mut self, id: u64, entry: &LogEntry) {
        let node = self.nodes.get_mut(&id).unwrap();
        assert_eq!(entry.index, node.applied.0.next(), "node {id} applies each entry once, in order");
        let durable = node.disk.durable.term_at(entry.index);
        let durable = if self.fault == Fault::SkippedFsync { Some(entry.term) } else { durable };
        assert_eq!(durable, Some(entry.term), "node {id} applies {} before it is durable", entry.index);
        let mut hasher = DefaultHasher::new();
        (node.applied.1, entry.index.0, entry.term.0, entry.kind, &entry.data[..]).hash(&mut hasher);
        node.applied = (entry.index, hasher.finish());
        node.hashes.insert(node.applied.0, node.applied.1);
        assert_holds(self.checker.applies(id, entry.index, entry.term, node.applied.1));
        self.acknowledge(id, entry);
    }

    /// Makes a node's oldest write durable, and reports that to its driver.
    pub(crate) fn flush(&mut self, id: u64) -> bool {
        let Some(write) = self.nodes.get_mut(&id).and_then(|node| node.disk.flush_one()) else { return false };
        self.note("flush", &(id, write.number));
        if write.must_persist {
            self.with(id, |raft| raft.persisted(GROUP, write.number));
        }
        if let Some(snapshot) = write.snapshot {
            self.with(snapshot.from, |raft| raft.snapshot_sent(GROUP, id, true));
        }
        true
    }

    /// Delivers the message at this position in the network, unless its link is cut or its recipient is down.
    pub(crate) fn deliver(&mut self, at: usize) {
        let Some(envelope) = self.network.remove(at) else { return };
        self.note("deliver", &(envelope.from, envelope.to, &envelope.bytes));
        if self.cut.contains(&(envelope.from, envelope.to)) {
            return;
        }
        let (group, message) = decode_message(envelope.bytes, &LIMITS).unwrap();
        if self.fault == Fault::UncheckedQuiesce && self.quiesce_unchecked(&message) {
            return;
        }
        if let Some(node) = self.nodes.get_mut(&envelope.to) {
            node.is_quiescent_unchecked = false;
        }
        let counted = self.fault == Fault::UnsyncedAcks && message.kind == PeerMessageKind::Append;
        let counted = counted.then(|| message.clone());
        self.with(envelope.to, |raft| match raft.step(group, message) {
            // Its replica was closed.
            Ok(()) | Err(RaftError::UnknownGroup(_)) => {}
            Err(error) => panic!("{error}"),
        });
        if let Some(append) = counted {
            self.count_unsynced(append);
        }
    }

    /// [`Fault::UnsyncedAcks`]: acknowledges an append before it is durable.
    fn count_unsynced(&mut self, append: PeerMessage) {
        let Some(status) = self.status(append.to).filter(|status| status.term == append.term) else { return };
        let end = RaftIndex(append.index.0 + append.entries.len() as u64);
        let arrived = self.nodes[&append.to].disk.view().term_at(end);
        let sent = append.entries.last().map_or(append.log_term, |entry| entry.term);
        if arrived == Some(sent) && status.role == Role::Follower {
            let (from, to) = (append.to, append.from);
            let kind = PeerMessageKind::AppendResponse;
            let response = PeerMessage { kind, from, to, index: end, log_term: Term(0), entries: Vec::new(), ..append };
            self.send(from, &response);
        }
    }

    /// Completes a node's oldest disk read.
    pub(crate) fn read(&mut self, id: u64) -> bool {
        let Some(node) = self.nodes.get_mut(&id) else { return false };
        let Some((low, high)) = node.reads.pop_front() else { return false };
        let entries = (low.0..high.0).map_while(|index| node.disk.durable.entry(RaftIndex(index)).cloned()).collect();
        self.note("read", &(id, low, high));
        self.coverage.disk_reads += 1;
        self.with(id, |raft| raft.entries_read(GROUP, low, entries));
        true
    }

    pub(crate) fn evict(&mut self, id: u64, up_to: RaftIndex) {
        self.with(id, |raft| raft.evict(GROUP, up_to));
    }

    /// Compacts a node's log, at most up to its last applied and durable entry.
    pub(crate) fn compact(&mut self, id: u64, up_to: RaftIndex) {
        let Some(status) = self.status(id) else { return };
        let node = self.nodes.get_mut(&id).unwrap();
        let up_to = up_to.min(status.applied).min(node.disk.durable.last());
        if node.disk.pending.iter().any(|write| write.snapshot.is_some()) || up_to <= node.disk.durable.base {
            return;
        }
        node.disk.compact(up_to, node.hashes[&up_to]);
        self.with(id, |raft| raft.compact(GROUP, up_to));
    }

    /// Completes writes and reads and delivers messages, until none is in flight.
    pub(crate) fn stabilize(&mut self) {
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        for round in 0.. {
            assert!(round < 10_000, "the cluster does not stabilize");
            ids.iter().for_each(|id| self.pump(*id));
            let mut moved = false;
            for id in &ids {
                moved |= self.flush(*id) | self.read(*id);
            }
            if !self.network.is_empty() {
                self.deliver(0);
                moved = true;
            }
            if !moved {
                break;
            }
        }
    }

    pub(crate) fn check_logs(&self) {
        let logs: Vec<_> = self.nodes.values().map(|node| node.disk.view()).collect();
        for (at, one) in logs.iter().enumerate() {
            logs.iter().skip(at + 1).for_each(|other| assert_holds(self.checker.logs_match(one, other)));
        }
    }
}

/// Panics with the [`VIOLATION`] prefix if a check failed.
pub(crate) fn assert_holds(verdict: Result<(), String>) {
    if let Err(what) = verdict {
        panic!("{VIOLATION}{what}");
    }
}
