//! A partition's leader keeps a copy of a share group's state, so it must learn of a reset or a deletion.

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use thalweg_protocol::messages::{AlterShareGroupOffsetsRequest, DeleteGroupsRequest, GroupId};
use thalweg_testkit::Signal;

use super::reads::TOPIC;
use super::reused_names::{LAGGING, create, start_with_lagging_node};
use super::{GROUP, KEY, at_coordinator};
use crate::wire::Client;

/// The partition's code, unless the whole request has failed.
fn reset(client: &mut Client) -> Option<i16> {
    let partitions = vec![AlterShareGroupOffsetsRequestPartition::default()];
    let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(TOPIC).with_partitions(partitions);
    let request = AlterShareGroupOffsetsRequest::default().with_group_id(GroupId(KEY)).with_topics(vec![topic]);
    Some(client.ask(0, &request).responses.first()?.partitions[0].error_code)
}

fn delete(client: &mut Client) -> i16 {
    client.ask(2, &DeleteGroupsRequest::default().with_groups_names(vec![GroupId(KEY)])).results[0].error_code
}

#[test]
fn a_share_group_is_neither_reset_nor_deleted_without_its_partitions_leader() {
    let cluster = start_with_lagging_node();
    create(&mut Client::connect(cluster.get(1).bootstrap()), TOPIC, LAGGING);
    at_coordinator(&cluster, GROUP, 0, |client| reset(client) == Some(0));

    cluster.get(LAGGING).pause();
    at_coordinator(&cluster, GROUP, LAGGING, |client| {
        let code = reset(client);
        assert_ne!(code, Some(0));
        assert_ne!(delete(client), 0);
        code == Some(ErrorCode::LeaderNotAvailable.code())
    });

    cluster.get(LAGGING).signal(Signal::Continue);
    at_coordinator(&cluster, GROUP, 0, |client| delete(client) == 0);
}
