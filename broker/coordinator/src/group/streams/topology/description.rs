//! StreamsGroupTopologyDescriptionUpdate (KIP-1331): a member uploads a processor-level description of its topology for
//! display. Kafka passes it to a plugin. Thalweg stores and deletes it with the group's topology.

use bytes::Bytes;
use thalweg_protocol::messages::streams_group_topology_description_update_request::{
    TopologyDescription, TopologyDescriptionGlobalStore, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};
use thalweg_protocol::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
    streams_group_describe_response as told,
};
use thalweg_protocol::{Decodable as _, Encodable as _};

use super::Topology;
use crate::group::ErrorCode;
use crate::group::caller::Caller;
use crate::group::consumer::Refusal;
use crate::group::effect::{Effect, replies};
use crate::group::limits::TOPOLOGY_DESCRIPTION_SIZE_MAX_BYTES;
use crate::group::shard::GroupShard;
use crate::group::streams::group::StreamsGroup;
use crate::group::streams::record::StreamsRecord;
use crate::{MonotonicMs, Now};

/// Kafka's `TopologyDescriptionNode` types.
const SOURCE: i8 = 1;
const PROCESSOR: i8 = 2;
const SINK: i8 = 3;

/// The initial backoff between requests for the description. It doubles each time, as in Kafka.
const ASKED_AGAIN_MS: i64 = 30_000;
const ASKED_AGAIN_MS_MAX: i64 = 3_600_000;

/// The backoff of an outstanding request for the description.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Asked {
    again_at: MonotonicMs,
    delay_ms: i64,
}

impl Asked {
    /// The description was rejected permanently, so it is not requested again.
    const IN_VAIN: Self = Self { again_at: MonotonicMs(i64::MAX), delay_ms: ASKED_AGAIN_MS_MAX };
}

impl StreamsGroup {
    /// Whether this response should request the description. Only one member is asked at a time.
    pub(crate) fn ask_for_description(&mut self, now: MonotonicMs) -> bool {
        let known = self.topology.as_ref().is_none_or(|topology| topology.description.is_some());
        if known || self.soft.asked.is_some_and(|asked| now < asked.again_at) {
            return false;
        }
        let delay_ms = self.soft.asked.map_or(ASKED_AGAIN_MS, |asked| (2 * asked.delay_ms).min(ASKED_AGAIN_MS_MAX));
        self.soft.asked = Some(Asked { again_at: now.plus(delay_ms), delay_ms });
        true
    }
}

impl GroupShard {
    /// Stores a topology description. Responds once it is durable.
    pub fn streams_description(
        &mut self,
        request: StreamsGroupTopologyDescriptionUpdateRequest,
        caller: &Caller<replies::StreamsDescription>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        let group = request.group_id.clone();
        if let Err(refusal) = self.try_streams_description(request, caller) {
            let response = StreamsGroupTopologyDescriptionUpdateResponse::default()
                .with_error_code(refusal.code.code())
                .with_error_message(Some(refusal.message()));
            self.cx.reply(caller.token, response);
        }
        self.take_stock(&group);
        self.finish()
    }

