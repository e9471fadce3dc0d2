use std::collections::HashSet;

use kafka_protocol::protocol::{Encodable, HeaderVersion, StrBytes};

use super::*;
use crate::api::known_versions;
use crate::messages::api_versions_response::{ApiVersion, SupportedFeatureKey};
use crate::messages::produce_response::{NodeEndpoint, PartitionProduceResponse, TopicProduceResponse};
use crate::messages::*;

const THROTTLE_TIME_MS: i32 = 0x1234_5678;

/// Patching the time into an encoded response equals encoding the response with that time.
fn check<Response>(api: ApiKey, version: i16, without: &Response, with: &Response)
where
    Response: Encodable + HeaderVersion,
{
    let plain = encode_response(7, version, without).expect("a response");
    let expected = encode_response(7, version, with).expect("a response");
    let changed = set_throttle_time(api, version, &plain, THROTTLE_TIME_MS);
    assert_eq!(changed.is_some(), plain != expected, "{api:?} {version}");
    let body = expected.slice(if api.response_header_version(version) >= 1 { 9 } else { 8 }..);
    let is_readable = changed.is_some() && api != ApiKey::Produce;
    assert_eq!(throttle_time_ms(api, version, &body), is_readable.then_some(THROTTLE_TIME_MS), "{api:?} {version}");
    assert_eq!(changed.unwrap_or(plain), expected, "{api:?} {version}");
}

macro_rules! responses {
    ($seen:ident; with $($api:ident: $response:ident,)* ; without $($bare:ident,)*) => {
        $(
            $seen.insert(ApiKey::$api);
            let versions = known_versions(ApiKey::$api);
            for version in versions.min..=versions.max {
                let response = $response::default();
                check(ApiKey::$api, version, &response, &response.clone().with_throttle_time_ms(THROTTLE_TIME_MS));
            }
        )*
        $(
            $seen.insert(ApiKey::$bare);
            let versions = known_versions(ApiKey::$bare);
            for version in versions.min..=versions.max {
                let frame = Bytes::from_static(&[0; 64]);
                assert_eq!(set_throttle_time(ApiKey::$bare, version, &frame, 1), None, "{:?}", ApiKey::$bare);
            }
        )*
    };
}

