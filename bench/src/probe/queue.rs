//! Keeps several operations in flight on one file, as a broker on this host would: in an io_uring, or else on threads.

use std::fs::File;
use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use thalweg_host::{is_ring_refusal, try_rings};

use super::ring::Ring;
use super::threads::Threads;

/// A device that takes longer counts as dead.
pub(super) const COMPLETION_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of each wait for the device, so that ^C is noticed.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    Read,
    Write,
    /// With RWF_DSYNC.
    WriteDsync,
    /// With a linked fdatasync.
    WriteLinked,
    Fdatasync,
}

/// A fixed number of slots. Each has its own buffer and at most one operation in flight.
pub(super) trait Queue {
    /// Submits an operation, whose completion `wait` reports. The slot must be free.
    fn start(&mut self, slot: usize, operation: Operation, position: u64) -> Result<()>;

    /// Waits for at least one slot, and appends the completed ones to `done`. Appends none after a timeout.
    fn wait(&mut self, done: &mut Vec<usize>) -> Result<()>;

    fn is_busy(&self) -> bool;
}

static IS_RING_REFUSED: LazyLock<bool> = LazyLock::new(|| {
    let Some(refusal) = try_rings(1).err().filter(is_ring_refusal) else { return false };
    eprintln!("thalweg-bench: measuring with threads, because this host denies io_uring: {refusal}");
    true
});

/// Creates `depth` slots of `size` bytes. The file must be opened with the flags that the operations need.
pub(super) fn open(file: &File, depth: u32, size: u32) -> Result<Box<dyn Queue>> {
    if *IS_RING_REFUSED {
        return Ok(Box::new(Threads::new(file, depth, size)?));
    }
    Ok(Box::new(Ring::new(file, depth, size)?))
}

/// Fails unless an operation has succeeded in full.
pub(super) fn check(result: io::Result<usize>, is_sync: bool, size: usize) -> Result<()> {
    let len = result.context("the device failed")?;
    if !is_sync && len != size {
        bail!("the device transferred {len} bytes of {size}; is the disk full?");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::super::buffer::AlignedBuffer;
    use super::*;

    /// This host's choice, and threads.
    fn queues(file: &File) -> [Box<dyn Queue>; 2] {
        [open(file, 3, 4096).unwrap(), Box::new(Threads::new(file, 3, 4096).unwrap())]
    }

    fn until_idle(queue: &mut dyn Queue) -> Result<Vec<usize>> {
        let mut done = Vec::new();
        while queue.is_busy() {
            queue.wait(&mut done)?;
        }
        done.sort_unstable();
        Ok(done)
    }

    #[test]
    fn every_operation_completes_once_and_reads_return_the_written_bytes() {
        let blocks = |seeds: [u64; 3]| seeds.map(|seed| AlignedBuffer::incompressible(4096, seed).bytes().to_vec());
        let file = tempfile::NamedTempFile::new().unwrap();
        for mut queue in queues(file.as_file()) {
            file.as_file().set_len(0).unwrap();
            queue.start(0, Operation::Write, 0).unwrap();
            queue.start(1, Operation::WriteDsync, 4096).unwrap();
            queue.start(2, Operation::WriteLinked, 8192).unwrap();
            assert_eq!(until_idle(&mut *queue).unwrap(), [0, 1, 2]);
            assert_eq!(std::fs::read(file.path()).unwrap(), blocks([1, 2, 3]).concat());

            queue.start(2, Operation::Fdatasync, 0).unwrap();
            queue.start(0, Operation::Read, 4096).unwrap();
            assert_eq!(until_idle(&mut *queue).unwrap(), [0, 2]);
            queue.start(0, Operation::Write, 0).unwrap();
            until_idle(&mut *queue).unwrap();
            assert_eq!(std::fs::read(file.path()).unwrap(), blocks([2, 2, 3]).concat());
        }
    }

    #[test]
    fn a_failed_or_short_operation_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), [7; 100]).unwrap();
        for mut queue in queues(&File::open(file.path()).unwrap()) {
            queue.start(0, Operation::Read, 0).unwrap();
            assert!(format!("{:#}", until_idle(&mut *queue).unwrap_err()).contains("100 bytes of 4096"));
            // In a ring, a failed write cancels its linked fdatasync, which still has a completion.
            queue.start(0, Operation::WriteLinked, 0).unwrap();
            assert!(format!("{:#}", until_idle(&mut *queue).unwrap_err()).contains("the device failed"));
        }
    }
}
