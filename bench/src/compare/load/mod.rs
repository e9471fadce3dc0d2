//! One run of the load generator and its results. Every broker gets the same generator.

mod generators;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use self::generators::Generators;
use super::meter::Usage;
use super::plots;
use super::results::Metrics;
use super::session::Session;
use crate::load::scenario::Scenario;
use crate::result::{Flow, Role, RunResult};

/// A load's time limit beyond its planned duration, for connecting and for late responses.
pub(super) const GRACE: Duration = Duration::from_secs(120);

/// The name of loads that only prepare data. They get no plot.
pub const FILL: &str = "fill";

/// A load's figures, and the broker's resource usage.
pub struct Measured {
    flows: Vec<Flow>,
    /// The measured time.
    pub seconds: f64,
    /// The time that catch-up consumers took to read everything once.
    pub(super) caught_up_s: Option<f64>,
    pub(super) usage: Usage,
}

/// Runs a scenario, and saves its full result.
pub fn run(session: &mut Session<'_>, scenario: &Scenario) -> Result<Measured> {
    let is_spread = !session.bench.generators.is_empty() && scenario.name != FILL;
    let start_at_ms = if is_spread { Generators::next_start_ms() } else { scenario.start_at_ms };
    let scenario = &Scenario { start_at_ms, ..scenario.clone() };

    let keep = session.run_file(&scenario.name);
    let (file, result) = (keep.with_extension("toml"), keep.with_extension("json"));
    let mut command = command(session, scenario, &file)?;
    let others = if is_spread { Generators::start(session.bench, &file)? } else { Generators::default() };
    let limit = Duration::from_secs(scenario.warmup_s + scenario.duration_s) + GRACE;
    let monitored = session.run_monitored(&mut command, &scenario.name, limit)?;
    // A load that failed still has a partial result.
    if !monitored.text.is_empty() {
        std::fs::write(&result, &monitored.text).with_context(|| format!("cannot write {}", result.display()))?;
    }
    let (text, samples) = monitored.successful()?;
    let result: RunResult = serde_json::from_str(&text).context("cannot parse the load generator's output")?;
    let result = others.add_to(result, session.bench)?;
    if is_spread {
        std::fs::write(keep.with_extension("json"), serde_json::to_vec(&result)?)
            .context("cannot write the merged result")?;
    }
    if let Some(failure) = result.failure {
        bail!("{}: {failure}", scenario.name);
    }
    if session.rep == plots::REPETITION && scenario.name != FILL {
        session.bench.plots.add(&scenario.name, &session.deployment.system.name, result.clone());
    }
    let step = result.steps.into_iter().next_back().context("the load generator measured nothing")?;
    let acknowledged = step.flows.iter().any(|flow| flow.role == Role::Produce && flow.records > 0);
    // A broker that has just started may acknowledge nothing in a short warm-up load.
    ensure!(
        acknowledged || scenario.produce.is_none() || scenario.name == FILL,
        "{}: no record was acknowledged in the {:.1} s that were measured",
        scenario.name,
        step.measured_s
    );
    #[expect(clippy::cast_precision_loss, reason = "milliseconds since 1970 and seconds of a run")]
    let begin_s = result.began_ms as f64 / 1000.0 + scenario.warmup_s as f64;
    let usage = samples.between(begin_s, begin_s + step.measured_s);
    Ok(Measured { flows: step.flows, seconds: step.measured_s, caught_up_s: step.caught_up_s, usage })
}

/// Writes the scenario to `file`, and returns the generator's command line.
pub fn command(session: &Session<'_>, scenario: &Scenario, file: &Path) -> Result<Command> {
    std::fs::write(file, toml::to_string(scenario)?).with_context(|| format!("cannot write {}", file.display()))?;
    let mut command = Command::new(&session.bench.programs.bench);
    command.arg("run").arg(file).arg("--json");
    if let Some(config) = &session.client_config {
        command.arg("--command-config").arg(config);
    }
    Ok(command)
}

#[expect(clippy::cast_precision_loss, reason = "approximate figures")]
impl Measured {
    pub(super) fn flow(&self, role: Role) -> Option<&Flow> {
        self.flows.iter().find(|flow| flow.role == role)
    }

