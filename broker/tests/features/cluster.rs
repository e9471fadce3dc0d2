//! Three nodes under a load whose every record is checked.

use thalweg_testkit::{Broker, Cluster, Options, Verifier, operate, soon};

/// Waits until these nodes have taken further batches.
pub fn await_writes(nodes: &[Broker]) {
    let batches = || nodes.iter().map(|node| node.metric("thalweg_produced_batches_total")).sum::<u64>();
    let before = batches();
    soon(|| (batches() > before + 50).then_some(()));
}

#[test]
fn acknowledged_records_survive_kill_9_of_one_node_and_of_all() {
    let mut cluster = Cluster::start::<3>(Options::default());
    operate(&cluster.bootstrap(), "topic create verified -p 6 -r 3");
    let verifier = Verifier::start(&cluster.bootstrap(), "verified");
    await_writes(&cluster.nodes);

    cluster.node(1).kill9();
    await_writes(&cluster.nodes[1..]);
    cluster.node(1).restart();

    cluster.nodes.iter_mut().for_each(Broker::kill9);
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    await_writes(&cluster.nodes);

    verifier.verdict();
}
