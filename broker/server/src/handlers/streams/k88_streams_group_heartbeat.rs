//! StreamsGroupHeartbeat (KIP-1071)
//!
//! Behaviour: see `broker/coordinator/src/group/streams/heartbeat.rs`. The application's missing internal topics are
//! created before the response, which reports any failure. Returns UNSUPPORTED_VERSION while `streams.version` is 0.
//!
//! Version notes:
//! - v1 requests a topology description (KIP-1331) and reports missing client tags (KIP-1357)

use std::collections::BTreeSet;

use thalweg_coordinator::group::{MissingTopic, StatusCode, StreamsBeat};
use thalweg_model::internal_topics::is_internal;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::streams_group_heartbeat_request::Topology;
use thalweg_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use thalweg_protocol::{Quoted, StrBytes, VersionRange};

use crate::handlers::{groups, stepwise, streams};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatResponse {
    let failed = |code: ErrorCode| StreamsGroupHeartbeatResponse::default().with_error_code(code.code());
    let request = match groups::admit(&context, request).await {
        Ok(request) => request,
        Err(code) => return failed(code),
    };
    if let Err(code) = streams::check_enabled(&context.core) {
        return failed(code);
    }
    let (group, epoch) = (request.group_id.0.clone(), request.member_epoch);
    if let Err(code) = context.check_group(Operation::Read, &group) {
        return failed(code);
    }
    let checking = stepwise::apart(&context, move || (request.topology.as_ref().map(check_names), request));
    let (checked, request) = checking.await;
    if let Some(Err(refused)) = checked {
        return failed(refused.code).with_error_message(Some(StrBytes::from_string(refused.message)));
    }
    let topics = request.topology.iter().flat_map(names);
    let seen = groups::check_seen(&context, topics).await;
    if let Err(code) = seen {
        return failed(code);
    }
    let asked =
        groups::tell(&context, &group, move |shard, caller, now| shard.streams_heartbeat(&request, caller, now));
    match asked.await {
        Ok(mut beat) => {
            beat.response.error_code = groups::heartbeat_code(&context.core, epoch, beat.response.error_code);
            with_topics(&context, *beat).await
        }
        Err(code) => failed(code),
    }
}

/// All topics that an application names.
fn names(topology: &Topology) -> impl Iterator<Item = &str> {
    topology.subtopologies.iter().flat_map(|part| {
        let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
        named.chain(internal.map(|topic| &topic.name)).map(|name| name.0.as_str())
    })
}

/// Rejects a topology that uses Kafka's internal topics or invalid topic names.
fn check_names(topology: &Topology) -> Result<(), Refused> {
    let mut seen = BTreeSet::new();
    let names: Vec<&str> = names(topology).filter(|name| seen.insert(*name)).collect();
    let refused = |message| Err(Refused::new(ErrorCode::StreamsInvalidTopology, message));
    let prohibited: Vec<&str> = names.iter().copied().filter(|name| is_internal(name)).collect();
    if !prohibited.is_empty() {
        let names = Quoted(prohibited.join(","));
        return refused(format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited."));
    }
    let invalid: Vec<&str> = names.into_iter().filter(|name| check_topic_name(name).is_err()).collect();
    if invalid.is_empty() {
        return Ok(());
    }
    refused(format!("Topic names {} are not valid topic names.", Quoted(invalid.join(","))))
}

/// Maximum number of failures listed in a response. Further failures are only counted.
const FAILURES_TOLD_MAX: usize = 3;

/// Creates the missing topics and returns the response. The next heartbeat sees the topics.
async fn with_topics(context: &Context, beat: StreamsBeat) -> StreamsGroupHeartbeatResponse {
    let StreamsBeat { mut response, missing } = beat;
    let denied = may_not_create(context, &missing).await;
    if !denied.is_empty() {
        tell_missing(&mut response, &format!("Unauthorized to CREATE on topics {}.", Quoted(denied.join(", "))));
        return response;
    }
    let failures = streams::create_topics(context, missing).await;
    if failures.is_empty() {
        return response;
    }
    let told = failures.iter().take(FAILURES_TOLD_MAX).map(|(name, why)| format!("{name} ({why})"));
    let mut told = told.collect::<Vec<_>>().join(", ");
    if let Some(more) = failures.len().checked_sub(FAILURES_TOLD_MAX).filter(|more| *more > 0) {
        told += &format!(" and {more} more");
    }
    tell_missing(&mut response, &format!("Creation failed: {told}."));
    response
}

/// The topics that the client may not create. One such topic prevents the creation of all.
async fn may_not_create(context: &Context, missing: &[MissingTopic]) -> Vec<String> {
    if missing.is_empty() || context.is_allowed_to_cluster(Operation::Create) {
        return Vec::new();
    }
    let names = missing.iter().map(|topic| topic.name.to_string()).collect();
    stepwise::filter(names, |name: &String| context.check_topic(Operation::Create, name).is_err()).await
}

/// Appends a reason to the MISSING_INTERNAL_TOPICS status.
fn tell_missing(response: &mut StreamsGroupHeartbeatResponse, why: &str) {
    let code = StatusCode::MissingInternalTopics as i8;
    for status in response.status.iter_mut().flatten().filter(|status| status.status_code == code) {
        status.status_detail = StrBytes::from_string(format!("{}; {why}", status.status_detail));
    }
}
