//! Judges the nodes' answers to a step of a cut: a leader's answer counts only if it was not deposed. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::link::{Bounds, GroupOffsets, Quorum, Survey};
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_replica::replication::cut::coordinator_of;

/// The Raft terms that replicas have reported, by group.
#[derive(Default)]
pub struct Terms(BTreeMap<u64, Reports>);

#[derive(Default)]
struct Reports {
    count: usize,
    highest_term: u64,
}

impl Terms {
    pub fn of(reported: &[(u64, u64)]) -> Self {
        let mut terms = Self::default();
        for (group, term) in reported {
            terms.add(*group, *term);
        }
        terms
    }

    fn add(&mut self, group: u64, term: u64) {
        let reports = self.0.entry(group).or_default();
        reports.count += 1;
        reports.highest_term = reports.highest_term.max(term);
    }

    /// The term of the partition's leader. A majority knows no later one, so that leader was not deposed.
    pub fn current(&self, info: &PartitionInfo) -> Option<u64> {
        let reports = self.0.get(&info.group.0)?;
        let silent = info.replicas.len().saturating_sub(reports.count);

        // The metadata does not say how far a reassignment has come, so the smaller set of voters counts.
        let voters = info.target().len().min(info.replicas.len() - info.adding.len());
        is_minority(silent, voters).then_some(reports.highest_term)
    }
}

/// Whether the other voters are a majority.
const fn is_minority(silent: usize, voters: usize) -> bool {
    silent <= voters.saturating_sub(1) / 2
}

/// A leader's answer for its partition.
#[derive(Clone, Debug)]
pub struct Led {
    pub node: i32,
    pub term: u64,
    pub bounds: Bounds,
    /// The producer id and the first offset of each open transaction.
    pub open: Vec<(i64, i64)>,
    quorums: Vec<Quorum>,
}

/// The answers to one step.
#[derive(Default)]
pub struct Findings {
    /// The nodes that have answered.
    pub nodes: Vec<i32>,
    /// The parts of the answers that need no judgement.
    pub rest: Survey,
    terms: Terms,
    /// The nodes that have reported a term, by group.
    reporters: BTreeMap<u64, Vec<i32>>,
    /// The leader with the highest term, by group.
    led: BTreeMap<u64, Led>,
    offsets_by_node: BTreeMap<i32, GroupOffsets>,
}

impl Findings {
    pub fn add(&mut self, node: i32, mut answer: Survey) {
        for (group, term) in answer.terms.drain(..) {
            self.terms.add(group, term);
            self.reporters.entry(group).or_default().push(node);
        }
        for (group, term, bounds) in answer.led.drain(..) {
            if self.led.get(&group).is_none_or(|known| known.term < term) {
                self.led.insert(group, Led { node, term, bounds, open: Vec::new(), quorums: Vec::new() });
            }
        }

        for (group, _, producer, first_offset) in answer.open.drain(..) {
            if let Some(led) = self.led_by(node, group) {
                led.open.push((producer, first_offset));
            }
        }
        for quorum in answer.quorums.drain(..) {
            if let Some(led) = self.led_by(node, quorum.group) {
                led.quorums.push(quorum);
            }
        }

        self.offsets_by_node.insert(node, std::mem::take(&mut answer.groups));
        self.nodes.push(node);
        self.rest.add(answer);
    }

    fn led_by(&mut self, node: i32, group: u64) -> Option<&mut Led> {
        self.led.get_mut(&group).filter(|led| led.node == node)
    }

    /// The answer of the partition's current leader.
    pub fn leader(&self, info: &PartitionInfo) -> Option<&Led> {
        let led = self.led.get(&info.group.0)?;
        let is_current = self.terms.current(info) == Some(led.term) || self.is_confirmed_by_voters(info.group.0);
        is_current.then_some(led)
    }

    /// During a reassignment the leader names its voters, so a replica that is being rebuilt need not answer.
    fn is_confirmed_by_voters(&self, group: u64) -> bool {
        let Some((led, reporters)) = self.led.get(&group).zip(self.reporters.get(&group)) else { return false };
        let has_answered = |quorum: &Quorum| {
            let answers = quorum.voters.iter().filter(|voter| reporters.contains(voter));
            answers.count() >= quorum.majority
        };

        let is_latest = self.terms.0.get(&group).is_some_and(|reports| reports.highest_term == led.term);
        is_latest && !led.quorums.is_empty() && led.quorums.iter().all(has_answered)
    }

    /// The offsets of the groups whose current coordinators have answered.
    pub fn take_offsets(&mut self, image: &ClusterImage) -> GroupOffsets {
        let mut all = GroupOffsets::new();
        for (node, groups) in std::mem::take(&mut self.offsets_by_node) {
            for (group, offsets) in groups {
                let leader = coordinator_of(image, &group).and_then(|info| self.leader(info));
                if leader.is_some_and(|leader| leader.node == node) {
                    all.insert(group, offsets);
                }
            }
        }
        all
    }

    /// Whether every core that has answered had this image's topics, or later ones.
    pub(super) fn knows_topics_of(&self, image: &ClusterImage) -> bool {
        !self.nodes.is_empty() && self.rest.topics_versions.iter().all(|version| *version >= image.topics_version)
    }

    /// Whether every core that has answered had this image's topics.
    pub fn has_topics_of(&self, image: &ClusterImage) -> bool {
        !self.nodes.is_empty() && self.rest.topics_versions.iter().all(|version| *version == image.topics_version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_silent_voters_must_be_fewer_than_half() {
        for (voters, silent_max) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)] {
            assert!(is_minority(silent_max, voters));
            assert!(!is_minority(silent_max + 1, voters));
        }
    }

    /// Node 1 leads in term 5, and one other node answers.
    fn is_confirmed(voter_sets: &[[i32; 3]], other_node: i32, other_term: u64) -> bool {
        let quorums = voter_sets.iter().map(|set| Quorum { group: 7, voters: set.to_vec(), majority: 2 }).collect();
        let led = vec![(7, 5, Bounds::default())];

        let mut findings = Findings::default();
        findings.add(1, Survey { terms: vec![(7, 5)], led, quorums, ..Survey::default() });
        findings.add(other_node, Survey { terms: vec![(7, other_term)], ..Survey::default() });
        findings.is_confirmed_by_voters(7)
    }

    #[test]
    fn a_leader_needs_a_majority_of_each_set_of_its_voters() {
        assert!(is_confirmed(&[[1, 2, 3]], 2, 5));
        assert!(is_confirmed(&[[1, 2, 3], [1, 2, 4]], 2, 5));

        assert!(!is_confirmed(&[[1, 2, 3]], 2, 6), "it is deposed");
        assert!(!is_confirmed(&[[1, 2, 3]], 4, 5), "a learner has no vote");
        assert!(!is_confirmed(&[[1, 2, 3], [1, 2, 4]], 4, 5), "the outgoing voters are silent");
        assert!(!is_confirmed(&[], 2, 5), "it has named no voters");
    }
}
