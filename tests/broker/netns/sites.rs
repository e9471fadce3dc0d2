//! Two clusters of three hosts, with a link between them.

use std::time::Duration;

use thalweg_testkit::{Broker, have, operate, scratch_dir};

use crate::hosts::on_two_sites;
use crate::jvm::{Jars, Jvm};
use crate::suite::{self, Expected};
use crate::toolchain::{JAVA, MAVEN, maven};

const EXPECTED: Expected = Expected { suite: "streams-sites", checks_min: 1, timeout: Duration::from_secs(120) };
const PATIENCE: Duration = Duration::from_secs(90);
/// A topic that does not change after it has arrived.
const HISTORY_BYTES: usize = 20_000_000;

fn received_bytes(nodes: &[Broker]) -> u64 {
    nodes.iter().map(|node| node.metric("thalweg_link_received_bytes_total{link=\"east\"}")).sum()
}

#[test]
#[ignore = "long form: .ci/full links"]
fn a_word_count_is_exact_through_a_failover_and_a_failback() {
    if !have(EXPECTED.suite, &[JAVA, MAVEN]) {
        return;
    }
    let jars = Jars::in_folder(&maven("java"));
    on_two_sites(|mut hosts| {
        let addresses = |nodes: &[Broker]| nodes.iter().map(Broker::bootstrap).collect::<Vec<_>>().join(",");
        let (east, west, dir) = (addresses(&hosts.nodes[..3]), addresses(&hosts.nodes[3..]), scratch_dir());
        let word_count = |site: &str, run: &str, lines: u32| {
            let mut java = jars.java("thalweg.clients.StreamsSite");
            java.arg(site).arg(dir.path().join(run)).arg(lines.to_string());
            java
        };
        let (history, log) = (dir.path().join("history"), dir.path().join("first.log"));
        std::fs::write(&history, format!("{}\n", "x".repeat(999)).repeat(HISTORY_BYTES / 1000)).unwrap();
        operate(&east, "topic create lines counts history -p 3");
        operate(&east, &format!("produce history --file {}", history.display()));
        operate(&west, &format!("link create east --from {east} --topics .*"));

        let mut first = Jvm::start("streams", word_count(&east, "first", 100_000), log.clone());
        first.wait_until("4000 words are counted", PATIENCE, || {
            let said = std::fs::read_to_string(&log).unwrap();
            said.lines().filter_map(|line| line.strip_prefix("counted ")?.parse().ok()).any(|it: u32| it > 4000)
        });
        first.wait_until("a cut has arrived", PATIENCE, || operate(&west, "link status").contains("cut from"));
        assert!(received_bytes(&hosts.nodes[3..]) > HISTORY_BYTES as u64);
        // The sites lose each other host by host, so partitions end at different moments.
        for host in 1..=3 {
            (4..=6).for_each(|at| hosts.deafen(at, &[host]));
            std::thread::sleep(Duration::from_millis(400));
        }
        hosts.nodes[..3].iter_mut().for_each(Broker::kill9);
        drop(first);
        println!("{}", operate(&west, "link failover east"));
        suite::run(EXPECTED, word_count(&west, "second", 1000), &suite::log_path(EXPECTED.suite));

        hosts.heal();
        hosts.nodes[..3].iter_mut().for_each(Broker::spawn);
        hosts.nodes[..3].iter_mut().for_each(|node| node.await_ready().unwrap());
        hosts.nodes[..3].iter().for_each(|node| node.await_brokers(3));
        println!("{}", operate(&west, "link failback east"));
        let returned = (0..900).any(|_| {
            std::thread::sleep(Duration::from_millis(100));
            operate(&east, "link status").contains("`east`: mirroring")
        });
        assert!(returned, "{}", operate(&east, "link status"));
        operate(&east, "link promote east --wait 90s");
        let received = received_bytes(&hosts.nodes[..3]);
        assert!((1..HISTORY_BYTES as u64 / 4).contains(&received), "the failback copied {received} bytes");
        suite::run(EXPECTED, word_count(&east, "third", 1000), &suite::log_path(EXPECTED.suite));
    });
}
