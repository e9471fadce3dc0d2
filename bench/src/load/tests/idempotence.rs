//! Tests of sequence numbers, ordered retries and transactions.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::broker::Transactions;
use super::*;

const RATE: [&str; 6] = ["--rate", "2000", "--warmup", "0", "--duration", "2"];

/// The number of records in all logs. The broker's sequence checks ensure that each is there once and in order.
fn records(broker: &FakeBroker) -> i32 {
    let state = broker.state.lock().unwrap();
    state.log.values().flatten().map(|batch| batch.records_count).sum()
}

#[test]
fn a_lost_connection_causes_no_loss_or_duplicate() {
    let requests = AtomicUsize::new(0);
    let broker = FakeBroker::with(Transactions::V1, move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        5 | 40 => Reaction::TakeAndClose,
        20 | 41 => Reaction::Close,
        _ => Reaction::Acknowledge,
    });
    let (result, failure) = broker.run(&[&RATE[..], &["--idempotent", "--spread", "record"]].concat());
    assert_eq!((failure, flow(&result).records, records(&broker)), (None, 4000, 4000));
    assert!(flow(&result).refused.is_empty());
    assert!(broker.state.lock().unwrap().duplicates > 0, "what had arrived was sent again");
}

#[test]
fn transient_errors_are_retried_in_order() {
    let requests = AtomicUsize::new(0);
    let broker = FakeBroker::with(Transactions::V1, move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        // More requests queue up during the hang, so that the next refusal has batches after it.
        n if n % 40 == 4 => Reaction::Hang(Duration::from_millis(30)),
        n if n % 40 == 5 => Reaction::Refuse(ErrorCode::NotEnoughReplicas),
        n if n % 40 == 25 => Reaction::Refuse(ErrorCode::NotLeaderOrFollower),
        _ => Reaction::Acknowledge,
    });
    let (result, failure) = broker.run(&[&RATE[..], &["--idempotent", "--linger-ms", "5"]].concat());
    assert_eq!((failure, flow(&result).records, records(&broker)), (None, 4000, 4000));
    assert!(flow(&result).refused.is_empty());
    assert!(broker.state.lock().unwrap().out_of_order > 0, "what followed failed because of it");
    assert!(flow(&result).latencies["latency"].us.max > 90_000.0, "the wait before an attempt counts");
}

#[test]
fn a_permanent_error_ends_an_idempotent_run() {
    let broker = FakeBroker::with(Transactions::V1, |_| Reaction::Refuse(ErrorCode::InvalidProducerEpoch));
    let (_, failure) = broker.run(&[&RATE[..], &["--idempotent"]].concat());
    assert!(failure.unwrap().contains("INVALID_PRODUCER_EPOCH"));
}

#[test]
fn transactions_end_by_count_and_by_time_and_some_are_aborted() {
    for transactions in [Transactions::V1, Transactions::V2] {
        // The last commits are requested after the end, and still count.
        let held_up = Duration::from_millis(1900)..Duration::from_millis(2100);
        let reaction = move |since| {
            if held_up.contains(&since) { Reaction::Hang(Duration::from_millis(200)) } else { Reaction::Acknowledge }
        };
        let broker = FakeBroker::with(transactions, reaction);
        let flags =
            ["--transactional", "--transaction-records", "50", "--transaction-ms", "5000", "--abort-percent", "20"];
        let (result, failure) = broker.run(&[&RATE[..], &flags].concat());
        assert_eq!((failure, flow(&result).records, records(&broker)), (None, 4000, 4000));
        let state = broker.state.lock().unwrap();
        assert_eq!(state.ends.len(), 80);
        assert_eq!(flow(&result).latencies["commit"].count, 80);
        let aborted = state.ends.iter().filter(|committed| !**committed).count();
        assert!((4..=32).contains(&aborted), "{aborted} of 16");
        let version = if transactions == Transactions::V2 { 12 } else { 11 };
        assert_eq!(state.produce_versions.iter().collect::<Vec<_>>(), [&version]);
    }
    let broker = FakeBroker::with(Transactions::V2, |_| Reaction::Acknowledge);
    let flags = ["--transactional", "--transaction-records", "50000", "--transaction-ms", "100"];
    let (result, failure) = broker.run(&[&RATE[..], &flags].concat());
    assert_eq!((failure, flow(&result).records), (None, 4000));
    let ended = broker.state.lock().unwrap().ends.len();
    assert!((5..=21).contains(&ended), "{ended} in two seconds");
}

#[test]
fn a_closed_loop_completes_its_last_transaction() {
    let requests = AtomicUsize::new(0);
    let broker = FakeBroker::with(Transactions::V2, move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        0 => Reaction::Hang(Duration::from_millis(2200)),
        _ => Reaction::Acknowledge,
    });
    let flags =
        "--transactional --transaction-records 50 --size 1000 --batch-bytes 1100 --in-flight 1 --warmup 0 --duration 2";
    let (_, failure) = broker.run(&flags.split(' ').collect::<Vec<_>>());
    assert_eq!((failure, records(&broker)), (None, 50));
}

#[test]
fn a_transaction_outlives_a_lost_connection() {
    let requests = AtomicUsize::new(0);
    let broker = FakeBroker::with(Transactions::V2, move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        10 => Reaction::TakeAndClose,
        _ => Reaction::Acknowledge,
    });
    let (result, failure) = broker.run(&[&RATE[..], &["--transactional"]].concat());
    assert_eq!((failure, flow(&result).records, records(&broker)), (None, 4000, 4000));
}

#[test]
fn a_broker_without_transactions_is_one_clear_error() {
    for flag in ["--transactional", "--idempotent"] {
        let broker = FakeBroker::start(|_| Reaction::Acknowledge);
        let (result, failure) = broker.run(&[&RATE[..], &[flag]].concat());
        let failure = failure.unwrap();
        assert!(failure.contains("does not serve") && failure.contains(&broker.address), "{failure}");
        assert_eq!(result.failure, Some(failure));
    }
}

#[test]
fn a_broker_that_stays_down_ends_the_run() {
    let broker = FakeBroker::with(Transactions::V1, |since| {
        if since < Duration::from_millis(300) { Reaction::Acknowledge } else { Reaction::Garbage }
    });
    let (result, failure) = broker.run(&["--rate", "1000", "--warmup", "0", "--duration", "30", "--idempotent"]);
    assert!(failure.unwrap().contains("Kafka's protocol"));
    assert!(flow(&result).records > 100);
}

#[test]
fn replayed_batches_count_as_often_as_they_arrive() {
    let broker = FakeBroker::with(Transactions::V1, |_| Reaction::Hang(Duration::from_millis(1)));
    let (result, failure) = broker.run(&["--replay", "--buffer-mib", "1", "--warmup", "0", "--duration", "2"]);
    let counted: u64 = flow(&result).seconds.iter().map(|second| second.records).sum();
    let arrived = u64::try_from(records(&broker)).unwrap();

    assert_eq!(failure, None);
    assert!(counted > 1024, "the buffer holds 1024 records, and {counted} were sent");
    assert!((counted..=counted + 1024).contains(&arrived), "{counted} of {arrived}");
}
