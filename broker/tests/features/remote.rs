//! The remote store in a directory. `tests/broker/remote/` has the hard situations, and S3.

use thalweg_client::topic_name;
use thalweg_protocol::messages::ListOffsetsRequest;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_testkit::{Broker, Release, eventually, operate, scratch_dir};

use crate::wire::Client;

/// A sentinel of ListOffsets (KIP-405).
const EARLIEST_LOCAL: i64 = -4;

fn await_local_start(broker: &Broker, topic: &str, expected: i64) {
    let partition = ListOffsetsPartition::default().with_timestamp(EARLIEST_LOCAL).with_current_leader_epoch(-1);
    let topic = ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);

    let mut client = Client::connect(broker.bootstrap());
    eventually(|| {
        let start = client.ask(9, &request).topics[0].partitions[0].offset;
        if start == expected { Ok(()) } else { Err(format!("the local log starts at {start}")) }
    });
}

#[test]
fn records_leave_the_drive_and_return_from_a_backup() {
    let store = scratch_dir();
    let mut broker = Broker::start(Release::current().options_with_services(store.path()));
    operate(broker.bootstrap(), "topic create orders -p 1 -c remote.storage.enable=true -c local.retention.ms=1");
    operate(broker.bootstrap(), "produce orders a b c");
    await_local_start(&broker, "orders", 3);
    operate(broker.bootstrap(), "backup create monday");

    broker.kill9();
    broker.restart();
    assert_eq!(operate(broker.bootstrap(), "consume orders -e"), "a\nb\nc\n");

    operate(broker.bootstrap(), "topic delete orders");
    operate(broker.bootstrap(), "topic restore orders --backup monday");
    assert_eq!(operate(broker.bootstrap(), "consume orders -e"), "a\nb\nc\n");
}