    /// The records that clients of this role wrote or read in the measured time.
    pub fn records(&self, role: Role) -> f64 {
        self.flow(role).map_or(0.0, |flow| flow.records as f64)
    }

    /// Fails unless clients of this role wrote or read exactly this many records.
    pub fn expect_records(&self, role: Role, expected: u64) -> Result<()> {
        let (records, refused) = self.flow(role).map(|flow| (flow.records, flow.refused.clone())).unwrap_or_default();
        ensure!(records == expected, "{}: {records} records instead of {expected}; errors: {refused:?}", role.name());
        Ok(())
    }

    /// The bytes of values that clients of this role wrote or read in the measured time.
    pub fn bytes(&self, role: Role) -> f64 {
        self.flow(role).map_or(0.0, |flow| flow.bytes as f64)
    }

    pub(super) fn records_s(&self, role: Role) -> f64 {
        self.records(role) / self.seconds.max(0.001)
    }

    /// Records and megabytes per second.
    pub fn throughput(&self, role: Role, prefix: &str) -> Metrics {
        let mb_s = self.bytes(role) / 1e6 / self.seconds.max(0.001);
        vec![(format!("{prefix}records_s"), self.records_s(role)), (format!("{prefix}mb_s"), mb_s)]
    }

    /// Percentiles in microseconds; empty if nothing was measured.
    pub fn latency(&self, role: Role, name: &str, prefix: &str) -> Metrics {
        let latency = self.flow(role).and_then(|flow| flow.latencies.get(name)).filter(|latency| latency.count > 0);
        let Some(latency) = latency else { return Metrics::new() };
        let us = latency.us;
        let figures =
            [("p50_us", us.p50), ("p90_us", us.p90), ("p99_us", us.p99), ("p999_us", us.p999), ("max_us", us.max)];
        figures.iter().map(|(name, value)| (format!("{prefix}{name}"), *value)).collect()
    }

    /// The number of refused records; empty if there are none.
    pub fn refused(&self) -> Metrics {
        let refused: u64 = self.flows.iter().flat_map(|flow| flow.refused.values()).sum();
        if refused == 0 { Metrics::new() } else { vec![("refused".to_owned(), refused as f64)] }
    }

    /// The broker's CPU time per produced record and byte, its memory, and other activity on the host.
    pub(super) fn cost(&self) -> Metrics {
        self.cost_of(Role::Produce)
    }

    /// As [`Self::cost`], per record and byte of any flow.
    pub(super) fn cost_of(&self, role: Role) -> Metrics {
        cost(&self.usage, self.records(role), self.bytes(role))
    }

    /// The broker's CPU seconds in the measured period.
    pub fn cpu_s(&self) -> Result<f64> {
        Ok(self.usage.broker.context("the broker's process is not known: give --pid")?.cpu_s)
    }
}

/// The cost of this usage per record and byte.
pub(super) fn cost(usage: &Usage, records: f64, bytes: f64) -> Metrics {
    let Some(broker) = usage.broker else { return Metrics::new() };
    let mut metrics = Vec::new();
    if records > 0.0 {
        metrics.push(("broker_cpu_s_per_million".to_owned(), broker.cpu_s * 1e6 / records));
        metrics.push(("machine_cpu_s_per_million".to_owned(), broker.machine_cpu_s * 1e6 / records));
    }
    if bytes > 0.0 {
        metrics.push(("broker_cpu_s_per_gb".to_owned(), broker.cpu_s * 1e9 / bytes));
        metrics.push(("machine_cpu_s_per_gb".to_owned(), broker.machine_cpu_s * 1e9 / bytes));
    }
    metrics.push(("generator_cpu_pct".to_owned(), broker.generator_pct));
    metrics.push(("rss_mib".to_owned(), broker.rss_mib));
    metrics.push(("others_pct".to_owned(), broker.others_pct));
    if let Some(stalled) = usage.stalled {
        metrics.push(("stalled_pct".to_owned(), stalled.pct));
        metrics.push(("stall_max_ms".to_owned(), stalled.max_ms));
    }
    metrics
}
