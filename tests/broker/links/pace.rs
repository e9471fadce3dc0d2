//! The pace of bulk copies on a core that serves a producer.

use std::thread;
use std::time::Instant;

use super::site::send;
use super::*;

/// The lowest rate, 4 MiB/s.
pub const SLOWEST: &str = "thalweg.bulk.core.bytes.per.second=4194304";
const BACKLOG_BATCHES: i64 = 50;
/// A backlog of 25 MB takes 6 s at that rate, less its first turn.
const BACKLOG_TIME_MIN: Duration = Duration::from_secs(5);
/// After this time without a producer's write, a core copies at full speed.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Fills topics at `source` with batches that are larger than a slice. `copy` must take a topic's time at the pace,
/// while a producer writes to `paced`. An attempt in which the machine has stalled the producer is repeated.
#[track_caller]
pub fn assert_paced(source: &Site, paced: &Site, copy: impl Fn(&str) + Sync) {
    paced.run("topic create own");
    let (filler, producer, value) = (source.producer(&[]), paced.producer(&[]), "x".repeat(250_000));
    let attempt = |number| {
        let topic = format!("backlog-{number}");
        source.run(&format!("topic create {topic}"));
        (0..BACKLOG_BATCHES).for_each(|_| _ = send(&filler, &topic, 0, &value).unwrap());
        // Returns the time of the request, which is no later than that of the write.
        let write = || (Instant::now(), send(&producer, "own", 0, "").unwrap()).0;
        write();
        let (mut written_at, mut has_paused, began) = (write(), false, Instant::now());
        thread::scope(|scope| {
            let copying = scope.spawn(|| copy(&topic));
            while !copying.is_finished() {
                thread::sleep(PAUSE_MAX / 20);
                has_paused |= std::mem::replace(&mut written_at, write()).elapsed() >= PAUSE_MAX;
            }
        });
        Some(began.elapsed()).filter(|time| *time >= BACKLOG_TIME_MIN || !has_paused)
    };
    let time = (0..10).find_map(attempt).expect("an attempt without a stall");
    assert!(time >= BACKLOG_TIME_MIN, "25 MB took {time:?}");
}

#[test]
#[ignore = "long form: .ci/full links"]
fn a_link_catches_up_at_its_pace_beside_a_producer() {
    let ((_east, east), (_west, west)) = (one(), one_with(options().cores(1).settings(&[SLOWEST])));
    assert_paced(&east, &west, |topic| {
        west.run(&format!("link create {topic} --from {} --topics {topic}", east.bootstrap));
        becomes(Some((0, BACKLOG_BATCHES)), || west.bounds(topic, 0));
    });
}
