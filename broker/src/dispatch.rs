//! The one table of APIs: key, versions, handler. ApiVersions is derived from it and cannot lie.

use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_coordinator::own;
use thalweg_model::limits::{ELEMENT_SIZE_BYTES, IDLE_READ_BYTES, READ_BUFFER_BYTES};
use thalweg_protocol::header::{RequestHead, parse_head};
use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::{Encodable, EncodeError, HeaderVersion, StrBytes, VersionRange, admin};

use crate::cores::Core;
use crate::handlers;
use crate::net::{Client, RequestMemory};
use crate::quota::Meter;

/// What a request becomes.
pub enum Answer {
    /// The response, in pieces to be sent back to back.
    Send(Vec<Bytes>),
    /// Produce with acks=0 has no response.
    Nothing,
    /// The same as `Send`, and then the connection ends, with one line in the log.
    Last(Vec<Bytes>, String),
    /// This node does not serve clients yet; the connection ends, as if it had not been taken.
    NotYet,
    /// Nothing sensible can be said; the connection ends, with one line in the log.
    Close(String),
}

/// An answer on its way.
pub type Pending = LocalBoxFuture<'static, Answer>;

/// How far a request is, once it was started.
pub enum Starting {
    /// What it does comes before what later requests do.
    Ordered(Pending),
    /// That is so only when this is through: no later request of the connection may start before.
    Ordering(LocalBoxFuture<'static, Pending>),
}

/// A request that was started.
pub struct Started {
    pub starting: Starting,
    /// The connection's next request must not start before this one is answered (all but Produce).
    pub in_order: bool,
}

impl Started {
    /// Answered in its turn, without waiting for anything to happen.
    fn in_turn(answer: LocalBoxFuture<'static, Answer>) -> Self {
        Self { starting: Starting::Ordered(answer), in_order: true }
    }
}

/// Who asks, and how.
#[derive(Clone)]
pub struct Context {
    pub core: Rc<Core>,
    pub client: Rc<Client>,
    pub version: i16,
    pub correlation_id: i32,
    pub client_id: Option<StrBytes>,
    /// Of a client that has quotas.
    pub meter: Option<Rc<Meter>>,
    /// What the request holds until it is answered.
    pub memory: Rc<RequestMemory>,
}

type Start = fn(Context, Bytes) -> Starting;

/// One API that this broker serves.
pub struct Api {
    pub key: ApiKey,
    pub versions: VersionRange,
    start: Start,
    in_order: bool,
}

/// An API whose handler is one async function from request to response.
macro_rules! api {
    ($key:ident, $min:literal..=$max:literal, $handle:path) => {
        Api {
            key: ApiKey::$key,
            versions: VersionRange { min: $min, max: $max },
            start: |context, body| Starting::Ordered(answer(context, body, $handle).boxed_local()),
            in_order: true,
        }
    };
}

/// An API whose handler lays out its own answer.
macro_rules! raw_api {
    ($key:ident, $min:literal..=$max:literal, $start:path) => {
        Api {
            key: ApiKey::$key,
            versions: VersionRange { min: $min, max: $max },
            start: |context, body| Starting::Ordered($start(context, body)),
            in_order: true,
        }
    };
}

/// Every API served, by key. The versions reach down to the oldest that Kafka 4 accepts (KIP-896).
pub static APIS: &[Api] = &[
    Api {
        key: ApiKey::Produce,
        versions: VersionRange { min: 3, max: 13 },
        start: handlers::produce::k00_produce::start,
        in_order: false,
    },
    raw_api!(Fetch, 4..=18, handlers::fetch::k01_fetch::start),
    api!(ListOffsets, 1..=11, handlers::fetch::k02_list_offsets::handle),
    api!(Metadata, 0..=13, handlers::topics::k03_metadata::handle),
    api!(OffsetCommit, 2..=10, handlers::groups::k08_offset_commit::handle),
    api!(OffsetFetch, 1..=10, handlers::groups::k09_offset_fetch::handle),
    api!(FindCoordinator, 0..=6, handlers::groups::k10_find_coordinator::handle),
    api!(JoinGroup, 0..=9, handlers::groups::k11_join_group::handle),
    api!(Heartbeat, 0..=4, handlers::groups::k12_heartbeat::handle),
    api!(LeaveGroup, 0..=5, handlers::groups::k13_leave_group::handle),
    api!(SyncGroup, 0..=5, handlers::groups::k14_sync_group::handle),
    api!(DescribeGroups, 0..=6, handlers::groups::k15_describe_groups::handle),
    api!(ListGroups, 0..=5, handlers::groups::k16_list_groups::handle),
    raw_api!(SaslHandshake, 0..=1, handlers::security::k17_sasl_handshake::start),
    raw_api!(ApiVersions, 0..=5, handlers::clients::k18_api_versions::start),
    api!(CreateTopics, 2..=7, handlers::topics::k19_create_topics::handle),
    api!(DeleteTopics, 1..=6, handlers::topics::k20_delete_topics::handle),
    api!(DeleteRecords, 0..=2, handlers::topics::k21_delete_records::handle),
    api!(InitProducerId, 0..=5, handlers::transactions::k22_init_producer_id::handle),
    api!(OffsetForLeaderEpoch, 2..=4, handlers::fetch::k23_offset_for_leader_epoch::handle),
    api!(AddPartitionsToTxn, 0..=5, handlers::transactions::k24_add_partitions_to_txn::handle),
    api!(AddOffsetsToTxn, 0..=4, handlers::transactions::k25_add_offsets_to_txn::handle),
    api!(EndTxn, 0..=5, handlers::transactions::k26_end_txn::handle),
    api!(WriteTxnMarkers, 1..=2, handlers::transactions::k27_write_txn_markers::handle),
    api!(TxnOffsetCommit, 0..=6, handlers::transactions::k28_txn_offset_commit::handle),
    api!(DescribeAcls, 1..=3, handlers::security::k29_describe_acls::handle),
    api!(CreateAcls, 1..=3, handlers::security::k30_create_acls::handle),
    api!(DeleteAcls, 1..=3, handlers::security::k31_delete_acls::handle),
    api!(DescribeConfigs, 1..=4, handlers::configs::k32_describe_configs::handle),
    api!(AlterConfigs, 0..=2, handlers::configs::k33_alter_configs::handle),
    api!(AlterReplicaLogDirs, 1..=2, handlers::cluster::k34_alter_replica_log_dirs::handle),
    api!(DescribeLogDirs, 1..=5, handlers::cluster::k35_describe_log_dirs::handle),
    raw_api!(SaslAuthenticate, 0..=2, handlers::security::k36_sasl_authenticate::start),
    api!(CreatePartitions, 0..=3, handlers::topics::k37_create_partitions::handle),
    api!(CreateDelegationToken, 1..=3, handlers::security::k38_create_delegation_token::handle),
    api!(RenewDelegationToken, 1..=2, handlers::security::k39_renew_delegation_token::handle),
    api!(ExpireDelegationToken, 1..=2, handlers::security::k40_expire_delegation_token::handle),
    api!(DescribeDelegationToken, 1..=3, handlers::security::k41_describe_delegation_token::handle),
    api!(DeleteGroups, 0..=3, handlers::groups::k42_delete_groups::handle),
    api!(ElectLeaders, 0..=2, handlers::cluster::k43_elect_leaders::handle),
    api!(IncrementalAlterConfigs, 0..=1, handlers::configs::k44_incremental_alter_configs::handle),
    api!(AlterPartitionReassignments, 0..=1, handlers::cluster::k45_alter_partition_reassignments::handle),
    api!(ListPartitionReassignments, 0..=0, handlers::cluster::k46_list_partition_reassignments::handle),
    api!(OffsetDelete, 0..=0, handlers::groups::k47_offset_delete::handle),
    api!(DescribeClientQuotas, 0..=1, handlers::clients::k48_describe_client_quotas::handle),
    api!(AlterClientQuotas, 0..=1, handlers::clients::k49_alter_client_quotas::handle),
    api!(DescribeUserScramCredentials, 0..=0, handlers::security::k50_describe_user_scram_credentials::handle),
    api!(AlterUserScramCredentials, 0..=0, handlers::security::k51_alter_user_scram_credentials::handle),
    api!(DescribeQuorum, 0..=2, handlers::cluster::k55_describe_quorum::handle),
    api!(UpdateFeatures, 0..=2, handlers::cluster::k57_update_features::handle),
    api!(DescribeCluster, 0..=2, handlers::cluster::k60_describe_cluster::handle),
    api!(DescribeProducers, 0..=0, handlers::transactions::k61_describe_producers::handle),
    api!(UnregisterBroker, 0..=0, handlers::cluster::k64_unregister_broker::handle),
    api!(DescribeTransactions, 0..=0, handlers::transactions::k65_describe_transactions::handle),
    api!(ListTransactions, 0..=2, handlers::transactions::k66_list_transactions::handle),
    api!(ConsumerGroupHeartbeat, 0..=1, handlers::groups::k68_consumer_group_heartbeat::handle),
    api!(ConsumerGroupDescribe, 0..=1, handlers::groups::k69_consumer_group_describe::handle),
    api!(GetTelemetrySubscriptions, 0..=0, handlers::clients::k71_get_telemetry_subscriptions::handle),
    api!(PushTelemetry, 0..=0, handlers::clients::k72_push_telemetry::handle),
    api!(ListConfigResources, 0..=1, handlers::configs::k74_list_config_resources::handle),
    api!(DescribeTopicPartitions, 0..=0, handlers::topics::k75_describe_topic_partitions::handle),
    api!(ShareGroupHeartbeat, 1..=1, handlers::share::k76_share_group_heartbeat::handle),
    api!(ShareGroupDescribe, 1..=1, handlers::share::k77_share_group_describe::handle),
    raw_api!(ShareFetch, 1..=2, handlers::share::k78_share_fetch::start),
    api!(ShareAcknowledge, 1..=2, handlers::share::k79_share_acknowledge::handle),
    api!(AddRaftVoter, 0..=1, handlers::cluster::k80_add_raft_voter::handle),
    api!(RemoveRaftVoter, 0..=0, handlers::cluster::k81_remove_raft_voter::handle),
    api!(InitializeShareGroupState, 0..=0, handlers::share::k83_initialize_share_group_state::handle),
    api!(ReadShareGroupState, 0..=0, handlers::share::k84_read_share_group_state::handle),
    api!(WriteShareGroupState, 0..=1, handlers::share::k85_write_share_group_state::handle),
    api!(DeleteShareGroupState, 0..=0, handlers::share::k86_delete_share_group_state::handle),
    api!(ReadShareGroupStateSummary, 0..=1, handlers::share::k87_read_share_group_state_summary::handle),
    api!(StreamsGroupHeartbeat, 0..=1, handlers::streams::k88_streams_group_heartbeat::handle),
    api!(StreamsGroupDescribe, 0..=1, handlers::streams::k89_streams_group_describe::handle),
    api!(DescribeShareGroupOffsets, 0..=1, handlers::share::k90_describe_share_group_offsets::handle),
    api!(AlterShareGroupOffsets, 0..=0, handlers::share::k91_alter_share_group_offsets::handle),
    api!(DeleteShareGroupOffsets, 0..=0, handlers::share::k92_delete_share_group_offsets::handle),
    api!(
        StreamsGroupTopologyDescriptionUpdate,
        0..=0,
        handlers::streams::k93_streams_group_topology_description_update::handle
    ),
    api!(UnregisterController, 0..=0, handlers::cluster::k94_unregister_controller::handle),
];

/// The API with this key, if it is served.
pub fn find(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key as i16 == key)
}

