//! Drives a core's replicas on the reactor. [`thalweg_replica::replication`] has their logic; this module connects it
//! to the other cores, the peers and the drives.

mod drive_failure;
pub(crate) mod forgetting;
mod hand_over;
pub(crate) mod migration;
mod moves;
mod peers;
pub(crate) mod placement;
mod returned;
mod sizes;
mod throttle;
mod turn;
pub(crate) mod watched_drives;

pub use self::moves::move_replica;
pub use self::sizes::{FutureSize, LogSize};
