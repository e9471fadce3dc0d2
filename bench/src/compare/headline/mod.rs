//! `compare --headline`: the loads of bench/RESULTS.md, and that page with its plot.
//!
//! Each broker's memory is limited together with its page cache. So Kafka too writes to the drive while it is measured.

mod highest_rate;
mod loads;
mod page;
mod plot;

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

pub(super) use self::loads::Load;
use super::load::GRACE;
use super::process::output;
use super::results::{Line, Row, Side, metrics, values};
use super::schedule::{Measurement as _, take_turns};
use super::session::Bench;
use super::tables::median;
use crate::probe::fresh_bytes_s;

const DRIVE: &str = "drive";
const DRIVE_LIMIT: &str = "durable_mb_s";
const LAYOUT: &str = "- each started system is one broker, or three for three replicas, and shares its CPUs with the generator over loopback; \
    CPU time is that of those CPUs, less the generator's and the idle brokers'";
const OTHER_HOSTS: &str = "- the hardware above is the generator's; the brokers keep their own settings, \
    so kafka-durable syncs only the loads' topics, and not those of its coordinators";
const PLOT_FILE: &str = "results.svg";

pub(super) fn run(bench: &mut Bench, loads: &[Load]) -> Result<()> {
    // The drive of an `--address` broker is unknown.
    if bench.starts_brokers() {
        let memory = match bench.sizes.memory_mib {
            0 => "unlimited".to_owned(),
            mib => format!("{mib} MiB"),
        };
        bench.results.add(Line::About { text: format!("- each broker's memory, with its page cache: {memory}") })?;
        bench.results.add(Line::About { text: LAYOUT.to_owned() })?;
        let outcome = probe_drive(bench);
        bench.note(DRIVE, DRIVE, 1, outcome)?;
    } else {
        bench.results.add(Line::About { text: OTHER_HOSTS.to_owned() })?;
    }
    if !bench.generators.is_empty() {
        let hosts = 1 + bench.generators.len();
        let text =
            format!("- each of {hosts} hosts generates the whole load, except for offset commits and the share group");
        bench.results.add(Line::About { text })?;
    }
    take_turns(bench, loads)?;
    ensure!(measured(&bench.results.lines).next().is_some(), "no load was measured, see above");
    Ok(())
}

fn probe_drive(bench: &mut Bench) -> Result<()> {
    let file = bench.out.join("probe.json");
    let mut probe = Command::new(&bench.programs.bench);
    probe.args(["probe", "--quick", "--out"]).arg(&file).arg(&bench.work);
    output(&mut probe, "probe", &bench.out, GRACE, &bench.interrupt)?;

    bench.results.add(Line::Row(Row {
        phase: DRIVE.to_owned(),
        case: "large durable writes to fresh blocks".to_owned(),
        system: DRIVE.to_owned(),
        side: Side::Theirs,
        rep: 1,
        metrics: metrics(&[(DRIVE_LIMIT, fresh_bytes_s(&file)? / 1e6)]),
    }))
}

fn drive_limit_mb_s(lines: &[Line]) -> Option<f64> {
    median(&values(lines, DRIVE, DRIVE, DRIVE_LIMIT))
}

/// The loads with at least one row.
fn measured(lines: &[Line]) -> impl Iterator<Item = Load> {
    let has_row = |load: &Load| lines.iter().any(|line| matches!(line, Line::Row(row) if row.phase == load.phase()));
    <Load as clap::ValueEnum>::value_variants().iter().copied().filter(has_row)
}

/// Does nothing for the results of other comparisons.
pub(super) fn write_page(lines: &[Line], dir: &Path) -> Result<()> {
    if measured(lines).next().is_none() {
        return Ok(());
    }
    let plot = plot::svg(lines);
    let write =
        |name: &str, text: &str| std::fs::write(dir.join(name), text).with_context(|| format!("cannot write {name}"));
    write("RESULTS.md", &page::markdown(lines, plot.is_some()))?;
    plot.map_or(Ok(()), |plot| write(PLOT_FILE, &plot))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::report::xml::malformed;

    #[test]
    fn the_page_and_the_plot_show_losses_and_failures() {
        let row = |system: &str, figures: &[(&str, f64)]| {
            let system = system.to_owned();
            Line::Row(Row {
                phase: Load::Keyed.phase(),
                case: String::new(),
                system,
                side: Side::Ours,
                rep: 1,
                metrics: metrics(figures),
            })
        };
        let lines = [
            row("kafka", &[("mb_s", 200.0), ("machine_cpu_s_per_gb", 6.0)]),
            row("thalweg", &[("mb_s", 100.0), ("machine_cpu_s_per_gb", 2.0), ("refused", 7.0)]),
            Line::Missing {
                phase: Load::Shares.phase(),
                system: "thalweg".to_owned(),
                rep: 2,
                why: "it died".to_owned(),
            },
        ];

        let page = page::markdown(&lines, true);
        for text in ["| MB/s | 100 | 200 | 0.50× |", "| refused records | 7", "repetition 2: it died"] {
            assert!(page.contains(text), "{text} in {page}");
        }
        let plot = plot::svg(&lines).unwrap();
        assert_eq!(malformed(&plot), None);
        assert!(plot.contains(">0.50<") && plot.contains(">3.00<"), "{plot}");
        assert!(
            plot.contains("throughput *<") && plot.contains("runs are missing; * a system refused records"),
            "{plot}"
        );
    }
}
