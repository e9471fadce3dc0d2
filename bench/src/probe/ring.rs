//! An io_uring with a fixed number of slots. Each slot has its own buffer and at most one operation in flight.
//!
//! This is the program's only unsafe code. It is sound because the ring owns all memory given to the kernel, exposes
//! none of it, and frees it only after the kernel has completed its operations.
#![expect(unsafe_code, reason = "the kernel is given pointers")]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::time::Instant;

use anyhow::{Context as _, Result, anyhow, bail};
use io_uring::types::{Fd, FsyncFlags, SubmitArgs, Timespec};
use io_uring::{IoUring, opcode, squeue};

use super::buffer::AlignedBuffer;
use super::queue::{COMPLETION_TIMEOUT, Operation, Queue, WAIT_TIMEOUT, check};

pub(super) struct Ring {
    uring: IoUring,
    file: File,
    slots: Vec<Slot>,
    size: u32,
    answered: Instant,
}

struct Slot {
    buffer: AlignedBuffer,
    /// The slot's outstanding completions.
    outstanding: u32,
}

/// Marks a sync in the user data. Its completion has no length.
const SYNC_FLAG: u64 = 1 << 32;

impl Ring {
    /// Creates `depth` slots of `size` bytes. The file must be opened with the flags that the operations need.
    pub(super) fn new(file: &File, depth: u32, size: u32) -> Result<Self> {
        let uring = IoUring::new((depth * 2).next_power_of_two())
            .context("cannot create an io_uring; check kernel.io_uring_disabled and `ulimit -l`")?;
        if !uring.params().is_feature_ext_arg() {
            bail!("this kernel's io_uring is too old; 5.11 is needed");
        }
        let buffer = |slot| AlignedBuffer::incompressible(size as usize, u64::from(slot) + 1);
        let slots = (0..depth).map(|slot| Slot { buffer: buffer(slot), outstanding: 0 }).collect();
        Ok(Self { uring, file: file.try_clone()?, slots, size, answered: Instant::now() })
    }
}

impl Queue for Ring {
    fn start(&mut self, slot: usize, operation: Operation, position: u64) -> Result<()> {
        let Some(Slot { buffer, outstanding }) = self.slots.get_mut(slot) else { bail!("there is no slot {slot}") };
        assert_eq!(*outstanding, 0, "slot {slot} has an operation in flight");
        let (file, key) = (Fd(self.file.as_raw_fd()), slot as u64);
        let memory = buffer.bytes_mut().as_mut_ptr();
        let write = || opcode::Write::new(file, memory, self.size).offset(position);
        let sync = || opcode::Fsync::new(file).flags(FsyncFlags::DATASYNC).build().user_data(key | SYNC_FLAG);
        let entries: &[squeue::Entry] = &match operation {
            Operation::Read => vec![opcode::Read::new(file, memory, self.size).offset(position).build().user_data(key)],
            Operation::Write => vec![write().build().user_data(key)],
            Operation::WriteDsync => vec![write().rw_flags(libc::RWF_DSYNC).build().user_data(key)],
            Operation::WriteLinked => {
                vec![write().build().flags(squeue::Flags::IO_LINK).user_data(key), sync()]
            }
            Operation::Fdatasync => vec![sync()],
        };
        // SAFETY: the pointer is to `size` bytes of the slot's buffer, and the descriptor is `self.file`'s. Both live until
        // `outstanding` is zero again (see `drop`), and nothing else touches the buffer while it is not.
        let pushed = unsafe { self.uring.submission().push_multiple(entries) };
        pushed.map_err(|_| anyhow!("the submission queue is full"))?;
        *outstanding = u32::try_from(entries.len())?;
        Ok(())
    }

    fn wait(&mut self, done: &mut Vec<usize>) -> Result<()> {
        let limit = Timespec::from(WAIT_TIMEOUT);
        match self.uring.submitter().submit_with_args(1, &SubmitArgs::new().timespec(&limit)) {
            Ok(_) => {}
            Err(error)
                if matches!(error.raw_os_error(), Some(libc::EINTR | libc::ETIME | libc::EAGAIN | libc::EBUSY)) => {}
            Err(error) => return Err(error).context("the io_uring failed"),
        }
        let size = self.size;
        let mut failure = None;
        for answer in self.uring.completion() {
            self.answered = Instant::now();
            let (key, is_sync) = (answer.user_data() & !SYNC_FLAG, answer.user_data() & SYNC_FLAG != 0);
            let Some(slot) = self.slots.get_mut(key as usize) else { continue };
            slot.outstanding -= 1;
            let result = usize::try_from(answer.result()).map_err(|_| io::Error::from_raw_os_error(-answer.result()));
            failure = failure.or(check(result, is_sync, size as usize).err());
            if slot.outstanding == 0 {
                done.push(key as usize);
            }
        }
        if let Some(error) = failure {
            return Err(error);
        }
        if self.answered.elapsed() > COMPLETION_TIMEOUT && self.is_busy() {
            bail!("the device has not responded for {} s", COMPLETION_TIMEOUT.as_secs());
        }
        Ok(())
    }

    fn is_busy(&self) -> bool {
        self.slots.iter().any(|slot| slot.outstanding > 0)
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        let began = Instant::now();
        while self.is_busy() && began.elapsed() < COMPLETION_TIMEOUT {
            // Errors were already reported. This only waits for the completions.
            let _ = self.wait(&mut Vec::new());
        }
        if self.is_busy() {
            // The kernel may still use the buffers, so they are leaked.
            std::mem::forget(std::mem::take(&mut self.slots));
        }
    }
}
