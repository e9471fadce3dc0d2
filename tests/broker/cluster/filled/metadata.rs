//! The kinds of state in the cluster's metadata.

use std::ops::Range;

use thalweg_model::limits::{
    ACL_TEXT_LENGTH_MAX, ACLS_MAX, CREDENTIAL_TEXT_MAX_BYTES, CREDENTIALS_MAX, DELEGATION_TOKENS_MAX,
    DELEGATION_TOKENS_PER_USER_MAX, PARTITIONS_PER_REQUEST_MAX, QUOTA_ENTITIES_MAX, QUOTA_NAME_MAX_BYTES,
    SETTING_VALUE_MAX_BYTES, TOKEN_RENEWERS_MAX,
};
use thalweg_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use thalweg_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::create_delegation_token_request::CreatableRenewers;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::describe_client_quotas_request::ComponentData;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use thalweg_protocol::messages::describe_user_scram_credentials_request::UserName;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest, CreateDelegationTokenRequest,
    CreateTopicsRequest, DescribeAclsRequest, DescribeClientQuotasRequest, DescribeConfigsRequest,
    DescribeDelegationTokenRequest, DescribeUserScramCredentialsRequest, IncrementalAlterConfigsRequest,
    MetadataRequest,
};

use super::{Check, Form, Node, text};
use crate::asker::{string, topic_name};
use crate::wire::Client;

const POLICY_VIOLATION: i16 = 44;
const TOPIC: i8 = 2;
const GROUP: i8 = 32;
const SET: i8 = 0;
const DELETE: i8 = 1;

const RACKS: &str = "thalweg.leader.racks";
const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
const ITEMS_PER_REQUEST: usize = 1000;

/// The first 500 items and every hundredth have the longest names. Four nodes with more would not fit a test's host.
const fn is_longest(index: usize) -> bool {
    index < 500 || index.is_multiple_of(100)
}

fn name(index: usize, length_max: usize) -> String {
    text(index, if is_longest(index) { length_max } else { 36 })
}

fn samples(count: usize) -> [usize; 3] {
    [0, count / 2, count - 1]
}

/// Creates the items `0..count`. In the full form, one more must be refused. `create` returns each item's error code.
fn fill(form: Form, count: usize, mut create: impl FnMut(Range<usize>) -> Vec<i16>) {
    for first in (0..count).step_by(ITEMS_PER_REQUEST) {
        let indexes = first..count.min(first + ITEMS_PER_REQUEST);
        assert_eq!(create(indexes.clone()), vec![0; indexes.len()], "{indexes:?}");
    }
    if form == Form::Full {
        assert_eq!(create(count..count + 1), [POLICY_VIOLATION]);
    }
}

fn acl(index: usize) -> AclCreation {
    let principal = format!("User:{}", text(3 * index + 1, ACL_TEXT_LENGTH_MAX - "User:".len()));
    AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(string(&text(3 * index, ACL_TEXT_LENGTH_MAX)))
        .with_resource_pattern_type(3)
        .with_principal(string(&principal))
        .with_host(string(&text(3 * index + 2, ACL_TEXT_LENGTH_MAX)))
        .with_operation(3)
        .with_permission_type(3)
}

fn create_acls(client: &mut Client, indexes: Range<usize>) -> Vec<i16> {
    let request = CreateAclsRequest::default().with_creations(indexes.map(acl).collect());
    client.ask(3, &request).results.iter().map(|result| result.error_code).collect()
}

fn has_acl(node: &Node, index: usize) -> bool {
    let acl = acl(index);
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(acl.resource_type)
        .with_resource_name_filter(Some(acl.resource_name))
        .with_pattern_type_filter(acl.resource_pattern_type)
        .with_principal_filter(Some(acl.principal))
        .with_host_filter(Some(acl.host))
        .with_operation(acl.operation)
        .with_permission_type(acl.permission_type);
    let response = node.connect().ask(3, &request);
    assert_eq!(response.error_code, 0);
    !response.resources.is_empty()
}

pub(super) fn acls(node: &Node, form: Form) -> Check {
    let count = form.choose(500, ACLS_MAX);
    let mut client = node.connect();
    fill(form, count, |indexes| create_acls(&mut client, indexes));

    Box::new(move |node| assert_eq!(samples(count).map(|index| has_acl(node, index)), [true; 3]))
}

