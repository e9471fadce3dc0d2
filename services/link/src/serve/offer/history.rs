//! Finds the topics and groups that the commits after a link's stored cut tie together.
//!
//! A transaction log names a commit's partitions, and so only its groups' coordinators. Their logs have the groups under
//! the commit's producer id.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{CutStep, History, Since, Tie};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_raft_types::GroupId;
use thalweg_service::cut::{Rounds, ask, partitions};

use super::Draft;
use crate::Site;
use crate::limits::ROUTINE_HISTORY_OFFSETS_MAX;
use crate::ties::Components;

/// The Raft groups that commits have written, by producer id.
#[derive(Default)]
struct Producers(BTreeMap<i64, Vec<u64>>);

/// The transactional offsets after the link's marks.
#[derive(Default)]
struct Staged {
    /// The partitions of `__consumer_offsets` that were read whole.
    coordinators: BTreeSet<i32>,
    groups_by_producer: BTreeMap<i64, BTreeSet<String>>,
}

impl Producers {
    fn add(&mut self, reported: &[(i64, u64)]) {
        for (producer, group) in reported {
            self.0.entry(*producer).or_default().push(*group);
        }
    }
}

const fn offsets_max(since: &Since) -> u64 {
    if since.is_thorough { u64::MAX } else { ROUTINE_HISTORY_OFFSETS_MAX }
}

