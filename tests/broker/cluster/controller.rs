//! A change of the metadata outlives the controller's leader that it was sent to.

use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};
use thalweg_testkit::{Cluster, Options, Signal, Target, send};

use crate::cluster::fenced::name;
use crate::cluster::quorum::{await_quorum, is_whole};
use crate::wire::Client;

const TOPIC: &str = "in-between";

#[test]
fn a_change_goes_to_the_next_leader_when_the_first_never_answers() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let topic = CreatableTopic::default().with_name(name(TOPIC)).with_num_partitions(1).with_replication_factor(3);
    let create = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let created = while_leader_is_silent(&mut cluster, |client| client.ask(7, &create));
    assert_eq!(created.topics[0].error_code, 0, "{:?}", created.topics[0].error_message);

    let topic = CreatePartitionsTopic::default().with_name(name(TOPIC)).with_count(2).with_assignments(None);
    let grow = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let grown = while_leader_is_silent(&mut cluster, |client| client.ask(3, &grow));
    assert_eq!(grown.results[0].error_code, 0, "{grown:?}");

    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name(TOPIC)]).with_timeout_ms(30_000);
    let deleted = while_leader_is_silent(&mut cluster, |client| client.ask(5, &delete));
    assert_eq!(deleted.responses[0].error_code, 0, "{deleted:?}");
}

/// Asks a follower, which still takes the paused node for the controller's leader.
fn while_leader_is_silent<T>(cluster: &mut Cluster, ask: impl FnOnce(&mut Client) -> T) -> T {
    let leader = await_quorum(cluster.node(1).bootstrap(), is_whole).leader_id.0;
    let mut client = Client::connect(cluster.node(leader % 3 + 1).bootstrap());
    send(Signal::Stop, Target::Process(cluster.node(leader).pid()));
    let answer = ask(&mut client);
    cluster.node(leader).restart();
    answer
}
