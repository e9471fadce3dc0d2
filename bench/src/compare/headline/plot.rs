//! The README's plot: by what factor Thalweg is better or worse than Kafka, in every load that was measured.

use std::fmt::Write as _;

use super::page::figures;
use super::{Load, measured};
use crate::compare::disk::WRITE_THROUGH_NOTE;
use crate::compare::results::{Line, values};
use crate::compare::schedule::Measurement as _;
use crate::compare::systems::Kind;
use crate::compare::tables::median;
use crate::report::PLOT_STYLE;

const WIDTH: f64 = 860.0;
const TOP: f64 = 84.0;
const ROW_HEIGHT: f64 = 30.0;
const LABEL_END: f64 = 280.0;
/// The position of equality, and the width of a factor of two.
const PAR: f64 = 530.0;
const DOUBLING: f64 = 66.0;
/// A bar ends at these powers of two. Its label has the true factor.
const DOUBLINGS: std::ops::RangeInclusive<i32> = -3..=4;
const MODES: [(Kind, &str); 2] = [(Kind::Thalweg, "durable, the default"), (Kind::ThalwegCached, "write caching")];
const PLOTTED: [Kind; 3] = [Kind::Thalweg, Kind::ThalwegCached, Kind::Kafka];
/// Above this share of the time, stalls determine the p99.
const STALLED_PCT_MAX: f64 = 1.0;
/// The kernel's threads that serve a broker stay below this share of the CPUs.
const OTHERS_PCT_MAX: f64 = 25.0;

struct Comparison {
    label: String,
    /// For each of [`MODES`]. Above 1, Thalweg is better.
    factors: [Option<f64>; 2],
}

/// `None` for a figure that the plot omits, or that Kafka lacks.
fn compare(lines: &[Line], load: Load, metric: &str) -> Option<Comparison> {
    let (name, is_cost) = match metric {
        "mb_s" | "read_mb_s" | "records_s" | "transactions_s" => ("throughput", false),
        "machine_cpu_s_per_gb" | "machine_cpu_s_per_million" => ("CPU time", true),
        "tail_p50_us" | "p50_us" => ("p50", true),
        "tail_p99_us" | "p99_us" => ("p99", true),
        _ => return None,
    };
    let of = |kind: Kind| median(&values(lines, &load.phase(), kind.name(), metric)).filter(|value| *value > 0.0);
    let kafka = of(Kind::Kafka)?;
    let factors = MODES.map(|(kind, _)| of(kind).map(|ours| if is_cost { kafka / ours } else { ours / kafka }));
    let refusals = if has_refusals(lines, load) { " *" } else { "" };
    let stalls = if has_stalls(lines, load) { " †" } else { "" };
    Some(Comparison { label: format!("{}: {name}{refusals}{stalls}", load.title()), factors })
}

fn has_refusals(lines: &[Line], load: Load) -> bool {
    PLOTTED.iter().any(|kind| !values(lines, &load.phase(), kind.name(), "refused").is_empty())
}

fn is_disturbed(lines: &[Line], load: Load) -> bool {
    PLOTTED.iter().any(|kind| median(&values(lines, &load.phase(), kind.name(), "others_pct")) > Some(OTHERS_PCT_MAX))
}

fn has_stalls(lines: &[Line], load: Load) -> bool {
    PLOTTED.iter().any(|kind| median(&values(lines, &load.phase(), kind.name(), "stalled_pct")) > Some(STALLED_PCT_MAX))
}

/// The reasons to doubt the plot.
fn caveats(lines: &[Line]) -> String {
    let mut caveats = Vec::new();
    if values(lines, "warm-up", Kind::Kafka.name(), "settled").contains(&0.0) {
        caveats.push("Kafka had not settled");
    }
    if lines.iter().any(|line| matches!(line, Line::About { text } if text == WRITE_THROUGH_NOTE)) {
        caveats.push("the drive is simulated, and not durable");
    }
    if measured(lines).any(|load| is_disturbed(lines, load)) {
        caveats.push("other processes were busy");
    }
    if lines.iter().any(|line| matches!(line, Line::Missing { .. })) {
        caveats.push("runs are missing");
    }
    if measured(lines).any(|load| has_refusals(lines, load)) {
        caveats.push("* a system refused records");
    }
    if measured(lines).any(|load| has_stalls(lines, load)) {
        caveats.push("† the CPUs stalled");
    }
    caveats.join("; ")
}

/// `None` without Kafka.
pub(super) fn svg(lines: &[Line]) -> Option<String> {
    let of_load = |load| figures(load).iter().filter_map(move |(metric, _)| compare(lines, load, metric));
    let rows: Vec<Comparison> = measured(lines).flat_map(of_load).collect();
    if rows.is_empty() {
        return None;
    }

    let bottom = TOP + rows.len() as f64 * ROW_HEIGHT;
    let mut out = frame(bottom);
    text(&mut out, 16.0, bottom + 14.0, "start", &caveats(lines));
    for (number, row) in rows.iter().enumerate() {
        let middle = TOP + (number as f64 + 0.5) * ROW_HEIGHT;
        text(&mut out, LABEL_END, middle, "end", &row.label);
        for (mode, factor) in row.factors.iter().enumerate() {
            let y = middle - 6.0 + 12.0 * mode as f64;
            let Some(factor) = *factor else {
                text(&mut out, PAR + 4.0, y, "start", "no result");
                continue;
            };
            let end = PAR + DOUBLING * factor.log2().clamp((*DOUBLINGS.start()).into(), (*DOUBLINGS.end()).into());
            let (x, anchor) = if factor < 1.0 { (end - 4.0, "end") } else { (end + 4.0, "start") };
            bar(&mut out, mode, PAR, end, y);
            text(&mut out, x, y, anchor, &format!("{factor:.2}"));
        }
    }
    Some(out + "</svg>\n")
}

/// The title, the legend and the grid.
fn frame(bottom: f64) -> String {
    let height = bottom + 30.0;
    let mut out = format!(
        r#"<svg class="plot" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img">
<style>{PLOT_STYLE}</style><rect class="paper" width="{WIDTH}" height="{height}"/>
<text class="title" x="16" y="26">Thalweg beside Kafka without fsync, as a factor</text>
"#
    );
    for (mode, (_, name)) in MODES.iter().enumerate() {
        let y = 50.0 + 18.0 * mode as f64;
        bar(&mut out, mode, 16.0, 36.0, y);
        text(&mut out, 42.0, y, "start", name);
    }
    text(&mut out, PAR - 12.0, 50.0, "end", "← Kafka is better");
    text(&mut out, PAR + 12.0, 50.0, "start", "Thalweg is better →");

    for doublings in DOUBLINGS {
        let x = PAR + DOUBLING * f64::from(doublings);
        let class = if doublings == 0 { "axis" } else { "grid" };
        let _ = writeln!(out, r#"<path class="{class}" d="M{x} {TOP}V{bottom}"/>"#);
        text(&mut out, x, TOP - 10.0, "middle", &2_f64.powi(doublings).to_string());
    }
    out
}

fn bar(out: &mut String, mode: usize, from: f64, to: f64, y: f64) {
    let _ = writeln!(out, r#"<path class="c{mode}" stroke-width="10" d="M{from} {y}H{to:.1}"/>"#);
}

/// Only for this program's own words, which need no escaping.
fn text(out: &mut String, x: f64, middle: f64, anchor: &str, words: &str) {
    let _ = writeln!(out, r#"<text x="{x:.1}" y="{}" text-anchor="{anchor}">{words}</text>"#, middle + 4.0);
}
