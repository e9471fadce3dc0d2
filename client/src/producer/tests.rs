#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_protocol::{ErrorCode, ProducerEpoch, ProducerId};

use super::*;
use crate::metadata::Partition;

const SECOND: Duration = Duration::from_secs(1);

fn led_by(leader: i32) -> Topic {
    let partition = Partition {
        index: 0,
        leader: Some(leader),
        leader_epoch: None,
        replicas: Vec::new(),
        in_sync: Vec::new(),
        offline: Vec::new(),
    };
    Topic { name: "t".to_owned(), id: uuid::Uuid::nil(), internal: false, partitions: vec![partition] }
}

/// An accumulator for one partition led by broker 1, with a hand-turned clock.
struct Driver {
    accumulator: Accumulator,
    now: Instant,
}

impl Driver {
    fn new(config: Config) -> Self {
        let mut accumulator = Accumulator::new(config, &led_by(1), 0);
        accumulator.set_producer_id(ProducerId(7), ProducerEpoch(0));
        Self { accumulator, now: Instant::now() }
    }

    fn push(&mut self, records: usize) {
        for _ in 0..records {
            let record = NewRecord { value: Some(&[0; 100]), ..NewRecord::default() };
            self.accumulator.push(&record, self.now, TimestampMs(1)).unwrap();
        }
    }

    fn take_later(&mut self, leader: i32) -> Option<Attempt> {
        self.now += SECOND;
        self.accumulator.take(leader, self.now).pop()
    }

    fn reject(&mut self, attempt: &Attempt, code: ErrorCode) {
        self.accumulator.complete(attempt, Err(Error::refused("test", code)), self.now);
    }
}

/// Epoch, first sequence number and record count.
fn numbers(attempt: &Attempt) -> (i16, i32, i32) {
    (attempt.producer.unwrap().1.0, attempt.sequence, attempt.records.records_count())
}

#[test]
fn a_retry_goes_unchanged_to_the_new_leader_before_later_records() {
    let mut driver = Driver::new(Config::default());
    driver.push(3);
    assert!(driver.accumulator.take(1, driver.now).is_empty(), "the batch lingers");
    let first = driver.take_later(1).unwrap();
    driver.push(2);
    assert!(driver.take_later(1).is_none(), "one batch is in flight");
    driver.reject(&first, ErrorCode::NotLeaderOrFollower);
    driver.accumulator.set_leaders(&led_by(2));
    assert!(driver.accumulator.take(2, driver.now).is_empty(), "the batch backs off");
    for (expected, base_offset) in [((0, 0, 3), 10), ((0, 3, 2), 13)] {
        let attempt = driver.take_later(2).unwrap();
        assert_eq!(numbers(&attempt), expected);
        driver.accumulator.complete(&attempt, Ok(Some(base_offset)), driver.now);
    }
    let written = Written { records: 5, first_offset: Some(10), last_offset: Some(14) };
    assert_eq!(driver.accumulator.report().written, BTreeMap::from([(0, written)]));
    assert!(driver.accumulator.is_empty());
}

#[test]
fn a_batch_that_expires_in_flight_is_followed_by_a_new_epoch() {
    let mut driver = Driver::new(Config { delivery_timeout: 2 * SECOND, ..Config::default() });
    driver.push(3);
    let late = driver.take_later(1).unwrap();
    driver.push(3);
    assert_eq!(numbers(&driver.take_later(1).unwrap()), (1, 0, 3));
    driver.accumulator.complete(&late, Ok(Some(0)), driver.now);
    let deliveries = driver.accumulator.report();
    assert!(deliveries.written.is_empty(), "the late response acknowledges no other batch");
    assert!(matches!(
        deliveries,
        Deliveries { failed_records: 3, first_error: Some(Error::DeliveryTimeout { .. }), .. }
    ));
}