/// Starts one request: its header decides who handles it. An error ends the connection.
pub fn start(
    core: &Rc<Core>,
    client: &Rc<Client>,
    mut frame: Bytes,
    memory: Rc<RequestMemory>,
) -> Result<Started, String> {
    if client.sasl().is_some_and(|session| session.borrow().takes_bare_messages()) {
        let answer = handlers::security::sasl::take_bare(Rc::clone(core), Rc::clone(client), frame);
        return Ok(Started::in_turn(answer));
    }
    let size_bytes = frame.len();
    let head = parse_head(&mut frame).map_err(|error| format!("unreadable request header: {error}"))?;
    let RequestHead { api_key, api_version, correlation_id, client_id } = head;
    // While the request waits, a name must not hold the whole of it.
    let client_id = if size_bytes > IDLE_READ_BYTES { client_id.as_deref().map(own) } else { client_id };
    if let Some(session) = client.sasl() {
        session.borrow_mut().admit(api_key, Instant::now())?;
    }
    if !core.answers(api_key) {
        return Ok(Started::in_turn(std::future::ready(Answer::NotYet).boxed_local()));
    }
    let mut context = Context {
        core: Rc::clone(core),
        client: Rc::clone(client),
        version: api_version,
        correlation_id,
        client_id,
        meter: None,
        memory,
    };
    if (api_key, api_version) == (admin::API_KEY, admin::VERSION) {
        core.shared.metrics.requests.add(1);
        let answer = handlers::cluster::admin::answer(context, frame).boxed_local();
        return Ok(Started::in_turn(answer));
    }
    let api =
        find(api_key).ok_or_else(|| format!("request with API key {api_key}, which this broker does not serve"))?;
    core.shared.metrics.requests.add(1);
    if !(api.versions.min..=api.versions.max).contains(&api_version) {
        // KIP-511: a client that asks for our versions in one we do not know is told in v0 which we do.
        if api.key == ApiKey::ApiVersions {
            let answer = handlers::clients::k18_api_versions::unsupported(context).boxed_local();
            return Ok(Started::in_turn(answer));
        }
        let (key, range) = (api.key, api.versions);
        return Err(format!("{key:?} request of version {api_version}; served are {}..={}", range.min, range.max));
    }
    if core.quotas.in_use() {
        context.meter = Meter::start(&context, api.key, size_bytes);
    }
    let meter = context.meter.clone();
    let starting = (api.start)(context, frame);
    let starting = match meter {
        Some(meter) => meter.follow(starting),
        None => starting,
    };
    Ok(Started { starting, in_order: api.in_order })
}

