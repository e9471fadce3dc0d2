//! Coordinator shards beside their partitions: loading, appending and timers. A core and the simulation both drive
//! them.

pub mod alarm;
mod answer;
pub mod drive;
mod hosted;
pub mod share_partitions;

pub use self::answer::Answer;
pub use self::hosted::{Coordinators, Hosted, PendingAppend};
