//! One decoder, as its node sees it. The thread that waits for a job also enforces its limits.

use std::collections::HashSet;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::{Failure, Limits, SchemaSource, Serial, child, frame, usage};

/// The time between two looks at a decoder's memory and CPU time.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);
/// A decoder that has used no CPU time during this many looks is stopped.
const IDLE_LOOKS_MAX: u32 = 1000;
/// The growth after its first job at which a decoder is replaced. That is the room for parsed schemas and patterns.
const GROWTH_BYTES_MAX: usize = 96 << 20;
/// The node's environment can have secrets.
const INHERITED: [&str; 2] = ["LD_LIBRARY_PATH", "LLVM_PROFILE_FILE"];

/// An encoded job.
pub(crate) struct Order<'a> {
    pub(crate) name: &'static str,
    pub(crate) fields: &'a [u8],
    pub(crate) bytes: &'a [u8],
    pub(crate) schemas: &'a [SchemaSource],
}

pub(crate) struct Process {
    child: Child,
    socket: UnixStream,
    limits: Limits,
    /// The schemas on its shelf.
    schemas: HashSet<Serial>,
    resident_bytes: usize,
    /// `None` before the end of its first job.
    first_resident_bytes: Option<usize>,
    /// The sum over its pool.
    pool_bytes: Arc<AtomicUsize>,
    /// Also the time of its last job, within [`LOOK_INTERVAL`].
    measured_at: Instant,
}

impl Process {
    pub(crate) fn start(limits: Limits, pool_bytes: Arc<AtomicUsize>) -> io::Result<Self> {
        let (socket, its_end) = UnixStream::pair()?;
        socket.set_read_timeout(Some(LOOK_INTERVAL))?;
        socket.set_write_timeout(Some(LOOK_INTERVAL))?;

        // This link names the running program also after an upgrade has replaced its file.
        let child = Command::new("/proc/self/exe")
            .arg0("thalweg-decoder")
            .arg(child::FLAG)
            .env_clear()
            .envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))))
            .stdin(OwnedFd::from(its_end))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // A terminal's Ctrl-C is for the node, which still has requests to finish.
            .process_group(0)
            .spawn()?;
        Ok(Self {
            child,
            socket,
            limits,
            schemas: HashSet::new(),
            resident_bytes: 0,
            first_resident_bytes: None,
            pool_bytes,
            measured_at: Instant::now(),
        })
    }

    /// Returns the encoded output. After a failure the process must be dropped.
    pub(crate) fn run(&mut self, order: &Order<'_>) -> Result<Vec<u8>, Failure> {
        let lacking: Vec<_> = order.schemas.iter().filter(|source| self.schemas.insert(source.serial)).collect();
        let parts = [order.name.as_bytes(), &frame::encoded(&lacking), order.fields, order.bytes];

        let mut reply = Vec::new();
        let mut watched = Watched { process: self, cpu_times: None, idle_looks: 0 };
        match frame::write(&mut watched, parts).and_then(|()| frame::read(&mut watched, &mut reply)) {
            Ok([_output, []]) => {}
            Ok([_, panic]) => return Err(Failure::Crash(String::from_utf8_lossy(panic).into_owned())),
            Err(error) => return Err(error.downcast().unwrap_or_else(|_| self.end())),
        }

        if self.is_fresh() || self.measured_at.elapsed() >= LOOK_INTERVAL {
            self.measure();
        }
        self.first_resident_bytes.get_or_insert(self.resident_bytes);
        Ok(reply)
    }

    const fn is_fresh(&self) -> bool {
        self.first_resident_bytes.is_none()
    }

    /// Only its end returns all the memory that libraries keep for schemas.
    pub(crate) fn has_grown(&self) -> bool {
        let growth_bytes = self.resident_bytes.saturating_sub(self.first_resident_bytes.unwrap_or(0));
        growth_bytes > GROWTH_BYTES_MAX.min(self.limits.memory_bytes / 2)
            || self.resident_bytes > self.limits.memory_bytes
    }

    pub(crate) fn idle_time(&self) -> Duration {
        self.measured_at.elapsed()
    }

    /// For an idle process, whose end no job has caused.
    pub(crate) fn interruption(&mut self) -> Option<Failure> {
        match self.child.try_wait() {
            Ok(status) => status.map(|status| Failure::Interruption(status.to_string())),
            Err(error) => Some(Failure::Interruption(error.to_string())),
        }
    }

    fn measure(&mut self) {
        let resident_bytes = usage::resident_bytes(self.child.id()).unwrap_or(self.resident_bytes);
        self.pool_bytes.fetch_add(resident_bytes, Ordering::Relaxed);
        self.pool_bytes.fetch_sub(self.resident_bytes, Ordering::Relaxed);
        self.resident_bytes = resident_bytes;
        self.measured_at = Instant::now();
    }

    /// A process that is exiting already keeps its own status.
    fn end(&mut self) -> Failure {
        let _ = self.child.kill();
        match self.child.wait() {
            Ok(status) if is_own_fault(status) => Failure::Crash(status.to_string()),
            Ok(status) => Failure::Interruption(status.to_string()),
            Err(error) => Failure::Interruption(error.to_string()),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
        self.pool_bytes.fetch_sub(self.resident_bytes, Ordering::Relaxed);
    }
}

fn is_own_fault(status: ExitStatus) -> bool {
    [Signal::ABORT, Signal::SEGV, Signal::BUS, Signal::ILL, Signal::FPE]
        .iter()
        .any(|fault| status.signal() == Some(fault.as_raw()))
}

/// The socket during a job. A call fails with a [`Failure`] when the process exceeds a limit.
struct Watched<'a> {
    process: &'a mut Process,
    /// From the first look to the last. Most jobs end before the first.
    cpu_times: Option<std::ops::Range<Duration>>,
    idle_looks: u32,
}

impl Watched<'_> {
    fn call(&mut self, mut call: impl FnMut(&mut UnixStream) -> io::Result<usize>) -> io::Result<usize> {
        loop {
            match call(&mut self.process.socket) {
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                    self.look().map_err(io::Error::other)?;
                }
                done => return done,
            }
        }
    }

    /// Elapsed time is no limit, because a decoder gets little of a busy host.
    fn look(&mut self) -> Result<(), Failure> {
        let limits = self.process.limits;
        self.process.measure();
        if self.process.resident_bytes > limits.memory_bytes {
            return Err(Failure::Memory { bytes_max: limits.memory_bytes });
        }

        self.idle_looks += 1;
        if let Some(used) = usage::cpu_time(self.process.child.id()) {
            let times = self.cpu_times.get_or_insert(used..used);
            if used > times.end {
                times.end = used;
                self.idle_looks = 0;
            }
            if times.end - times.start > limits.cpu_time {
                return Err(Failure::Time(limits.cpu_time));
            }
        }
        if self.idle_looks > IDLE_LOOKS_MAX {
            return Err(Failure::Interruption("it makes no progress".to_owned()));
        }
        Ok(())
    }
}

impl Read for Watched<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.call(|socket| socket.read(buffer))
    }
}

impl Write for Watched<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.call(|socket| socket.write(bytes))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.call(|socket| socket.write_vectored(slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
