//! Thalweg's admin API, used by the `thalweg` command. See `thalweg_messages::admin`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::ready;
use thalweg_cluster::balance::redundancy;
use thalweg_cluster::balance::report::ask_balancer;
use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_cluster::leadership::last_resort;
use thalweg_cluster::membership::lost_majority;
use thalweg_cluster::requests::admin::{decode_request, encode_reply};
use thalweg_messages::admin::{AdminReply, AdminRequest, Build, NodeDuty, NodeEncryption, NodeState, PartitionFork};
use thalweg_messages::relay::Relayed;
use thalweg_model::limits::ELECTIONS_TIME_MAX;
use thalweg_model::metadata::{Broker, ClusterImage, Command};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::PartitionIndex;
use thalweg_protocol::error::ErrorCode;
use thalweg_reactor::{join_all, unblock};
use thalweg_replica::replication::recovery::{Refusal, has_leader, recover, recover_without_store};
use thalweg_service::http::json::count_values;

use super::{audit_log, diagnostics, links, passwords, quarantine, spared, store, tables};
use crate::audit::Entry;
use crate::cores::Shared;
use crate::handlers::audited;
use crate::handlers::changes::Changes;
use crate::handlers::teams;
use crate::handlers::topics::k20_delete_topics::delete_schemas;
use crate::refused::Refused;
use crate::request::{Answer, Context, View};
use crate::scrape::{Query, scrape};

/// A core parses a request up to this size itself.
const SMALL_JSON_BYTES: usize = 8 * 1024;
/// A worker encodes a larger response of the HTTP proxy.
const RELAYED_ON_CORE_BYTES_MAX: usize = 64 << 10;
/// A parsed JSON value takes at most this fraction of the memory of a Kafka request's element with its result.
const VALUES_PER_ELEMENT: usize = 3;
/// A core scans so many partitions itself.
const SCANNED_ON_CORE_MAX: usize = 10_000;
/// Each is compared with the name of every metric.
const METRIC_PREFIXES_MAX: usize = 1024;

/// A parsed request.
struct Admitted {
    /// The event of a change, which is recorded even if it is denied.
    entry: Option<Entry>,
    request: Result<AdminRequest, Refused>,
}

impl From<Refused> for AdminReply {
    fn from(refused: Refused) -> Self {
        Self::Refused { code: refused.code.code(), message: refused.message }
    }
}

pub async fn answer(context: Context, body: Bytes) -> Answer {
    let reply = match admit(&context, body).await {
        Ok(admitted) => audited(&context, admitted).await,
        Err(refused) => Err(refused),
    };
    let reply = reply.unwrap_or_else(AdminReply::from);

    let correlation_id = context.correlation_id;
    let frame = if is_small(&reply) {
        encode(correlation_id, &reply)
    } else {
        unblock(move || encode(correlation_id, &reply)).await
    };
    let Some(frame) = frame else { return Answer::Close("an admin response could not be encoded".to_owned()) };
    match context.pay_for_excess(frame.len()).await {
        Ok(()) => Answer::Send([frame].into()),
        Err(close) => close,
    }
}

