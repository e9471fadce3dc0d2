//! Administration of many items on a filled node: each request gets its whole answer, and none holds the core.

use std::ops::Range;

use thalweg_messages::admin;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use thalweg_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use thalweg_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterUserScramCredentialsRequest, BrokerId, CreateAclsRequest,
    CreateTopicsRequest, DeleteAclsRequest, DeleteTopicsRequest, DescribeAclsRequest, DescribeConfigsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest, FindCoordinatorRequest, GroupId,
    IncrementalAlterConfigsRequest, MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest, TopicName,
};
use thalweg_testkit::{Broker, LongSteps, Options, assert_short_steps};

use crate::wire::{Client, PATIENCE, Reply, frame};

const ANY: i8 = 1;
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;
const SHA_256: i8 = 1;
const POLICY_VIOLATION: i16 = 44;

#[test]
#[should_panic = "hold their core"]
fn a_recurring_long_step_fails_these_tests() {
    assert_short_steps(|| LongSteps::from([("fetch".to_owned(), 1.0)]));
}

#[test]
fn many_rules_and_users_never_hold_the_core() {
    assert_short_steps(|| administer_rules(5000));
    assert_short_steps(|| administer_users(3000));
}

#[test]
fn many_concurrent_changes_of_one_setting_all_succeed() {
    let broker = Broker::start(Options::default().cores(1));
    let mut clients: Vec<Client> = (0..200).map(|_| Client::connect(broker.bootstrap())).collect();
    assert_eq!(crate::records::create(&mut clients[0], "contended"), 0);

    for (number, client) in clients.iter_mut().enumerate() {
        let set = AlterableConfig::default().with_name(text("retention.ms".to_owned()));
        let set = set.with_value(Some(text((1_000_000 + number).to_string())));
        let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_configs(vec![set]);
        let resources = vec![resource.with_resource_name(text("contended".to_owned()))];
        assert!(client.request(1, &IncrementalAlterConfigsRequest::default().with_resources(resources)));
    }
    for client in &mut clients {
        assert_eq!(client.response::<IncrementalAlterConfigsRequest>(1, PATIENCE).unwrap().responses[0].error_code, 0);
    }
}

#[test]
fn concurrent_changes_never_combine_into_invalid_settings() {
    let broker = Broker::start(Options::default().cores(1));
    let mut clients: Vec<Client> = (0..24).map(|_| Client::connect(broker.bootstrap())).collect();
    let set = |topic: &str, key: &str, value: usize| {
        let set = AlterableConfig::default().with_name(text(key.to_owned())).with_value(Some(text(value.to_string())));
        let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_configs(vec![set]);
        let resources = vec![resource.with_resource_name(text(topic.to_owned()))];
        IncrementalAlterConfigsRequest::default().with_resources(resources)
    };

    for topic in (0..10).map(|round| format!("contended-{round}")) {
        assert_eq!(crate::records::create(&mut clients[0], &topic), 0);
        // Each is valid alone, and the last two contradict each other.
        let harmless = (0..22).map(|number| set(&topic, "retention.ms", 1_000_000 + number));
        let lags = [set(&topic, "min.compaction.lag.ms", 2000), set(&topic, "max.compaction.lag.ms", 1000)];
        for (client, request) in clients.iter_mut().zip(harmless.chain(lags)) {
            assert!(client.request(1, &request));
        }
        let responses = clients.iter_mut().map(|client| client.response::<IncrementalAlterConfigsRequest>(1, PATIENCE));
        let codes = responses.map(|response| response.unwrap().responses[0].error_code);
        assert_eq!(codes.filter(|code| *code != 0).count(), 1);
    }
}

#[test]
fn many_topics_never_hold_the_core() {
    assert_short_steps(|| administer_topics(1000));
}

