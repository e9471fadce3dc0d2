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

/// A broker that the comparison has started, or one of `--address`.
pub struct Broker {
    /// The `host:port` of its listener without TLS.
    pub bootstrap: String,
    /// The last start's duration, from before the fork to readiness.
    pub(super) ready_ms: f64,
    /// The time of the last start, in Unix seconds.
    pub started_s: f64,
    started: Option<Started>,
    /// The process id of an `--address` broker.
    external_pid: Option<u32>,
}

/// A broker that the benchmark started.
struct Started {
    launch: Launch,
    process: Process,
}

impl Broker {
    /// Starts all brokers before it waits for any, because a cluster needs a quorum to become ready.
    pub fn start_together(launches: Vec<Launch>, programs: &Programs, interrupt: &Interrupt) -> Result<Vec<Self>> {
        let begun: Vec<_> = launches.iter().map(|launch| spawn(launch, programs, interrupt)).collect::<Result<_>>()?;
        let serve = |(launch, (mut process, started_s)): (Launch, (Process, f64))| {
            let ready_ms = await_readiness(&launch, &mut process, started_s, interrupt)?;
            let bootstrap = launch.bootstrap();
            Ok(Self { bootstrap, ready_ms, started_s, started: Some(Started { launch, process }), external_pid: None })
        };
        launches.into_iter().zip(begun).map(serve).collect()
    }

    pub(super) fn external(bootstrap: &str, pid: Option<u32>) -> Self {
        Self { bootstrap: bootstrap.to_owned(), ready_ms: 0.0, started_s: 0.0, started: None, external_pid: pid }
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.started.as_ref().map(|started| started.process.pid()).or(self.external_pid)
    }

    pub(super) fn tls_bootstrap(&self) -> Option<String> {
        self.started.as_ref()?.launch.tls_bootstrap()
    }

    /// The `host:port` of a started Thalweg's admin listener.
    pub fn admin_address(&self) -> Option<String> {
        Some(self.started.as_ref()?.launch.admin_address())
    }

    /// The `host:port` of the registry, console or proxy, if the broker serves one.
    pub fn service_address(&self) -> Option<String> {
        self.started.as_ref()?.launch.service_address()
    }

    /// The directory with a started broker's data and log.
    pub fn dir(&self) -> Option<&Path> {
        self.started.as_ref().map(|started| started.launch.dir.as_path())
    }

    /// Fails if the process has exited.
    pub fn check(&mut self) -> Result<()> {
        let Some(started) = &mut self.started else { return Ok(()) };
        if !started.process.alive() {
            bail!("{}", started.process.exit_report());
        }
        Ok(())
    }

    pub(super) fn is_gone(&mut self) -> bool {
        self.check().is_err()
    }

    pub(super) fn stop(&mut self) -> Result<()> {
        self.started.as_mut().map_or(Ok(()), |started| started.process.stop(STOP_LIMIT))
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) -> Result<()> {
        self.started.as_mut().map_or(Ok(()), |started| started.process.kill())
    }

    /// Restarts a stopped or killed broker on its data.
    pub(super) fn start_again(&mut self, programs: &Programs, interrupt: &Interrupt) -> Result<()> {
        let started = self.started.as_mut().context("cannot restart an external broker")?;
        (started.process, self.started_s, self.ready_ms) = spawn_until_ready(&started.launch, programs, interrupt)?;
        Ok(())
    }
}

fn spawn_until_ready(launch: &Launch, programs: &Programs, interrupt: &Interrupt) -> Result<(Process, f64, f64)> {
    let (mut process, began) = spawn(launch, programs, interrupt)?;
    let ready_ms = await_readiness(launch, &mut process, began, interrupt)?;
    Ok((process, began, ready_ms))
}

/// Returns the process and its start time.
fn spawn(launch: &Launch, programs: &Programs, interrupt: &Interrupt) -> Result<(Process, f64)> {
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
fn await_readiness(launch: &Launch, process: &mut Process, began: f64, interrupt: &Interrupt) -> Result<f64> {
    let ready = await_ready(&launch.ready_check(), READY_LIMIT, || {
        interrupt.check()?;
        if !process.alive() {
            bail!("it exited before it was ready");
        }
        Ok(())
    });
    match ready {
        Ok(()) => Ok((now_s() - began) * 1000.0),
        Err(error) if interrupt.is_raised() => Err(error),
        Err(error) => Err(error.context(process.exit_report())),
    }
}