impl Draft<'_> {
    /// Also finds the groups of the offer's own ties.
    pub(super) async fn add_history(&mut self, site: &impl Site, rounds: &Rounds, since: &Since) {
        let (mut history, decided) = self.read_commits(site, rounds, since).await;
        let mut deciding = Producers::default();
        deciding.add(&rounds.held.rest.producers);

        let written = decided.0.values().chain(deciding.0.values()).flatten().copied().collect();
        let staged = self.read_staged(site, rounds, since, &written).await;
        history.ties.extend(self.ties_of(&decided, &staged));
        self.offer.ties = self.ties_of(&deciding, &staged);

        // A later reading of these commits needs their offsets too.
        if !history.unread.is_empty() {
            history.unread.extend(partitions(self.image, OFFSETS_TOPIC).map(|info| info.group.0));
        }
        self.offer.history = Some(history);
    }

    pub(super) fn tie_of(&self, groups: &[u64]) -> Tie {
        let mut tie = Tie::default();
        for (topic, index) in groups.iter().filter_map(|group| self.image.groups.get(&GroupId(*group))) {
            if self.offer.topics.contains_key(&**topic) {
                tie.topics.insert(topic.to_string());
            } else if &**topic == OFFSETS_TOPIC && self.selection.is_some() {
                tie.coordinators.insert(index.0);
            }
        }
        tie
    }

    fn ties_of(&self, producers: &Producers, staged: &Staged) -> Vec<Tie> {
        let mut ties = Vec::new();
        for (producer, groups) in &producers.0 {
            let mut tie = self.tie_of(groups);
            tie.coordinators.retain(|index| !staged.coordinators.contains(index));
            tie.groups = staged.groups_by_producer.get(producer).cloned().unwrap_or_default();
            ties.push(tie);
        }
        Components::of(&ties.iter().collect::<Vec<_>>(), self.offer.coordinators).ties_with(&|_| true)
    }

    /// The history lacks the ties of the returned producers.
    async fn read_commits(&self, site: &impl Site, rounds: &Rounds, since: &Since) -> (History, Producers) {
        let mut topics: Vec<String> = self.offer.topics.keys().cloned().chain([OFFSETS_TOPIC.to_owned()]).collect();
        topics.sort();
        let step = CutStep::Commits { topics: topics.clone(), from: self.readable_marks(since) };
        let findings = ask(site, self.image, &rounds.starts.nodes, step).await;

        let mut producers = Producers::default();
        producers.add(&findings.rest.producers);
        let unread = partitions(self.image, TRANSACTIONS_TOPIC).filter(|info| findings.leader(info).is_none());
        let mut history = History {
            ties: findings.rest.ties.iter().map(|groups| self.tie_of(groups)).collect(),
            unread: unread.map(|info| info.group.0).collect(),
            possible: Tie::default(),
        };
        if history.unread.is_empty() {
            return (history, producers);
        }

        // A partition forgets a producer some time after its last transaction.
        let is_remembered = u128::from(since.age_ms) < site.settings().producer_id_expiration.as_millis();
        let step = CutStep::Ties { topics: topics.clone(), from: Vec::new() };
        let findings = ask(site, self.image, &rounds.starts.nodes, step).await;
        let plain: BTreeSet<&u64> = findings.rest.without_transactions.iter().collect();
        let all = topics.iter().flat_map(|topic| partitions(self.image, topic)).map(|info| info.group.0);
        let suspects: Vec<u64> = all.filter(|group| !is_remembered || !plain.contains(group)).collect();

        if is_remembered
            && self.have_all_held()
            && let Some(known) = self.known_producers(site, rounds, &suspects).await
        {
            producers.add(&known);
            history.unread.clear();
        } else {
            history.possible = self.tie_of(&suspects);
        }
        (history, producers)
    }

    /// The link's marks of the transaction coordinators that have held, as far as one cut may read their logs.
    fn readable_marks(&self, since: &Since) -> Vec<(u64, i64)> {
        let mut from = Vec::new();
        let mut offsets_left = offsets_max(since);
        let coordinators = partitions(self.image, TRANSACTIONS_TOPIC);
        for (group, end) in coordinators.filter_map(|info| self.offer.marks.get_key_value(&info.group.0)) {
            let mark = since.marks.get(group).copied().unwrap_or_default();
            let offsets = end.offset.abs_diff(mark.offset);
            if mark.incarnation == end.incarnation && offsets <= offsets_left {
                offsets_left -= offsets;
                from.push((*group, mark.offset));
            }
        }
        from
    }

    /// Stands in for transaction logs that are compacted or too long: a commit spans only partitions that know its
    /// producer. `None` unless all of these partitions answer.
    async fn known_producers(&self, site: &impl Site, rounds: &Rounds, groups: &[u64]) -> Option<Vec<(i64, u64)>> {
        let step = CutStep::Producers { groups: groups.to_vec() };
        let findings = ask(site, self.image, &rounds.starts.nodes, step).await;
        for group in groups {
            findings.leader(self.image.partition_of_group(GroupId(*group))?)?;
        }
        Some(findings.rest.producers)
    }

    /// Asks the group coordinators among these Raft groups. Their logs have the offsets of every commit that was read.
    async fn read_staged(&self, site: &impl Site, rounds: &Rounds, since: &Since, written: &BTreeSet<u64>) -> Staged {
        let mut from = Vec::new();
        for info in partitions(self.image, OFFSETS_TOPIC).filter(|info| written.contains(&info.group.0)) {
            let Some(leader) = rounds.offsets.leader(info) else { continue };
            let mark = since.marks.get(&info.group.0).copied().unwrap_or_default();
            let offsets = leader.bounds.end.offset.abs_diff(mark.offset);
            if mark.incarnation == info.recovery.incarnation.0 && offsets <= offsets_max(since) {
                from.push((info.group.0, mark.offset));
            }
        }

        let mut staged = Staged::default();
        if from.is_empty() {
            return staged;
        }
        let findings = ask(site, self.image, &rounds.starts.nodes, CutStep::Staged { from }).await;
        for (info, index) in partitions(self.image, OFFSETS_TOPIC).zip(0..) {
            if findings.leader(info).is_some() {
                staged.coordinators.insert(index);
            }
        }
        for (producer, group) in findings.rest.staged {
            staged.groups_by_producer.entry(producer).or_default().insert(group);
        }
        staged
    }
}
