//! For how long partitions take no records when the host that leads them ends in one way or another. Nothing of it is a client's
//! own patience: each probe goes on to the next host as soon as one refuses.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::checks::record;
use crate::hosts::{Hosts, alone_on_hosts};
use crate::wire::Client;
use crate::writers::{create_topic_of, leader};

const PARTITIONS: i32 = 9;
const ROUNDS: usize = 3;
/// Everything is in sync, and probes know their leaders.
const CALM: Duration = Duration::from_secs(2);
/// Between two records of one partition.
const PAUSE: Duration = Duration::from_millis(2);
/// A host that is gone without a word answers nothing; the others do, and sooner than this.
const ANSWER: Duration = Duration::from_millis(150);
/// Partitions that lose a follower do not wait so long.
const STANDSTILL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    Killed,
    /// No packet comes from it any more, not even one that refuses.
    Vanished,
    Stopped,
}

/// One partition's: notes when records were acknowledged.
fn probe(addresses: &[String], gone: &AtomicUsize, running: &AtomicBool, partition: i32, seen: &Mutex<Vec<Instant>>) {
    let (mut at, mut client) = (0, None);
    while running.load(Ordering::Relaxed) {
        if gone.load(Ordering::Relaxed) != at + 1 {
            client = client.or_else(|| Client::try_connect(&addresses[at]).ok());
            let answer = client.as_mut().and_then(|client| client.ask_within(9, &record(partition, -1), ANSWER).ok());
            if answer.is_some_and(|answer| answer.responses[0].partition_responses[0].error_code == 0) {
                seen.lock().unwrap().push(Instant::now());
                std::thread::sleep(PAUSE);
                continue;
            }
        }
        (client, at) = (None, (at + 1) % addresses.len());
        std::thread::sleep(PAUSE);
    }
}

/// The longest time without an acknowledgement that overlaps a window. A gap that never closed is endless.
fn longest_gap(acknowledged: &[Instant], from: Instant, to: Instant) -> Duration {
    let (until_end, later) = acknowledged.split_at(acknowledged.partition_point(|time| *time <= to));
    let closed = until_end.windows(2).filter(|pair| pair[1] > from).map(|pair| pair[1] - pair[0]);
    let last = match (until_end.last(), later.first()) {
        (Some(before), Some(after)) => *after - *before,
        _ => Duration::MAX,
    };
    closed.fold(last, Duration::max)
}

#[test]
fn a_gap_that_is_open_at_the_end_of_the_window_counts() {
    let start = Instant::now();
    let at = |ms: u64| start + Duration::from_millis(ms);
    let gap = |times: &[u64]| longest_gap(&times.iter().copied().map(at).collect::<Vec<_>>(), at(1000), at(1100));
    assert_eq!(gap(&[0, 990, 1010, 1060, 1099, 1101, 9000]), Duration::from_millis(50));
    assert_eq!(gap(&[990, 1001, 1002, 5002]), Duration::from_secs(4));
    assert_eq!([gap(&[990, 1001, 1002]), gap(&[])], [Duration::MAX; 2]);
}

/// The longest outage of any partition, for each round. All hosts have one disk: a round in which partitions stood still whose leader went
/// on is done again, but not for ever, as that may be the broker's fault.
fn outages(mut hosts: Hosts, end: End) -> Vec<Duration> {
    create_topic_of(&hosts.bootstrap(), PARTITIONS, 3);
    let addresses: Vec<String> = hosts.nodes.iter().map(|node| node.bootstrap().to_owned()).collect();
    let (gone, running) = (AtomicUsize::new(0), AtomicBool::new(true));
    let seen: Vec<Mutex<Vec<Instant>>> = (0..PARTITIONS).map(|_| Mutex::default()).collect();
    std::thread::scope(|scope| {
        let (addresses, gone, running) = (&addresses, &gone, &running);
        for (partition, seen) in (0..).zip(&seen) {
            scope.spawn(move || probe(addresses, gone, running, partition, seen));
        }
        let (mut times, mut repeated) = (Vec::new(), 0);
        std::thread::sleep(CALM);
        while times.len() < ROUNDS {
            let leaders: Vec<usize> = (0..PARTITIONS).map(|at| leader(&hosts.bootstrap(), at, None)).collect();
            let old = leaders[0];
            let began = Instant::now();
            match end {
                End::Killed => hosts.nodes[old - 1].kill9(),
                End::Stopped => hosts.nodes[old - 1].stop(),
                End::Vanished => {
                    gone.store(old, Ordering::Relaxed);
                    hosts.vanish(old);
                }
            }
            std::thread::sleep(CALM);
            let ended = Instant::now();
            match end {
                End::Killed | End::Stopped => hosts.nodes[old - 1].restart(),
                End::Vanished => hosts.heal(),
            }
            gone.store(0, Ordering::Relaxed);
            // The gaps that were open at `ended` close meanwhile, and the next round begins in calm.
            std::thread::sleep(CALM);
            let gaps: Vec<_> = seen.iter().map(|seen| longest_gap(&seen.lock().unwrap(), began, ended)).collect();
            eprintln!("{end:?} {old} of {leaders:?}: {gaps:?}");
            let others = leaders.iter().zip(&gaps).filter(|(leader, _)| **leader != old).map(|(_, gap)| *gap);
            let has_returned = gaps.iter().all(|gap| *gap < CALM);
            if has_returned && others.max().is_some_and(|gap| gap > STANDSTILL) && repeated < ROUNDS {
                repeated += 1;
            } else {
                times.extend(gaps.into_iter().max());
            }
        }
        running.store(false, Ordering::Relaxed);
        times
    })
}

/// A machine on which much else runs may stand still for a while once, and not each time.
fn is_mostly_below(mut outages: Vec<Duration>, limit: Duration) {
    outages.sort_unstable();
    assert!(outages[ROUNDS / 2] < limit && outages[ROUNDS - 1] < limit * 3, "{outages:?}");
}

#[test]
fn partitions_of_a_killed_leader_serve_again_within_a_second() {
    alone_on_hosts(3, |hosts| {
        is_mostly_below(outages(hosts, End::Killed), Duration::from_secs(1));
    });
}

#[test]
fn partitions_of_a_host_that_vanished_serve_again_within_a_second() {
    alone_on_hosts(3, |hosts| {
        is_mostly_below(outages(hosts, End::Vanished), Duration::from_secs(1));
    });
}

/// Far less than finding out by silence takes. How little it is can be measured where nothing else runs: `thalweg-bench compare cluster`.
#[test]
fn partitions_of_a_stopped_leader_are_hardly_missed() {
    alone_on_hosts(3, |hosts| {
        is_mostly_below(outages(hosts, End::Stopped), Duration::from_millis(300));
    });
}
