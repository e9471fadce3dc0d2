//! A cluster from one seed: the broker's own replication code on four hosts with simulated networks, disks, clocks and
//! clients.
//!
//! | part | modules |
//! |---|---|
//! | environment | `network`, `clock`, and the disk of `thalweg_storage::io::sim` |
//! | hosts | `machine` outlives its processes; `process` has the cores; `host`, `mesh`, `peers` and `coordinators` connect them to the broker's code; `joining` has the controller's group |
//! | workloads | `client` produces, `reader` fetches, `transactor` and `staged` write transactions, `committer` commits offsets, `resumer` reads across forks, `sharer` keeps a share group's state, `operator` changes topics |
//! | faults | `disturbances`: crashes, failing and slow drives, corruption, older files, wrong clocks, lost majorities, and reads from deposed leaders |
//! | checks | `model` after every step, with `caching` for write caching, `quarantine` for replicas of lost metadata, `healing` at the end; `faults` has the planted bugs that the checks must find |
//! | two clusters | `links` joins two runs with a link and a store, and takes them through a backup, a restore, a failover and back |
//! | runs | `seeds` chooses the seeds, `draw` gives each its features and limits, `run` is one cluster's run, `seen` counts the rare events |
//!
//! ```text
//! SIMULATION_SECONDS=3600 cargo test --test simulation many   # as many as there is time for
//! SIMULATION_SEEDS=1000..5000 …                                                # these
//! ```
#![cfg(test)]
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod caching;
mod client;
mod clock;
mod committer;
mod coordinators;
mod disturbances;
mod draw;
mod elected;
mod faults;
mod healing;
mod host;
mod joining;
mod links;
mod machine;
mod mesh;
mod model;
mod network;
mod operator;
mod peers;
mod process;
mod reader;
mod resumer;
mod run;
mod seeds;
mod seen;
mod sharer;
mod staged;
mod transactor;

/// As in the process itself: a run allocates as much as it computes.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
