//! The answers about a tiered topic, beside those of Apache Kafka with its own tiering.

use thalweg_testkit::{have, scratch_dir};

use super::*;
use crate::jvm::{Jars, start_kafka_with};
use crate::links::site::send;
use crate::toolchain::{JAVA, MAVEN, maven};

/// The outcome of each step, as a client sees it.
fn answers(site: &Site) -> Vec<String> {
    let offsets = |topic| format!("{:?}", [-1, -2, -3, -4, -5, -6].map(|it| lookup(site, topic, it)));
    let run =
        |line: &str| format!("{line}: {:?}", site.try_run(line).map(drop).map_err(|it| it.contains("INVALID_CONFIG")));
    let mut seen = Vec::from(
        [
            "topic create plain",
            &format!("topic create orders {TIERED}"),
            &format!("topic create compacted {TIERED} -c cleanup.policy=compact"),
            &format!("topic create both {TIERED} -c cleanup.policy=compact,delete"),
            &format!("topic create longer {TIERED} -c retention.ms=5000 -c local.retention.ms=6000"),
            &format!("topic create endless {TIERED} -c local.retention.ms=-1"),
            &format!("topic create larger {TIERED} -c retention.bytes=0"),
            &format!("topic create lagging {TIERED} -c remote.copy.lag.bytes=2"),
            &format!("topic create late {TIERED} -c local.retention.ms=5000 -c remote.copy.lag.ms=6000"),
            &format!("topic create frozen {TIERED} -c remote.log.copy.disable=true"),
            "topic create untiered -c retention.ms=5000 -c local.retention.ms=6000",
        ]
        .map(run),
    );
    seen.extend([offsets("plain"), offsets("orders")]);
    let (producer, written) = (site.producer(&[]), values(0..50));
    for value in &written {
        send(&producer, "orders", 0, value).unwrap();
        std::thread::sleep(Duration::from_millis(2));
    }
    await_local_start(site, "orders", 40);
    assert_eq!(site.read("orders", 0), written);
    seen.extend([
        offsets("orders"),
        format!("{:?}", lookup(site, "orders", 0)),
        run("topic trim orders:0 --before 15"),
    ]);
    seen.extend([offsets("orders"), run("topic alter orders --set remote.storage.enable=false")]);
    seen.push(run("topic alter orders --set remote.storage.enable=false --set remote.log.delete.on.disable=true"));
    becomes(40, || lookup(site, "orders", EARLIEST).0);
    seen.push(offsets("orders"));
    seen
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn clients_get_the_answers_of_apache_kafka() {
    if !have("tiering", &[JAVA, MAVEN]) {
        return;
    }
    let (dir, jars) = (scratch_dir(), Jars::in_folder(&maven("broker")));
    let settings = format!(
        "remote.log.storage.system.enable=true\nremote.log.metadata.manager.listener.name=PLAINTEXT\n\
         remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage\n\
         rsm.config.dir={}\nrlmm.config.remote.log.metadata.topic.replication.factor=1\n\
         rlmm.config.remote.log.metadata.topic.min.isr=1\nrlmm.config.remote.log.metadata.topic.num.partitions=1\n\
         remote.log.manager.task.interval.ms=500\nlog.retention.check.interval.ms=500\nlog.initial.task.delay.ms=0\n",
        dir.path().display()
    );
    let (_kafka, bootstrap) = start_kafka_with(&jars, dir.path(), &settings);
    let (_node, site) = one_with(in_dir(&dir.path().join("thalweg")).settings(&[NO_CUTS]));
    let (theirs, ours) = (answers(&Site::at(&bootstrap)), answers(&site));
    let differing: Vec<_> = theirs.iter().zip(&ours).enumerate().filter(|(_, (theirs, ours))| theirs != ours).collect();
    assert!(differing.is_empty(), "{differing:#?}");
}