#[test]
fn a_long_deletion_of_offsets_succeeds_although_its_first_piece_ends_the_group() {
    let group = || GroupId(StrBytes::from_static_str("ended"));
    let broker = Broker::start(Options::default().cores(1));
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(crate::records::create(&mut client, &topic(0).0), 0);

    let offset = OffsetCommitRequestPartition::default().with_committed_offset(5);
    let committed = OffsetCommitRequestTopic::default().with_name(topic(0)).with_partitions(vec![offset]);
    let commit = OffsetCommitRequest::default().with_group_id(group()).with_topics(vec![committed]);
    let deadline = std::time::Instant::now() + PATIENCE;
    while client.ask(8, &commit).topics[0].partitions[0].error_code != 0 {
        assert!(std::time::Instant::now() < deadline, "no coordinator");
        client.ask(3, &FindCoordinatorRequest::default().with_key(group().0));
        std::thread::sleep(std::time::Duration::from_millis(50));
    }

    let partitions = (0..1500).map(|index| OffsetDeleteRequestPartition::default().with_partition_index(index));
    let doomed = OffsetDeleteRequestTopic::default().with_name(topic(0)).with_partitions(partitions.collect());
    let deleted = client.ask(0, &OffsetDeleteRequest::default().with_group_id(group()).with_topics(vec![doomed]));
    assert_eq!(deleted.error_code, 0);
    assert_eq!(deleted.topics[0].partitions.len(), 1500);
    assert_eq!(deleted.topics[0].partitions[0].error_code, 0);
}

#[test]
fn concurrent_appends_all_take_effect() {
    const APPEND: i8 = 2;
    let key = || StrBytes::from_static_str("leader.replication.throttled.replicas");
    let name = || StrBytes::from_static_str("listed");
    let broker = Broker::start(Options::default().cores(2));
    let mut clients: Vec<Client> = (0..8).map(|_| Client::connect(broker.bootstrap())).collect();
    assert_eq!(crate::records::create(&mut clients[0], "listed"), 0);

    let items: Vec<String> = (0..clients.len()).map(|number| format!("0:{number}")).collect();
    for (client, item) in clients.iter_mut().zip(&items) {
        let append = AlterableConfig::default().with_name(key()).with_config_operation(APPEND);
        let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(name());
        let resource = resource.with_configs(vec![append.with_value(Some(StrBytes::from_string(item.clone())))]);
        assert!(client.request(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource])));
    }
    for client in &mut clients {
        assert_eq!(client.response::<IncrementalAlterConfigsRequest>(1, PATIENCE).unwrap().responses[0].error_code, 0);
    }

    let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_resource_name(name());
    let request =
        DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(Some(vec![key()]))]);
    let value = clients[0].ask(4, &request).results[0].configs[0].value.clone().unwrap();
    let mut listed: Vec<&str> = value.split(',').collect();
    listed.sort_unstable();
    assert_eq!(listed, items);
}

/// A core takes new settings only after the replicas of earlier images.
#[test]
fn appends_to_a_brokers_setting_take_effect_while_replicas_are_created() {
    const BROKER: i8 = 4;
    const SET: i8 = 0;
    const APPEND: i8 = 2;
    let key = || StrBytes::from_static_str("log.cleanup.policy");
    let change = |operation, value| {
        let config = AlterableConfig::default().with_name(key()).with_config_operation(operation);
        let configs = vec![config.with_value(Some(StrBytes::from_static_str(value)))];
        let resource = AlterConfigsResource::default().with_resource_type(BROKER).with_configs(configs);
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
    };
    let broker = Broker::start(Options::default().cores(1));
    let [mut creator, mut first, mut second] = [(); 3].map(|()| Client::connect(broker.bootstrap()));
    assert_eq!(first.ask(1, &change(SET, "")).responses[0].error_code, 0);

    let wide = CreatableTopic::default().with_name(topic(0)).with_num_partitions(300).with_replication_factor(1);
    assert!(creator.request(7, &CreateTopicsRequest::default().with_topics(vec![wide])));
    for (client, item) in [(&mut first, "compact"), (&mut second, "delete")] {
        std::thread::sleep(std::time::Duration::from_millis(40));
        assert!(client.request(1, &change(APPEND, item)));
    }
    for client in [&mut first, &mut second] {
        assert_eq!(client.response::<IncrementalAlterConfigsRequest>(1, PATIENCE).unwrap().responses[0].error_code, 0);
    }

    let resource = DescribeConfigsResource::default().with_resource_type(BROKER);
    let request =
        DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(Some(vec![key()]))]);
    let value = first.ask(4, &request).results[0].configs[0].value.clone().unwrap();
    assert!(value.contains("compact") && value.contains("delete"), "{value:?}");
}

#[test]
#[ignore = "long form: .ci/full extremes"]
fn administration_at_the_limits_never_holds_the_core() {
    assert_short_steps(|| administer_rules(100_000));
    assert_short_steps(|| administer_users(100_000));
    assert_short_steps(|| administer_topics(10_000));
}

