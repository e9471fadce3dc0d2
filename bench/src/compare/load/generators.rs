//! The generators on further hosts. Each runs the whole scenario, at the same time as this host.

use std::path::Path;
use std::process::Command;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_client::wall_clock;

use super::GRACE;
use crate::compare::process::Tool;
use crate::compare::session::Bench;
use crate::load::HAS_BEGUN;
use crate::merge::merge;
use crate::result::RunResult;

/// The time for a login, and for the connections to the brokers.
const LEAD: Duration = Duration::from_secs(4);
/// Loads that do not overlap would overstate the throughput.
const SKEW_MAX_MS: i64 = 500;
const POLL: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(super) struct Generators {
    running: Vec<Generator>,
}

struct Generator {
    name: String,
    tool: Tool,
    began_ms: JoinHandle<Option<i64>>,
}

/// A generator's start by this host's clock. By its own, it is always on time.
fn await_beginning(log: &Path) -> Option<i64> {
    let deadline = Instant::now() + 2 * LEAD;
    while Instant::now() < deadline {
        if std::fs::read_to_string(log).is_ok_and(|text| text.contains(HAS_BEGUN)) {
            return Some(wall_clock().0);
        }
        std::thread::sleep(POLL);
    }
    None
}

impl Generators {
    /// The scenario's `start_at_ms`.
    pub(super) fn next_start_ms() -> u64 {
        wall_clock().0.unsigned_abs() + LEAD.as_millis() as u64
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
            let log = tool.log().to_owned();
            running.push(Generator { name, tool, began_ms: std::thread::spawn(move || await_beginning(&log)) });
        }
        Ok(Self { running })
    }

    /// Waits for their results, and returns the sum with this host's.
    pub(super) fn add_to(self, own: RunResult, bench: &Bench) -> Result<RunResult> {
        if self.running.is_empty() {
            return Ok(own);
        }
        let own_began_ms = own.began_ms;
        let mut parts = vec![("this host".to_owned(), own)];
        for Generator { name, tool, began_ms } in self.running {
            let (text, failure) = tool.finish(GRACE, || bench.interrupt.check())?;
            if let Some(failure) = failure {
                bail!("{failure}");
            }

            let part: RunResult = serde_json::from_str(&text).with_context(|| format!("{name} printed no result"))?;
            let is_on_time = matches!(began_ms.join(), Ok(Some(ms)) if (ms - own_began_ms).abs() <= SKEW_MAX_MS);
            ensure!(
                is_on_time,
                "{name} did not begin with this host; check its clock, and that it connects within {LEAD:?}"
            );
            parts.push((name, part));
        }
        merge(&parts)
    }
}
