//! Two clusters of three hosts, with a link between them.

use std::time::Duration;

use thalweg_testkit::{Broker, await_mention, eventually, have, operate, scratch_dir, try_operate};

use crate::hosts::{Hosts, on_two_sites};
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

#[test]
fn a_broker_that_is_cut_off_neither_hides_its_site_nor_keeps_the_fence_from_it() {
    on_two_sites(|hosts| {
        let [cut_off, east, west] = [1, 2, 4].map(|host| hosts.node(host).bootstrap().to_owned());
        operate(&east, "topic create orders sole -r 3");
        for (topic, replicas) in [("orders", "2,3,1"), ("sole", "1")] {
            operate(&east, &format!("reassign start --topic {topic} --replicas {replicas}"));
        }
        operate(&west, &format!("link create east --from {cut_off} --topics .*"));
        await_mention(&west, "link status", "cut from");

        cut_off_first(&hosts);
        let refusal = try_operate(&west, "link failover east --topics orders --force").unwrap_err();
        assert!(refusal.contains("live-source"), "{refusal}");

        operate(&west, "link failover east --force --accept live-source");
        await_mention(&west, "link status", "a leader of its `sole` has not confirmed the fence");
        let unfenced = || hosts.nodes[3..].iter().map(|node| node.admin_get("/metrics").unwrap().1).collect::<String>();
        let is_one_left = |page: String| page.contains("thalweg_link_unfenced_topics{link=\"east\"} 1");
        eventually(|| is_one_left(unfenced()).then_some(()).ok_or("`orders` is not fenced".to_owned()));

        hosts.heal();
        await_fence(&west);
    });
}

#[test]
fn a_fence_that_only_a_cut_off_broker_still_has_is_not_believed() {
    on_two_sites(|hosts| {
        let [cut_off, east, west] = [1, 2, 4].map(|host| hosts.node(host).bootstrap().to_owned());
        operate(&east, "topic create orders -r 3");
        operate(&west, &format!("link create east --from {east},{cut_off} --topics orders"));
        await_mention(&west, "link status", "cut from");
        operate(&west, "link failover east --accept live-source");
        let has_fenced = |node: &Broker| node.log().contains("a link has fenced the old site");
        eventually(|| hosts.nodes[3..].iter().any(has_fenced).then_some(()).ok_or("no fence".to_owned()));

        cut_off_first(&hosts);
        eventually(|| try_operate(&west, "link follow east --force"));
        [2, 3].into_iter().for_each(|host| hosts.deafen(host, &[4, 5, 6]));
        let refusal = try_operate(&west, "link failover east --force").unwrap_err();
        assert!(refusal.contains("cut off from its controller"), "{refusal}");
    });
}

/// Host 1 loses the other nodes of its site. Clients and the other site still reach it.
fn cut_off_first(hosts: &Hosts) {
    hosts.deafen(1, &[2, 3]);
    [2, 3].into_iter().for_each(|host| hosts.deafen(host, &[1]));
    eventually(|| (hosts.node(1).metric("thalweg_peer_up") == 0).then_some(()).ok_or("node 1 sees peers".to_owned()));
}

fn await_fence(standby: &str) {
    let is_settled = |said: String| if said.contains("is not fenced") { Err(said) } else { Ok(()) };
    eventually(|| try_operate(standby, "link status").and_then(is_settled));
}