fn set_passwords(client: &mut Client, indexes: Range<usize>) -> Vec<i16> {
    let upsertion = |index| {
        ScramCredentialUpsertion::default()
            .with_name(string(&name(index, CREDENTIAL_TEXT_MAX_BYTES)))
            .with_mechanism(2)
            .with_iterations(4096)
            .with_salt(name(index, CREDENTIAL_TEXT_MAX_BYTES).into())
            .with_salted_password(text(index, 64).into())
    };
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(indexes.map(upsertion).collect());
    client.ask(0, &request).results.iter().map(|result| result.error_code).collect()
}

pub(super) fn users(node: &Node, form: Form) -> Check {
    let count = form.choose(600, CREDENTIALS_MAX);
    let mut client = node.connect();
    fill(form, count, |indexes| set_passwords(&mut client, indexes));

    Box::new(move |node| {
        let user = |index| UserName::default().with_name(string(&name(index, CREDENTIAL_TEXT_MAX_BYTES)));
        let request = DescribeUserScramCredentialsRequest::default().with_users(Some(samples(count).map(user).into()));
        let results = node.connect().ask(0, &request).results;
        assert_eq!(results.iter().map(|result| result.credential_infos.len()).collect::<Vec<_>>(), [1; 3]);
    })
}

pub(super) fn quotas(node: &Node, form: Form) -> Check {
    const PARTS: [&str; 2] = ["user", "client-id"];
    let entity_name = |index| Some(string(&name(index, QUOTA_NAME_MAX_BYTES)));

    let count = form.choose(250, QUOTA_ENTITIES_MAX);
    let mut client = node.connect();
    fill(form, count, |indexes| {
        let entry = |index| {
            let part = |kind| EntityData::default().with_entity_type(string(kind)).with_entity_name(entity_name(index));
            let rate = OpData::default().with_key(string("producer_byte_rate")).with_value(1024.0);
            EntryData::default().with_entity(PARTS.map(part).into()).with_ops(vec![rate])
        };
        let request = AlterClientQuotasRequest::default().with_entries(indexes.map(entry).collect());
        client.ask(1, &request).entries.iter().map(|entry| entry.error_code).collect()
    });

    Box::new(move |node| {
        for index in samples(count) {
            let part = |kind| ComponentData::default().with_entity_type(string(kind)).with_match(entity_name(index));
            let request = DescribeClientQuotasRequest::default().with_components(PARTS.map(part).into());
            assert_eq!(node.connect().ask(1, &request).entries.map(|entries| entries.len()), Some(1));
        }
    })
}

fn create_token(client: &mut Client, owner: usize, index: usize) -> i16 {
    // With their type, these names take nearly all of a token's 8 KiB.
    let renewer = |number| {
        let name = text(index * TOKEN_RENEWERS_MAX + number, 76);
        CreatableRenewers::default().with_principal_type(string("User")).with_principal_name(string(&name))
    };
    let renewers = if is_longest(index) { TOKEN_RENEWERS_MAX } else { 0 };
    let request = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some(string("User")))
        .with_owner_principal_name(Some(string(&format!("owner-{owner}"))))
        .with_renewers((0..renewers).map(renewer).collect());
    client.ask(3, &request).error_code
}

pub(super) fn tokens(node: &Node, form: Form) -> Check {
    let owners = DELEGATION_TOKENS_MAX / DELEGATION_TOKENS_PER_USER_MAX;
    let per_owner = form.choose(5, DELEGATION_TOKENS_PER_USER_MAX);

    // A request creates one token, so the owners share the writes.
    std::thread::scope(|scope| {
        for owner in 0..owners {
            scope.spawn(move || {
                let mut client = node.log_in();
                for number in 0..per_owner {
                    assert_eq!(create_token(&mut client, owner, number * owners + owner), 0);
                }
            });
        }
    });
    if form == Form::Full {
        assert_eq!(create_token(&mut node.log_in(), owners, 0), POLICY_VIOLATION);
    }

    Box::new(move |node| {
        for owner in samples(owners) {
            let owner = DescribeDelegationTokenOwner::default()
                .with_principal_type(string("User"))
                .with_principal_name(string(&format!("owner-{owner}")));
            let request = DescribeDelegationTokenRequest::default().with_owners(Some(vec![owner]));
            assert_eq!(node.log_in().ask(3, &request).tokens.len(), per_owner);
        }
    })
}

