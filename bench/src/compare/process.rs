//! A child process. Only children are signalled, and none outlives its owner.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use super::interrupt::Interrupt;

const POLL: Duration = Duration::from_millis(5);
/// The number of log lines in an error message.
const END_LINES: usize = 20;

/// A child process, which is killed on drop.
pub struct Process {
    child: Child,
    what: String,
    /// The file with its stderr.
    log: PathBuf,
}

impl Process {
    /// Appends the process's stdout and stderr to `log`.
    pub fn start(command: &mut Command, what: &str, log: &Path) -> Result<Self> {
        let file = File::options()
            .create(true)
            .append(true)
            .open(log)
            .with_context(|| format!("cannot write {}", log.display()))?;
        let out = file.try_clone()?;
        Self::start_into(command, what, out, file, log)
    }

    fn start_into(command: &mut Command, what: &str, out: File, err: File, log: &Path) -> Result<Self> {
        let child = command
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err)
            .spawn()
            .with_context(|| format!("cannot start {}", command.get_program().display()))?;
        Ok(Self { child, what: what.to_owned(), log: log.to_owned() })
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Whether it still runs.
    pub fn alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Sends SIGTERM, and SIGKILL after `limit`.
    pub(super) fn stop(&mut self, limit: Duration) -> Result<()> {
        if self.alive() {
            kill_process(Pid::from_child(&self.child), Signal::TERM)
                .with_context(|| format!("cannot stop {}", self.what))?;
        }
        let deadline = Instant::now() + limit;
        while self.alive() {
            if Instant::now() > deadline {
                eprintln!("thalweg-bench: {} did not stop within {} s and is killed", self.what, limit.as_secs());
                break;
            }
            std::thread::sleep(POLL);
        }
        self.kill()
    }

    pub(super) fn kill(&mut self) -> Result<()> {
        if self.alive() {
            self.child.kill().with_context(|| format!("cannot kill {}", self.what))?;
        }
        self.child.wait()?;
        Ok(())
    }

    /// The exit status and the end of the log.
    pub fn exit_report(&mut self) -> String {
        let shutdown = match self.child.try_wait() {
            Ok(Some(status)) => format!("ended ({status})"),
            _ => "runs".to_owned(),
        };
        format!("{} {shutdown}; the end of its log:\n{}", self.what, log_end(&self.log))
    }

    fn wait(&mut self, limit: Duration, mut while_waiting: impl FnMut() -> Result<()>) -> Result<ExitStatus> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            while_waiting()?;
            if Instant::now() > deadline {
                bail!("{} did not finish within {} s", self.what, limit.as_secs());
            }
            std::thread::sleep(POLL);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            eprintln!("thalweg-bench: {error:#}");
        }
    }
}

fn log_end(log: &Path) -> String {
    let text =
        std::fs::read(log).map_or_else(|error| error.to_string(), |text| String::from_utf8_lossy(&text).into_owned());
    let lines: Vec<&str> = text.lines().collect();
    lines.get(lines.len().saturating_sub(END_LINES)..).unwrap_or_default().join("\n")
}

/// A program that runs to completion. Its output is read afterwards.
pub(super) struct Tool {
    process: Process,
    out: PathBuf,
}

impl Tool {
    /// Keeps its output in files in `dir`.
    pub(super) fn start(command: &mut Command, what: &str, dir: &Path) -> Result<Self> {
        let (out, err) = (dir.join("tool.out"), dir.join("tool.err"));
        let process = Process::start_into(command, what, File::create(&out)?, File::create(&err)?, &err)?;
        Ok(Self { process, out })
    }

    pub(super) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// The file with its stderr.
    pub(super) fn log(&self) -> &Path {
        &self.process.log
    }

    /// Returns the output, and the error if the program failed. A failed load has still printed its partial result.
    pub(super) fn finish(
        mut self,
        limit: Duration,
        while_waiting: impl FnMut() -> Result<()>,
    ) -> Result<(String, Option<String>)> {
        let status = self.process.wait(limit, while_waiting)?;
        let mut text = String::new();
        File::open(&self.out)?.read_to_string(&mut text).context("a tool's output is not UTF-8")?;
        if status.success() {
            return Ok((text, None));
        }

        // Reports show only a failure's first line, and a program's error is its last one.
        let log = log_end(&self.process.log);
        let (earlier, last) = log.rsplit_once('\n').unwrap_or(("", &log));
        let failure = format!("{} failed ({status}): {last}\n{earlier}", self.process.what);
        Ok((text, Some(failure.trim_end().to_owned())))
    }
}

/// Runs a program, and returns its output. A non-zero exit is an error.
pub fn output(command: &mut Command, what: &str, dir: &Path, limit: Duration, interrupt: &Interrupt) -> Result<String> {
    match Tool::start(command, what, dir)?.finish(limit, || interrupt.check())? {
        (text, None) => Ok(text),
        (_, Some(failure)) => bail!("{failure}"),
    }
}
