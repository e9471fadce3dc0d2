//! kcat as producer and consumer, with librdkafka's defaults. Distributions do not package `rdkafka_performance`.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::compare::load::cost;
use crate::compare::results::Metrics;
use crate::compare::session::{Scratch, Session};

const TOPIC: &str = "kcat";
const RECORD_BYTES: usize = 1024;
const LIMIT: Duration = Duration::from_secs(600);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    if Command::new("kcat").arg("-V").output().is_err() {
        return session.skip("kcat", "kcat is not installed");
    }
    let records = session.bench.sizes.java_records;
    let scratch = Scratch(session.bench.work.join("kcat"));
    let input = scratch.0.join("records");
    std::fs::create_dir_all(&scratch.0)?;
    write_lines(&input, records).with_context(|| format!("cannot write {}", input.display()))?;
    session.create(TOPIC, 6, &[])?;

    let (_, metrics) = measure(session, kcat(session, "-P").arg("-l").arg(&input), records)?;
    session.row("kcat produce", "1 KiB, 6 partitions, acks=all", metrics)?;

    // The format prints one byte per record.
    let arguments = ["-o", "beginning", "-e", "-c", &records.to_string(), "-f", "."];
    let (printed, metrics) = measure(session, kcat(session, "-C").args(arguments), records)?;
    ensure!(printed.len() as u64 == records, "kcat read {} of {records} records", printed.len());
    session.row("kcat consume", "1 KiB, 6 partitions, just written", metrics)
}

fn kcat(session: &Session<'_>, mode: &str) -> Command {
    let mut command = Command::new("kcat");
    command.args([mode, "-q", "-b", &session.deployment.broker.bootstrap, "-t", &session.topic(TOPIC)]);
    command
}

fn write_lines(path: &Path, records: u64) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    let line = "x".repeat(RECORD_BYTES) + "\n";
    (0..records).try_for_each(|_| file.write_all(line.as_bytes()))?;
    Ok(file.flush()?)
}

/// Returns kcat's output, and figures over its whole run.
#[expect(clippy::cast_precision_loss, reason = "numbers of records and bytes")]
fn measure(session: &mut Session<'_>, command: &mut Command, records: u64) -> Result<(String, Metrics)> {
    session.settle()?;
    let monitored = session.run_monitored(command, "kcat", LIMIT)?;
    let seconds = monitored.elapsed.as_secs_f64();
    let (printed, samples) = monitored.successful()?;
    let (records, bytes) = (records as f64, records as f64 * RECORD_BYTES as f64);
    let mut metrics = vec![("records_s".to_owned(), records / seconds), ("mb_s".to_owned(), bytes / 1e6 / seconds)];
    metrics.extend(cost(&samples.whole(), records, bytes));
    Ok((printed, metrics))
}
