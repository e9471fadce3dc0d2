//! Request dispatch. One table lists each API's key, versions and handler, and ApiVersions is derived from it.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_coordinator::own;
use thalweg_messages::admin;
use thalweg_model::limits::IDLE_READ_BYTES;
use thalweg_protocol::header::{RequestHead, parse_head};
use thalweg_protocol::messages::{self, ApiKey};
use thalweg_protocol::{Encodable, ErrorCode, ErrorCodes, HeaderVersion, Request, VersionRange};
use thalweg_reactor::{Class, run_in};

use crate::clients::Client;
use crate::cores::{Core, review_logins};
use crate::handlers;
use crate::request::{Answer, Context, Meter, RequestMemory, Starting};
use crate::timeline::{Head, Timeline};

pub struct Started {
    pub starting: Starting,
    /// The connection's next request must wait for this one's response. True for all APIs except Produce.
    pub in_order: bool,
}

impl Started {
    /// A request that is ordered at once and holds back the next request until its response is ready.
    fn in_turn(answer: LocalBoxFuture<'static, Answer>) -> Self {
        Self { starting: Starting::Ordered(answer), in_order: true }
    }
}

type Start = fn(Context, Bytes) -> Starting;

/// One API that this broker serves.
pub struct Api {
    pub key: ApiKey,
    name: &'static str,
    pub versions: VersionRange,
    /// The API's outcome goes to the audit log.
    pub is_audited: bool,
    start: Start,
    in_order: bool,
}

/// The oldest unstable version of InitProducerId (KIP-939).
const TWO_PHASE_COMMIT_VERSION: i16 = 6;

impl Api {
    /// Runs at compile time, so a version added to the schema fails the build until the handler serves it.
    const fn new<R: Request>(key: ApiKey, name: &'static str, versions: VersionRange, start: Start) -> Self {
        let newest = if matches!(key, ApiKey::InitProducerId) { TWO_PHASE_COMMIT_VERSION - 1 } else { R::VERSIONS.max };
        assert!(R::KEY == key as i16, "the request type belongs to another API");
        assert!(
            versions.min >= R::VERSIONS.min && versions.max == newest,
            "the handler's VERSIONS differ from the schema"
        );
        Self { key, name, versions, is_audited: false, start, in_order: true }
    }
}

/// An API whose file has `VERSIONS`, and `handle`: an async function from request to response.
macro_rules! api {
    ($key:ident, $request:ident, $area:ident::$file:ident) => {
        api!($key, $request, $area::$file, |context, body| {
            Starting::Ordered(answer(context, body, handlers::$area::$file::handle).boxed_local())
        })
    };
    ($key:ident, $request:ident, $area:ident::$file:ident, $start:expr) => {
        Api::new::<messages::$request>(ApiKey::$key, stringify!($key), handlers::$area::$file::VERSIONS, $start)
    };
}

/// Like `api!`, for a request that changes nothing. Its handler runs again if its response needs a larger allowance.
macro_rules! reading_api {
    ($key:ident, $request:ident, $area:ident::$file:ident) => {
        api!($key, $request, $area::$file, |context, body| {
            Starting::Ordered(answer_reading(context, body, handlers::$area::$file::handle).boxed_local())
        })
    };
}

/// Like `api!`, for a request that implements `Audited`. Its outcome goes to the audit log.
macro_rules! audited_api {
    ($key:ident, $request:ident, $area:ident::$file:ident) => {
        Api {
            is_audited: true,
            ..api!($key, $request, $area::$file, |context, body| {
                let handler = handlers::$area::$file::handle;
                let audited = move |context, request| crate::handlers::audited::handle(context, request, handler);
                Starting::Ordered(answer(context, body, audited).boxed_local())
            })
        }
    };
}

/// An API with large responses, whose file has `answer` instead: an async function from request to [`Answer`].
macro_rules! large_api {
    ($key:ident, $request:ident, $area:ident::$file:ident) => {
        api!($key, $request, $area::$file, |context, body| {
            Starting::Ordered(answer_large(context, body, handlers::$area::$file::answer).boxed_local())
        })
    };
}

