//! The reads that wait for a leader's proof that it has no successor (ADR 0073).

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::channel::oneshot;
use thalweg_model::limits::PROOFS_WAITING_PER_CORE_MAX;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::{ProofOutcome, ProofTicket};
use thalweg_raft_types::{GroupId, GroupMap};

/// Resolves once it is certain that a leader had no successor when the proof was requested. Its state then has all that
/// any leader had acknowledged by that time, whether it is read before the wait or after it.
///
/// It fails with NOT_LEADER_OR_FOLLOWER, after four election timeouts at the latest.
#[must_use = "an answer is current only after its proof has resolved"]
pub struct Proof(State);

enum State {
    Granted,
    Refused,
    Waiting(oneshot::Receiver<()>),
}

impl Proof {
    /// For an answer that needs no round.
    pub const fn granted() -> Self {
        Self(State::Granted)
    }

    pub const fn refused() -> Self {
        Self(State::Refused)
    }
}

impl Future for Proof {
    type Output = Result<(), ErrorCode>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            State::Granted => Poll::Ready(Ok(())),
            State::Refused => Poll::Ready(Err(ErrorCode::NotLeaderOrFollower)),
            State::Waiting(receiver) => receiver.poll_unpin(context).map_err(|_| ErrorCode::NotLeaderOrFollower),
        }
    }
}

/// The proofs that one core waits for.
#[derive(Default)]
pub(crate) struct PendingProofs {
    /// Each list is in the order of its tickets, and is not empty.
    by_group: GroupMap<VecDeque<Pending>>,
    count: usize,
}

struct Pending {
    ticket: ProofTicket,
    /// Dropping it fails the proof.
    sender: oneshot::Sender<()>,
}

impl PendingProofs {
    /// The proof is refused if too many are pending.
    pub(crate) fn add(&mut self, group: GroupId, ticket: ProofTicket) -> Proof {
        if self.count >= PROOFS_WAITING_PER_CORE_MAX {
            return Proof::refused();
        }

        let (sender, receiver) = oneshot::channel();
        self.by_group.entry(group).or_default().push_back(Pending { ticket, sender });
        self.count += 1;
        Proof(State::Waiting(receiver))
    }

    pub(crate) fn resolve(&mut self, group: GroupId, outcome: ProofOutcome) {
        let Some(mut list) = self.by_group.remove(&group) else { return };
        self.count -= list.len();
        let ProofOutcome::Proven { up_to } = outcome else { return };

        let proven_count = list.partition_point(|pending| pending.ticket <= up_to);
        for pending in list.drain(..proven_count) {
            let _disconnected = pending.sender.send(());
        }

        if !list.is_empty() {
            self.count += list.len();
            self.by_group.insert(group, list);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);
    const FAILED: Option<Result<(), ErrorCode>> = Some(Err(ErrorCode::NotLeaderOrFollower));

    #[test]
    fn a_round_proves_only_the_reads_that_came_before_it() {
        let mut pending = PendingProofs::default();
        let [first, second, mut third] = [1, 2, 3].map(|ticket| pending.add(GROUP, ProofTicket(ticket)));

        pending.resolve(GROUP, ProofOutcome::Proven { up_to: ProofTicket(2) });
        assert_eq!([first.now_or_never(), second.now_or_never()], [Some(Ok(())); 2]);
        assert_eq!((&mut third).now_or_never(), None);

        pending.resolve(GROUP, ProofOutcome::Failed);
        assert_eq!(third.now_or_never(), FAILED);
    }

    #[test]
    fn reads_beyond_the_limit_are_refused_until_others_have_ended() {
        let mut pending = PendingProofs::default();
        for _ in 0..PROOFS_WAITING_PER_CORE_MAX {
            drop(pending.add(GROUP, ProofTicket(1)));
        }
        assert_eq!(pending.add(GROUP, ProofTicket(2)).now_or_never(), FAILED);

        pending.resolve(GROUP, ProofOutcome::Failed);
        assert_eq!(pending.add(GROUP, ProofTicket(3)).now_or_never(), None);
    }
}
