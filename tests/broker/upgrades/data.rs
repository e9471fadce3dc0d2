//! A data directory of each release opens whole, after a clean stop and after `kill -9`.

use std::fmt::Write as _;

use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use thalweg_testkit::Broker;

use super::{Release, for_each_release, upgrade};
use crate::cluster::client::{PATIENCE, config};

const SET_UP: [&str; 3] = [
    "thalweg topic create plain large transactional -p 2 -c segment.bytes=1048576 -c retention.ms=-1",
    "thalweg topic create compacted -c cleanup.policy=compact -c min.compaction.lag.ms=3600000",
    "thalweg config set broker default log.retention.ms=86400000",
];

/// Records above 60 000 bytes are direct appends from 0.2.0 on, and several of them fill a segment.
const WRITES: [&str; 5] = [
    "seq 1000 | sed 's/.*/&:value &/' | thalweg produce plain -K : -H origin=upgrade",
    "for codec in gzip snappy lz4 zstd; do seq 100 | thalweg produce plain -z $codec || exit; done",
    "head -c 1200000 /dev/urandom | base64 -w 200000 | thalweg produce large -p 0",
    "printf 'a:1\\nb:2\\na:\\n' | thalweg produce compacted -K : --empty-is-null",
    "thalweg consume plain -g readers -n 700",
];

const READS: [&str; 7] = [
    "thalweg consume plain -e --json | sort",
    "thalweg consume large -e --json | sort | sha256sum",
    "thalweg consume compacted -e --json",
    "thalweg consume transactional -e --uncommitted --json",
    "thalweg group reset-offsets readers --all-topics --to-current --export",
    "thalweg config get topic plain segment.bytes retention.ms",
    "thalweg config get broker default log.retention.ms",
];

/// Commits one transaction and aborts another.
fn transact(broker: &Broker) {
    let producer: BaseProducer = config(broker.bootstrap()).set("transactional.id", "shop").create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    for value in ["aborted", "committed"] {
        producer.begin_transaction().unwrap();
        producer.send(BaseRecord::<(), _>::to("transactional").partition(0).payload(value)).unwrap();
        producer.flush(PATIENCE).unwrap();
        let end = if value == "aborted" { BaseProducer::abort_transaction } else { BaseProducer::commit_transaction };
        end(&producer, PATIENCE).unwrap();
    }
}

fn write(release: &Release, broker: &Broker) {
    transact(broker);
    WRITES.iter().for_each(|line| drop(release.ok(broker, line)));
}

/// Always with the same command line, so that only the broker differs.
fn read(broker: &Broker) -> String {
    READS.iter().fold(String::new(), |mut text, line| {
        writeln!(text, "$ {line}\n{}", Release::current().ok(broker, line)).unwrap();
        text
    })
}

fn opens_after(end: fn(&mut Broker)) {
    for_each_release(|release| {
        let mut broker = Broker::start(release.options().property("transaction.state.log.num.partitions", 2));
        SET_UP.iter().for_each(|line| drop(release.ok(&broker, line)));
        // The first round is in a checkpoint. After `kill -9` the second is only in the write-ahead log.
        write(release, &broker);
        broker.stop();
        broker.restart();
        write(release, &broker);
        let before = read(&broker);
        assert_eq!(before.matches("\"origin\"").count(), 2000);
        end(&mut broker);

        upgrade(&mut broker);
        assert_eq!(read(&broker), before);
        let current = Release::current();
        write(&current, &broker);
        assert_eq!(current.ok(&broker, "thalweg consume transactional -e"), "committed\n".repeat(3));
        broker.stop();
        current.ok(&broker, "thalweg log verify data-0");
    });
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn data_opens_after_sigterm() {
    opens_after(Broker::stop);
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn data_opens_after_kill_9() {
    opens_after(Broker::kill9);
}