/// An API whose file has `start` instead, which encodes its own response.
macro_rules! raw_api {
    ($key:ident, $request:ident, $area:ident::$file:ident) => {
        api!($key, $request, $area::$file, |context, body| {
            Starting::Ordered(handlers::$area::$file::start(context, body))
        })
    };
}

/// All served APIs, by key. Each range starts at the oldest version that Kafka 4 accepts (KIP-896).
pub static APIS: &[Api] = &[
    Api {
        in_order: false,
        ..api!(Produce, ProduceRequest, produce::k00_produce, handlers::produce::k00_produce::start)
    },
    raw_api!(Fetch, FetchRequest, fetch::k01_fetch),
    api!(ListOffsets, ListOffsetsRequest, fetch::k02_list_offsets),
    large_api!(Metadata, MetadataRequest, topics::k03_metadata),
    audited_api!(OffsetCommit, OffsetCommitRequest, groups::k08_offset_commit),
    reading_api!(OffsetFetch, OffsetFetchRequest, groups::k09_offset_fetch),
    api!(FindCoordinator, FindCoordinatorRequest, groups::k10_find_coordinator),
    api!(JoinGroup, JoinGroupRequest, groups::k11_join_group),
    api!(Heartbeat, HeartbeatRequest, groups::k12_heartbeat),
    audited_api!(LeaveGroup, LeaveGroupRequest, groups::k13_leave_group),
    api!(SyncGroup, SyncGroupRequest, groups::k14_sync_group),
    reading_api!(DescribeGroups, DescribeGroupsRequest, groups::k15_describe_groups),
    reading_api!(ListGroups, ListGroupsRequest, groups::k16_list_groups),
    raw_api!(SaslHandshake, SaslHandshakeRequest, security::k17_sasl_handshake),
    api!(ApiVersions, ApiVersionsRequest, clients::k18_api_versions, start_api_versions),
    audited_api!(CreateTopics, CreateTopicsRequest, topics::k19_create_topics),
    audited_api!(DeleteTopics, DeleteTopicsRequest, topics::k20_delete_topics),
    audited_api!(DeleteRecords, DeleteRecordsRequest, topics::k21_delete_records),
    api!(InitProducerId, InitProducerIdRequest, transactions::k22_init_producer_id),
    api!(OffsetForLeaderEpoch, OffsetForLeaderEpochRequest, fetch::k23_offset_for_leader_epoch),
    api!(AddPartitionsToTxn, AddPartitionsToTxnRequest, transactions::k24_add_partitions_to_txn),
    api!(AddOffsetsToTxn, AddOffsetsToTxnRequest, transactions::k25_add_offsets_to_txn),
    api!(EndTxn, EndTxnRequest, transactions::k26_end_txn),
    audited_api!(WriteTxnMarkers, WriteTxnMarkersRequest, transactions::k27_write_txn_markers),
    api!(TxnOffsetCommit, TxnOffsetCommitRequest, transactions::k28_txn_offset_commit),
    reading_api!(DescribeAcls, DescribeAclsRequest, security::k29_describe_acls),
    audited_api!(CreateAcls, CreateAclsRequest, security::k30_create_acls),
    audited_api!(DeleteAcls, DeleteAclsRequest, security::k31_delete_acls),
    reading_api!(DescribeConfigs, DescribeConfigsRequest, configs::k32_describe_configs),
    audited_api!(AlterConfigs, AlterConfigsRequest, configs::k33_alter_configs),
    audited_api!(AlterReplicaLogDirs, AlterReplicaLogDirsRequest, cluster::k34_alter_replica_log_dirs),
    reading_api!(DescribeLogDirs, DescribeLogDirsRequest, cluster::k35_describe_log_dirs),
    raw_api!(SaslAuthenticate, SaslAuthenticateRequest, security::k36_sasl_authenticate),
    audited_api!(CreatePartitions, CreatePartitionsRequest, topics::k37_create_partitions),
    audited_api!(CreateDelegationToken, CreateDelegationTokenRequest, security::k38_create_delegation_token),
    api!(RenewDelegationToken, RenewDelegationTokenRequest, security::k39_renew_delegation_token),
    api!(ExpireDelegationToken, ExpireDelegationTokenRequest, security::k40_expire_delegation_token),
    reading_api!(DescribeDelegationToken, DescribeDelegationTokenRequest, security::k41_describe_delegation_token),
    audited_api!(DeleteGroups, DeleteGroupsRequest, groups::k42_delete_groups),
    audited_api!(ElectLeaders, ElectLeadersRequest, cluster::k43_elect_leaders),
    audited_api!(IncrementalAlterConfigs, IncrementalAlterConfigsRequest, configs::k44_incremental_alter_configs),
    audited_api!(
        AlterPartitionReassignments,
        AlterPartitionReassignmentsRequest,
        cluster::k45_alter_partition_reassignments
    ),
    reading_api!(
        ListPartitionReassignments,
        ListPartitionReassignmentsRequest,
        cluster::k46_list_partition_reassignments
    ),
    audited_api!(OffsetDelete, OffsetDeleteRequest, groups::k47_offset_delete),
    reading_api!(DescribeClientQuotas, DescribeClientQuotasRequest, clients::k48_describe_client_quotas),
    api!(AlterClientQuotas, AlterClientQuotasRequest, clients::k49_alter_client_quotas),
    reading_api!(
        DescribeUserScramCredentials,
        DescribeUserScramCredentialsRequest,
        security::k50_describe_user_scram_credentials
    ),
    audited_api!(
        AlterUserScramCredentials,
        AlterUserScramCredentialsRequest,
        security::k51_alter_user_scram_credentials
    ),
    reading_api!(DescribeQuorum, DescribeQuorumRequest, cluster::k55_describe_quorum),
    audited_api!(UpdateFeatures, UpdateFeaturesRequest, cluster::k57_update_features),
    api!(DescribeCluster, DescribeClusterRequest, cluster::k60_describe_cluster),
    reading_api!(DescribeProducers, DescribeProducersRequest, transactions::k61_describe_producers),
    audited_api!(UnregisterBroker, UnregisterBrokerRequest, cluster::k64_unregister_broker),
    reading_api!(DescribeTransactions, DescribeTransactionsRequest, transactions::k65_describe_transactions),
    reading_api!(ListTransactions, ListTransactionsRequest, transactions::k66_list_transactions),
    api!(ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest, groups::k68_consumer_group_heartbeat),
    reading_api!(ConsumerGroupDescribe, ConsumerGroupDescribeRequest, groups::k69_consumer_group_describe),
    api!(GetTelemetrySubscriptions, GetTelemetrySubscriptionsRequest, clients::k71_get_telemetry_subscriptions),
    api!(PushTelemetry, PushTelemetryRequest, clients::k72_push_telemetry),
    reading_api!(ListConfigResources, ListConfigResourcesRequest, configs::k74_list_config_resources),
    api!(DescribeTopicPartitions, DescribeTopicPartitionsRequest, topics::k75_describe_topic_partitions),
    api!(ShareGroupHeartbeat, ShareGroupHeartbeatRequest, share::k76_share_group_heartbeat),
    reading_api!(ShareGroupDescribe, ShareGroupDescribeRequest, share::k77_share_group_describe),
    raw_api!(ShareFetch, ShareFetchRequest, share::k78_share_fetch),
    api!(ShareAcknowledge, ShareAcknowledgeRequest, share::k79_share_acknowledge),
    audited_api!(AddRaftVoter, AddRaftVoterRequest, cluster::k80_add_raft_voter),
    audited_api!(RemoveRaftVoter, RemoveRaftVoterRequest, cluster::k81_remove_raft_voter),
    audited_api!(InitializeShareGroupState, InitializeShareGroupStateRequest, share::k83_initialize_share_group_state),
    reading_api!(ReadShareGroupState, ReadShareGroupStateRequest, share::k84_read_share_group_state),
    audited_api!(WriteShareGroupState, WriteShareGroupStateRequest, share::k85_write_share_group_state),
    audited_api!(DeleteShareGroupState, DeleteShareGroupStateRequest, share::k86_delete_share_group_state),
    api!(ReadShareGroupStateSummary, ReadShareGroupStateSummaryRequest, share::k87_read_share_group_state_summary),
    api!(StreamsGroupHeartbeat, StreamsGroupHeartbeatRequest, streams::k88_streams_group_heartbeat),
    reading_api!(StreamsGroupDescribe, StreamsGroupDescribeRequest, streams::k89_streams_group_describe),
    reading_api!(DescribeShareGroupOffsets, DescribeShareGroupOffsetsRequest, share::k90_describe_share_group_offsets),
    audited_api!(AlterShareGroupOffsets, AlterShareGroupOffsetsRequest, share::k91_alter_share_group_offsets),
    audited_api!(DeleteShareGroupOffsets, DeleteShareGroupOffsetsRequest, share::k92_delete_share_group_offsets),
    api!(
        StreamsGroupTopologyDescriptionUpdate,
        StreamsGroupTopologyDescriptionUpdateRequest,
        streams::k93_streams_group_topology_description_update
    ),
    audited_api!(UnregisterController, UnregisterControllerRequest, cluster::k94_unregister_controller),
];

