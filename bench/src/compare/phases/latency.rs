//! Latency of one record at a time, alternating with the floor of the device and the loopback interface.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::compare::load::cost;
use crate::compare::results::Metrics;
use crate::compare::session::Session;

const CASE: &str = "100 B, one at a time, acks=all";
const LIMIT: Duration = Duration::from_secs(200);

/// Parses a line of `latency --tsv` into its subject and figures. Durations are in microseconds.
pub(in crate::compare) fn figures(line: &str) -> Option<(String, Metrics)> {
    let mut fields = line.split('\t').map(|field| field.split_once('='));
    let ("what", what) = fields.next()?? else { return None };
    let figure =
        |field: Option<(&str, &str)>| field.and_then(|(name, value)| Some((name.to_owned(), value.parse().ok()?)));
    Some((what.to_owned(), fields.map(figure).collect::<Option<Metrics>>()?))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.create("latency", 1, &[])?;
    // An `--address` broker may be on another host, with another device.
    let floor = session.deployment.broker.dir().is_some().then(|| session.bench.work.clone());
    let metrics = measure(session, "latency", "0", floor.as_deref())?;
    session.row("latency", CASE, metrics)
}

/// `partitions` is one index or `all`. With `floor`, a directory on the broker's device, the records alternate with
/// round trips of the floor.
pub(super) fn measure(
    session: &mut Session<'_>,
    topic: &str,
    partitions: &str,
    floor: Option<&Path>,
) -> Result<Metrics> {
    let records = session.bench.sizes.latency_records;
    let mut command = Command::new(&session.bench.programs.bench);
    command.args(["latency", "--size", "100", "--seconds", "120", "--tsv", "--partitions", partitions]);
    command.args(["--bootstrap", &session.deployment.broker.bootstrap, "--topic", &session.topic(topic)]);
    command.args(["--records", &records.to_string(), "--warmup", &(records / 5).to_string()]);
    if let Some(dir) = floor {
        command.arg("--floor").arg(dir);
    }
    session.settle()?;
    let (text, samples) = session.run_monitored(&mut command, "latency", LIMIT)?.successful()?;
    let mut lines = text.lines().map(|line| {
        figures(line)
            .map(|(_, metrics)| metrics)
            .with_context(|| format!("cannot parse the output of `latency`: {line}"))
    });
    let mut metrics = lines.next().context("`latency` printed nothing")??;
    if let Some(floor) = lines.next().transpose()? {
        metrics.extend(floor_ratio(&metrics, &floor).context("`latency` printed no median")?);
    }
    #[expect(clippy::cast_precision_loss, reason = "a number of records")]
    metrics.extend(cost(&samples.whole(), (records + records / 5) as f64, 0.0));
    Ok(metrics)
}

/// The floor's median, and the broker's median as a multiple of it.
fn floor_ratio(broker: &Metrics, floor: &Metrics) -> Option<Metrics> {
    let median = |metrics: &Metrics| metrics.iter().find(|(name, _)| name == "p50_us").map(|(_, value)| *value);
    let (broker, floor) = (median(broker)?, median(floor)?);
    Some(vec![("floor_p50_us".to_owned(), floor), ("p50_x_floor".to_owned(), broker / floor)])
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    #[test]
    fn the_median_is_divided_by_the_floor() {
        let metrics = |p50: f64| vec![("count".to_owned(), 7.0), ("p50_us".to_owned(), p50)];
        let ratio = super::floor_ratio(&metrics(300.0), &metrics(200.0)).unwrap();
        assert_eq!(ratio, [("floor_p50_us".to_owned(), 200.0), ("p50_x_floor".to_owned(), 1.5)]);
        assert_eq!(super::floor_ratio(&metrics(300.0), &Vec::new()), None);
    }

    #[test]
    fn a_line_of_figures_is_read() {
        let (what, figures) = super::figures("what=a b\tcount=10\tp50_us=1.5").unwrap();
        assert_eq!(what, "a b");
        assert_eq!(figures, [("count".to_owned(), 10.0), ("p50_us".to_owned(), 1.5)]);
        assert!(super::figures("").is_none() && super::figures("what=a\tcount=x").is_none());
    }
}