/// Decodes, handles, encodes.
async fn answer<Request, Response, Handle, Running>(context: Context, mut body: Bytes, handle: Handle) -> Answer
where
    Request: thalweg_protocol::Request,
    Response: Encodable + HeaderVersion,
    Handle: FnOnce(Context, Request) -> Running,
    Running: Future<Output = Response>,
{
    if body.len() > READ_BUFFER_BYTES {
        let elements = thalweg_protocol::request::count_elements(Request::KEY, context.version, &body);
        context.memory.make_room(&context.core.decoded_memory, elements * ELEMENT_SIZE_BYTES).await;
    }
    let request = match decode(&context, &mut body) {
        Ok(request) => request,
        Err(close) => return close,
    };
    let (version, correlation_id) = (context.version, context.correlation_id);
    let response = handle(context, request).await;
    encode(correlation_id, version, &response)
}

/// Decodes a body, or says why the connection ends.
pub fn decode<Request: thalweg_protocol::Request>(context: &Context, body: &mut Bytes) -> Result<Request, Answer> {
    thalweg_protocol::request::decode_request(body, context.version).map_err(|error| {
        let name = std::any::type_name::<Request>().rsplit("::").next().unwrap_or_default();
        Answer::Close(format!("unreadable {name} of version {}: {error}", context.version))
    })
}

/// Encodes a response in full.
pub fn encode<Response: Encodable + HeaderVersion>(correlation_id: i32, version: i16, response: &Response) -> Answer {
    answer_with::<Response>(version, thalweg_protocol::encode_response(correlation_id, version, response))
}

/// The same for a response that is small and often given.
pub fn encode_small<Response: Encodable + HeaderVersion>(
    correlation_id: i32,
    version: i16,
    response: &Response,
) -> Answer {
    answer_with::<Response>(version, thalweg_protocol::encode_small_response(correlation_id, version, response))
}

fn answer_with<Response>(version: i16, encoded: Result<Bytes, EncodeError>) -> Answer {
    match encoded {
        Ok(bytes) => Answer::Send(vec![bytes]),
        Err(error) => {
            let name = std::any::type_name::<Response>().rsplit("::").next().unwrap_or_default();
            Answer::Close(format!("a {name} of version {version} could not be encoded: {error}"))
        }
    }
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
        let table = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/kafka/apis.tsv"));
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
