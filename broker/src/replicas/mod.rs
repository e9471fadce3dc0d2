//! The replicas of a core: their Raft groups, their creation and removal, and their repair.

mod back_pressure;
mod byte_rate;
mod deliveries;
mod hand_over;
mod host;
mod members;
pub mod migration;
mod moves;
mod placement;
mod reconcile;
mod recovery;
mod repair;
mod replication;
mod returned;
mod shipments;
mod sizes;
mod snapshots;
mod state;
mod strays;
mod turn;
mod without_room;

pub use self::reconcile::{descriptor_of, restore_of};
pub use self::recovery::Recovery;
pub use self::replication::{EarlyMessages, admit, copies, look_at_followers, tell_groups};
pub use self::sizes::{FutureSize, LogSize};
pub use self::snapshots::Offer;
pub(crate) use self::state::Replicas;