#[test]
fn a_broker_that_has_lost_the_producer_or_its_batches_gets_a_new_epoch() {
    use ErrorCode::{OutOfOrderSequenceNumber, UnknownProducerId};
    for (code, is_gapless, next) in [
        (UnknownProducerId, true, Some((1, 0, 1))),
        (OutOfOrderSequenceNumber, false, Some((1, 0, 1))),
        (OutOfOrderSequenceNumber, true, None),
    ] {
        let mut driver = Driver::new(Config { is_gapless, ..Config::default() });
        driver.push(1);
        let attempt = driver.take_later(1).unwrap();
        driver.reject(&attempt, code);
        assert_eq!(driver.take_later(1).as_ref().map(numbers), next);
    }
}

#[test]
fn a_batch_that_is_too_large_is_split_until_one_record_is_left() {
    let mut driver = Driver::new(Config::default());
    driver.push(3);
    for (expected, fits) in
        [((0, 0, 3), false), ((0, 0, 1), true), ((0, 1, 2), false), ((0, 1, 1), false), ((1, 0, 1), true)]
    {
        let attempt = driver.take_later(1).unwrap();
        assert_eq!(numbers(&attempt), expected);
        match fits {
            true => driver.accumulator.complete(&attempt, Ok(None), driver.now),
            false => driver.reject(&attempt, ErrorCode::MessageTooLarge),
        }
    }
    let deliveries = driver.accumulator.report();
    assert_eq!(
        (deliveries.written_records(), deliveries.failed_records, deliveries.first_failed_record),
        (2, 1, Some(1))
    );
    assert!(driver.accumulator.is_empty());
}

#[test]
fn a_full_buffer_ends_the_linger_time_and_frees_up_with_the_response() {
    let mut driver = Driver::new(Config { buffer_size_bytes: 1000, ..Config::default() });
    driver.push(8);
    assert!(!driver.accumulator.is_full());
    driver.push(1);
    let attempt = driver.accumulator.take(1, driver.now).pop().unwrap();
    assert!(driver.accumulator.is_full());
    driver.accumulator.complete(&attempt, Ok(None), driver.now);
    assert!(!driver.accumulator.is_full());
}

#[test]
fn a_batch_in_flight_goes_to_a_new_leader_at_once_only_with_idempotence() {
    for is_idempotent in [false, true] {
        let mut driver = Driver::new(Config { is_idempotent, ..Config::default() });
        driver.push(3);
        let unanswered = driver.take_later(1).unwrap();
        driver.accumulator.set_leaders(&led_by(1));
        assert!(driver.take_later(1).is_none());

        driver.accumulator.set_leaders(&led_by(2));
        let again = driver.take_later(2);
        assert_eq!(again.as_ref().map(numbers), is_idempotent.then(|| numbers(&unanswered)));
        for attempt in [unanswered].into_iter().chain(again) {
            driver.accumulator.complete(&attempt, Ok(Some(10)), driver.now);
        }
        assert_eq!(driver.accumulator.report().written_records(), 3);
    }
}

#[test]
fn a_topic_loses_partitions_only_when_it_is_created_again() {
    let mut grown = led_by(1);
    grown.partitions.extend(led_by(1).partitions.into_iter().map(|first| Partition { index: 1, ..first }));
    let to_second = NewRecord { partition: Some(1), ..NewRecord::default() };
    let Driver { mut accumulator, now } = Driver::new(Config::default());

    accumulator.set_leaders(&grown);
    accumulator.set_leaders(&led_by(1));
    accumulator.push(&to_second, now, TimestampMs(1)).unwrap();

    accumulator.set_leaders(&Topic { id: uuid::Uuid::from_u128(2), ..led_by(1) });
    assert_eq!(accumulator.report().failed_records, 1);
    assert!(accumulator.push(&to_second, now, TimestampMs(1)).is_err());
    for key in 0..20_u8 {
        let keyed = NewRecord { key: Some(&[key]), ..NewRecord::default() };
        assert_eq!(accumulator.push(&keyed, now, TimestampMs(1)).unwrap().partition, 0);
    }
}