#[test]
fn a_repeated_filter_is_refused_once_its_matches_fill_the_response() {
    let mut node = Node::start();
    node.create_rules(0..1000);

    // The first filters delete the ACLs, and the others would list them again.
    let all = DeleteAclsRequest::default().with_filters(vec![any_rule(); 10_000]);
    let results = node.client.ask(2, &all).filter_results;
    assert_eq!([results[0].matching_acls.len(), results[9999].matching_acls.len()], [1000, 0]);
    assert_eq!([results[0].error_code, results[100].error_code], [0, POLICY_VIOLATION]);
    assert!(results.iter().all(|result| (result.error_code == 0) == (result.matching_acls.len() == 1000)));
}

#[test]
fn a_topic_is_described_once_under_whatever_names_its_id_is_asked() {
    let mut node = Node::start();
    let created = node.client.ask(7, &CreateTopicsRequest::default().with_topics(vec![new_topic(0)]));
    let by_id = MetadataRequestTopic::default().with_topic_id(created.topics[0].topic_id);
    let asked = (0..100).map(|number| by_id.clone().with_name(Some(topic(number))));

    assert_eq!(node.client.ask(12, &MetadataRequest::default().with_topics(Some(asked.collect()))).topics.len(), 1);
}

#[test]
fn an_admin_request_is_paid_for_before_it_is_parsed() {
    assert_short_steps(send_large_admin_requests);
}

fn send_large_admin_requests() -> LongSteps {
    let mut node = Node::start();
    let mut compare = |keys: usize| {
        let keys = vec!["[]"; keys].join(",");
        let json = format!(r#"{{"compare_password":{{"user":"ann","stored_keys":[{keys}]}}}}"#);
        let head = [admin::API_KEY.to_be_bytes(), admin::VERSION.to_be_bytes(), [0, 0], [0, 1]].concat();
        assert!(node.client.send(&frame(&[head.as_slice(), json.as_bytes()].concat())));

        let Reply::Answer(answer) = node.client.reply(PATIENCE) else { panic!("no answer") };
        String::from_utf8_lossy(&answer).into_owned()
    };
    assert!(compare(2).contains("compared_password"));
    assert!(compare(100_000).contains("one key for each mechanism"));
    assert!(compare(1_000_000).contains("too large for thalweg.memory.bytes"));
    node.long_steps()
}

fn administer_rules(count: usize) -> LongSteps {
    let mut node = Node::start();
    node.create_rules(0..count);
    assert_eq!(node.count_rules(), count);

    let exact = (0..1000).map(|number| {
        let of_resource = any_rule().with_resource_type_filter(TOPIC).with_pattern_type_filter(LITERAL);
        of_resource.with_resource_name_filter(Some(topic(number / 10).0)).with_principal_filter(Some(principal(number)))
    });
    let by_principal = (1000..2000).map(|number| any_rule().with_principal_filter(Some(principal(number))));
    let deletion = DeleteAclsRequest::default().with_filters(exact.chain(by_principal).collect());
    assert!(node.client.ask(2, &deletion).filter_results.iter().all(|result| result.matching_acls.len() == 1));

    assert_eq!(node.count_rules(), count - 2000);
    node.long_steps()
}

fn administer_users(count: usize) -> LongSteps {
    let mut node = Node::start();
    let user = |number| text(format!("user-{number}"));
    let all = DescribeUserScramCredentialsRequest::default().with_users(None);

    let upsertion = ScramCredentialUpsertion::default().with_mechanism(SHA_256).with_iterations(4096);
    let upsertions = (0..count).map(|number| upsertion.clone().with_name(user(number)));
    let creation = AlterUserScramCredentialsRequest::default().with_upsertions(upsertions.collect());
    assert!(node.client.ask(0, &creation).results.iter().all(|result| result.error_code == 0));
    assert_eq!(node.client.ask(0, &all).results.len(), count);

    let deletion = ScramCredentialDeletion::default().with_mechanism(SHA_256);
    let deletions = (1..count).map(|number| deletion.clone().with_name(user(number)));
    node.client.ask(0, &AlterUserScramCredentialsRequest::default().with_deletions(deletions.collect()));
    assert_eq!(node.client.ask(0, &all).results.len(), 1);
    node.long_steps()
}

fn administer_topics(count: usize) -> LongSteps {
    let mut node = Node::start();
    let client = &mut node.client;
    // The coordinators must forget each deleted topic.
    client.ask(3, &FindCoordinatorRequest::default().with_key(text("group".to_owned())));

    let creation = CreateTopicsRequest::default().with_topics((0..count).map(new_topic).collect());
    assert!(client.ask(4, &creation).topics.iter().all(|result| result.error_code == 0));
    assert_eq!(client.ask(12, &MetadataRequest::default().with_topics(None)).topics.len(), count + 1);

    let retention = AlterableConfig::default().with_name(text("retention.ms".to_owned()));
    let altered = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_configs(vec![retention.with_value(Some(text("123456".to_owned())))]);
    let altered = (0..count).map(|number| altered.clone().with_resource_name(topic(number).0));
    client.ask(1, &IncrementalAlterConfigsRequest::default().with_resources(altered.collect()));

    // `kafka-topics.sh --describe` asks for all settings of all topics at once.
    let described = DescribeConfigsResource::default().with_resource_type(TOPIC).with_configuration_keys(None);
    let described = (0..count).map(|number| described.clone().with_resource_name(topic(number).0));
    let description = DescribeConfigsRequest::default().with_resources(described.collect());
    let results = ask_for_much(client, 4, &description).results;
    let settings = results.iter().flat_map(|result| &result.configs);
    assert_eq!(settings.filter(|setting| setting.value.as_deref() == Some("123456")).count(), count);

    let here = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1)]));
    let moved = ReassignableTopic::default().with_partitions(vec![here]);
    let moved = (0..count).map(|number| moved.clone().with_name(topic(number)));
    let results = client.ask(0, &AlterPartitionReassignmentsRequest::default().with_topics(moved.collect())).responses;
    assert!(results.iter().all(|result| result.partitions[0].error_code == 0));

    let results = client.ask(2, &ElectLeadersRequest::default().with_topic_partitions(None)).replica_election_results;
    assert_eq!(results.len(), count + 1);

    let deletion = DeleteTopicsRequest::default().with_topic_names((0..count).map(topic).collect());
    assert!(client.ask(5, &deletion).responses.iter().all(|result| result.error_code == 0));
    assert_eq!(client.ask(12, &MetadataRequest::default().with_topics(None)).topics.len(), 1);
    node.long_steps()
}

