//! The conditions with which the HTTP proxy commits offsets (docs/internals/adr/0075-proxy-instances.md).

use thalweg_client::{text, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{FindCoordinatorRequest, OffsetCommitRequest};
use thalweg_testkit::{Broker, Options, soon};
use uuid::Uuid;

use crate::share_member::create_topic;
use crate::wire::Client;

/// Nodes of different releases must agree on it.
const EXPECTED_TOPIC_TAG: i32 = 10_001;

#[test]
fn a_commit_for_an_earlier_topic_of_the_name_is_refused() {
    let broker = Broker::start(Options::default().property("offsets.topic.num.partitions", 1));
    let id = create_topic(broker.bootstrap(), "orders", 1);

    let mut client = Client::connect(broker.bootstrap());
    client.ask(3, &FindCoordinatorRequest::default().with_key(text("billing")));
    let mut commit = |id: Uuid| {
        let mut partition = OffsetCommitRequestPartition::default();
        partition.unknown_tagged_fields.insert(EXPECTED_TOPIC_TAG, id.as_bytes().to_vec().into());
        let topic =
            OffsetCommitRequestTopic::default().with_name(topic_name("orders")).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default().with_group_id(text("billing").into()).with_topics(vec![topic]);
        client.ask(9, &request).topics[0].partitions[0].error_code
    };
    soon(|| (commit(id) == 0).then_some(()));
    assert_eq!(commit(Uuid::from_u128(7)), ErrorCode::UnknownTopicId.code());
}
