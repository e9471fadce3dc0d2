//! Runs the user's `--disturb` command periodically.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::shared::Shared;

const SLEEP_MAX: Duration = Duration::from_millis(20);
/// A command that runs longer counts as hung. No broker's restart takes this long.
const RUN_MAX: Duration = Duration::from_secs(300);

/// Runs the command periodically until production stops. A running command is awaited, because it may be about to
/// restart the broker.
pub(crate) fn disturb(shared: &Shared, command: &str, every: Duration) -> Result<()> {
    let mut next = shared.now() + every;
    while !shared.is_stopping() {
        if shared.now() < next {
            std::thread::sleep(SLEEP_MAX);
            continue;
        }
        run(command).with_context(|| format!("--disturb `{command}`"))?;
        shared.disturbances.fetch_add(1, Ordering::AcqRel);
        next = shared.now() + every;
    }
    Ok(())
}

fn run(command: &str) -> Result<()> {
    // Its stdout would mix with the verdict. Its stderr goes to the user.
    let mut child = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .spawn()
        .context("cannot be run by sh")?;
    let status = wait(&mut child)?;
    if !status.success() {
        bail!("ended with {status}");
    }
    Ok(())
}

fn wait(child: &mut Child) -> Result<std::process::ExitStatus> {
    let deadline = Instant::now() + RUN_MAX;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if Instant::now() > deadline {
            child.kill()?;
            child.wait()?;
            bail!("had not ended after {} s", RUN_MAX.as_secs());
        }
        std::thread::sleep(SLEEP_MAX);
    }
}