struct Node {
    broker: Broker,
    client: Client,
    /// The long steps of its start.
    earlier_steps: LongSteps,
}

impl Node {
    fn start() -> Self {
        let options = Options::default()
            .cores(1)
            .property("thalweg.memory.bytes", 256 << 20)
            .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .property("super.users", "User:ANONYMOUS");
        let broker = Broker::start(options);
        Self { client: Client::connect(broker.bootstrap()), earlier_steps: broker.long_steps(), broker }
    }

    fn create_rules(&mut self, numbers: Range<usize>) {
        let rule = AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_pattern_type(LITERAL)
            .with_host(text("*".to_owned()))
            .with_operation(READ)
            .with_permission_type(ALLOW);
        let numbered =
            |number: usize| rule.clone().with_resource_name(topic(number / 10).0).with_principal(principal(number));

        for some in numbers.map(numbered).collect::<Vec<_>>().chunks(10_000) {
            let results = self.client.ask(2, &CreateAclsRequest::default().with_creations(some.to_vec())).results;
            assert!(results.iter().all(|result| result.error_code == 0));
        }
    }

    fn count_rules(&mut self) -> usize {
        let all = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        self.client.ask(2, &all).resources.iter().map(|resource| resource.acls.len()).sum()
    }

    /// Those since its start.
    fn long_steps(&self) -> LongSteps {
        let mut steps = self.broker.long_steps();
        steps.retain(|task, seconds| self.earlier_steps.get(task) != Some(seconds));
        steps
    }
}

fn ask_for_much<R: thalweg_protocol::Request>(client: &mut Client, version: i16, request: &R) -> R::Response {
    assert!(client.request(version, request));
    let Reply::Answer(answer) = client.reply_of_any_size(PATIENCE) else { panic!("no answer") };
    thalweg_client::frame::decode::<R>(answer, version, crate::wire::CORRELATION).unwrap()
}

fn any_rule() -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

fn new_topic(number: usize) -> CreatableTopic {
    CreatableTopic::default().with_name(topic(number)).with_num_partitions(1).with_replication_factor(1)
}

fn topic(number: usize) -> TopicName {
    TopicName(text(format!("topic-{number}")))
}

fn principal(number: usize) -> StrBytes {
    text(format!("User:user-{number}"))
}

fn text(text: String) -> StrBytes {
    StrBytes::from_string(text)
}
