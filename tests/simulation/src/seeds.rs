//! Chooses the seeds, and reports how to repeat a failure.

use std::any::Any;
use std::num::NonZero;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::draw::{Draw, Outcome};
use super::faults::Fault;
use super::seen::{Count, Seen};

/// The seeds of `cargo test`, however slow the machine is.
const FIXED_SEEDS: Range<u64> = 50..60;
/// This many runs must contain every rare event.
const COVERAGE_RUNS_MIN: usize = 50;
/// A search continues after a failure, up to this many.
const FAILURES_MAX: usize = 20;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name}={text} is no number")))
}

/// `SIMULATION_SEEDS=from..to`
pub(super) fn asked_for() -> Option<Range<u64>> {
    let text = std::env::var("SIMULATION_SEEDS").ok()?;
    let (from, to) = text.split_once("..").expect("SIMULATION_SEEDS=from..to");
    Some(from.parse().unwrap()..to.parse().unwrap())
}

/// The command that repeats a run.
pub(super) fn again(seed: u64, fault: Fault) -> String {
    let fault = if fault == Fault::None { String::new() } else { format!("SIMULATION_FAULT={} ", fault.name()) };
    let seeds = format!("SIMULATION_SEEDS={seed}..{}", seed + 1);
    format!("{}{fault}{seeds} cargo test --test simulation many", Draw::forcing())
}

pub(super) fn text_of(panic: Box<dyn Any + Send>) -> String {
    let literal = panic.downcast_ref::<&str>().map_or("a panic", |text| text).to_owned();
    panic.downcast::<String>().map_or(literal, |text| *text)
}

#[test]
fn many_runs_keep_every_promise() {
    if std::env::var_os("SIMULATION_TRACE").is_some() {
        tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG).without_time().with_ansi(false).init();
    }
    let time_max = number("SIMULATION_SECONDS").map(Duration::from_secs);
    let seeds = asked_for().unwrap_or(if time_max.is_some() { 0..u64::MAX / 2 } else { FIXED_SEEDS });

    let Findings { runs, seen, failures } = search(seeds, time_max.unwrap_or(Duration::MAX), Fault::asked_for());
    assert!(failures.is_empty(), "these commands repeat the failures:\n{}", failures.join("\n"));

    if runs >= COVERAGE_RUNS_MIN && Draw::forcing().is_empty() {
        seen.assert_coverage(runs);
        seen.assert_draws_are_covered(runs);
    }
    if runs >= COVERAGE_RUNS_MIN && std::env::var_os("SIMULATION_OPERATOR").is_some() {
        for what in [Count::Seals, Count::Returns, Count::WholeSwitches, Count::CutsBesideTrouble] {
            assert!(seen.get(what) >= runs / 10, "too few {what:?} in {runs} runs: {seen:?}");
        }
    }
}

#[derive(Default)]
struct Findings {
    runs: usize,
    seen: Seen,
    /// The commands that repeat them.
    failures: Vec<String>,
}

impl Findings {
    fn add(&mut self, draw: &Draw, outcome: Outcome) {
        self.runs += 1;
        self.seen = outcome.seen.and(&self.seen);

        let Err(failure) = outcome.verdict else { return };
        eprintln!("seed {} failed: {failure}\n{draw}", draw.seed);
        self.failures.push(again(draw.seed, draw.fault));
    }
}

/// Runs the seeds on all CPUs, until the time is up or enough have failed.
fn search(seeds: Range<u64>, time_max: Duration, fault: Fault) -> Findings {
    let began = Instant::now();
    let next = AtomicU64::new(seeds.start);
    let findings = Mutex::new(Findings::default());

    let work = || {
        while findings.lock().unwrap().failures.len() < FAILURES_MAX && began.elapsed() < time_max {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                break;
            }
            let draw = Draw::new(seed, fault).forced();
            let outcome = draw.run();
            findings.lock().unwrap().add(&draw, outcome);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(work);
        }
    });

    let findings = findings.into_inner().unwrap();
    println!("{} runs from seed {} in {:?}: {:?}", findings.runs, seeds.start, began.elapsed(), findings.seen);
    findings
}

#[test]
fn a_seed_repeats() {
    // The second has a link, tiering and backups.
    for seed in [7, 30] {
        let draw = Draw::new(seed, Fault::None);
        assert_eq!(draw.run(), draw.run());
    }
}
