//! Restores a group from its stored state.

use raft::{RaftState, RawNode};
use slog::Logger;
use thalweg_raft_types::{EntryKind, GroupId, LogEntry, Term};

use super::Group;
use crate::config::{GroupRestore, RaftConfig};
use crate::error::RaftError;
use crate::membership::Membership;
use crate::tail::Tail;
use crate::terms::TermRuns;

impl Group {
    pub(crate) fn open(
        id: GroupId,
        mut restore: GroupRestore,
        config: &RaftConfig,
        logger: &Logger,
    ) -> Result<Self, RaftError> {
        let bad = |reason: String| RaftError::BadRestore { group: id, reason };
        let membership = Membership {
            voters: restore.voters.clone(),
            learners: restore.learners.clone(),
            voters_outgoing: restore.voters_outgoing.clone(),
            learners_next: restore.learners_next.clone(),
            auto_leave: restore.auto_leave,
        };
        membership.check().map_err(|_| bad(format!("invalid membership {membership:?}")))?;
        let bounds = Bounds::of(&restore).map_err(bad)?;
        let mut library_state = raft::eraftpb::HardState::default();
        library_state.term = restore.hard_state.term.0;
        library_state.vote = restore.hard_state.vote;
        library_state.commit = bounds.commit;
        let initial = RaftState::new(library_state, membership.library());
        let applied = restore.applied.0;
        // This commit index comes from the stored applied index and hard state, so it is durable.
        let durable_commit = bounds.commit;
        check_changes(&restore.changes, applied).map_err(bad)?;
        let changes = std::mem::take(&mut restore.changes);
        let (votes_from, lost_log_term, unreadable) =
            (restore.votes_from.0, restore.lost_log_term.0, restore.unreadable);
        let (incarnation, torn_up_to) = (restore.incarnation, restore.torn_up_to);
        let last_change = restore.entries.iter().rfind(|entry| entry.kind == EntryKind::Membership);
        let last_change = last_change.map_or(0, |entry| entry.index.0);
        let tail = fill(initial, &bounds, restore).map_err(bad)?;
        let node = RawNode::new(&config.library(applied), tail, logger)
            .map_err(|error| RaftError::Library { group: id, reason: error.to_string() })?;
        let reported_role = (node.raft.state, node.raft.term, node.raft.leader_id);
        let term_and_vote = (Term(node.raft.term), node.raft.vote);
        let mut group = Self {
            id,
            incarnation,
            node,
            unpersisted: Default::default(),
            applying: Default::default(),
            durable_commit,
            membership_changes: Vec::new(),
            released: Vec::new(),
            election_attempts: 0,
            failover: Default::default(),
            receipts: Default::default(),
            proofs: None,
            delays_commit_notices: false,
            last_raft_only: 0,
            unpersisted_terms: 0,
            membership_index: applied,
            reported_role,
            term_and_vote,
            votes_from,
            lost_log_term,
            unreadable,
            torn_up_to,
            quiescence: Default::default(),
            has_unsent_proposals: false,
            is_dirty: false,
        };
        group.receipts.last_change = last_change;
        // Replay the changes one by one, as they were first applied.
        changes.iter().for_each(|change| group.apply_membership(change));
        Ok(group)
    }
}

/// Checks that `changes` holds only applied membership changes, in index order.
fn check_changes(changes: &[LogEntry], applied: u64) -> Result<(), String> {
    let mut before = 0;
    for change in changes {
        if change.kind != EntryKind::Membership || change.index.0 <= before || change.index.0 > applied {
            return Err(format!(
                "entry {} is not a membership change at or before applied index {applied}",
                change.index
            ));
        }
        before = change.index.0;
    }
    Ok(())
}

/// Positions in the restored log.
struct Bounds {
    compacted: u64,
    evicted: u64,
    commit: u64,
}

impl Bounds {
    fn of(restore: &GroupRestore) -> Result<Self, String> {
        let Some(compacted) = restore.first_index.0.checked_sub(1) else {
            return Err("the first index is 0".to_owned());
        };
        let (evicted, last) = match (restore.entries.first(), restore.entries.last()) {
            (Some(first), Some(last)) => (first.index.previous().0, last.index.0),
            _ => (restore.last_index.0.max(compacted), restore.last_index.0.max(compacted)),
        };
        let applied = restore.applied.0;
        if evicted < compacted || applied < evicted || applied > last {
            return Err(format!(
                "entries {}..={last} with {}.. in memory, of which {applied} are applied",
                compacted + 1,
                evicted + 1
            ));
        }
        // The stored commit index is only a hint. Applied entries are committed even if it lags, and it must not exceed
        // the last index.
        let commit = restore.hard_state.commit.0.clamp(applied, last);
        Ok(Self { compacted, evicted, commit })
    }
}

/// Builds the log. Checks that indexes have no gap, and that terms neither decrease nor exceed the hard state's term.
fn fill(initial: RaftState, bounds: &Bounds, restore: GroupRestore) -> Result<Tail, String> {
    let newest = restore.hard_state.term;
    let mut terms = TermRuns::new(bounds.compacted, restore.previous_term.0);
    let mut before = restore.previous_term;
    for (index, term) in &restore.terms {
        if *term < before || index.0 <= bounds.compacted || index.0 > bounds.evicted {
            return Err(format!("term {term} begins at {index}"));
        }
        terms.push(index.0, term.0);
        before = *term;
    }
    let mut tail = Tail::new(initial, bounds.compacted, bounds.evicted, terms);
    for entry in restore.entries {
        if entry.index.0 != tail.last() + 1 || entry.term < before {
            return Err(format!(
                "entry {} of term {} follows entry {} of term {before}",
                entry.index,
                entry.term,
                tail.last()
            ));
        }
        before = entry.term;
        tail.append(entry);
    }
    if before > newest {
        return Err(format!("an entry has term {before}, but the hard state has term {newest}"));
    }
    Ok(tail)
}
