//! Decoders: children of `thalwegd` that parse users' schemas and decode their records (ADR 0067).
//!
//! ```text
//! a service's worker ─► pool ─► process ══ socket ══► child ─► the service's job
//!                                  └► /proc: memory and CPU time        └► shelf: parsed schemas
//! ```
//!
//! **Invariant:** a decoder runs one job at a time, so its end fails one request.
//!
//! **Invariant:** a job has no effect but its output, so it can be run again.

pub mod child;
mod failure;
mod frame;
mod pool;
mod process;
mod shelf;
mod usage;

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::failure::Failure;
pub use self::pool::{Figures, Pool};
pub use self::shelf::{SchemaSource, Serial, Shelf};

/// Enough for two schemas of the largest size.
const DECODER_BYTES_MAX: usize = 512 << 20;
/// A table's job handles a whole file, and so gets this many times the CPU time of others.
const TABLE_JOB_FACTOR: u32 = 10;

/// Work for a decoder. Both sides are the same program, so its encoding has no versions.
pub trait Job: Serialize + DeserializeOwned {
    /// Unique among all jobs.
    const NAME: &'static str;
    type Output: Serialize + DeserializeOwned;

    /// `bytes` and the schemas on the shelf are those given to [`Pool::run`].
    fn run(self, bytes: &[u8], shelf: &Shelf) -> Self::Output;
}

/// Of one decoder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Limits {
    memory_bytes: usize,
    /// Of one job.
    cpu_time: Duration,
}

/// A node's decoders. Each use has its own, so that none holds up another. They start on demand.
pub struct Decoders {
    pub validation: Pool,
    pub registry: Pool,
    pub console: Pool,
    pub proxy: Pool,
    pub tables: Pool,
}

/// The uses that only some nodes have.
#[derive(Clone, Copy, Default)]
pub struct FurtherUses {
    pub proxy: bool,
    pub tables: bool,
}

impl Decoders {
    /// `memory_bytes` is for all of them together, and `cpu_time` for one job.
    pub fn new(memory_bytes: usize, cpu_time: Duration, cores: usize, has: FurtherUses) -> Self {
        // One for each use. Validation has two, because one topic may not use all of them.
        let fewest = 4 + usize::from(has.proxy) + usize::from(has.tables);
        let limits = Limits { memory_bytes: (memory_bytes / fewest).min(DECODER_BYTES_MAX), cpu_time };
        let count = memory_bytes / limits.memory_bytes;
        let for_console = if count > fewest { 2 } else { 1 };
        let for_registry = if count > fewest + 1 { 2 } else { 1 };
        let for_proxy = usize::from(has.proxy) * if count > fewest + 2 { 2 } else { 1 };
        let for_tables = usize::from(has.tables) * (1 + count.saturating_sub(fewest + 3) / 2).min(cores.div_ceil(2));
        let for_validation = (count - for_console - for_registry - for_proxy - for_tables).min(cores.max(2));
        Self {
            validation: Pool::new("validation", for_validation, limits),
            registry: Pool::new("registry", for_registry, limits),
            console: Pool::new("console", for_console, limits),
            proxy: Pool::new("proxy", for_proxy, limits),
            tables: Pool::new("tables", for_tables, Limits { cpu_time: cpu_time * TABLE_JOB_FACTOR, ..limits }),
        }
    }

    pub fn figures(&self) -> [Figures; 5] {
        [&self.validation, &self.registry, &self.console, &self.proxy, &self.tables].map(Pool::figures)
    }

    pub fn resident_bytes(&self) -> usize {
        self.figures().iter().map(|pool| pool.resident_bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_decides_the_number_of_decoders() {
        for (mib, cores, sizes) in [
            (128, 8, [2, 1, 1]),
            (2048, 8, [2, 1, 1]),
            (2560, 8, [2, 1, 2]),
            (4096, 8, [4, 2, 2]),
            (65_536, 1, [2, 2, 2]),
        ] {
            let Decoders { validation, registry, console, .. } =
                Decoders::new(mib << 20, Duration::ZERO, cores, FurtherUses::default());
            assert_eq!([validation.size(), registry.size(), console.size()], sizes, "{mib} MiB");
        }
    }
}
