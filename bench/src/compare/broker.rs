//! The life cycle of a measured broker: start, readiness, stop, kill and restart.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::interrupt::Interrupt;
use super::launch::Launch;
use super::process::Process;
use super::programs::Programs;
use crate::host::{now_s, spawn_on};
use crate::ready::await_ready;

const READY_LIMIT: Duration = Duration::from_secs(300);
const STOP_LIMIT: Duration = Duration::from_secs(90);

pub(super) struct Broker {
    pub(super) bootstrap: String,
    /// The last start's duration, from before the fork to readiness.
    pub(super) ready_ms: f64,
    /// The time of the last start, in Unix seconds.
    pub(super) started_s: f64,
    own: Option<Own>,
    /// The process id of an `--address` broker.
    foreign_pid: Option<u32>,
}

/// A broker that the benchmark started.
struct Own {
    launch: Launch,
    process: Process,
}

impl Broker {
    /// Starts all brokers before it waits for any, because a cluster needs a quorum to become ready.
    pub(super) fn start_together(
        launches: Vec<Launch>,
        programs: &Programs,
        interrupt: &Interrupt,
    ) -> Result<Vec<Self>> {
        let begun: Vec<_> = launches.iter().map(|launch| begin(launch, programs, interrupt)).collect::<Result<_>>()?;
        let serve = |(launch, (mut process, started_s)): (Launch, (Process, f64))| {
            let ready_ms = served(&launch, &mut process, started_s, interrupt)?;
            let bootstrap = launch.bootstrap();
            Ok(Self { bootstrap, ready_ms, started_s, own: Some(Own { launch, process }), foreign_pid: None })
        };
        launches.into_iter().zip(begun).map(serve).collect()
    }

    pub(super) fn foreign(bootstrap: &str, pid: Option<u32>) -> Self {
        Self { bootstrap: bootstrap.to_owned(), ready_ms: 0.0, started_s: 0.0, own: None, foreign_pid: pid }
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.own.as_ref().map(|own| own.process.pid()).or(self.foreign_pid)
    }

    pub(super) fn tls_bootstrap(&self) -> Option<String> {
        self.own.as_ref()?.launch.tls_bootstrap()
    }

    pub(super) fn dir(&self) -> Option<&Path> {
        self.own.as_ref().map(|own| own.launch.dir.as_path())
    }

    /// Fails if the process has exited.
    pub(super) fn check(&mut self) -> Result<()> {
        let Some(own) = &mut self.own else { return Ok(()) };
        if !own.process.alive() {
            bail!("{}", own.process.obituary());
        }
        Ok(())
    }

    pub(super) fn is_gone(&mut self) -> bool {
        self.check().is_err()
    }

    pub(super) fn stop(&mut self) -> Result<()> {
        self.own.as_mut().map_or(Ok(()), |own| own.process.stop(STOP_LIMIT))
    }

    /// Sends SIGKILL.
    pub(super) fn kill(&mut self) -> Result<()> {
        self.own.as_mut().map_or(Ok(()), |own| own.process.kill())
    }

    /// Restarts a stopped or killed broker on its data.
    pub(super) fn start_again(&mut self, programs: &Programs, interrupt: &Interrupt) -> Result<()> {
        let own = self.own.as_mut().context("cannot restart an external broker")?;
        (own.process, self.started_s, self.ready_ms) = up(&own.launch, programs, interrupt)?;
        Ok(())
    }
}

fn up(launch: &Launch, programs: &Programs, interrupt: &Interrupt) -> Result<(Process, f64, f64)> {
    let (mut process, began) = begin(launch, programs, interrupt)?;
    let ready_ms = served(launch, &mut process, began, interrupt)?;
    Ok((process, began, ready_ms))
}

/// Returns the process and its start time.
fn begin(launch: &Launch, programs: &Programs, interrupt: &Interrupt) -> Result<(Process, f64)> {
    let mut command = launch.command(programs, interrupt)?;
    let what = format!("the broker ({})", command.get_program().display());
    if let Some(cap) = &launch.setup.memory_cap {
        command = cap.wrap(&command);
    }
    let began = now_s();
    let process =
        spawn_on(launch.setup.broker_cores.as_deref(), || Process::start(&mut command, &what, &launch.log()))?;
    Ok((process, began))
}

/// Waits for readiness. Returns the milliseconds since `began`.
fn served(launch: &Launch, process: &mut Process, began: f64, interrupt: &Interrupt) -> Result<f64> {
    let ready = await_ready(&launch.sign(), READY_LIMIT, || {
        interrupt.check()?;
        if !process.alive() {
            bail!("it exited before it was ready");
        }
        Ok(())
    });
    match ready {
        Ok(()) => Ok((now_s() - began) * 1000.0),
        Err(error) if interrupt.came() => Err(error),
        Err(error) => Err(error.context(process.obituary())),
    }
}
