//! Many Raft groups on one core, built on raft-rs (the `raft` crate, "the library" here): events in, effects out.
//!
//! This crate opens no file or socket, reads no clock and draws no randomness. A [`MultiRaft`] belongs to one core,
//! whose turn drives it. [`MultiRaft::tick`] advances time, and election timeouts come from the seed in [`RaftConfig`].
//!
//! # The driving contract
//! Within one turn, in this order:
//! 1. Feed events: [`step`](MultiRaft::step), [`propose`](MultiRaft::propose), [`tick`](MultiRaft::tick),
//!    [`persisted`](MultiRaft::persisted), [`entries_read`](MultiRaft::entries_read).
//! 2. Call [`take_ready`](MultiRaft::take_ready) until it returns nothing. For each [`GroupReady`]:
//!    1. Add `snapshot`, `entries` and `hard_state` to the write-ahead log, in this order. A snapshot replaces the
//!       group's whole log. An entry at an existing index replaces that entry and all later ones. With `commit_only`,
//!       `hard_state` needs no write of its own, and nothing waits for it. With `may_defer`, the write may wait.
//!    2. Act on `role` at once. A new leader serves only after it has applied an entry of its own term.
//!    3. Send `messages`, even before the write: this crate holds back those that depend on it.
//!    4. Apply `committed` in order, before the next turn. `membership` reports each membership change, later than its
//!       entry. A checkpoint stores the membership as of its index, which must not exceed [`GroupStatus::applied`].
//!       Then end the reads that `proof` names: they wait since [`prove_leadership`](MultiRaft::prove_leadership).
//!    5. Start background work for `read_entries` and `snapshot_wanted`, and finish it with `entries_read` and
//!       `set_snapshot`. Report the success or failure of a snapshot's transfer with
//!       [`snapshot_sent`](MultiRaft::snapshot_sent): replication to that follower is paused until then.
//! 3. Start the write. Once it is durable, call `persisted(group, number)` for the last ready with `must_persist` that
//!    it covers. The call does nothing for other readies. Then take readies again.
//!
//! Several readies of one group may be in flight. After a restart, the log must hold everything up to the last durable
//! write, and nothing after a gap.

#![expect(
    clippy::field_reassign_with_default,
    reason = "the library's protobuf structs are meant to be filled field by field"
)]

mod admit;
mod config;
mod convert;
mod error;
mod group;
mod membership;
mod message;
mod multi;
mod queue;
mod ready;
mod tail;
mod terms;
mod timeout;

pub use config::{GroupRestore, RaftConfig, node_id, raft_id};
pub use error::{MessageError, ProposeError, RaftError};
pub use group::failover::campaign_rank;
pub use membership::{MEMBERS_MAX, Member, MemberChange, Membership, MembershipChange, SoleVoter};
pub use message::{
    MessageLimits, PeerMessage, PeerMessageKind, PeerSnapshot, decode_message, decode_message_head, encode_message,
    encode_message_head,
};
pub use multi::MultiRaft;
pub use ready::{GroupReady, GroupSnapshot, GroupStatus, ProofOutcome, ProofTicket, ReadyNumber, Role, RoleChange};
