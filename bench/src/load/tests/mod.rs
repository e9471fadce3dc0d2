//! Tests of the generator with a fault-injecting mock broker.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]

mod broker;
mod idempotence;
pub(super) mod responses;
mod traffic;

use std::time::{Duration, Instant};

use thalweg_protocol::ErrorCode;

use self::broker::{FakeBroker, Reaction};
use crate::result::{Flow, RunResult};

fn flow(result: &RunResult) -> &Flow {
    &result.steps[0].flows[0]
}

#[test]
fn a_stall_delays_every_record_that_was_due_during_it() {
    // A stall of 0.2 s in 2 s delays a tenth of the records by up to that time.
    let stall = Duration::from_millis(200);
    let stalled = std::sync::atomic::AtomicBool::new(false);
    let broker = FakeBroker::start(move |since| {
        if since > Duration::from_millis(800) && !stalled.swap(true, std::sync::atomic::Ordering::Relaxed) {
            Reaction::Hang(stall)
        } else {
            Reaction::Acknowledge
        }
    });
    let (report, failure) = broker.run(&["--rate", "2000", "--warmup", "0", "--duration", "2", "--in-flight", "1"]);
    assert_eq!(failure, None);
    let latency = flow(&report).latencies["latency"].us;
    assert!(latency.p50 < 50_000.0, "{latency:?}");
    assert!(latency.max > 190_000.0, "{latency:?}");
    // A closed loop would have one late record in thousands, which its p99 would miss.
    assert!((150_000.0..400_000.0).contains(&latency.p99), "{latency:?}");
    assert!(
        flow(&report).latencies["service"].us.p90 < 150_000.0,
        "few requests were sent meanwhile: {:?}",
        flow(&report).latencies["service"].us
    );
}

#[test]
fn an_offered_rate_is_met() {
    let broker = FakeBroker::start(|_| Reaction::Acknowledge);
    for flags in
        [&["--producers", "1"][..], &["--producers", "3", "--spread", "record", "--linger-ms", "2", "--keys", "unique"]]
    {
        let timing = ["--rate", "10000", "--warmup", "1", "--duration", "2", "--ramp", "1"];
        let (report, failure) = broker.run(&[&timing[..], flags].concat());
        assert_eq!((failure, flow(&report).refused.len()), (None, 0));
        assert!((19_800..=20_200).contains(&flow(&report).records), "{} of 20 000", flow(&report).records);
    }
}

#[test]
fn a_closed_loop_follows_the_responses_and_stops_on_time() {
    let broker = FakeBroker::start(|_| Reaction::Hang(Duration::from_millis(10)));
    let began = Instant::now();
    let flags = ["--warmup", "0", "--duration", "1", "--in-flight", "1", "--batch-bytes", "1000", "--buffer-mib", "1"];
    let (report, failure) = broker.run(&flags);
    assert_eq!(failure, None);
    // At most one request per 10 ms, with a batch of ten records for each of three partitions.
    assert!((300..=3300).contains(&flow(&report).records), "{}", flow(&report).records);
    assert!(began.elapsed() < Duration::from_secs(15), "what waits at the end is sent or given up");
}

#[test]
fn refused_records_are_counted_by_error_and_have_no_latency() {
    let broker = FakeBroker::start(|_| Reaction::Refuse(ErrorCode::NotEnoughReplicas));
    let (report, failure) = broker.run(&["--rate", "1000", "--warmup", "0", "--duration", "1"]);
    assert_eq!((failure, flow(&report).records), (None, 0));
    let refused: Vec<_> = flow(&report).refused.iter().map(|(error, records)| (error.as_str(), *records)).collect();
    assert_eq!(refused, [("NOT_ENOUGH_REPLICAS", 1000)]);
}

#[test]
fn a_dead_or_garbled_broker_ends_the_run_with_partial_results() {
    for (dies, message) in [(true, "no answer came"), (false, "Kafka's protocol")] {
        let reaction = move || if dies { Reaction::Close } else { Reaction::Garbage };
        let broker =
            FakeBroker::start(
                move |since| if since < Duration::from_millis(500) { Reaction::Acknowledge } else { reaction() },
            );
        let began = Instant::now();
        let (report, failure) = broker.run(&["--rate", "1000", "--warmup", "0", "--duration", "30"]);
        assert!(began.elapsed() < Duration::from_secs(10), "it does not go on to the end");
        let failure = failure.unwrap();
        assert!(failure.contains(message) && failure.contains(&broker.address), "{failure}");
        assert!((300..=700).contains(&flow(&report).records), "{}", flow(&report).records);
        assert!(report.steps[0].measured_s < 5.0, "{}", report.steps[0].measured_s);
    }
}
