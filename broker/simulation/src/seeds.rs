//! Chooses the seeds, and reports how to repeat a failure.

use std::any::Any;
use std::num::NonZero;
use std::ops::Range;
use std::panic::RefUnwindSafe;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::faults::Fault;
use super::run::run;
use super::seen::Seen;

/// The default of `SIMULATION_SECONDS`.
const SECONDS: u64 = 30;
/// The runs that take place however slow the machine is.
const RUNS_MIN: u64 = 10;
/// A search continues after a failure, up to this many.
const FAILURES_MAX: usize = 20;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name}={text} is no number")))
}

/// `SIMULATION_SEEDS=from..to`
fn asked_for() -> Option<Range<u64>> {
    let text = std::env::var("SIMULATION_SEEDS").ok()?;
    let (from, to) = text.split_once("..").expect("SIMULATION_SEEDS=from..to");
    Some(from.parse().unwrap()..to.parse().unwrap())
}

/// The command that repeats a run.
pub(super) fn again(seed: u64, fault: Fault) -> String {
    let fault = if fault == Fault::None { String::new() } else { format!("SIMULATION_FAULT={} ", fault.name()) };
    let seeds = format!("SIMULATION_SEEDS={seed}..{}", seed + 1);
    format!("{fault}{seeds} cargo test --profile ci -p thalweg-simulation many")
}

pub(super) fn text_of(panic: Box<dyn Any + Send>) -> String {
    let literal = panic.downcast_ref::<&str>().map_or("a panic", |text| text).to_owned();
    panic.downcast::<String>().map_or(literal, |text| *text)
}

#[test]
fn many_runs_keep_every_promise() {
    let fault = Fault::asked_for();
    let (runs, all) = search(SECONDS, |seed| run(seed, fault), |seed| again(seed, fault));
    if asked_for().is_none() || runs >= 100 {
        all.assert_coverage(runs);
    }
}

/// Runs the requested seeds, or those from 0 on until the time is up. Returns the number of runs, and their counts.
pub(super) fn search(
    seconds: u64,
    run: impl Fn(u64) -> Result<Seen, String> + Sync + RefUnwindSafe,
    again: impl Fn(u64) -> String + Sync,
) -> (usize, Seen) {
    let seeds = asked_for();
    let time = match &seeds {
        Some(_) => Duration::MAX,
        None => Duration::from_secs(number("SIMULATION_SECONDS").unwrap_or(seconds)),
    };
    if std::env::var_os("SIMULATION_TRACE").is_some() {
        tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG).without_time().with_ansi(false).init();
    }
    let (began, next) = (Instant::now(), AtomicU64::new(seeds.as_ref().map_or(0, |seeds| seeds.start)));
    let end = seeds.as_ref().map_or(u64::MAX / 2, |seeds| seeds.end);
    let failures = Mutex::new(Vec::new());
    // Each thread takes seeds until the time is up or enough have failed.
    let work = || {
        let (mut runs, mut all) = (0, Seen::default());
        while failures.lock().unwrap().len() < FAILURES_MAX {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end || seed >= RUNS_MIN && began.elapsed() > time {
                break;
            }
            match std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|panic| Err(text_of(panic))) {
                Ok(seen) => (runs, all) = (runs + 1, all.and(&seen)),
                Err(what) => {
                    eprintln!("seed {seed} failed: {what}");
                    failures.lock().unwrap().push(again(seed));
                }
            }
        }
        (runs, all)
    };
    let (runs, all) = std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let done = threads.into_iter().map(|thread| thread.join().unwrap());
        done.fold((0, Seen::default()), |(runs, all), (more, seen)| (runs + more, all.and(&seen)))
    });
    println!("{runs} runs in {:?}: {all:?}", began.elapsed());
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "these commands repeat the failures:\n{}", failures.join("\n"));
    (runs, all)
}

#[test]
fn a_seed_repeats() {
    assert_eq!(run(7, Fault::None), run(7, Fault::None));
}
