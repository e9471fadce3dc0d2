//! Decides from the nodes' copies of the metadata whether a recovery is needed, and what it would lose. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::admin::{MetadataChange, MetadataNode, MetadataReport};
use thalweg_model::metadata::Generation;

use crate::requests::metadata::{Change, MetadataHere};

/// The limit on the changes that a report lists.
pub(super) const CHANGES_MAX: usize = 10;

impl MetadataHere {
    /// The leader and the generation, once the node knows a leader after a recovery.
    pub fn recovered_leader(&self) -> Option<(i32, Generation)> {
        self.leader.filter(|_| !self.generation.is_first()).map(|leader| (leader, self.generation))
    }

    fn end(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// Whether this log has a change from another node's log. Changes older than the reported ones count as present.
    fn has(&self, change: &Change) -> bool {
        self.changes.contains(change) || self.changes.first().is_some_and(|first| change.index < first.index)
    }
}

/// The response of each live node; `None` if it did not respond.
pub(super) type Answers = BTreeMap<i32, Option<MetadataHere>>;

/// Checks that a forced recovery is needed: no newer generation, no leader and no live majority.
pub(super) fn check_needed(answers: &Answers, own: Generation) -> Result<(), String> {
    let there = || answers.iter().filter_map(|(node, answer)| Some((node, answer.as_ref()?)));
    if let Some((node, other)) = there().find(|(_, other)| other.generation > own) {
        return Err(format!(
            "node {node} already has recovered metadata (generation {}): check the state again",
            other.generation
        ));
    }
    if let Some(leader) = leader(answers) {
        return Err(format!(
            "node {leader} leads the metadata, and nothing is lost; check again if it has just stopped"
        ));
    }
    let Some((_, newest)) = there().max_by_key(|(_, other)| other.end()) else { return Ok(()) };
    let may_vote = |answer: &Option<MetadataHere>| answer.as_ref().is_none_or(|there| !there.has_forgotten);
    let has_majority = |voters: &Vec<i32>| {
        let up = voters.iter().filter(|voter| answers.get(voter).is_some_and(may_vote)).count();
        up > voters.len() / 2 || voters.is_empty()
    };
    if newest.voters.iter().all(has_majority) {
        return Err("a majority of the metadata voters is up and will elect a leader without recovery".to_owned());
    }
    Ok(())
}

/// The reported leader, unless that node denies it. Learners do not notice when a leader steps down.
fn leader(answers: &Answers) -> Option<i32> {
    let is_so = |node: &i32| match answers.get(node) {
        Some(Some(there)) => there.leader == Some(*node),
        Some(None) => true,
        None => false,
    };
    answers.values().flatten().filter_map(|there| there.leader).find(is_so)
}

pub(super) fn report(answers: &Answers, all: &BTreeSet<i32>) -> MetadataReport {
    let there = || answers.iter().filter_map(|(node, answer)| Some((*node, answer.as_ref()?)));
    let newest = there().map(|(_, one)| one).max_by_key(|one| one.end());
    let votes = |node: &i32| newest.is_some_and(|newest| newest.voters.iter().flatten().any(|voter| voter == node));
    let nodes = all.iter().map(|node| {
        let end = answers.get(node).and_then(Option::as_ref).map(MetadataHere::end);
        MetadataNode { node: *node, votes: votes(node), term: end.map(|end| end.0), index: end.map(|end| end.1) }
    });
    let changes: BTreeSet<&Change> = there().flat_map(|(_, one)| &one.changes).collect();
    let changes = changes.into_iter().rev().take(CHANGES_MAX).rev().map(|change| MetadataChange {
        index: change.index,
        at_ms: change.at_ms,
        what: change.what.clone(),
        missing_on: there().filter(|(_, one)| !one.has(change)).map(|(node, _)| node).collect(),
    });
    MetadataReport {
        leader: leader(answers),
        refused: check_needed(answers, there().map(|(_, one)| one.generation).max().unwrap_or_default()).err(),
        nodes: nodes.collect(),
        changes: changes.collect(),
    }
}
