//! A core of the reactor as the host of its replicas. [`thalweg_replica::replication`] has their logic; this module
//! connects it to the other cores, the peers, the drives and the coordinators.

mod drive_failure;
pub(crate) mod forgetting;
mod hand_over;
mod host;
pub(crate) mod migration;
mod moves;
mod peers;
mod placement;
mod reconcile;
mod returned;
mod sizes;
mod throttle;
mod turn;
pub(crate) mod watched_drives;

pub use self::moves::move_replica;
pub use self::sizes::{FutureSize, LogSize};
