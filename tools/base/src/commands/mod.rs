//! The commands that touch each record.

pub mod consume;
pub mod log;
pub mod produce;
