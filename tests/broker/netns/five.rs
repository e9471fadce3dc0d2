//! Five hosts, five replicas, `min.insync.replicas=2`.

use std::time::Duration;

use crate::checks::is_kept;
use crate::hosts::on_hosts;
use crate::writers::{create_topic, leader, while_writing};

#[test]
fn a_minority_is_not_missed_and_without_a_majority_nothing_is_acknowledged() {
    on_hosts(5, |hosts| {
        create_topic(&hosts.bootstrap(), 5);
        let kept = while_writing(&hosts.bootstrap(), |writers| {
            let old = leader(&hosts.bootstrap(), 0, None);
            let other = hosts.others(old)[1];
            hosts.isolate(&[old, other]);
            writers.go_on("three of five have a majority");
            hosts.heal();
            writers.go_on("all are there again");

            // Two parts, and then none of them is a majority: 2, 2 and 1.
            let ids = hosts.ids();
            for host in &ids {
                let apart: Vec<usize> =
                    ids.iter().copied().filter(|other| other.div_ceil(2) != host.div_ceil(2)).collect();
                hosts.deafen(*host, &apart);
            }
            // What was under way may still be answered.
            std::thread::sleep(Duration::from_secs(2));
            let stopped = writers.acknowledged();
            std::thread::sleep(Duration::from_secs(5));
            assert_eq!(writers.acknowledged(), stopped, "two of five acknowledge");
            hosts.heal();
            writers.go_on("the majority came back by itself");
        });
        is_kept(&hosts, &kept);
    });
}
