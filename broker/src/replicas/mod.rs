//! The replicas of a core: their Raft groups, their creation and removal, and their repair.

pub(super) mod back_pressure;
pub(super) mod byte_rate;
pub(super) mod deliveries;
pub(super) mod hand_over;
pub(super) mod host;
pub(super) mod members;
pub(super) mod migration;
pub(super) mod moves;
pub(super) mod placement;
pub(super) mod reconcile;
pub(super) mod recovery;
pub(super) mod repair;
pub(super) mod replication;
pub(super) mod returned;
pub(super) mod shipments;
pub(super) mod sizes;
pub(super) mod snapshots;
mod state;
pub(super) mod strays;
pub(super) mod turn;
pub(super) mod without_room;

pub use self::reconcile::{descriptor_of, restore_of};
pub use self::recovery::Recovery;
pub use self::replication::{EarlyMessages, admit, copies, look_at_followers, tell_groups};
pub use self::sizes::{FutureSize, LogSize};
pub use self::snapshots::Offer;
pub(crate) use self::state::Replicas;
