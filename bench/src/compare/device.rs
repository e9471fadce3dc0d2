//! The kernel's write counters for a directory's block device, over all processes.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{major, minor};

/// The kernel counts in these units, whatever the device's sector size.
const SECTOR_BYTES: u64 = 512;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Written {
    /// Write requests, including flushes.
    pub(super) requests: u64,
    pub(super) bytes: u64,
}

impl Written {
    /// Syncs the file system, and reads its device's counters. `None` if it has no single device.
    pub(super) fn below(dir: &Path) -> Option<Self> {
        rustix::fs::syncfs(std::fs::File::open(dir).ok()?).ok()?;
        Self::so_far(dir)
    }

    /// Without the sync.
    pub(super) fn so_far(dir: &Path) -> Option<Self> {
        let device = dir.metadata().ok()?.dev();
        Self::parse(&std::fs::read_to_string(format!("/sys/dev/block/{}:{}/stat", major(device), minor(device))).ok()?)
    }

    fn parse(stat: &str) -> Option<Self> {
        let field = |at| stat.split_whitespace().nth(at)?.parse::<u64>().ok();
        Some(Self { requests: field(4)?, bytes: field(6)? * SECTOR_BYTES })
    }

    pub(super) fn since(self, before: Self) -> Self {
        Self { requests: self.requests.saturating_sub(before.requests), bytes: self.bytes.saturating_sub(before.bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_the_fifth_and_seventh_field() {
        assert_eq!(Written::parse("  1 2 3 4   50 6 70 8 0 10 11\n"), Some(Written { requests: 50, bytes: 70 * 512 }));
        assert_eq!(Written::parse("1 2 3"), None);
    }
}
