//! FindCoordinator
//!
//! Behaviour: the coordinator of a group, transactional id or share-partition is the leader of its partition of
//! `__consumer_offsets`, `__transaction_state` or `__share_group_state`. The first request creates the topic.
//!
//! Version notes:
//! - v4 several keys at once (KIP-699)
//! - v6 share groups (KIP-932)

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::transaction::STATE_TOPIC;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::find_coordinator_response::Coordinator;
use thalweg_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::coordination::locate;
use crate::creation;
use crate::handlers::topics::BrokerAddress;
use crate::handlers::{stepwise, topics};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 6 };

/// Types of keys.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

const KNOWS_SHARE_FROM: i16 = 6;

/// Length of a topic id in Kafka's Base64 form.
const TOPIC_ID_LENGTH: usize = 22;

pub(crate) async fn handle(context: Context, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let keys = if context.version >= 4 { request.coordinator_keys } else { vec![request.key] };
    let checked = stepwise::map(&keys, |key| check(&context, request.key_type, key)).await;
    let refused = match request.key_type {
        // An unauthorized request must not create the topic.
        _ if checked.iter().all(Result::is_err) => None,
        GROUP => creation::ensure_internal(&context.core, OFFSETS_TOPIC).await.err(),
        TRANSACTION => creation::ensure_internal(&context.core, STATE_TOPIC).await.err(),
        // Each key names a group, a topic's id and a partition.
        SHARE if stepwise::map(&keys, |key| is_share_key(key)).await.contains(&false) => {
            Some(ErrorCode::InvalidRequest)
        }
        SHARE => creation::ensure_internal(&context.core, thalweg_coordinator::share::STATE_TOPIC).await.err(),
        _ => Some(ErrorCode::InvalidRequest),
    };
    let topic = match request.key_type {
        TRANSACTION => STATE_TOPIC,
        SHARE => thalweg_coordinator::share::STATE_TOPIC,
        _ => OFFSETS_TOPIC,
    };
    let keys = keys.into_iter().zip(checked);
    let brokers: Vec<BrokerAddress> = topics::endpoints(&context).collect();
    let found = |(key, checked): (StrBytes, Result<(), ErrorCode>)| {
        let refused = checked.err().or(refused);
        find(&context, &brokers, topic, key, refused)
    };
    let coordinators = stepwise::map(keys, found).await;
    if context.version >= 4 {
        return FindCoordinatorResponse::default().with_coordinators(coordinators);
    }
    let Some(only) = coordinators.into_iter().next() else { return FindCoordinatorResponse::default() };
    FindCoordinatorResponse::default()
        .with_error_code(only.error_code)
        .with_error_message(only.error_message)
        .with_node_id(only.node_id)
        .with_host(only.host)
        .with_port(only.port)
}

/// Authorizes a key. Share keys need v6 and CLUSTER_ACTION, because only brokers look them up.
fn check(context: &Context, key_type: i8, key: &str) -> Result<(), ErrorCode> {
    match key_type {
        GROUP => context.check_group(Operation::Describe, key),
        TRANSACTION => context.check_transactional_id(Operation::Describe, key),
        SHARE if context.version < KNOWS_SHARE_FROM => Err(ErrorCode::InvalidRequest),
        SHARE => context.check_cluster(Operation::ClusterAction),
        _ => Ok(()),
    }
}

/// Kafka's `SharePartitionKey.validate`: a group's id may itself have colons.
fn is_share_key(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    let partition = parts.next().is_some_and(|index| index.parse::<i32>().is_ok_and(|index| index >= 0));
    let topic = parts.next().is_some_and(|id| {
        id.len() == TOPIC_ID_LENGTH
            && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    });
    partition && topic && parts.next().is_some_and(|group| !group.trim().is_empty())
}

fn find(
    context: &Context,
    brokers: &[BrokerAddress],
    topic: &str,
    key: StrBytes,
    refused: Option<ErrorCode>,
) -> Coordinator {
    let leader = locate::leader_for(&context.core, topic, &key);
    let endpoint = leader.and_then(|node| brokers.iter().find(|broker| broker.node == node.0));
    match (refused, endpoint) {
        (None, Some(broker)) => Coordinator::default()
            .with_key(key)
            .with_node_id(BrokerId(broker.node))
            .with_host(broker.host.clone())
            .with_port(broker.port),
        (code, _) => Coordinator::default()
            .with_key(key)
            .with_node_id(BrokerId(-1))
            .with_port(-1)
            .with_error_code(code.unwrap_or(ErrorCode::CoordinatorNotAvailable).code()),
    }
}
