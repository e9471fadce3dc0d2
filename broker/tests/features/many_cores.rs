//! Nodes with more cores than the host has CPUs.

use thalweg_testkit::{Broker, Cluster, Options, Verifier, operate, soon};

use crate::cluster::await_writes;

const CORES: u64 = 12;

fn settings(cores: u64) -> Vec<String> {
    let quiet =
        ["thalweg.wal.file.bytes=4194304", "thalweg.balance.interval.ms=3600000", "thalweg.migration.interval.ms=0"];
    quiet.into_iter().map(str::to_owned).chain([format!("thalweg.cores={cores}")]).collect()
}

/// The values of the series that have this name and this text in their labels.
fn values(node: &Broker, name: &str, label: &str) -> Vec<u64> {
    let page = node.admin_get("/metrics").unwrap().1;
    let lines = page.lines().filter(|line| line.starts_with(name) && line.contains(label));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() as u64).collect()
}

#[test]
fn a_topic_wakes_only_its_own_cores_and_all_others_know_it() {
    let cluster = Cluster::start_with::<1>(Options::default(), |_| settings(CORES));
    let node = &cluster.nodes[0];
    operate(node.bootstrap(), &format!("topic create first -p {CORES}"));

    let mut idle_connections = Vec::new();
    let mut fewest_hops = u64::MAX;
    for round in 0..CORES {
        let before = node.metric("thalweg_core_hops_total");
        operate(node.bootstrap(), &format!("topic create t{round} -p 1"));
        fewest_hops = fewest_hops.min(node.metric("thalweg_core_hops_total") - before);

        // The next connection goes to another core.
        idle_connections.push(std::net::TcpStream::connect(node.bootstrap()).unwrap());
        assert!(operate(node.bootstrap(), "topic list").contains(&format!("t{round}")));
    }
    // A job and its reply for each other core would be more.
    assert!(fewest_hops < 2 * (CORES - 1), "{fewest_hops} messages between the cores");
}

#[test]
fn a_busy_core_borrows_memory_from_the_idle_ones() {
    let small = ["queued.max.request.bytes=49152", "socket.request.max.bytes=49152"].map(str::to_owned);
    let with_few_requests = |_| [&settings(CORES)[..], &small].concat();
    let cluster = Cluster::start_with::<1>(Options::default(), with_few_requests);
    let node = &cluster.nodes[0];
    let limits = || values(node, "thalweg_memory_limit_bytes", "small_requests").into_iter();
    let share = limits().min().unwrap();

    let mut round = 0;
    soon(|| {
        round += 1;
        operate(node.bootstrap(), &format!("topic create {round:0200} -p 1"));
        limits().find(|limit| *limit >= 2 * share)
    });
    soon(|| limits().all(|limit| limit == share).then_some(()));
}

#[test]
fn nodes_with_unequal_numbers_of_cores_use_few_lanes_and_survive_kill_9() {
    let mut cluster = Cluster::start_with::<3>(Options::default(), |node| settings(5 + node as u64 % 3));
    let connects = |nodes: &[Broker]| nodes.iter().map(|node| node.metric("thalweg_peer_connects_total")).sum::<u64>();
    let before = connects(&cluster.nodes);

    operate(&cluster.bootstrap(), "topic create wide -p 126 -r 3");
    // Each of 18 cores needs a relay at both peers, and their first cores for notices. Direct lanes would be 214.
    let lanes = connects(&cluster.nodes) - before;
    assert!(lanes < 160, "{lanes} lanes");

    operate(&cluster.bootstrap(), "topic create verified -p 12 -r 3");
    let verifier = Verifier::start(&cluster.bootstrap(), "verified");
    await_writes(&cluster.nodes);
    cluster.node(1).kill9();
    await_writes(&cluster.nodes[1..]);
    cluster.node(1).restart();
    await_writes(&cluster.nodes);
    verifier.verdict();
}
