//! Correctness under load: writes self-identifying records and verifies them while the broker is disturbed.
//!
//! Producers and readers report their sends and reads to [`check`], which does no I/O.

mod args;
mod check;
mod disturb;
mod leaders;
mod link;
mod outage;
mod producer;
mod queue;
mod reader;
mod record;
mod shared;
mod verdict;

use std::hash::{BuildHasher as _, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, bail};

pub(crate) use args::Args;
use check::{Checker, Rules};
use leaders::Leaders;
use producer::Producer;
use reader::Reader;
use shared::Shared;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use verdict::Verdict;

/// The interval between progress lines.
const PROGRESS: Duration = Duration::from_secs(5);
const SLEEP_MAX: Duration = Duration::from_millis(20);

pub(crate) fn run(args: &Args) -> Result<()> {
    let run = std::hash::RandomState::new().build_hasher().finish();
    let settings = args.settings(run)?;
    let mut leaders = Leaders::prepare(&args.target, args.partitions, args.replication)?;
    let starts = reader::starts(&mut leaders)?;
    let rules = Rules {
        idempotent: settings.idempotent,
        ordered: settings.idempotent || settings.in_flight == 1,
        committed: settings.acks == -1,
    };
    let checker = Checker::new(rules, settings.producers, &starts);
    let shared = Arc::new(Shared::new(settings, checker));
    produce_and_read(args, &shared, &leaders)?;
    let errors = judge(&shared, &leaders);
    let verdict = Verdict::new(&shared, leaders.topic(), errors);
    if args.json {
        println!("{}", serde_json::to_string_pretty(&verdict)?);
    } else {
        print!("{}", verdict.text());
    }
    if !verdict.passed {
        bail!("{}", verdict.summary());
    }
    Ok(())
}

/// Runs all threads, from the first record to the last acknowledgement.
fn produce_and_read(args: &Args, shared: &Arc<Shared>, leaders: &Leaders) -> Result<()> {
    let asked = stop_flag()?;
    let producers: Vec<_> = (0..shared.settings.producers)
        .map(|index| {
            let producer = Producer::new(Arc::clone(shared), index, leaders.clone());
            spawn(shared, move || producer.run())
        })
        .collect();
    let follower = Reader::new(Arc::clone(shared), leaders.clone());
    let again = Reader::new(Arc::clone(shared), leaders.clone());
    let mut others = vec![
        spawn(shared, move || {
            follower.follow();
            Ok(())
        }),
        spawn(shared, move || {
            again.reread();
            Ok(())
        }),
    ];
    if let Some(command) = args.disturb.clone() {
        let (shared_too, every) = (Arc::clone(shared), Duration::from_secs_f64(args.disturb_every_s));
        others.push(spawn(shared, move || disturb::disturb(&shared_too, &command, every)));
    }
    watch(shared, &producers, &asked);
    shared.stop();
    let joined = producers.into_iter().map(JoinHandle::join).filter(Result::is_err).count();
    shared.produced.store(true, Ordering::Release);
    let panicked = joined + others.into_iter().map(JoinHandle::join).filter(Result::is_err).count();
    if panicked > 0 {
        bail!("{panicked} threads of this program panicked");
    }
    Ok(())
}

fn spawn(shared: &Arc<Shared>, work: impl FnOnce() -> Result<()> + Send + 'static) -> JoinHandle<()> {
    let shared = Arc::clone(shared);
    std::thread::spawn(move || {
        if let Err(error) = work() {
            shared.fail(format!("{error:#}"));
        }
    })
}

/// A flag that SIGINT and SIGTERM set. Writing then ends, and the records so far are checked. A second signal ends the
/// program.
fn stop_flag() -> Result<Arc<AtomicBool>> {
    let asked = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&asked))
            .and_then(|_| flag::register(signal, Arc::clone(&asked)))
            .context("cannot listen for signals")?;
    }
    Ok(asked)
}

/// Prints progress until all producers have ended. Stops them at the time limit, on a signal, or when the history is
/// full.
fn watch(shared: &Shared, producers: &[JoinHandle<()>], asked: &AtomicBool) {
    let mut next = PROGRESS;
    while producers.iter().any(|producer| !producer.is_finished()) {
        std::thread::sleep(SLEEP_MAX);
        let now = shared.now();
        let is_over = shared.settings.duration.is_some_and(|duration| now >= duration);
        if is_over || asked.load(Ordering::Relaxed) || shared.taken() >= shared.settings.records {
            shared.stop();
        }
        if now < next {
            continue;
        }
        next += PROGRESS;
        let checker = shared.checker();
        let (acknowledged, seen, violations) =
            (checker.tally.acknowledged, checker.tally.seen, checker.violations.total());
        let full = checker.is_full();
        drop(checker);
        let disturbances = shared.disturbances.load(Ordering::Acquire);
        eprintln!(
            "{:>5} s  {acknowledged} acknowledged, {seen} found, {disturbances} disturbances, {violations} violations",
            now.as_secs()
        );
        if full && !shared.is_stopping() {
            shared.fail(format!(
                "cannot track more than {} batches: use larger batches or fewer records",
                check::HISTORY_ENTRIES_MAX
            ));
        }
    }
}

/// Reads everything once more, and checks the acknowledgements. Returns the errors that are not violations.
fn judge(shared: &Arc<Shared>, leaders: &Leaders) -> Vec<String> {
    let mut errors: Vec<String> = shared.failure().into_iter().collect();
    let mut reader = Reader::new(Arc::clone(shared), leaders.clone());
    for partition in 0..leaders.partitions() {
        let read = reader.read_whole(partition, |_| true);
        let index = i32::try_from(partition).context("a partition");
        match read.and_then(|end| Ok((index?, end))) {
            Ok((index, end)) => shared.checker().finish(index, end),
            Err(error) => {
                errors.push(format!("the last reading: {error:#}"));
                // If one partition is unreadable, the others will be too. The findings so far are reported.
                return errors;
            }
        }
    }
    shared.readings.fetch_add(1, Ordering::AcqRel);
    if shared.checker().tally.acknowledged == 0 && errors.is_empty() {
        errors.push("nothing was acknowledged, so nothing was verified".to_owned());
    }
    errors
}
