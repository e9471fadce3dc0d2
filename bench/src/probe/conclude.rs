//! Derives conclusions from the measured cells.

use super::file::{Cell, Conclusions, Device, Durable, Extent, Measure, Micros};
use super::verdict::{Cache, Flush, Medium, Observations, Pace, judge};

/// A larger queue depth must raise the throughput by at least this factor.
const GAIN_MIN: f64 = 1.1;
/// The limit on a write's latency, as a multiple of a lone write's. At depth 1, a record waits for at most two writes:
/// the one in flight and its own. A depth with slower writes is therefore worse.
const SLOWER_MAX: f64 = 2.0;

/// Above this share of foreign CPU use, in per cent, a thread notices a completed write late. The probe then measures
/// the scheduler, and draws no conclusions.
pub(super) const OTHERS_PCT_MAX: f64 = 10.0;

pub(super) fn conclude(cells: &[Cell], device: &Device, others_pct: f64) -> Conclusions {
    let quiet = others_pct <= OTHERS_PCT_MAX;
    let durable_4k = at(cells, Durable::ODsync, 1).and_then(|cell| cell.us);
    let plain_4k = at(cells, Durable::No, 1).and_then(|cell| cell.us);
    let durable_p50 = durable_4k.map(|us| us.p50);
    let seen = Observations {
        cache: Cache::of(device),
        medium: Medium::of(device),
        flush: Flush::of(plain_4k.map(|us| us.p50), durable_p50),
        pace: Pace::of(durable_p50.filter(|_| quiet)),
    };
    let is_durable = |cell: &&Cell| cell.durable.is_some_and(|durable| durable != Durable::No);
    let is_read = |cell: &&Cell| matches!(cell.measure, Measure::ReadRandom | Measure::ReadSequential);
    Conclusions {
        wal_writes_in_flight: writes_in_flight(cells).filter(|_| quiet),
        durable_4k,
        round_trip: of(cells, Measure::LoopbackRoundTrip),
        floor: of(cells, Measure::Floor),
        durable_bytes_s: most(cells.iter().filter(is_durable)),
        read_bytes_s: most(cells.iter().filter(is_read)),
        drive: judge(seen).drive(),
    }
}

/// The cell of small writes over a pre-zeroed file.
fn at(cells: &[Cell], durable: Durable, depth: u32) -> Option<&Cell> {
    small_writes(cells, durable).find(|cell| cell.depth == depth)
}

/// The writes of 4 KiB, or of one sector if that is larger.
fn small_writes(cells: &[Cell], durable: Durable) -> impl Iterator<Item = &Cell> {
    let writes = cells.iter().filter(|cell| cell.extent == Some(Extent::Prezeroed));
    let smallest = writes.clone().map(|cell| cell.size_bytes).min();
    writes.filter(move |cell| cell.durable == Some(durable) && Some(cell.size_bytes) == smallest)
}

fn of(cells: &[Cell], measure: Measure) -> Option<Micros> {
    cells.iter().find(|cell| cell.measure == measure && cell.count > 0).and_then(|cell| cell.us)
}

fn most<'a>(cells: impl Iterator<Item = &'a Cell>) -> Option<f64> {
    cells.map(|cell| cell.bytes_s).max_by(f64::total_cmp)
}

/// The largest depth up to which each step gained [`GAIN_MIN`] and stayed within [`SLOWER_MAX`].
fn writes_in_flight(cells: &[Cell]) -> Option<u32> {
    let mut small: Vec<&Cell> = small_writes(cells, Durable::ODsync).collect();
    small.sort_by_key(|cell| cell.depth);
    let alone = at(cells, Durable::ODsync, 1)?;
    let slowest_us = alone.us?.p50 * SLOWER_MAX;
    let mut chosen = alone;
    for deeper in small.into_iter().filter(|cell| cell.depth > 1) {
        let gains = deeper.bytes_s >= chosen.bytes_s * GAIN_MIN;
        if !gains || deeper.us.is_none_or(|us| us.p50 > slowest_us) {
            break;
        }
        chosen = deeper;
    }
    Some(chosen.depth)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::super::file::ProbeFile;
    use super::super::verdict::Verdict;
    use super::*;

    fn small(depth: u32, bytes_s: f64, p50: f64) -> Cell {
        Cell {
            measure: Measure::Write,
            extent: Some(Extent::Prezeroed),
            durable: Some(Durable::ODsync),
            size_bytes: 4096,
            depth,
            count: 1,
            seconds: 1.0,
            bytes_s,
            us: Some(Micros { p50, ..Micros::default() }),
        }
    }

    fn chosen(cells: &[(u32, f64, f64)]) -> Option<u32> {
        writes_in_flight(&cells.iter().map(|(depth, bytes_s, p50)| small(*depth, *bytes_s, *p50)).collect::<Vec<_>>())
    }

    #[test]
    fn the_example_has_the_conclusions_that_follow_from_its_cells() {
        let file = ProbeFile::parse(include_str!("../../../docs/internals/formats/probe-example.json")).unwrap();
        assert_eq!(conclude(&file.cells, &file.device, 10.0), file.conclusions);
    }

    #[test]
    fn a_busy_host_gives_no_conclusions() {
        let file = ProbeFile::parse(include_str!("../../../docs/internals/formats/probe-example.json")).unwrap();
        let found = conclude(&file.cells, &file.device, 10.1);
        assert_eq!((found.wal_writes_in_flight, found.drive.verdict), (None, Verdict::Unknown));
        assert_eq!(found.durable_4k, file.conclusions.durable_4k);
    }

    #[test]
    fn depth_grows_while_throughput_gains() {
        // Devices with a parallelism of one, of four, and without a limit.
        assert_eq!(chosen(&[(1, 100.0, 10.0), (2, 101.0, 20.0), (4, 102.0, 40.0)]), Some(1));
        assert_eq!(chosen(&[(1, 100.0, 10.0), (2, 200.0, 10.0), (4, 390.0, 10.5), (8, 400.0, 20.0)]), Some(4));
        assert_eq!(chosen(&[(1, 100.0, 10.0), (2, 200.0, 10.0), (4, 400.0, 10.0), (8, 800.0, 10.0)]), Some(8));
        // A gain in throughput does not justify any latency.
        assert_eq!(chosen(&[(1, 100.0, 10.0), (2, 150.0, 14.0), (4, 190.0, 20.1), (8, 800.0, 10.0)]), Some(2));
        assert_eq!(chosen(&[(1, 100.0, 10.0), (2, 109.0, 10.0)]), Some(1));
        assert_eq!(chosen(&[(2, 100.0, 10.0)]), None);
        assert_eq!(chosen(&[]), None);
    }

    #[test]
    fn no_cells_give_no_conclusions() {
        let nothing = conclude(&[], &Device::default(), 0.0);
        assert_eq!((nothing.wal_writes_in_flight, nothing.floor, nothing.read_bytes_s), (None, None, None));
        assert!(!nothing.drive.suspected);
    }
}
