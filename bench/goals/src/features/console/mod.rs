//! Thalweg's console: its searches, their effect on a producer, and its pages in a large cluster.

#![expect(clippy::cast_precision_loss, reason = "approximate figures")]

mod data;

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use thalweg_bench::compare::launch::Setup;
use thalweg_bench::compare::load;
use thalweg_bench::compare::meter::rss_mib;
use thalweg_bench::compare::results::{Case, metrics};
use thalweg_bench::compare::scenario::plain;
use thalweg_bench::compare::session::{Bench, Session};
use thalweg_bench::result::Role;

use super::http::Http;
use super::registry::orders::Format;
use super::usage::with_children;
use crate::features::sizes;

const PHASE: &str = "console";
const SEARCHES: usize = 10;
const LIVE_VIEWS: usize = 50;
/// Records of 1 KiB per second, beside the busy console.
const RATE: u64 = 5_000;
const LOADS_PER_PAGE: usize = 9;
/// Pages are loaded at this interval, so that they meet the console's measurements.
const LOAD_INTERVAL: Duration = Duration::from_millis(250);
/// No record matches them, so each reads everything.
const FILTERS: [(&str, &str); 3] = [("key", "key%3Dnone"), ("text", "nowhere"), ("field", "value.total%3C0")];

pub(super) fn setup(_: &Bench) -> Result<Setup> {
    Ok(Setup::with_service("one broker, for the console", "console"))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let address = session.deployment.broker.service_address().context("the broker serves no console")?;
    for format in Format::ALL {
        let (topic, bytes) = data::write_orders(session, format)?;
        session.settle()?;
        let mut http = Http::open(&address)?;
        check_decoded(&mut http, &topic)?;
        let mut figures = Vec::new();
        for (name, filter) in FILTERS {
            let began = Instant::now();
            search(&mut http, &topic, filter, &AtomicBool::new(false))?;
            figures.push((format!("{name}_mb_s"), bytes as f64 / 1e6 / began.elapsed().as_secs_f64()));
        }
        session.row(PHASE, &format!("a search of {}", format.name()), figures)?;
    }
    let case = latency(session, &address)?;
    session.record(PHASE, case)?;
    pages(session, &address)
}

