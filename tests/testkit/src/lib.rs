//! The harness of all tests that start real processes: brokers on free ports, each with a data directory of its own.
//!
//! ```text
//! let mut broker = Broker::start(Options::default());
//! let bootstrap = broker.bootstrap();   // "127.0.0.1:port", the same after every restart
//! broker.kill9();                       // SIGKILL: nothing is flushed
//! broker.restart();                     // the same ports, the same data
//! broker.stop();                        // SIGTERM; must exit with 0
//! ```
//! Dropping a broker kills it and removes its directory. A test that panics prints the end of the broker's log, and
//! `THALWEG_TEST_KEEP=1` keeps the directory.
//!
//! **Invariant:** a test leaves itself out only through [`have`] or [`skip`], which report it and fail in CI.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "test support")]

mod broker;
pub mod certificates;
mod clock;
mod cluster;
mod control_group;
mod drives;
mod http;
pub mod kerberos;
mod needs;
mod older_versions;
mod operator;
mod options;
mod places;
mod ports;
mod random;
mod release;
pub mod requests;
mod running;
mod secured;
mod signal;
mod skips;
mod stalls;
mod stores;
mod verifier;
mod waiting;

pub use broker::{Broker, StartError, tail};
pub use clock::Stopwatch;
pub use cluster::Cluster;
pub use control_group::ControlGroup;
pub use drives::{EncryptedDrive, FailingDrive, SmallDisk};
pub use http::{get, request};
pub use needs::{Need, Tool, have};
pub use older_versions::OlderVersions;
pub use operator::{await_mention, await_output, operate, try_operate};
pub use options::Options;
pub use places::{PROGRAMS_VARIABLE, Program, cache_dir, repository, scratch_dir, target_dir};
pub use ports::free_ports;
pub use random::Random;
pub use release::{Ran, Release};
pub use running::{Ended, Running};
pub use secured::Secured;
pub use signal::{Signal, Target, send};
pub use skips::{in_ci, say, skip, take_skip_report};
pub use stalls::{LongSteps, assert_short_steps};
pub use stores::{ObjectStore, Server, StoreFault};
pub use verifier::Verifier;
pub use waiting::{eventually, soon};