/// Pays for a request, and then parses and authorizes it.
async fn admit(context: &Context, body: Bytes) -> Result<Admitted, Refused> {
    if body.len() <= SMALL_JSON_BYTES {
        return parse(&context.view(), &body);
    }

    let json = body.clone();
    let values = context.apart(move |_| count_values(&json)).await;
    if context.pay_for_request(values / VALUES_PER_ELEMENT, body.len()).await.is_err() {
        let message = "the admin request is too large for thalweg.memory.bytes: split it";
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    context.apart(move |view| parse(view, &body)).await
}

fn parse(view: &View, body: &[u8]) -> Result<Admitted, Refused> {
    // A newer `thalweg` may send a request that this release does not know.
    let unreadable = |error| Refused::new(ErrorCode::InvalidRequest, format!("unreadable admin request: {error}"));
    let request = decode_request(body).map_err(unreadable)?;
    let entry = audited::admin_entry(&request, view.shared.config.node_id.0);
    let allowed = authorize(view, &request).map_err(Refused::from);
    Ok(Admitted { entry, request: allowed.and_then(|()| check_size(&request)).map(|()| request) })
}

/// Empty for an unknown topic.
fn forks(image: &ClusterImage, topic: &str) -> Vec<PartitionFork> {
    let mut forks = Vec::new();
    for (partition, info) in (0..).zip(image.topic(topic).into_iter().flat_map(|topic| &topic.partitions)) {
        forks.extend(info.forks.iter().map(|fork| PartitionFork {
            partition,
            offset: fork.offset.0,
            epoch: fork.epoch.0,
            cause: fork.cause.name().to_owned(),
            date_ms: fork.date.0,
        }));
    }
    forks
}

fn check_size(request: &AdminRequest) -> Result<(), Refused> {
    match request {
        AdminRequest::Metrics { prefixes, .. } if prefixes.len() > METRIC_PREFIXES_MAX => {
            let message = format!("a request names at most {METRIC_PREFIXES_MAX} prefixes of metrics");
            Err(Refused::new(ErrorCode::InvalidRequest, message))
        }
        AdminRequest::Audit(query) => audit_log::check_patterns(&query.filter),
        AdminRequest::ComparePassword { stored_keys, .. } => passwords::check_count(stored_keys),
        _ => Ok(()),
    }
}

fn is_small(reply: &AdminReply) -> bool {
    match reply {
        AdminReply::Relayed(Relayed::Response(response)) => response.body.len() <= RELAYED_ON_CORE_BYTES_MAX,
        AdminReply::Done | AdminReply::Refused { .. } | AdminReply::Relayed(_) | AdminReply::ComparedPassword(_) => {
            true
        }
        _ => false,
    }
}

fn encode(correlation_id: i32, reply: &AdminReply) -> Option<Bytes> {
    let text = encode_reply(reply).ok()?;
    let mut frame = BytesMut::with_capacity(text.len() + 8);
    frame.put_i32(i32::try_from(text.len() + 4).ok()?);
    frame.put_i32(correlation_id);
    frame.put_slice(&text);
    Some(frame.freeze())
}

/// Handles a request, and records it if it is a change.
async fn audited(context: &Context, Admitted { entry, request }: Admitted) -> Result<AdminReply, Refused> {
    let Some(entry) = entry else { return handle(context, request?).await };
    let change = |context| async move {
        let reply = match request {
            Ok(request) => handle(&context, request).await,
            Err(refused) => Err(refused),
        };
        context.audit(entry.result(reply.as_ref().err().map_or(ErrorCode::None, |refused| refused.code)));
        reply
    };
    context.run_to_end(change).await
}

fn authorize(view: &View, request: &AdminRequest) -> Result<(), ErrorCode> {
    view.check_cluster(match *request {
        // Each of its items is authorized by itself.
        AdminRequest::Spared(_)
        | AdminRequest::Table(_)
        | AdminRequest::Usage(_)
        | AdminRequest::Mirrors { .. }
        | AdminRequest::ResetGroup { .. } => return Ok(()),
        AdminRequest::Space(ref request) => match teams::spaces::operation(request) {
            Some(operation) => operation,
            None => return Ok(()),
        },
        AdminRequest::Nodes
        | AdminRequest::Balance
        | AdminRequest::Plan { .. }
        | AdminRequest::Pinned
        | AdminRequest::Redundancy
        | AdminRequest::Refusing
        | AdminRequest::Forks { .. }
        | AdminRequest::Leftovers
        | AdminRequest::Audit(_)
        | AdminRequest::Metadata => Operation::Describe,
        AdminRequest::Metrics { .. } => Operation::DescribeConfigs,
        AdminRequest::SetNodeState { .. }
        | AdminRequest::ComparePassword { .. }
        | AdminRequest::Rebalance
        | AdminRequest::Relay(_)
        | AdminRequest::DeleteSchemas
        | AdminRequest::Release { .. }
        | AdminRequest::Keep { .. }
        | AdminRequest::KeepMetadata { .. } => Operation::Alter,
        AdminRequest::Diagnostics(ref request) => diagnostics::operation(request),
        AdminRequest::Quarantine(ref request) => quarantine::operation(request),
        AdminRequest::Link(ref request) => links::operation(request),
        AdminRequest::Store(ref request) => store::operation(request),
    })
}

async fn handle(context: &Context, request: AdminRequest) -> Result<AdminReply, Refused> {
    let core = &context.core;
    match request {
        AdminRequest::Nodes if core.image().partition_count() <= SCANNED_ON_CORE_MAX => {
            Ok(AdminReply::Nodes(nodes(&context.view())))
        }
        AdminRequest::Nodes => Ok(AdminReply::Nodes(context.report(nodes).await)),
        AdminRequest::SetNodeState { node, state } => {
            propose::change(core, Command::SetNodeState { node_id: node, state }).await?;
            tracing::info!(node, state = state.name(), "node state changed");
            Ok(AdminReply::Done)
        }
        AdminRequest::Metrics { prefixes, detail } => {
            let detail = detail.as_deref().map(str::parse).transpose();
            let detail = detail.map_err(|why: &str| Refused::new(ErrorCode::InvalidRequest, why))?;
            let query = Query { detail, prefixes };
            Ok(AdminReply::Metrics(scrape(Arc::clone(&core.shared), query).await))
        }
        AdminRequest::Refusing => {
            let asked = core.cores().map(|owner| core.on(owner, |owner| ready(owner.refusing_partitions())));
            Ok(AdminReply::Refusing(join_all(asked).await.into_iter().flatten().flatten().collect()))
        }
        AdminRequest::ComparePassword { user, stored_keys } => {
            let compared = passwords::compare(&core.image().security, &core.config().secret_keys, &user, &stored_keys);
            Ok(AdminReply::ComparedPassword(compared))
        }
        AdminRequest::Relay(_) if !context.client.is_service_itself() => {
            Err(Refused::new(ErrorCode::ClusterAuthorizationFailed, "only a node's proxy relays requests"))
        }
        AdminRequest::Relay(relay) => match core.shared.services.hooks.proxy.get() {
            Some(proxy) => Ok(AdminReply::Relayed(proxy.ask(*relay).await)),
            None => Ok(AdminReply::Relayed(Relayed::Absent)),
        },
        AdminRequest::Spared(request) => spared::answer(context, request).await,
        AdminRequest::Space(request) => teams::spaces::answer(context, request).await,
        AdminRequest::Table(request) => tables::answer(context, request).await,
        AdminRequest::Usage(request) => teams::usage::answer(context, request).await.map(AdminReply::Usage),
        AdminRequest::Mirrors { topics } => {
            Ok(AdminReply::Mirrors(context.compute(topics.len(), |view| teams::mirrors_among(view, topics)).await))
        }
        AdminRequest::ResetGroup { group, offsets } => {
            teams::resets::answer(context, group, offsets).await.map(|()| AdminReply::Done)
        }
        AdminRequest::Quarantine(request) => quarantine::answer(context, request).await.map(AdminReply::Quarantine),
        AdminRequest::DeleteSchemas => delete_schemas(context).await.map(|()| AdminReply::Done),
        AdminRequest::Pinned => Ok(AdminReply::Pinned(context.report(|view| pinned(&view.image)).await)),
        AdminRequest::Redundancy => Ok(AdminReply::Redundancy(
            context.report(|view| redundancy::survey(&view.image, &view.shared.config)).await,
        )),
        AdminRequest::Release { topic, partitions } => {
            let changes = context.apart(move |view| plan_release(&view.image, &topic, &partitions)).await?;
            changes.commit_all(core).await.map(|()| AdminReply::Done)
        }
        AdminRequest::Audit(query) => audit_log::answer(context, *query).await.map(AdminReply::Audit),
        AdminRequest::Link(request) => links::answer(context, *request).await.map(|it| AdminReply::Link(Box::new(it))),
        AdminRequest::Store(request) => {
            store::answer(context, *request).await.map(|it| AdminReply::Store(Box::new(it)))
        }
        AdminRequest::Forks { topic } => {
            Ok(AdminReply::Forks(context.report(move |view| forks(&view.image, &topic)).await))
        }
        AdminRequest::Leftovers => Ok(AdminReply::Leftovers(last_resort::leftovers(core).await)),
        AdminRequest::Diagnostics(request) => diagnostics::handle(context, request).await.map(AdminReply::Diagnostics),
        AdminRequest::Keep { topic, partition, node, without_store } => {
            let image = core.image();
            let info = image.topic(&topic).and_then(|topic| topic.partition(PartitionIndex(partition)));
            let info =
                info.ok_or_else(|| Refused::new(ErrorCode::UnknownTopicOrPartition, "there is no such partition"))?;
            if has_leader(core, info) {
                return Err(Refused::new(ErrorCode::ElectionNotNeeded, "the partition already has a leader"));
            }
            if without_store {
                recover_without_store(core, info.group, Some(node), ELECTIONS_TIME_MAX).await?;
            } else {
                recover(core, info.group, Some(node), ELECTIONS_TIME_MAX).await?;
            }
            Ok(AdminReply::Done)
        }
        AdminRequest::Metadata => {
            let stopping = || Refused::new(ErrorCode::BrokerNotAvailable, "this node is shutting down");
            lost_majority::report_metadata(core).await.map(AdminReply::Metadata).ok_or_else(stopping)
        }
        AdminRequest::KeepMetadata { node } => {
            let refused = |why: String| Refused::new(ErrorCode::InvalidRequest, why);
            lost_majority::keep_metadata(core, node).await.map_err(refused)?;
            Ok(AdminReply::Done)
        }
        AdminRequest::Balance | AdminRequest::Plan { .. } | AdminRequest::Rebalance => {
            if let AdminRequest::Plan { without: Some(node) } = request {
                // A dry run on a copy of the image shows whether the controller would reject the decommissioning.
                let command = Command::SetNodeState { node_id: node, state: NodeState::Decommissioning };
                propose::check_current(core, |image| image.clone().apply(command.clone()))
                    .await
                    .map_err(ControllerError::from)?;
            }
            let nobody = || Refused::new(ErrorCode::NotController, "the controller has no leader; try again");
            ask_balancer(core, request).await.ok_or_else(nobody)
        }
    }
}

fn nodes(view: &View) -> Vec<NodeDuty> {
    let image = &view.image;
    let me = view.shared.config.node_id.0;
    let damaged = view.shared.damaged_replicas() as u64;
    let dead_drives = view.shared.config.lost_dirs.len() as u64;
    let duty = |broker: &Arc<Broker>| NodeDuty {
        node: broker.node_id,
        state: broker.state,
        is_full: broker.is_full,
        is_owed_vote: broker.is_owed_vote,
        damaged: if broker.node_id == me { damaged } else { 0 },
        dead_drives: if broker.node_id == me { dead_drives } else { 0 },
        lacking_replicas: if broker.node_id == me { lacking_replicas(image) } else { Vec::new() },
        build: (broker.node_id == me)
            .then(|| Build { version: env!("CARGO_PKG_VERSION").to_owned(), commit: view.shared.commit.to_owned() }),
        encryption: (broker.node_id == me).then(|| encryption(&view.shared, image)),
        concerns: if broker.node_id == me { view.shared.concerns.all() } else { Vec::new() },
    };
    image.brokers.values().map(duty).collect()
}

fn pinned(image: &ClusterImage) -> BTreeMap<String, Vec<i32>> {
    let of_topics = image.topics.values().map(|topic| {
        let pinned = topic.partitions.iter().zip(0..).filter(|(info, _)| info.is_pinned).map(|(_, index)| index);
        (topic.name.to_string(), pinned.collect::<Vec<_>>())
    });
    of_topics.filter(|(_, indexes)| !indexes.is_empty()).collect()
}

fn plan_release(image: &ClusterImage, topic: &str, partitions: &[i32]) -> Result<Changes, Refused> {
    let named: BTreeSet<i32> = partitions.iter().copied().collect();
    let topic =
        image.topic(topic).ok_or_else(|| Refused::new(ErrorCode::UnknownTopicOrPartition, "there is no such topic"))?;
    let released = (0..).take(topic.partitions.len()).filter(|index| named.contains(index));
    Ok(released.map(|partition| Command::ReleasePartition { id: topic.id, partition }).collect())
}

fn encryption(shared: &Shared, image: &ClusterImage) -> NodeEncryption {
    let dirs = shared.encryption.iter().map(|(dir, how)| (dir.display().to_string(), how.name().to_owned())).collect();
    let lacks_key = image.needs_other_key(&shared.config.secret_keys);
    NodeEncryption { dirs, secrets_key: image.secrets_key.clone(), lacks_key }
}

/// The partitions that a recovery left with fewer replicas than they had.
fn lacking_replicas(image: &ClusterImage) -> Vec<String> {
    let all = image.topics.values().flat_map(|topic| topic.partitions.iter().zip(0..).map(move |at| (topic, at)));
    all.filter(|(_, (info, _))| info.lacks_replicas())
        .map(|(topic, (_, index))| format!("{}-{index}", topic.name))
        .collect()
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        let code = match refusal {
            Refusal::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
            Refusal::HasLeader => ErrorCode::ElectionNotNeeded,
            _ => ErrorCode::EligibleLeadersNotAvailable,
        };
        Self::new(code, refusal.to_string())
    }
}
