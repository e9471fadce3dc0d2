//! Coordinator shards beside their partitions: loading, appending and timers. A core and the simulation both drive
//! them.

pub mod alarm;
pub mod drive;
mod hosted;
pub mod share_partitions;

pub use self::hosted::{Coordinators, Hosted, PendingAppend};
