//! An in-memory cluster whose clock, network and disks the test controls. It runs the text scripts in `testdata/`, and
//! random simulations from seeds.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod checker;
mod disk;
mod fault;
mod harness;
mod pulses;
mod quiesce;
mod random;
mod scripts;
mod simulation;
