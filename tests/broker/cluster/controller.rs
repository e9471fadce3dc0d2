//! A change of the metadata outlives the controller's leader that it was sent to.

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::{
    CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteTopicsRequest,
};
use thalweg_testkit::{Cluster, Options, Signal, Target, send};

use crate::cluster::fenced::name;
use crate::cluster::quorum::{await_quorum, is_whole};
use crate::wire::{Client, PATIENCE};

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

#[test]
fn a_node_that_lags_deletes_a_rule_that_it_has_not_seen() {
    const ANY: i8 = 1;
    const OF_TOPIC: i8 = 2;
    const LITERAL: i8 = 3;
    const READ: i8 = 3;
    const ALLOW: i8 = 3;
    let text = StrBytes::from_static_str;
    let options = Options::default()
        .cores(1)
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:ANONYMOUS");
    let cluster = Cluster::start::<3>(options);
    let leader = await_quorum(cluster.get(1).bootstrap(), is_whole).leader_id.0;
    let lagging = cluster.get(leader % 3 + 1);
    let mut revoker = Client::connect(lagging.bootstrap());

    let rule = AclCreation::default()
        .with_resource_type(OF_TOPIC)
        .with_resource_name(text(TOPIC))
        .with_resource_pattern_type(LITERAL)
        .with_principal(text("User:alice"))
        .with_host(text("*"))
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let all = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let deletion = DeleteAclsRequest::default().with_filters(vec![all]);
    assert_eq!(revoker.ask(2, &deletion).filter_results[0].error_code, 0);

    lagging.pause();
    let creation = CreateAclsRequest::default().with_creations(vec![rule]);
    assert_eq!(Client::connect(cluster.get(leader).bootstrap()).ask(2, &creation).results[0].error_code, 0);
    assert!(revoker.request(2, &deletion));
    lagging.signal(Signal::Continue);

    let deleted = revoker.response::<DeleteAclsRequest>(2, PATIENCE).unwrap();
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1, "{deleted:?}");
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
