//! Finds the date that most nodes agree on. Sans-IO.

use std::collections::BTreeMap;

use thalweg_coordinator::{CLOCK_TOLERANCE_MS, MonotonicMs};
use thalweg_protocol::{NodeId, TimestampMs};

/// A peer's date replaces that of this host only this long after its answer.
const WITNESS_MS_MAX: i64 = 30_000;
/// The longest wait for a peer that has never told its date.
const PATIENCE_MS: i64 = 15 * 60_000;

/// A wall clock, as its distance from this process's monotonic clock. It changes only when that wall clock is set, so a
/// step of this host's clock shows at once, without another comparison.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Offset(pub(super) i64);

impl Offset {
    pub(super) const fn of(date: TimestampMs, at: MonotonicMs) -> Self {
        Self(date.0.saturating_sub(at.0))
    }

    pub(super) const fn date_at(self, at: MonotonicMs) -> TimestampMs {
        TimestampMs(self.0.saturating_add(at.0))
    }

    pub(super) const fn agrees_with(self, other: Self) -> bool {
        self.0.abs_diff(other.0) <= CLOCK_TOLERANCE_MS
    }
}

/// A peer's answer in one round.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    /// Its host's clock, uncorrected.
    Date(TimestampMs),
    Silent,
}

/// The result of a round. The default allows no deletion.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Verdict {
    /// The cluster has no other node, so the host's clock is believed.
    pub(super) is_alone: bool,
    /// Deletions by age need the host's clock to agree with this one.
    pub(super) majority: Option<Offset>,
    /// The clock of the last majority, while a live peer has it. It gives the date if the host's clock disagrees.
    pub(super) witnessed: Option<Offset>,
}

#[derive(Clone, Copy)]
enum Peer {
    Unheard { since: MonotonicMs },
    Heard(Reading),
}

#[derive(Clone, Copy)]
struct Reading {
    offset: Offset,
    at: MonotonicMs,
    /// A reading outlasts its round only if it was with the majority. A wrong clock may have been corrected unseen.
    counts: bool,
}

/// One node's knowledge of the cluster's clocks. Owned by its first core.
#[derive(Default)]
pub struct Comparison {
    peers: BTreeMap<NodeId, Peer>,
    last_majority: Option<Offset>,
}

impl Comparison {
    /// `answers` has one entry for each other node of the cluster.
    pub(super) fn decide(&mut self, now: MonotonicMs, host_date: TimestampMs, answers: &[(NodeId, Answer)]) -> Verdict {
        let own = Offset::of(host_date, now);
        self.note_answers(answers, now);

        if self.peers.is_empty() {
            return Verdict { is_alone: true, ..Verdict::default() };
        }

        let voters = self.count_voters(now);
        let counted = self.readings().filter(|reading| reading.counts).map(|reading| reading.offset);
        let majority = find_majority(counted.chain([own]).collect(), voters);
        self.last_majority = majority.or(self.last_majority);
        self.discount_dissenters(majority, now);

        let witnessed = self.last_majority.filter(|clock| self.has_witness(*clock, now));
        Verdict { is_alone: false, majority, witnessed }
    }

    fn note_answers(&mut self, answers: &[(NodeId, Answer)], now: MonotonicMs) {
        let earlier = std::mem::take(&mut self.peers);

        for (node, answer) in answers {
            let peer = match *answer {
                Answer::Date(date) => Peer::Heard(Reading { offset: Offset::of(date, now), at: now, counts: true }),
                Answer::Silent => earlier.get(node).copied().unwrap_or(Peer::Unheard { since: now }),
            };
            self.peers.insert(*node, peer);
        }
    }

    /// Includes this node. Nodes that have long been dead must not stop retention, unless no peer was heard at all.
    fn count_voters(&self, now: MonotonicMs) -> usize {
        let is_isolated = self.peers.values().all(|peer| matches!(peer, Peer::Unheard { .. }));
        let voting = self.peers.values().filter(|peer| match peer {
            Peer::Unheard { since } => is_isolated || now.since(*since) < PATIENCE_MS,
            Peer::Heard(_) => true,
        });

        1 + voting.count()
    }

    fn discount_dissenters(&mut self, majority: Option<Offset>, now: MonotonicMs) {
        for peer in self.peers.values_mut() {
            let Peer::Heard(reading) = peer else { continue };

            reading.counts = match majority {
                Some(majority) => majority.agrees_with(reading.offset),
                None => reading.counts && reading.at < now,
            };
        }
    }

    fn has_witness(&self, clock: Offset, now: MonotonicMs) -> bool {
        self.readings().any(|reading| reading.offset.agrees_with(clock) && now.since(reading.at) <= WITNESS_MS_MAX)
    }

    fn readings(&self) -> impl Iterator<Item = &Reading> {
        self.peers.values().filter_map(|peer| match peer {
            Peer::Heard(reading) => Some(reading),
            Peer::Unheard { .. } => None,
        })
    }
}

/// Any majority of close clocks includes the median.
fn find_majority(mut clocks: Vec<Offset>, voters: usize) -> Option<Offset> {
    clocks.sort_unstable();
    let median = *clocks.get(clocks.len() / 2)?;

    let agreeing = clocks.iter().filter(|clock| clock.agrees_with(median)).count();
    (agreeing > voters / 2).then_some(median)
}
