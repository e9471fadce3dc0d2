//! Forced metadata recovery: after the loss of the controller's majority, an operator picks one surviving node, and the
//! cluster continues from its copy.
//!
//! A recovery starts a new generation. The node persists the generation first, so the recovery resumes after a crash.
//! It then removes all other members from the group. They discard their metadata and rejoin ([`super::outlived`]), and
//! former voters regain their votes ([`super::owed_votes`]).

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_model::CoreId;
use thalweg_model::limits::{
    CONTROLLER_SEARCH_INTERVAL, ELECTION_TIME_MAX, ELECTIONS_SETTLE_INTERVAL, ELECTIONS_TIME_MAX, FOLLOWER_READ_BYTES,
    PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::{ClusterLevel, Command, Generation};
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::{MetadataChange, MetadataNode, MetadataReport};
use thalweg_raft::node_id;
use thalweg_raft_types::{EntryKind, RaftIndex, Term};
use thalweg_reactor::join_all;
use thalweg_storage::log::read_entries;

use super::generation::PROMISE_TIME;
use super::identity::ClusterIdentity;
use super::question::{Question, Reply};
use crate::controller::{Controller, GROUP, changes_in};
use crate::cores::Core;
use crate::replication::recovery::forced;

/// The interval between checks for a metadata leader.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Limits on the log entries scanned for recent changes, and on the changes reported.
const ENTRIES_READ_MAX: u64 = 1000;
const CHANGES_MAX: usize = 10;

/// The cluster's metadata on one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataHere {
    generation: Generation,
    /// The term of the last log entry, committed or not.
    term: u64,
    index: u64,
    leader: Option<i32>,
    /// The voter sets that each need a majority. There are two during a membership change.
    voters: Vec<Vec<i32>>,
    /// The newest last.
    changes: Vec<Change>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
struct Change {
    index: u64,
    term: u64,
    at_ms: i64,
    what: String,
}

impl MetadataHere {
    fn end(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// Whether this log has a change from another node's log. Changes older than the reported ones count as present.
    fn has(&self, change: &Change) -> bool {
        self.changes.contains(change) || self.changes.first().is_some_and(|first| change.index < first.index)
    }
}

/// The response of each live node; `None` if it did not respond.
type Answers = BTreeMap<i32, Option<MetadataHere>>;

impl Core {
    /// Updates the metrics for a leaderless controller and for recoveries. Runs on the first core.
    pub(crate) async fn run_metadata_watch(self: Rc<Self>) {
        let mut was_led = true;
        loop {
            thalweg_reactor::sleep(WATCH_INTERVAL).await;
            let leader = self.with_partition(GROUP, |partition| partition.leader().node).flatten();
            let is_led = match leader.filter(|node| self.is_up(*node)) {
                Some(node) if node == self.shared.config.node_id => true,
                // A leader that steps down does not notify learners.
                Some(node) => !matches!(
                    self.ask_question(node, Question::Quorum, PEER_ANSWER_TIME_MAX).await,
                    Ok(Reply::NotController)
                ),
                None => false,
            };
            let metrics = &self.shared.metrics;
            // A single check without a leader may be an ordinary election.
            metrics.metadata_leaderless.set(u64::from(!is_led && !was_led));
            metrics.metadata_recoveries.set(u64::from(self.shared.generations.own().number));
            was_led = is_led;
        }
    }

    /// On the first core.
    pub(super) async fn metadata_here(self: &Rc<Self>) -> MetadataHere {
        let leader = self.with_partition(GROUP, |partition| partition.leader().node).flatten();
        let members = self.replicas.raft.borrow().membership(GROUP).unwrap_or_default();
        let nodes = |ids: &[u64]| ids.iter().filter_map(|id| Some(node_id(*id)?.0)).collect::<Vec<i32>>();
        let (last, term) = self.store.log(GROUP).map_or((RaftIndex::ZERO, Term::ZERO), |log| {
            let log = log.borrow();
            (log.last_index(), log.last_term())
        });
        MetadataHere {
            generation: self.shared.generations.own(),
            term: term.0,
            index: last.0,
            leader: leader.filter(|node| self.is_up(*node)).map(|node| node.0),
            voters: [members.voters, members.voters_outgoing].iter().map(|ids| nodes(ids)).collect(),
            changes: self.last_changes(last).await,
        }
    }

    async fn last_changes(&self, last: RaftIndex) -> Vec<Change> {
        let (Some(log), Some(controller)) = (self.store.log(GROUP), &self.controller) else { return Vec::new() };
        let (image, high) = (controller.image(), last.next());
        let mut next = RaftIndex(last.0.saturating_sub(ENTRIES_READ_MAX)).max(log.borrow().first_index());
        let mut changes = Vec::new();
        while next < high {
            let entries = match read_entries(&log, next, high, FOLLOWER_READ_BYTES).await {
                Ok(entries) => entries,
                Err(error) => {
                    tracing::error!(%error, "cannot read the latest metadata changes");
                    break;
                }
            };
            let Some(end) = entries.last() else { break };
            next = end.index.next();
            let batches = entries.iter().filter(|entry| entry.kind == EntryKind::Batch);
            changes.extend(batches.filter_map(|entry| {
                let (at, what) = changes_in(&entry.data, &image)?;
                Some(Change { index: entry.index.0, term: entry.term.0, at_ms: at.0, what })
            }));
        }
        changes.split_off(changes.len().saturating_sub(CHANGES_MAX))
    }

    /// Returns the metadata state of the live nodes, and the ids of all known nodes. Runs on the first core.
    async fn ask_for_metadata(self: &Rc<Self>) -> (Answers, BTreeSet<i32>) {
        let here = self.metadata_here().await;
        let me = self.shared.config.node_id.0;
        // Cores may have no image yet.
        let image = self.controller.as_ref().map(Controller::image).unwrap_or_default();
        let mut all: BTreeSet<i32> =
            image.brokers.keys().copied().chain(here.voters.iter().flatten().copied()).collect();
        // A node that joined after the end of the local log has newer metadata.
        all.extend(self.peers.live().into_iter().map(|node| node.0));
        let asked = all.iter().filter(|node| **node != me && self.is_up(NodeId(**node))).map(|node| async move {
            let answer = self.ask_question(NodeId(*node), Question::Metadata, PEER_ANSWER_TIME_MAX).await;
            (*node, if let Ok(Reply::Metadata(there)) = answer { Some(there) } else { None })
        });
        let mut answers: Answers = join_all(asked).await.into_iter().collect();
        answers.insert(me, Some(here));
        (answers, all)
    }

    /// Reports the surviving copies of the metadata.
    pub(crate) async fn report_metadata(self: &Rc<Self>) -> Option<MetadataReport> {
        let asked = self.on(CoreId::FIRST, |core| async move { core.ask_for_metadata().await }).await;
        let (answers, all) = asked.ok()?;
        Some(report(&answers, &all))
    }

    /// Forces a recovery from the metadata of `node`.
    pub(crate) async fn keep_metadata(self: &Rc<Self>, node: i32) -> Result<(), String> {
        if node == self.shared.config.node_id.0 {
            let kept = self.on(CoreId::FIRST, |core| async move { core.keep_metadata_here().await });
            return kept.await.unwrap_or_else(|stopping| Err(stopping.to_string()));
        }
        if !self.is_up(NodeId(node)) {
            return Err(format!("node {node} is down or unknown: choose a node that responds"));
        }
        let answer = self.ask_question(NodeId(node), Question::KeepMetadata, ELECTIONS_TIME_MAX * 2).await;
        match answer {
            Ok(Reply::Done) => Ok(()),
            Ok(Reply::Refused(why)) => Err(why),
            Ok(_) => {
                Err(format!("node {node} does not support this request: upgrade it to the release of the other nodes"))
            }
            // The recovery reopens the peer connections, which can lose the response.
            Err(error) => match self.await_metadata_leader(node).await {
                Some((leader, generation)) if (leader, generation.node) == (node, node) => Ok(()),
                Some((leader, _)) => Err(format!("node {leader} leads the metadata now: check the state again")),
                None => Err(format!("node {node} did not confirm the recovery: {error}; check the state again")),
            },
        }
    }

    /// The leader and the generation of the metadata that `node` has, once it knows a leader after a recovery.
    async fn await_metadata_leader(self: &Rc<Self>, node: i32) -> Option<(i32, Generation)> {
        let until = Instant::now() + ELECTIONS_TIME_MAX;
        while Instant::now() < until && !self.shared.is_stopping() {
            let answer = self.ask_question(NodeId(node), Question::Metadata, PEER_ANSWER_TIME_MAX).await;
            if let Ok(Reply::Metadata(MetadataHere { leader: Some(leader), generation, .. })) = answer
                && !generation.is_first()
            {
                return Some((leader, generation));
            }
            thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
        None
    }

    /// Recovers from this node's metadata and returns once it leads. Runs on the first core.
    pub(super) async fn keep_metadata_here(self: &Rc<Self>) -> Result<(), String> {
        let me = self.shared.config.node_id;
        if !self.is_to_go_on_alone() {
            let level = self.controller.as_ref().map(|controller| controller.image().level);
            if level < Some(ClusterLevel::FULL_NODES) {
                return Err("the cluster level belongs to an older release without metadata recovery: bring the lost nodes back".to_owned());
            }
            let (answers, _) = self.ask_for_metadata().await;
            may_go_on(&answers, self.shared.generations.own())?;
            let heard = answers.values().flatten().map(|there| there.generation).max().unwrap_or_default();
            let generation = heard.max(self.shared.generations.heard()).next(me);
            self.collect_promises(generation, answers.keys().copied().filter(|node| *node != me.0)).await?;
            self.begin_generation(generation).await;
        }
        let until = Instant::now() + ELECTIONS_TIME_MAX;
        while self.is_to_go_on_alone() {
            if Instant::now() > until || self.shared.is_stopping() {
                return Err(format!("node {me} is not the leader yet and keeps trying: check its log"));
            }
            thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Guards against concurrent recoveries from different nodes.
    async fn collect_promises(
        self: &Rc<Self>,
        generation: Generation,
        others: impl Iterator<Item = i32>,
    ) -> Result<(), String> {
        self.promise_here(generation)?;
        let asked =
            others.map(|node| self.ask_question(NodeId(node), Question::Promise(generation), PEER_ANSWER_TIME_MAX));
        for answer in join_all(asked).await {
            if let Ok(Reply::Refused(why)) = answer {
                return Err(why);
            }
        }
        Ok(())
    }

    pub(super) fn promise_here(&self, generation: Generation) -> Result<(), String> {
        self.shared.generations.promise(generation, Instant::now()).map_err(|other| {
            format!(
                "another recovery, from the metadata of node {}, is in progress: check again in {} seconds",
                other.node,
                PROMISE_TIME.as_secs()
            )
        })
    }

    async fn begin_generation(self: &Rc<Self>, generation: Generation) {
        let Some(identity) = self.shared.identity() else { return };
        tracing::warn!(
            %generation,
            "forced metadata recovery from this node: changes that it lacks are lost"
        );
        let identity = ClusterIdentity { generation, ..identity };
        self.record(identity.clone()).await;
        self.shared.generations.take(&identity);
        self.peers.introduce_anew();
        if let Some(controller) = &self.controller {
            controller.generation.raise();
        }
    }

    /// On the first core: whether a generation began here and is not in the log yet.
    pub(super) fn is_to_go_on_alone(&self) -> bool {
        let own = self.shared.generations.own();
        let is_kept = !own.is_first() && own.node == self.shared.config.node_id.0;
        is_kept && self.controller.as_ref().is_some_and(|controller| controller.generation_applied() < own)
    }

    /// Makes one attempt to take leadership and commit the recovery.
    pub(super) async fn go_on_with_metadata(self: &Rc<Self>) {
        let (generation, me) = (self.shared.generations.own(), self.shared.config.node_id);
        let members = self.replicas.raft.borrow().membership(GROUP).unwrap_or_default();
        if let Some(gone) = forced::lead_alone(self, GROUP, Term::ZERO).await {
            let voted = [members.voters, members.voters_outgoing].concat().into_iter().filter_map(node_id);
            let voted: BTreeSet<i32> = voted.filter(|node| *node != me).map(|node| node.0).collect();
            // Both entries go into one write, so a log has both or neither.
            forced::remove_members(self, GROUP, gone);
            let command = Command::GoOnAlone { generation, voted: voted.into_iter().collect() };
            let proposed = Rc::clone(self).propose_commands(vec![command]);
            match thalweg_reactor::within(ELECTION_TIME_MAX, proposed).await {
                Some(Ok(_)) => return,
                Some(Err(error)) => tracing::warn!(%error, "metadata recovery failed; retrying"),
                None => tracing::warn!("metadata recovery timed out; retrying"),
            }
        }
        thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
}

/// Checks that a forced recovery is needed: no newer generation, no leader and no live majority.
fn may_go_on(answers: &Answers, own: Generation) -> Result<(), String> {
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
    let has_majority = |voters: &Vec<i32>| {
        let up = voters.iter().filter(|voter| answers.contains_key(voter)).count();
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

fn report(answers: &Answers, all: &BTreeSet<i32>) -> MetadataReport {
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
        refused: may_go_on(answers, there().map(|(_, one)| one.generation).max().unwrap_or_default()).err(),
        nodes: nodes.collect(),
        changes: changes.collect(),
    }
}