fn setting(node: &Node, resource_type: i8, resource: &str, key: &str) -> String {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(string(resource))
        .with_configuration_keys(Some(vec![string(key)]));
    let response = node.connect().ask(4, &DescribeConfigsRequest::default().with_resources(vec![resource]));
    assert_eq!(response.results[0].error_code, 0, "{:?}", response.results[0].error_message);
    response.results[0].configs[0].value.as_ref().unwrap().to_string()
}

/// The first topic has the most partitions that one request creates.
pub(super) fn topics(node: &Node, form: Form) -> Check {
    let count = form.choose(10, 500);
    let widest = form.choose(30, PARTITIONS_PER_REQUEST_MAX);
    let topic = |index| text(index, 249);
    let racks = |index| text(index, SETTING_VALUE_MAX_BYTES);

    let mut client = node.connect();
    for index in 0..count {
        let config = CreatableTopicConfig::default().with_name(string(RACKS)).with_value(Some(string(&racks(index))));
        let new = CreatableTopic::default()
            .with_name(topic_name(&topic(index)))
            .with_num_partitions(if index == 0 { widest as i32 } else { 1 })
            .with_replication_factor(1)
            .with_configs(vec![config]);
        let request = CreateTopicsRequest::default().with_topics(vec![new]).with_timeout_ms(60_000);
        let created = client.ask(7, &request).topics.remove(0);
        assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    }

    Box::new(move |node| {
        for index in samples(count) {
            assert!(setting(node, TOPIC, &topic(index), RACKS) == racks(index), "topic {index}");
        }
        let listed = node.connect().ask(12, &MetadataRequest::default().with_topics(None)).topics;
        let first = listed.iter().find(|listed| listed.name == Some(topic_name(&topic(0))));
        assert_eq!(first.map(|first| first.partitions.len()), Some(widest));
    })
}

fn group(index: usize) -> String {
    text(index, i16::MAX as usize)
}

fn alter_group(client: &mut Client, index: usize, operation: i8) -> i16 {
    let config = AlterableConfig::default()
        .with_name(string(SESSION_TIMEOUT))
        .with_config_operation(operation)
        .with_value(Some(string("50000")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP)
        .with_resource_name(string(&group(index)))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    client.ask(1, &request).responses[0].error_code
}

/// Groups' settings have no limit of their own, so they fill the metadata.
pub(super) fn settings(node: &Node, _: Form) -> Check {
    let mut client = node.connect();
    let mut count = 0;
    loop {
        match alter_group(&mut client, count, SET) {
            0 => count += 1,
            POLICY_VIOLATION => break,
            other => panic!("group {count}: error {other}"),
        }
        assert!(count < 100_000, "the metadata has no limit");
    }

    Box::new(move |node| {
        for index in samples(count) {
            assert_eq!(setting(node, GROUP, &group(index), SESSION_TIMEOUT), "50000");
        }
    })
}

/// Follows [`settings`].
pub(super) fn only_growth_is_refused(nodes: &[Node]) {
    const NEW: usize = 1_000_000;
    for (index, node) in nodes.iter().enumerate() {
        let mut client = node.connect();
        assert_eq!(alter_group(&mut client, NEW + index, SET), POLICY_VIOLATION);
        assert_eq!(set_passwords(&mut client, 0..1), [0]);

        assert_eq!(alter_group(&mut client, index, DELETE), 0);
        assert_eq!(alter_group(&mut client, NEW + index, SET), 0);
    }

    // There is room for the first half, so the results must tell which ACLs exist.
    let mut client = nodes[0].connect();
    for index in nodes.len()..nodes.len() + 12 {
        assert_eq!(alter_group(&mut client, index, DELETE), 0);
    }
    let codes = create_acls(&mut client, NEW..NEW + 200);
    assert_eq!(codes.last(), Some(&POLICY_VIOLATION));
    for place in samples(codes.len()) {
        assert_eq!(has_acl(&nodes[0], NEW + place), codes[place] == 0, "ACL {place}");
    }
}
