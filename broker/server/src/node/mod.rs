//! The running node: the start of its cores with all their tasks, their input from peers, and their stop.

mod gate;
mod housekeeping;
mod open_files;
mod partitions;
mod peers;
mod renewal;
mod start;
mod stop;
#[cfg(test)]
mod tests;
mod tokens;
mod waiting;

#[doc(hidden)]
pub use self::start::start_with;
pub use self::start::{Listeners, Node, check_cpus, count_on_full_drive, start};
