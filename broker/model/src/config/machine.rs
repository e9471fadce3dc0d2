//! The host properties that defaults depend on: CPUs, memory and name. They are read once at startup.

use std::fs::read_to_string;

use thalweg_resources::Resources;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Machine {
    pub resources: Resources,
    /// The name advertised for wildcard listeners.
    pub host_name: String,
    /// The best number of in-flight writes for the drives, if it was measured.
    pub wal_writes_in_flight: Option<usize>,
    /// The open file limit, after the process has raised it.
    pub open_files: Option<usize>,
}

/// The default of `thalweg.memory.bytes`, where the memory allows it.
const MEMORY_PER_CORE_BYTES: usize = 256 << 20;

/// Divisors of the available memory for the default budgets. Together they take 9/16 of it. The rest is for replicas,
/// for the allocator's free pages, and for the kernel's socket buffers, which a control group counts too.
const MEMORY_SHARE: usize = 4;
const STATE_MEMORY_SHARE: usize = 8;
const READ_CACHE_SHARE: usize = 8;
const DEDUPE_BUFFER_SHARE: usize = 16;
/// The caches give way to the decoders, so this share is no part of that sum.
const DECODER_SHARE: usize = 4;
const DECODERS_BYTES_MIN: usize = 128 << 20;
/// A node that installs a snapshot holds the metadata about three times.
const METADATA_SHARE: usize = 16;
const METADATA_BYTES_MIN: usize = 64 << 20;
/// Enough for all ACLs, credentials, quotas and tokens with their longest names.
const METADATA_BYTES_MAX: usize = 2 << 30;

impl Machine {
    /// Reads this host's properties. The name falls back to `localhost`.
    pub fn this() -> Self {
        let name = read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let name = name.trim();
        let host_name = if name.is_empty() { "localhost".to_owned() } else { name.to_owned() };
        Self { resources: Resources::of_this_process(), host_name, wal_writes_in_flight: None, open_files: None }
    }

    pub(super) fn default_memory_bytes(&self, cores: usize) -> usize {
        cores.saturating_mul(MEMORY_PER_CORE_BYTES).min(self.share(MEMORY_SHARE))
    }

    pub(super) fn default_state_memory_bytes(&self) -> usize {
        self.share(STATE_MEMORY_SHARE)
    }

    pub(super) fn default_read_cache_bytes(&self) -> usize {
        self.share(READ_CACHE_SHARE)
    }

    pub(super) fn default_decoder_memory_bytes(&self) -> usize {
        self.share(DECODER_SHARE).max(DECODERS_BYTES_MIN)
    }

    pub(super) fn default_metadata_max_bytes(&self) -> usize {
        self.share(METADATA_SHARE).clamp(METADATA_BYTES_MIN, METADATA_BYTES_MAX)
    }

    /// The cap on Kafka's default of `log.cleaner.dedupe.buffer.size`.
    pub(super) fn default_dedupe_buffer_max_bytes(&self) -> usize {
        self.share(DEDUPE_BUFFER_SHARE)
    }

    fn share(&self, divisor: usize) -> usize {
        self.resources.memory_bytes.amount / divisor
    }
}