fn start_api_versions(context: Context, body: Bytes) -> Starting {
    let served = APIS.iter().map(|api| (api.key, api.versions));
    Starting::Ordered(handlers::clients::k18_api_versions::start(context, body, served))
}

/// Whether a running producer or consumer waits for this API. The others run in [`Class::Background`].
const fn serves_records(key: ApiKey) -> bool {
    use ApiKey as K;

    let is_records = matches!(key, K::Produce | K::Fetch | K::ShareFetch | K::ShareAcknowledge | K::OffsetCommit);
    let is_transaction = matches!(key, K::AddPartitionsToTxn | K::AddOffsetsToTxn | K::TxnOffsetCommit | K::EndTxn);
    let is_heartbeat =
        matches!(key, K::Heartbeat | K::ConsumerGroupHeartbeat | K::ShareGroupHeartbeat | K::StreamsGroupHeartbeat);
    // A session's renewal holds up its connection.
    let is_login = matches!(key, K::ApiVersions | K::SaslHandshake | K::SaslAuthenticate);
    is_records || is_transaction || is_heartbeat || is_login
}

/// The API with this key, if it is served.
pub fn find(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key as i16 == key)
}

/// Parses a request's header and starts its handler. An error closes the connection.
pub fn start(
    core: &Core,
    client: &Rc<Client>,
    mut frame: Bytes,
    memory: Rc<RequestMemory>,
    timeline: Rc<Timeline>,
) -> Result<Started, String> {
    if client.sasl().is_some_and(|session| session.borrow().takes_bare_messages()) {
        let answer = handlers::security::sasl::take_bare(core.clone(), Rc::clone(client), frame);
        return Ok(Started::in_turn(answer));
    }
    let size_bytes = frame.len();
    let head = parse_head(&mut frame).map_err(|error| format!("unreadable request header: {error}"))?;
    let RequestHead { api_key, api_version, correlation_id, client_id } = head;
    // Copy the client id, so that it does not pin a large frame while the request waits.
    let client_id = if size_bytes > IDLE_READ_BYTES { client_id.as_deref().map(own) } else { client_id };
    if let Some(session) = client.sasl() {
        // The review of all logins can wait behind the creation of replicas.
        let version = core.view.image().version;
        if client.reviewed_version.replace(version) != version {
            review_logins(core, [client.as_ref()]);
        }
        session.borrow_mut().admit(api_key, Instant::now())?;
    }
    if !core.shared.ready.load(Ordering::Acquire) && !is_answered_early(api_key) {
        return Ok(Started::in_turn(std::future::ready(Answer::NotYet).boxed_local()));
    }
    client.attribute(client_id.as_deref(), |name| core.shared.metrics.clients.connect(name));
    let mut context = Context {
        core: core.clone(),
        client: Rc::clone(client),
        version: api_version,
        correlation_id,
        client_id,
        meter: None,
        memory,
        timeline,
    };
    if (api_key, api_version) == (admin::API_KEY, admin::VERSION) {
        core.shared.metrics.requests.add(1);
        let answer = handlers::cluster::admin::answer(context, frame).boxed_local();
        return Ok(Started::in_turn(answer));
    }
    let api =
        find(api_key).ok_or_else(|| format!("request with API key {api_key}, which this broker does not serve"))?;
    core.shared.metrics.requests.add(1);
    let client_id = context.client_id.clone();
    context.timeline.set_head(Head { api: api.key, version: api_version, correlation_id, client_id });
    if !(api.versions.min..=api.versions.max).contains(&api_version) {
        // KIP-511: an ApiVersions request of an unknown version gets a v0 response with the supported versions.
        if api.key == ApiKey::ApiVersions {
            let answer = handlers::clients::k18_api_versions::unsupported(context).boxed_local();
            return Ok(Started::in_turn(answer));
        }
        context.note_error(ErrorCode::UnsupportedVersion);
        let (key, range) = (api.key, api.versions);
        return Err(format!("{key:?} request of version {api_version}; supported: {}..={}", range.min, range.max));
    }
    if core.clients.quotas.in_use() && !context.client.is_service_itself() {
        context.meter = Meter::start(&context, api.key, size_bytes);
    }
    let meter = context.meter.clone();
    let starting = (api.start)(context, frame);
    let starting = match meter {
        Some(meter) => meter.follow(starting),
        None => starting,
    };
    let starting = match starting {
        Starting::Ordered(answer) if !serves_records(api.key) => {
            Starting::Ordered(run_in(Class::Background, api.name, answer).boxed_local())
        }
        starting => starting,
    };
    Ok(Started { starting, in_order: api.in_order })
}

