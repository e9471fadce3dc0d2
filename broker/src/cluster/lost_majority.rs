//! Most of the nodes that vote on the cluster's metadata are lost: somebody has one of those that are left go on with its own, without the others.
//!
//! That begins a generation of the metadata. The node writes it down before it does anything, so that it goes on after a crash, and writes into the
//! log that the others are no members any more. All nodes that it meets give way to it, and are taken in again ([`super::outlived`]); those that voted
//! are given their votes back ([`super::owed_votes`]).

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::join_all;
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
use thalweg_storage::log::read_entries;

use super::generation::PROMISE_TIME;
use super::identity::ClusterIdentity;
use super::question::{Question, Reply};
use crate::controller::{Controller, GROUP, changes_in};
use crate::cores::Core;

/// Between two looks whether somebody leads the metadata.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Entries of the log that are looked through for what was changed last, and changes that are told.
const ENTRIES_READ_MAX: u64 = 1000;
const CHANGES_MAX: usize = 10;

/// The cluster's metadata on one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataHere {
    generation: Generation,
    /// Of the last entry in the log, committed or not.
    term: u64,
    index: u64,
    leader: Option<i32>,
    /// Of each of these lists a majority decides together; there are two while members change.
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

    /// Whether its log has an entry of another one's. What is before the changes that it tells of is old enough to be everywhere.
    fn has(&self, change: &Change) -> bool {
        self.changes.contains(change) || self.changes.first().is_some_and(|first| change.index < first.index)
    }
}

/// Nodes that are up, with what they say; nothing where they do not answer.
type Answers = BTreeMap<i32, Option<MetadataHere>>;