/// The address of a search's next step.
fn next_step(page: &[u8]) -> Option<String> {
    let link = str::from_utf8(page).ok()?.split_once(r#"id="next" href=""#)?.1.split('"').next()?;
    Some(format!("GET /{}&step=50", link.replace("&#38;", "&")))
}

/// On a busy host a step can end before it has reached a record.
fn check_decoded(http: &mut Http, topic: &str) -> Result<()> {
    let mut request = format!("GET /topics/{topic}/records?q=value.total%3E0+and+%22ring%22&step=1");
    loop {
        let page = http.ask(&request, "")?;
        if String::from_utf8_lossy(page).contains(">1 record<") {
            return Ok(());
        }
        request = next_step(page).with_context(|| format!("the records of {topic} are not decoded"))?;
        request = request.replace("&step=50", "&step=1");
    }
}

/// Follows the steps as the page's script does.
fn search(http: &mut Http, topic: &str, filter: &str, is_over: &AtomicBool) -> Result<()> {
    let mut request = format!("GET /topics/{topic}/records?q={filter}");
    while !is_over.load(Ordering::Relaxed) {
        let page = http.ask(&request, "")?;
        let Some(next) = next_step(page) else {
            ensure!(String::from_utf8_lossy(page).contains("Searched all"), "a search of {topic} has left out records");
            break;
        };
        request = next;
    }
    Ok(())
}

fn watch(http: &mut Http, topic: &str, is_over: &AtomicBool) -> Result<()> {
    let mut request = format!("GET /topics/{topic}/records?from=live");
    while !is_over.load(Ordering::Relaxed) {
        request = next_step(http.ask(&request, "")?).context("the live view has ended")?;
        thread::sleep(Duration::from_secs(1));
    }
    Ok(())
}

/// The growth of the resident memory includes the producer's records in the broker's cache, so it is given for both runs.
fn latency(session: &mut Session<'_>, address: &str) -> Result<Case> {
    session.create("latency", 6, &[])?;
    let scenario = session.scenario("latency", "latency", plain(1024, Some(RATE)));
    let (searched, watched, pid) = (session.topic(Format::Json.name()), session.topic("latency"), session.pid()?);
    let mut figures = Vec::new();
    for (prefix, visitors) in [("idle_", 0), ("busy_", SEARCHES + LIVE_VIEWS)] {
        session.settle()?;
        let (is_over, before) = (AtomicBool::new(false), with_children(pid, rss_mib).context("the broker has exited")?);
        let visit = |number: usize| {
            let mut http = Http::open(address)?;
            while number < SEARCHES && !is_over.load(Ordering::Relaxed) {
                search(&mut http, &searched, FILTERS.get(number % FILTERS.len()).map_or("", |(_, it)| it), &is_over)?;
            }
            // Browsers do not ask in step.
            thread::sleep(Duration::from_secs(1).mul_f64(number as f64 / visitors as f64));
            watch(&mut http, &watched, &is_over)
        };
        let peak = || {
            let samples =
                std::iter::repeat_with(|| (thread::sleep(Duration::from_millis(50)), with_children(pid, rss_mib)).1);
            samples.take_while(|_| !is_over.load(Ordering::Relaxed)).flatten().fold(before, f64::max)
        };
        let (done, peak) = thread::scope(|scope| {
            let (clients, peak): (Vec<_>, _) =
                ((0..visitors).map(|it| scope.spawn(move || visit(it))).collect(), scope.spawn(peak));
            let done = load::run(session, &scenario);
            is_over.store(true, Ordering::Relaxed);
            clients.into_iter().try_for_each(|client| client.join().map_err(|_| anyhow!("a visitor panicked"))?)?;
            anyhow::Ok((done?, peak.join().map_err(|_| anyhow!("the sampler panicked"))?))
        })?;
        let latencies = done.latency(Role::Produce, "latency", prefix).into_iter();
        figures.extend(latencies.filter(|(name, _)| name.ends_with("p50_us") || name.ends_with("p99_us")));
        figures.push((format!("{prefix}growth_mib"), peak - before));
    }
    Ok((
        format!("{RATE} records/s of 1 KiB, without and with {SEARCHES} searches and {LIVE_VIEWS} live views"),
        figures,
    ))
}

/// The first load of a page counts too.
fn pages(session: &mut Session<'_>, address: &str) -> Result<()> {
    let count = sizes::of(session.bench).console_topics;
    let (topic, group) = data::fill_cluster(session, count)?;
    session.settle()?;
    let of_topic = ["", "/records", "/consumers", "/settings"].map(|view| format!("topics/{topic}{view}"));
    let lists =
        ["", "nodes", "nodes/1", "topics", "topics?sort=-size&q=7", "groups", "groups?sort=-lag&q=7", "schemas"];
    let access = ["access", "access/clients", "access/transactions", "access/audit"];
    let paths = lists.into_iter().map(str::to_owned).chain(of_topic).chain([format!("groups/{group}")]);
    for path in paths.chain(access.map(str::to_owned)) {
        let (mut http, mut times_ms, mut bytes) = (Http::open(address)?, Vec::new(), 0);
        for _ in 0..LOADS_PER_PAGE.min(2 * session.bench.sizes.measure_s as usize) {
            let began = Instant::now();
            bytes = bytes.max(http.ask(&format!("GET /{path}"), "")?.len());
            times_ms.push(began.elapsed().as_secs_f64() * 1e3);
            session.bench.interrupt.sleep(LOAD_INTERVAL)?;
        }
        times_ms.sort_by(f64::total_cmp);
        let [median, slowest] =
            [times_ms.get(times_ms.len() / 2), times_ms.last()].map(|it| it.copied().unwrap_or(0.0));
        let figures = metrics(&[("median_ms", median), ("slowest_ms", slowest), ("kb", bytes as f64 / 1e3)]);
        let path = path.replace(&group, "NAME").replace(&topic, "NAME");
        session.row(PHASE, &format!("/{path}, with {count} topics and groups"), figures)?;
    }
    Ok(())
}
