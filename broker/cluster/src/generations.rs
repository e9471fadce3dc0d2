//! Metadata generations, which let a node detect that it missed a forced recovery.
//!
//! Each recovery from a lost majority starts a higher generation. Nodes store theirs in `meta.properties` and send it
//! in the handshake. A node that sees a higher one ignores its controller group and rejoins the cluster.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use thalweg_model::metadata::Generation;
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, RaftIndex};

/// After agreeing to one recovery, a node refuses others for this long.
pub(crate) const PROMISE_TIME: Duration = Duration::from_secs(30);

/// The part of a node's cluster identity that a recovery changes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Lineage {
    /// The generation of the local metadata.
    pub generation: Generation,
    /// The generation of a recovery that this node missed, until it has discarded its own metadata.
    pub outlived_by: Generation,
    /// The index of the controller's entry that added this node; zero for a founder.
    pub joined_at: u64,
}

/// The subject of a message between nodes, which decides between which generations it may pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Subject {
    /// Finding, joining and recovering the cluster, and comparing clocks. Passes between any nodes.
    Cluster,
    /// Passes within the highest known generation.
    Metadata,
    /// Passes within one generation, between nodes that have opened and
    /// [screened](thalweg_replica::replication::screening) their replicas.
    Partitions,
}

impl Subject {
    /// The subject of a group's Raft messages.
    pub fn of(group: GroupId) -> Self {
        if group == GroupId::CONTROLLER { Self::Metadata } else { Self::Partitions }
    }
}

/// A running node's [`Lineage`]. Shared by all cores.
#[derive(Default)]
pub struct Generations {
    /// The generation of the local metadata.
    own: ArcSwap<Generation>,
    /// The highest generation that any node has reported.
    heard: ArcSwap<Generation>,
    /// The highest generation with which all cores have screened their replicas.
    screened: ArcSwap<Generation>,
    /// The number of cores that have done so, by generation.
    screened_cores: Mutex<BTreeMap<Generation, usize>>,
    /// Set while the node's replicas wait at the gate.
    withholds_partitions: AtomicBool,
    joined_at: AtomicU64,
    promised: Mutex<Option<(Generation, Instant)>>,
}

impl Generations {
    #[inline]
    pub fn of(lineage: Lineage) -> Self {
        let generations = Self::default();
        generations.adopt(lineage);
        generations
    }

    pub fn adopt(&self, lineage: Lineage) {
        self.joined_at.store(lineage.joined_at, Ordering::Relaxed);
        self.hear(lineage.generation.max(lineage.outlived_by));
        self.own.store(Arc::new(lineage.generation));
    }

    /// The lineage without a missed recovery, which concerns no peer.
    pub fn lineage(&self) -> Lineage {
        Lineage { generation: self.own(), outlived_by: Generation::default(), joined_at: self.joined_at() }
    }

    #[inline]
    pub fn own(&self) -> Generation {
        **self.own.load()
    }

    #[inline]
    pub fn heard(&self) -> Generation {
        **self.heard.load()
    }

    /// Records a peer's generation. Returns whether it exceeds all known ones.
    pub fn hear(&self, generation: Generation) -> bool {
        raise(&self.heard, generation)
    }

    /// Whether the metadata was recovered without this node.
    #[inline]
    pub fn is_outlived(&self) -> bool {
        self.heard() > self.own()
    }

    #[inline]
    pub fn may_send(&self, subject: Subject) -> bool {
        self.accepts(subject, self.own())
    }

    /// Whether a message from a node of the generation `sender` counts here.
    #[inline]
    pub fn accepts(&self, subject: Subject, sender: Generation) -> bool {
        match subject {
            Subject::Cluster => true,
            Subject::Metadata => sender == self.own() && !self.is_outlived(),
            Subject::Partitions => {
                let is_screened = sender == **self.screened.load();
                sender == self.own() && is_screened && !self.withholds_partitions.load(Ordering::Acquire)
            }
        }
    }

    /// Stops all messages about partitions. A peer would take a replica that is not open yet for a missing one.
    pub fn withhold_partitions(&self) {
        self.withholds_partitions.store(true, Ordering::Release);
    }

