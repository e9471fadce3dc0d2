//! Signals to processes that a test started itself.

use rustix::process::{self, Pid, WaitId, WaitIdOptions};

#[derive(Debug, Clone, Copy)]
pub enum Signal {
    Term,
    Kill,
    Stop,
    Continue,
    HangUp,
}

#[derive(Debug, Clone, Copy)]
pub enum Target {
    Process(u32),
    /// Every process of the group that this process leads.
    Group(u32),
}

/// A target that is already gone is not an error.
pub fn send(signal: Signal, target: Target) {
    let signal = match signal {
        Signal::Term => process::Signal::TERM,
        Signal::Kill => process::Signal::KILL,
        Signal::Stop => process::Signal::STOP,
        Signal::Continue => process::Signal::CONT,
        Signal::HangUp => process::Signal::HUP,
    };
    let pid = |id: u32| Pid::from_raw(id.try_into().unwrap()).unwrap();
    let sent = match target {
        Target::Process(id) => process::kill_process(pid(id), signal),
        Target::Group(id) => process::kill_process_group(pid(id), signal),
    };
    assert!(matches!(sent, Ok(()) | Err(rustix::io::Errno::SRCH)), "{signal:?} to {target:?}: {sent:?}");
}

/// Waits until a child has stopped or ended, without reaping it.
pub(crate) fn await_stop(child: u32) {
    let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    process::waitid(WaitId::Pid(Pid::from_raw(child.try_into().unwrap()).unwrap()), options).unwrap();
}