    fn try_streams_description(
        &mut self,
        request: StreamsGroupTopologyDescriptionUpdateRequest,
        caller: &Caller<replies::StreamsDescription>,
    ) -> Result<(), Refusal> {
        for (text, message) in
            [(&request.member_id, "MemberId can't be empty."), (&request.group_id.0, "GroupId can't be empty.")]
        {
            if text.trim().is_empty() {
                return Err(Refusal::invalid(message));
            }
        }
        self.check_serving()?;
        let id = request.group_id.0.clone();
        let mut opened = self.open_streams_group(&id, false)?;
        let group = &mut opened.draft.group;
        group.member(&request.member_id).ok_or_else(|| Refusal::unknown_member(&request.member_id, &id))?;
        let topology = group.topology.as_deref().filter(|topology| topology.epoch == request.topology_epoch);
        let Some(topology) = topology.cloned() else {
            let (sent, known) = (request.topology_epoch, group.topology.as_ref().map_or(-1, |topology| topology.epoch));
            let message = format!("Topology epoch {sent} does not match the group's current topology epoch {known}.");
            return Err(Refusal::invalid(&message));
        };
        check(&request.topology_description)?;
        let description = encode(request.topology_description)?;
        if description.len() > TOPOLOGY_DESCRIPTION_SIZE_MAX_BYTES {
            let size = description.len();
            let message = format!(
                "The topology description has {size} bytes. The limit is {TOPOLOGY_DESCRIPTION_SIZE_MAX_BYTES}."
            );
            group.soft.asked = Some(Asked::IN_VAIN);
            self.commit_streams(&id, opened, None);
            return Err(Refusal::new(ErrorCode::StreamsTopologyDescriptionUpdateFailed, message));
        }
        let known_bytes = topology.description.as_ref().map_or(0, Bytes::len);
        self.check_memory(&id, description.len().saturating_sub(known_bytes)).map_err(|code| {
            Refusal::new(ErrorCode::StreamsTopologyDescriptionUpdateFailed, &*Refusal::no_memory(code).message())
        })?;
        if topology.description.as_ref() != Some(&description) {
            let topology = Topology { description: Some(description), ..topology };
            opened.draft.write(StreamsRecord::Topology(Some(topology.into())));
        }
        opened.draft.group.soft.asked = None;
        let response = StreamsGroupTopologyDescriptionUpdateResponse::default();
        self.commit_streams(&id, opened, Some(caller.token.with(response)));
        Ok(())
    }
}

/// Rejects descriptions that Kafka's classes cannot represent.
fn check(description: &TopologyDescription) -> Result<(), Refusal> {
    let stores = description.global_stores.iter().flat_map(|store| [&store.source, &store.processor]);
    let mut nodes = description.subtopologies.iter().flat_map(|part| &part.nodes).chain(stores);
    if let Some(node) = nodes.find(|node| !(SOURCE..=SINK).contains(&node.node_type)) {
        return Err(Refusal::invalid(&format!("Unknown topology node type: {}", node.node_type)));
    }
    let mut stores = description.global_stores.iter();
    if stores.any(|store| (store.source.node_type, store.processor.node_type) != (SOURCE, PROCESSOR)) {
        return Err(Refusal::invalid("Global store must be composed of a source and a processor node."));
    }
    Ok(())
}

/// The stored form is a version 0 request with only the description set.
fn encode(description: TopologyDescription) -> Result<Bytes, Refusal> {
    let mut bytes = Vec::new();
    let kept = StreamsGroupTopologyDescriptionUpdateRequest::default().with_topology_description(description);
    kept.encode(&mut bytes, 0).map_err(|_| ErrorCode::InvalidRequest)?;
    Ok(bytes.into())
}

/// Converts a stored description for StreamsGroupDescribe. `None` if a newer version wrote an unknown format.
pub(crate) fn told(mut kept: Bytes) -> Option<told::TopologyDescription> {
    let kept = StreamsGroupTopologyDescriptionUpdateRequest::decode(&mut kept, 0).ok()?.topology_description;
    let part = |part: TopologyDescriptionSubtopology| {
        told::TopologyDescriptionSubtopology::default()
            .with_subtopology_id(part.subtopology_id)
            .with_nodes(part.nodes.into_iter().map(told_node).collect())
    };
    let store = |store: TopologyDescriptionGlobalStore| {
        told::TopologyDescriptionGlobalStore::default()
            .with_source(told_node(store.source))
            .with_processor(told_node(store.processor))
    };
    let told = told::TopologyDescription::default()
        .with_subtopologies(kept.subtopologies.into_iter().map(part).collect())
        .with_global_stores(kept.global_stores.into_iter().map(store).collect());
    Some(told)
}

/// Copies only the fields that apply to the node's type.
fn told_node(node: TopologyDescriptionNode) -> told::TopologyDescriptionNode {
    let told = told::TopologyDescriptionNode::default()
        .with_name(node.name)
        .with_node_type(node.node_type)
        .with_successors(node.successors);
    match node.node_type {
        SOURCE => told.with_source_topics(node.source_topics),
        PROCESSOR => told.with_stores(node.stores),
        _ => told.with_sink_topic(node.sink_topic),
    }
}
