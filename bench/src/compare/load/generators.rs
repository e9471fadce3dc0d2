//! The generators on further hosts. Each runs the whole scenario, at the same time as this host.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use super::GRACE;
use crate::compare::process::Tool;
use crate::compare::session::Bench;
use crate::host::now_s;
use crate::merge::merge;
use crate::result::RunResult;

/// The time for a login, and for the connections to the brokers.
const LEAD: Duration = Duration::from_secs(4);
/// Loads that do not overlap would overstate the throughput.
const SKEW_MAX_MS: i64 = 250;

#[derive(Default)]
pub(super) struct Generators {
    running: Vec<(String, Tool)>,
}

impl Generators {
    /// The scenario's `start_at_ms`.
    pub(super) fn next_start_ms() -> u64 {
        (Duration::from_secs_f64(now_s()) + LEAD).as_millis() as u64
    }

    pub(super) fn start(bench: &Bench, scenario: &Path) -> Result<Self> {
        let mut running = Vec::new();
        for (number, line) in bench.generators.iter().enumerate() {
            let dir = bench.out.join(format!("generator-{number}"));
            std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
            let mut command = Command::new("sh");
            command.arg("-c").arg(format!(r#"exec < "$0"; exec {line}"#)).arg(scenario);

            let name = format!("the generator `{line}`");
            let tool = Tool::start(&mut command, &name, &dir)?;
            running.push((name, tool));
        }
        Ok(Self { running })
    }

    /// Waits for their results, and returns the sum with this host's.
    pub(super) fn add_to(self, own: RunResult, bench: &Bench) -> Result<RunResult> {
        if self.running.is_empty() {
            return Ok(own);
        }
        let began_ms = own.began_ms;
        let mut parts = vec![("this host".to_owned(), own)];
        for (name, tool) in self.running {
            let (text, failure) = tool.finish(GRACE, || bench.interrupt.check())?;
            if let Some(failure) = failure {
                bail!("{failure}");
            }

            let part: RunResult = serde_json::from_str(&text).with_context(|| format!("{name} printed no result"))?;
            let skew_ms = part.began_ms - began_ms;
            ensure!(
                skew_ms.abs() <= SKEW_MAX_MS,
                "{name} began {skew_ms} ms after this host; check its clock, and that it connects within {LEAD:?}"
            );
            parts.push((name, part));
        }
        merge(&parts)
    }
}
