//! Damaged files, dead or full drives, and lost majorities.

pub(super) mod damaged;
mod damaged_log;
mod dead_drive;
pub(super) mod forgotten;
mod full_node;
mod hanging_drive;
mod last_resort;
mod lost_lines;
mod lost_majority;
mod running_groups;
mod truncation;
pub(super) mod wiped;
