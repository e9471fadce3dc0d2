//! Test support: the command line, a fault-injecting proxy and the broker's settings.

mod bench;
mod proxy;

pub(crate) use bench::{Outcome, Running, start};
pub(crate) use proxy::{Fault, Proxy};
use thalweg_testkit::Options;

/// Settings with which a short run reaches segment rolls, checkpoints and recycling.
pub(crate) fn small_files() -> Options {
    Options::default()
        .property("log.segment.bytes", 1 << 20)
        .property("thalweg.wal.file.bytes", 4 << 20)
        .property("thalweg.wal.files.max", 3)
        .property("thalweg.wal.block.bytes", 64 << 10)
}