impl Core {
    /// On the first core: for `/metrics`, whether anybody leads the metadata.
    pub(crate) async fn run_metadata_watch(self: Rc<Self>) {
        let mut was_led = true;
        loop {
            thalweg_reactor::sleep(WATCH_INTERVAL).await;
            let leader = self.with_partition(GROUP, |partition| partition.leader().node).flatten();
            let is_led = match leader.filter(|node| self.is_up(*node)) {
                Some(node) if node == self.shared.config.node_id => true,
                // It may have stepped down without a word to those that do not vote.
                Some(node) => !matches!(
                    self.ask_question(node, Question::Quorum, PEER_ANSWER_TIME_MAX).await,
                    Ok(Reply::NotController)
                ),
                None => false,
            };
            let metrics = &self.shared.metrics;
            // Once is an election.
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
                    tracing::error!(%error, "what was changed last of the metadata cannot be read");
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

    /// On the first core: every node that is known, and the metadata on those that are up.
    async fn ask_for_metadata(self: &Rc<Self>) -> (Answers, BTreeSet<i32>) {
        let here = self.metadata_here().await;
        let me = self.shared.config.node_id.0;
        // Cores may have no image yet.
        let image = self.controller.as_ref().map(Controller::image).unwrap_or_default();
        let mut all: BTreeSet<i32> =
            image.brokers.keys().copied().chain(here.voters.iter().flatten().copied()).collect();
        // One that joined after the end of this node's log has more than it.
        all.extend(self.peers.live().into_iter().map(|node| node.0));
        let asked = all.iter().filter(|node| **node != me && self.is_up(NodeId(**node))).map(|node| async move {
            let answer = self.ask_question(NodeId(*node), Question::Metadata, PEER_ANSWER_TIME_MAX).await;
            (*node, if let Ok(Reply::Metadata(there)) = answer { Some(there) } else { None })
        });
        let mut answers: Answers = join_all(asked).await.into_iter().collect();
        answers.insert(me, Some(here));
        (answers, all)
    }

    /// What is left of the metadata, and where.
    pub(crate) async fn report_metadata(self: &Rc<Self>) -> Option<MetadataReport> {
        let asked = self.on(CoreId::FIRST, |core| async move { core.ask_for_metadata().await }).await;
        let (answers, all) = asked.ok()?;
        Some(report(&answers, &all))
    }

    /// Has a node go on with its metadata alone.
    pub(crate) async fn keep_metadata(self: &Rc<Self>, node: i32) -> Result<(), String> {
        if node == self.shared.config.node_id.0 {
            let kept = self.on(CoreId::FIRST, |core| async move { core.keep_metadata_here().await });
            return kept.await.unwrap_or_else(|stopping| Err(stopping.to_string()));
        }
        if !self.is_up(NodeId(node)) {
            return Err(format!("node {node} is down, or there is none: keep one that answers"));
        }
        let answer = self.ask_question(NodeId(node), Question::KeepMetadata, ELECTIONS_TIME_MAX * 2).await;
        match answer {
            Ok(Reply::Done) => Ok(()),
            Ok(Reply::Refused(why)) => Err(why),
            Ok(_) => Err(format!("node {node} does not understand this: install the release of the others there")),
            // The two nodes introduce themselves anew while it goes on.
            Err(error) => match self.await_metadata_leader(node).await {
                Some((leader, generation)) if (leader, generation.node) == (node, node) => Ok(()),
                Some((leader, _)) => Err(format!("node {leader} leads the metadata by now: look again")),
                None => Err(format!("node {node} did not say whether it went on: {error}; look again")),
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

    /// On the first core of the node whose metadata are kept. Returns when it leads.
    pub(super) async fn keep_metadata_here(self: &Rc<Self>) -> Result<(), String> {
        let me = self.shared.config.node_id;
        if !self.is_to_go_on_alone() {
            let level = self.controller.as_ref().map(|controller| controller.image().level);
            if level < Some(ClusterLevel::FULL_NODES) {
                return Err("the cluster is at a level of an older release, whose nodes would not give way: bring lost ones back".to_owned());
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
                return Err(format!("node {me} did not come to lead yet, and goes on trying: look at its log"));
            }
            thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Two operators may each keep another node at the same time.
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
                "somebody else keeps the metadata of node {} just now: look again in {} seconds",
                other.node,
                PROMISE_TIME.as_secs()
            )
        })
    }

    async fn begin_generation(self: &Rc<Self>, generation: Generation) {
        let Some(identity) = self.shared.identity() else { return };
        tracing::warn!(
            %generation,
            "somebody has the cluster's metadata go on with this node alone: what only others had of them is lost"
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

    /// One try.
    pub(super) async fn go_on_with_metadata(self: &Rc<Self>) {
        let (generation, me) = (self.shared.generations.own(), self.shared.config.node_id);
        let members = self.replicas.raft.borrow().membership(GROUP).unwrap_or_default();
        if let Some(gone) = self.lead_alone(GROUP, Term::ZERO).await {
            let voted = [members.voters, members.voters_outgoing].concat().into_iter().filter_map(node_id);
            let voted: BTreeSet<i32> = voted.filter(|node| *node != me).map(|node| node.0).collect();
            // Both in one write: whoever finds one of them finds the other.
            self.remove_members(GROUP, gone);
            let command = Command::GoOnAlone { generation, voted: voted.into_iter().collect() };
            let proposed = Rc::clone(self).propose_commands(vec![command]);
            match thalweg_reactor::within(ELECTION_TIME_MAX, proposed).await {
                Some(Ok(_)) => return,
                Some(Err(error)) => tracing::warn!(%error, "the metadata do not go on yet"),
                None => tracing::warn!("the metadata do not go on yet"),
            }
        }
        thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
}

/// Whether nobody else can decide about the metadata any more.
fn may_go_on(answers: &Answers, own: Generation) -> Result<(), String> {
    let there = || answers.iter().filter_map(|(node, answer)| Some((node, answer.as_ref()?)));
    if let Some((node, other)) = there().find(|(_, other)| other.generation > own) {
        return Err(format!("node {node} has metadata that went on already ({}): look again", other.generation));
    }
    if let Some(leader) = leader(answers) {
        return Err(format!(
            "node {leader} leads the metadata, and nothing is lost; look again if it was stopped just now"
        ));
    }
    let Some((_, newest)) = there().max_by_key(|(_, other)| other.end()) else { return Ok(()) };
    let has_majority = |voters: &Vec<i32>| {
        let up = voters.iter().filter(|voter| answers.contains_key(voter)).count();
        up > voters.len() / 2 || voters.is_empty()
    };
    if newest.voters.iter().all(has_majority) {
        return Err("most of the nodes that vote on the metadata are up: they elect a leader by themselves".to_owned());
    }
    Ok(())
}

/// Who leads, if that node does not deny it: one that only reads hears nothing of a leader that stepped down.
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