#[test]
fn every_response_of_every_version_is_told_the_time() {
    let mut seen = HashSet::new();
    responses! { seen;
    with
        Produce: ProduceResponse,
        Fetch: FetchResponse,
        ListOffsets: ListOffsetsResponse,
        Metadata: MetadataResponse,
        OffsetCommit: OffsetCommitResponse,
        OffsetFetch: OffsetFetchResponse,
        FindCoordinator: FindCoordinatorResponse,
        JoinGroup: JoinGroupResponse,
        Heartbeat: HeartbeatResponse,
        LeaveGroup: LeaveGroupResponse,
        SyncGroup: SyncGroupResponse,
        DescribeGroups: DescribeGroupsResponse,
        ListGroups: ListGroupsResponse,
        ApiVersions: ApiVersionsResponse,
        CreateTopics: CreateTopicsResponse,
        DeleteTopics: DeleteTopicsResponse,
        DeleteRecords: DeleteRecordsResponse,
        InitProducerId: InitProducerIdResponse,
        OffsetForLeaderEpoch: OffsetForLeaderEpochResponse,
        AddPartitionsToTxn: AddPartitionsToTxnResponse,
        AddOffsetsToTxn: AddOffsetsToTxnResponse,
        EndTxn: EndTxnResponse,
        TxnOffsetCommit: TxnOffsetCommitResponse,
        DescribeAcls: DescribeAclsResponse,
        CreateAcls: CreateAclsResponse,
        DeleteAcls: DeleteAclsResponse,
        DescribeConfigs: DescribeConfigsResponse,
        AlterConfigs: AlterConfigsResponse,
        AlterReplicaLogDirs: AlterReplicaLogDirsResponse,
        DescribeLogDirs: DescribeLogDirsResponse,
        CreatePartitions: CreatePartitionsResponse,
        CreateDelegationToken: CreateDelegationTokenResponse,
        RenewDelegationToken: RenewDelegationTokenResponse,
        ExpireDelegationToken: ExpireDelegationTokenResponse,
        DescribeDelegationToken: DescribeDelegationTokenResponse,
        DeleteGroups: DeleteGroupsResponse,
        ElectLeaders: ElectLeadersResponse,
        IncrementalAlterConfigs: IncrementalAlterConfigsResponse,
        AlterPartitionReassignments: AlterPartitionReassignmentsResponse,
        ListPartitionReassignments: ListPartitionReassignmentsResponse,
        OffsetDelete: OffsetDeleteResponse,
        DescribeClientQuotas: DescribeClientQuotasResponse,
        AlterClientQuotas: AlterClientQuotasResponse,
        DescribeUserScramCredentials: DescribeUserScramCredentialsResponse,
        AlterUserScramCredentials: AlterUserScramCredentialsResponse,
        AlterPartition: AlterPartitionResponse,
        UpdateFeatures: UpdateFeaturesResponse,
        FetchSnapshot: FetchSnapshotResponse,
        DescribeCluster: DescribeClusterResponse,
        DescribeProducers: DescribeProducersResponse,
        BrokerRegistration: BrokerRegistrationResponse,
        BrokerHeartbeat: BrokerHeartbeatResponse,
        UnregisterBroker: UnregisterBrokerResponse,
        DescribeTransactions: DescribeTransactionsResponse,
        ListTransactions: ListTransactionsResponse,
        AllocateProducerIds: AllocateProducerIdsResponse,
        ConsumerGroupHeartbeat: ConsumerGroupHeartbeatResponse,
        ConsumerGroupDescribe: ConsumerGroupDescribeResponse,
        ControllerRegistration: ControllerRegistrationResponse,
        GetTelemetrySubscriptions: GetTelemetrySubscriptionsResponse,
        PushTelemetry: PushTelemetryResponse,
        AssignReplicasToDirs: AssignReplicasToDirsResponse,
        ListConfigResources: ListConfigResourcesResponse,
        DescribeTopicPartitions: DescribeTopicPartitionsResponse,
        ShareGroupHeartbeat: ShareGroupHeartbeatResponse,
        ShareGroupDescribe: ShareGroupDescribeResponse,
        ShareFetch: ShareFetchResponse,
        ShareAcknowledge: ShareAcknowledgeResponse,
        AddRaftVoter: AddRaftVoterResponse,
        RemoveRaftVoter: RemoveRaftVoterResponse,
        UpdateRaftVoter: UpdateRaftVoterResponse,
        StreamsGroupHeartbeat: StreamsGroupHeartbeatResponse,
        StreamsGroupDescribe: StreamsGroupDescribeResponse,
        DescribeShareGroupOffsets: DescribeShareGroupOffsetsResponse,
        AlterShareGroupOffsets: AlterShareGroupOffsetsResponse,
        DeleteShareGroupOffsets: DeleteShareGroupOffsetsResponse,
        StreamsGroupTopologyDescriptionUpdate: StreamsGroupTopologyDescriptionUpdateResponse,
        UnregisterController: UnregisterControllerResponse,
    ; without
        SaslHandshake,
        WriteTxnMarkers,
        SaslAuthenticate,
        Vote,
        BeginQuorumEpoch,
        EndQuorumEpoch,
        DescribeQuorum,
        Envelope,
        InitializeShareGroupState,
        ReadShareGroupState,
        WriteShareGroupState,
        DeleteShareGroupState,
        ReadShareGroupStateSummary,
    }
    let missing: Vec<_> = ApiKey::iter().filter(|api| !seen.contains(api)).collect();
    assert_eq!(missing, [], "APIs that nobody looked at");
}

#[test]
fn what_lies_around_the_time_stays() {
    let partition = PartitionProduceResponse::default().with_index(3).with_base_offset(9);
    let topic = TopicProduceResponse::default().with_partition_responses(vec![partition]);
    let endpoint = NodeEndpoint::default().with_host(StrBytes::from_static_str("host")).with_port(9092);
    let versions = known_versions(ApiKey::Produce);
    for version in versions.min..=versions.max {
        let mut response = ProduceResponse::default().with_responses(vec![topic.clone()]);
        if version >= 10 {
            response.node_endpoints = vec![endpoint.clone()];
        }
        let with = response.clone().with_throttle_time_ms(THROTTLE_TIME_MS);
        check(ApiKey::Produce, version, &response, &with);
    }

    let api = ApiVersion::default().with_api_key(3).with_max_version(13);
    let feature = SupportedFeatureKey::default().with_name(StrBytes::from_static_str("group.version"));
    for (version, count) in [(0, 3), (1, 3), (2, 200), (3, 3), (3, 200), (4, 127), (4, 126)] {
        let mut response = ApiVersionsResponse::default().with_api_keys(vec![api.clone(); count]);
        if version >= 3 {
            response.supported_features = vec![feature.clone()];
        }
        let with = response.clone().with_throttle_time_ms(THROTTLE_TIME_MS);
        check(ApiKey::ApiVersions, version, &response, &with);
    }
}

#[test]
fn a_frame_that_is_no_response_is_left_alone() {
    for length in 0..12 {
        let frame = Bytes::from(vec![0xff; length]);
        for api in [ApiKey::Produce, ApiKey::ApiVersions, ApiKey::Metadata, ApiKey::DescribeDelegationToken] {
            assert_eq!(set_throttle_time(api, 3, &frame, 1), None, "{api:?} of {length} bytes");
        }
    }
}