/// Decodes the request, runs its handler and encodes the response.
async fn answer<R, Response, Handle, Running>(context: Context, body: Bytes, handle: Handle) -> Answer
where
    R: Request + Send + 'static,
    Response: Encodable + HeaderVersion + ErrorCodes + Send + 'static,
    Handle: FnOnce(Context, R) -> Running,
    Running: Future<Output = Response>,
{
    let request = match context.take_request(body).await {
        Ok(request) => request,
        Err(close) => return close,
    };
    let response = handle(copy_for_handler(&context), request).await;
    context.respond_paid(response).await
}

/// Like [`answer`]. The handler holds no response while it waits for a larger allowance.
async fn answer_reading<R, Response, Handle, Running>(context: Context, body: Bytes, handle: Handle) -> Answer
where
    R: Request + Send + 'static,
    Response: Encodable + HeaderVersion + ErrorCodes + Send + 'static,
    Handle: Fn(Context, R) -> Running,
    Running: Future<Output = Response>,
{
    loop {
        let request = match context.take_request(body.clone()).await {
            Ok(request) => request,
            Err(close) => return close,
        };
        let response = handle(copy_for_handler(&context), request).await;
        match context.next_allowance_bytes() {
            Some(allowance_bytes) => context.discard_for(Box::new(response), allowance_bytes).await,
            None => return context.respond_paid(response).await,
        }
    }
}