    pub fn release_partitions(&self) {
        self.withholds_partitions.store(false, Ordering::Release);
    }

    /// Records that one of the node's `cores` has screened its replicas. Returns whether it was the last.
    pub fn note_screened(&self, generation: Generation, cores: usize) -> bool {
        let mut screened_cores = self.screened_cores.lock().unwrap_or_else(PoisonError::into_inner);
        let count = screened_cores.entry(generation).or_default();
        *count += 1;
        assert!(*count <= cores, "a core has screened its replicas twice in generation {generation}");

        let is_last = *count == cores;
        if is_last {
            raise(&self.screened, generation);
        }
        is_last
    }

    pub fn joined_at(&self) -> u64 {
        self.joined_at.load(Ordering::Relaxed)
    }

    /// The controller log index before which this node must not vote, because it lost earlier state. Zero if the
    /// metadata was recovered from this node: no peer relies on its earlier votes.
    pub fn votes_from(&self, me: NodeId) -> RaftIndex {
        let own = self.own();
        let is_kept = !own.is_first() && own.node == me.0;
        RaftIndex(if is_kept { 0 } else { self.joined_at() })
    }

    /// The `votes_from` of a controller's log that is created now. It tells a later log on the kept node from the kept
    /// one.
    pub fn admission_of_new_log(&self, me: NodeId) -> RaftIndex {
        RaftIndex(if self.votes_from(me) == RaftIndex::ZERO { self.joined_at() } else { 0 })
    }

    /// Agrees to a recovery. The error is the generation of a competing one.
    pub(crate) fn promise(&self, generation: Generation, now: Instant) -> Result<(), Generation> {
        let mut promised = self.promised.lock().unwrap_or_else(PoisonError::into_inner);
        let other = promised
            .filter(|(other, at)| other.node != generation.node && now.saturating_duration_since(*at) < PROMISE_TIME);
        match other {
            Some((other, _)) => Err(other),
            None if self.heard() >= generation => Err(self.heard()),
            None => {
                *promised = Some((generation, now));
                Ok(())
            }
        }
    }
}

/// Returns whether `generation` exceeds the earlier value.
fn raise(highest: &ArcSwap<Generation>, generation: Generation) -> bool {
    *highest.rcu(|before| generation.max(**before)) < generation
}

#[cfg(test)]
mod tests {
    use super::*;

    fn generation(number: u32, node: i32) -> Generation {
        Generation { date: 0, number, node }
    }

    #[test]
    fn partitions_are_silent_from_a_rejoin_until_all_cores_have_screened() {
        let generations = Generations::default();
        let lost = Generation::default();
        let kept = generation(1, 4);
        let accepted = || [lost, kept].map(|sender| generations.accepts(Subject::Partitions, sender));

        generations.hear(kept);
        assert_eq!(accepted(), [true, false]);

        generations.adopt(Lineage { generation: kept, ..Lineage::default() });
        assert!(!generations.note_screened(kept, 2));
        assert_eq!(accepted(), [false, false]);
        assert!(generations.may_send(Subject::Metadata) && !generations.may_send(Subject::Partitions));

        assert!(generations.note_screened(kept, 2));
        assert_eq!(accepted(), [false, true]);
    }

    #[test]
    fn one_recovery_at_a_time() {
        let (generations, now) = (Generations::default(), Instant::now());
        assert_eq!(generations.promise(generation(1, 4), now), Ok(()));
        assert_eq!(generations.promise(generation(1, 4), now), Ok(()), "the same once more");
        assert_eq!(generations.promise(generation(1, 5), now), Err(generation(1, 4)));
        assert_eq!(generations.promise(generation(1, 5), now + PROMISE_TIME), Ok(()));
        assert!(generations.hear(generation(2, 1)) && !generations.hear(generation(1, 9)));
        assert!(generations.is_outlived());
        let later = now + PROMISE_TIME * 2;
        assert_eq!(generations.promise(generation(2, 1), later), Err(generation(2, 1)), "it has gone on already");
        assert_eq!(generations.promise(generation(3, 1), later), Ok(()));
    }
}
