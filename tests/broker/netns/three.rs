//! Three hosts: one of them is lost in one way or another, and comes back.

use std::time::{Duration, Instant};

use thalweg_testkit::{Signal, Target, send, skip};

use crate::checks::{is_kept, refuses};
use crate::disk::slow_disk;
use crate::hosts::{Hosts, on_hosts};
use crate::writers::{create_topic, leader, while_writing};

/// Of all of those hosts but one.
fn bootstrap_of(hosts: &Hosts, ids: &[usize]) -> String {
    ids.iter().map(|id| hosts.node(*id).bootstrap()).collect::<Vec<_>>().join(",")
}

/// One host is isolated while it leads: the others go on, and it acknowledges nothing, from the first moment on.
fn isolated(hosts: &Hosts, cut: impl Fn(&Hosts, usize)) {
    create_topic(&hosts.bootstrap(), 3);
    let kept = while_writing(&hosts.bootstrap(), |writers| {
        for _ in 0..2 {
            let old = leader(&hosts.bootstrap(), 0, None);
            let others = bootstrap_of(hosts, &hosts.others(old));
            cut(hosts, old);
            let refused: Vec<_> = [-1, 1, -1].into_iter().map(|acks| refuses(hosts, old, 0, acks)).collect();
            eprintln!("host {old} refuses with {refused:?}");
            assert!(refused.iter().all(|code| *code != Some(0)), "host {old} acknowledged: {refused:?}");
            leader(&others, 0, Some(old));
            writers.go_on("the others have a majority");
            hosts.heal();
            writers.go_on("all are there again");
        }
    });
    is_kept(hosts, &kept);
}

#[test]
fn an_isolated_leader_acknowledges_nothing() {
    on_hosts(3, |hosts| {
        isolated(&hosts, |hosts, old| hosts.isolate(&[old]));
    });
}

/// It still tells everybody that it lives.
#[test]
fn a_leader_that_hears_nobody_acknowledges_nothing() {
    on_hosts(3, |hosts| {
        isolated(&hosts, |hosts, old| hosts.deafen(old, &hosts.others(old)));
    });
}

/// It still hears that everybody lives.
#[test]
fn a_leader_that_nobody_hears_acknowledges_nothing() {
    on_hosts(3, |hosts| {
        isolated(&hosts, |hosts, old| hosts.others(old).into_iter().for_each(|other| hosts.deafen(other, &[old])));
    });
}

#[test]
fn links_that_flap_lose_nothing() {
    on_hosts(3, |hosts| {
        create_topic(&hosts.bootstrap(), 3);
        let kept = while_writing(&hosts.bootstrap(), |writers| {
            for round in 0..24_u64 {
                let host = 1 + usize::try_from(round * 7 % 3).unwrap();
                hosts.plug(host, false);
                std::thread::sleep(Duration::from_millis(100 + round * 137 % 900));
                hosts.plug(host, true);
                std::thread::sleep(Duration::from_millis(50 + round * 71 % 500));
            }
            writers.go_on("the links are in place");
        });
        is_kept(&hosts, &kept);
    });
}

#[test]
fn a_paused_leader_is_replaced_and_says_nothing_wrong_when_it_goes_on() {
    on_hosts(3, |hosts| {
        create_topic(&hosts.bootstrap(), 3);
        let kept = while_writing(&hosts.bootstrap(), |writers| {
            for _ in 0..3 {
                let old = leader(&hosts.bootstrap(), 0, None);
                let others = bootstrap_of(&hosts, &hosts.others(old));
                let process = Target::Process(hosts.node(old).pid());
                send(Signal::Stop, process);
                leader(&others, 0, Some(old));
                writers.go_on("the others have a majority");
                send(Signal::Continue, process);
                let until = Instant::now() + Duration::from_secs(2);
                while Instant::now() < until {
                    // It may be elected anew meanwhile, and then it may acknowledge; what it says is checked in the end.
                    let _elected_or_not = leader(hosts.node(old).bootstrap(), 0, None);
                }
                writers.go_on("all are there again");
            }
        });
        is_kept(&hosts, &kept);
    });
}

/// First the leader's, then a follower's. The other two are a majority.
#[test]
fn one_slow_disk_slows_nobody() {
    if slow_disk(4).is_err() {
        return skip("slow-disk", "without the right to make control groups");
    }
    on_hosts(3, |hosts| {
        create_topic(&hosts.bootstrap(), 3);
        let kept = while_writing(&hosts.bootstrap(), |writers| {
            let led = leader(&hosts.bootstrap(), 0, None);
            for host in [led, hosts.others(led)[0]] {
                let slow = slow_disk(4).unwrap();
                std::fs::write(slow.members_file(), hosts.node(host).pid().to_string()).unwrap();
                // What was written before may still be under way.
                std::thread::sleep(Duration::from_secs(1));
                let (before, began) = (writers.acknowledged(), Instant::now());
                std::thread::sleep(Duration::from_secs(4));
                let rate = (writers.acknowledged() - before) as f64 / began.elapsed().as_secs_f64();
                drop(slow);
                eprintln!("host {host} writes four times a second: {rate:.0} records/s are acknowledged");
                assert!(rate > 100.0, "{rate} records/s");
                writers.go_on("it is as fast as before");
            }
        });
        is_kept(&hosts, &kept);
    });
}
