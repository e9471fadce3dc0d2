//! A timerfd that ends a reactor's sleep. `epoll_wait` counts milliseconds, and the WAL's interval microseconds.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

pub(super) struct Alarm {
    timer: OwnedFd,
    /// Set until the timer's event has arrived.
    due: Option<Instant>,
}

impl Alarm {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { timer: timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?, due: None })
    }

    /// Rings after `limit` at the latest. An earlier alarm stays: it costs one idle turn, and saves a system call
    /// before most sleeps.
    pub(super) fn ring_within(&mut self, limit: Duration) -> io::Result<()> {
        assert!(!limit.is_zero(), "a time of zero disarms a timerfd");
        let due = Instant::now() + limit;
        if self.due.is_some_and(|earlier| earlier <= due) {
            return Ok(());
        }

        let once = Itimerspec {
            it_value: Timespec::try_from(limit).map_err(io::Error::other)?,
            it_interval: Timespec { tv_sec: 0, tv_nsec: 0 },
        };
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once)?;
        self.due = Some(due);
        Ok(())
    }

    pub(super) fn note_rung(&mut self) {
        self.due = None;
    }
}

impl AsFd for Alarm {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.timer.as_fd()
    }
}