async fn answer_large<R: Request + Send + 'static>(
    context: Context,
    body: Bytes,
    answer: impl AsyncFn(&Context, R) -> Answer,
) -> Answer {
    match context.take_request(body).await {
        Ok(request) => answer(&context, request).await,
        Err(close) => close,
    }
}

/// Keeps the code of the clone out of each API's [`answer`].
#[inline(never)]
fn copy_for_handler(context: &Context) -> Context {
    context.clone()
}

/// Whether an API is served before the node is ready: only ApiVersions, SASL and the admin API are.
fn is_answered_early(api_key: i16) -> bool {
    let early = [ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate];
    api_key == admin::API_KEY || early.iter().any(|key| *key as i16 == api_key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_and_has_no_key_twice() {
        assert!(APIS.is_sorted_by(|a, b| (a.key as i16) < (b.key as i16)));
    }

    #[test]
    fn all_that_kafkas_brokers_serve_is_served() {
        let table = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/kafka/apis.tsv"));
        let ours = |api: &Api| {
            let VersionRange { min, max } = api.versions;
            format!("{}\t{:?}\t{min}\t{max}", api.key as i16, api.key)
        };
        let ours: Vec<String> = APIS.iter().map(ours).collect();
        let missing: Vec<&str> = table.lines().skip(1).filter(|row| !ours.iter().any(|api| api == row)).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }

    #[test]
    fn every_served_version_can_be_decoded() {
        for api in APIS {
            let known = thalweg_protocol::known_versions(api.key);
            assert!(known.min <= api.versions.min && api.versions.max <= known.max, "{:?}", api.key);
        }
    }
}
