//! Large batches go directly to their segments, on leaders and followers, and are found there after `kill -9`.

use std::fs;
use std::time::{Duration, Instant};

use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, producer, read, send};
use crate::cluster::losses::damaged::{await_repaired, lead};
use crate::cluster::moves::reassign::{await_replicas_of, replicas};

const TOPIC: &str = "large";

#[test]
fn direct_appends_survive_the_death_of_all_nodes_and_rot_on_one() {
    let mut cluster =
        Cluster::start::<3>(Options::default().cores(1).property("thalweg.segment.direct.min.bytes", 30_000));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    let (producer, mut values, until) = (producer(&bootstrap), Vec::new(), Instant::now() + PATIENCE);
    while (1..=3).any(|node| cluster.node(node).metric("thalweg_direct_append_bytes_total") < 1_000_000) {
        assert!(Instant::now() < until, "{} batches, and hardly a direct append", values.len());
        let value = format!("{:05}", values.len()).repeat(20_000);
        send(&producer, TOPIC, 0, &value);
        values.push(value);
        std::thread::sleep(Duration::from_millis(30));
    }
    let all = replicas(cluster.node(1), TOPIC).0;
    (1..=3).for_each(|node| cluster.node(node).kill9());
    let file = cluster.node(all[0]).data_dir().join(format!("{TOPIC}-0/00000000000000000000.log"));
    let mut bytes = fs::read(&file).unwrap();
    bytes.iter_mut().step_by(50_000).for_each(|byte| *byte ^= 1);
    fs::write(&file, bytes).unwrap();

    (1..=3).for_each(|node| cluster.node(node).spawn());
    cluster.await_ready();
    await_repaired(cluster.node(all[0]), TOPIC);
    await_replicas_of(cluster.node(all[1]), TOPIC, &all);
    lead(cluster.node(all[0]), &bootstrap, TOPIC);
    assert!(read(&bootstrap, TOPIC, 0) == values);
}
