//! Crashes, restarts and lagging followers, while the kernel kills any node above 1.3 times its budgets.

use std::process::Command;

use thalweg_testkit::{Broker, Cluster, ControlGroup, Options, Program, Signal, Verifier};
use thalweg_testkit::{eventually, operate, skip, soon, try_operate};

const BUDGETS: [(&str, u64); 3] = [
    ("thalweg.memory.bytes", 64 << 20),
    ("thalweg.read.cache.bytes", 16 << 20),
    ("thalweg.state.memory.bytes", 32 << 20),
];
/// More than the cap, and too little for a checkpoint.
const LOAD_BYTES: u64 = 160 << 20;

fn options() -> Options {
    BUDGETS.iter().fold(Options::default().cores(1), |options, (key, bytes)| options.property(key, bytes))
}

/// Caps the memory of the node's later starts. `None` skips the test.
fn cap(node: &mut Broker) -> Option<ControlGroup> {
    let limit = &(BUDGETS.iter().map(|(_, bytes)| bytes).sum::<u64>() * 13 / 10).to_string();
    let Ok(group) = ControlGroup::create(("memory.limit_in_bytes", limit), ("memory.max", limit)) else {
        skip("control-groups", "without the right to make control groups");
        return None;
    };
    let join = format!("echo $$ > '{}'", group.members_file().display());
    *node.options_mut() = node.options_mut().clone().after_shell(&join);
    Some(group)
}

/// Writes at least [`LOAD_BYTES`] to the topic `bulk`, which these nodes lead.
fn load(nodes: &[&Broker], record_bytes: u64) {
    let produced = || nodes.iter().map(|node| node.metric("thalweg_produced_bytes_total")).sum::<u64>();
    let wanted = produced() + LOAD_BYTES;
    let rate = LOAD_BYTES / 3 / record_bytes;
    let line = format!("run --topic bulk --size {record_bytes} --rate {rate} --buffer-mib 8 --warmup 0 --duration 1");

    let mut last_run = None;
    let has_produced_enough = (0..60).any(|_| {
        let mut bench = Command::new(Program::Bench.path());
        last_run = Some(bench.args(line.split(' ')).args(["--bootstrap", nodes[0].bootstrap()]).output().unwrap());
        produced() >= wanted
    });
    assert!(has_produced_enough, "{last_run:?}");
}

#[test]
fn a_start_after_kill_9_stays_within_the_budgets() {
    // Direct appends, batches in the write-ahead log, and a start that moves the replicas to other cores.
    for (record_bytes, cores_after) in [(500_000, 1), (16_000, 1), (16_000, 2)] {
        let mut node = Broker::prepare(options());
        let Some(_cap) = cap(&mut node) else { return };
        node.restart();
        operate(node.bootstrap(), "topic create bulk -p 24");
        load(&[&node], record_bytes);
        let count = |node: &Broker| operate(node.bootstrap(), "consume bulk -e -f .").len() as u64;
        let written = count(&node);
        assert!(written * record_bytes > LOAD_BYTES * 9 / 10, "{written} records");

        node.kill9();
        node.options_mut().cores = Some(cores_after);
        node.restart();
        assert_eq!(count(&node), written);
        node.stop();
    }
}

#[derive(Clone, Copy)]
enum Outage {
    Stop,
    Kill,
    Pause,
}

/// Each node in turn misses more records than its leaders have memory for, and catches up.
fn roll_under_load(outages: &[Outage]) {
    let mut cluster = Cluster::prepare::<3>(options());
    let Some(_caps) = cluster.nodes.iter_mut().map(cap).collect::<Option<Vec<_>>>() else { return };
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    operate(&cluster.bootstrap(), "topic create bulk -p 200 -r 3");
    operate(&cluster.bootstrap(), "topic create verified -p 6 -r 3");
    let verifier = Verifier::start(&cluster.bootstrap(), "verified");
    // Its start needs every leader.
    soon(|| cluster.nodes.iter().find(|node| node.metric("thalweg_produced_batches_total") > 50));

    for (outage, away) in outages.iter().zip((1..=3_usize).cycle()) {
        match outage {
            Outage::Stop => cluster.node(away).stop(),
            Outage::Kill => cluster.node(away).kill9(),
            Outage::Pause => cluster.node(away).pause(),
        }
        let others: Vec<_> = (1..=3).filter(|node| *node != away).map(|node| cluster.get(node)).collect();
        load(&others, 100_000);
        match outage {
            Outage::Stop | Outage::Kill => cluster.node(away).restart(),
            Outage::Pause => cluster.node(away).signal(Signal::Continue),
        }
        eventually(|| {
            for node in &mut cluster.nodes {
                assert!(node.is_running(), "a node was killed:\n{}", node.log_tail());
            }
            try_operate(&cluster.bootstrap(), "cluster health")
        });
    }
    verifier.verdict();
    cluster.nodes.iter_mut().for_each(Broker::stop);
}

#[test]
fn kill_9_under_load_stays_within_the_budgets() {
    roll_under_load(&[Outage::Kill]);
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn rolling_restarts_kills_and_pauses_under_load_stay_within_the_budgets() {
    roll_under_load([[Outage::Stop; 3], [Outage::Kill; 3], [Outage::Pause; 3]].as_flattened());
}
