//! Events of the APIs that change replicas, leaders, features and membership, and of forced transaction markers.

use thalweg_messages::admin::AdminRequest;
use thalweg_messages::diagnostics::DiagnosticsRequest;
use thalweg_messages::link::{LinkRequest, LinkSpec, RemoteRequest, SwitchKind};
use thalweg_messages::loss::{Consent, LossKind};
use thalweg_messages::quarantine::QuarantineRequest;
use thalweg_messages::remote::{Job, RestorePoint, StoreRequest};
use thalweg_messages::space::{Space, SpaceRequest};
use thalweg_messages::spared::SparedRequest;
use thalweg_messages::table::TableRequest;
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::security::acl::ResourceType;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{
    AddRaftVoterRequest, AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, BrokerId, ElectLeadersRequest,
    RemoveRaftVoterRequest, UnregisterBrokerRequest, UnregisterControllerRequest, UpdateFeaturesRequest,
    WriteTxnMarkersRequest,
};

use super::{Audited, Entry, PartitionCodes, audit_partitions};
use crate::audit::clip;
use crate::request::View;

/// The event of a request to Thalweg's admin API; `None` if it only reads.
pub(crate) fn admin_entry(request: &AdminRequest, this_node: i32) -> Option<Entry> {
    Some(match request {
        AdminRequest::SetNodeState { node, state } => Entry::node("node.set_state", *node).with("state", state.name()),
        AdminRequest::Rebalance => Entry::new("cluster.rebalance", "cluster", ResourceType::CLUSTER_NAME),
        AdminRequest::Keep { topic, partition, node, without_store } => {
            let entry = Entry::topic("partition.recover", topic).with("partitions", partition).with("node", node);
            if *without_store { entry.with("without_store", true) } else { entry }
        }
        AdminRequest::Release { topic, partitions } => {
            Entry::topic("partition.release", topic).with("count", partitions.len())
        }
        AdminRequest::Spared(SparedRequest::Release { items }) => {
            Entry::new("cluster.release_spared", "cluster", ResourceType::CLUSTER_NAME).with("count", items.len())
        }
        AdminRequest::Space(SpaceRequest::Set { space, is_dry: false, .. }) => space_entry(space),
        AdminRequest::Space(SpaceRequest::Delete { name }) => Entry::new("space.delete", "space", name),
        AdminRequest::Table(TableRequest::Drop { name, .. }) => Entry::new("table.drop", "table", name),
        AdminRequest::DeleteSchemas => Entry::topic("topic.delete", SCHEMAS_TOPIC),
        AdminRequest::KeepMetadata { node } => Entry::node("cluster.recover_metadata", *node),
        AdminRequest::Diagnostics(request) => return diagnostics_entry(request, this_node),
        AdminRequest::Quarantine(request) => return quarantine_entry(request, this_node),
        AdminRequest::Link(request) => return link_entry(request),
        AdminRequest::Store(request) => return store_entry(request),
        // Its handler records one event for each topic.
        AdminRequest::ResetGroup { .. } => return None,
        AdminRequest::Nodes
        | AdminRequest::Space(_)
        | AdminRequest::Table(TableRequest::List)
        | AdminRequest::Usage(_)
        | AdminRequest::Mirrors { .. }
        | AdminRequest::Balance
        | AdminRequest::Plan { .. }
        | AdminRequest::Pinned
        | AdminRequest::Redundancy
        | AdminRequest::ComparePassword { .. }
        | AdminRequest::Relay(_)
        | AdminRequest::Spared(SparedRequest::List { .. })
        | AdminRequest::Refusing
        | AdminRequest::Forks { .. }
        | AdminRequest::Leftovers
        | AdminRequest::Metadata
        | AdminRequest::Metrics { .. }
        | AdminRequest::Audit(_) => return None,
    })
}

fn space_entry(space: &Space) -> Entry {
    let mut entry = Entry::new("space.set", "space", &space.name)
        .with("prefix", &space.prefix)
        .with("owner", &space.owner)
        .with("protected", space.is_protected);
    for (key, budget) in [("max_partitions", space.max_partitions), ("max_bytes", space.max_bytes)] {
        entry = budget.into_iter().fold(entry, |entry, budget| entry.with(key, budget));
    }
    for (kind, entries) in [("default", &space.defaults), ("bound", &space.bounds)] {
        entry = entries.iter().fold(entry, |entry, (key, text)| entry.with(&format!("{kind}.{key}"), text));
    }
    entry
}

/// A reading is recorded once for each segment.
fn quarantine_entry(request: &QuarantineRequest, this_node: i32) -> Option<Entry> {
    let on = |action, path: &str| Entry::node(action, this_node).with("path", path);
    match request {
        QuarantineRequest::Read { path, segment, position: 0 } => {
            Some(on("quarantine.read", path).with("segment", segment))
        }
        QuarantineRequest::Offer { path } => Some(on("quarantine.offer", path)),
        QuarantineRequest::Delete { path, accept, .. } => Some(with_consent(on("quarantine.delete", path), accept)),
        QuarantineRequest::List { .. }
        | QuarantineRequest::Pending
        | QuarantineRequest::DeadDrives
        | QuarantineRequest::Segments { .. }
        | QuarantineRequest::Read { .. } => None,
    }
}

fn with_consent(entry: Entry, consent: &Consent) -> Entry {
    let accepted = LossKind::ALL.into_iter().filter(|kind| consent.accepts(*kind));
    let names: Vec<&str> = accepted.map(LossKind::name).collect();
    if names.is_empty() { entry } else { entry.with("accepted", names.join(",")) }
}

/// A login never enters the log.
fn link_entry(request: &LinkRequest) -> Option<Entry> {
    let link = |action, name: &str| Entry::new(action, "link", name);
    let defined =
        |action, spec: &LinkSpec| link(action, &spec.name).with("from", &spec.from).with("topics", &spec.topics);
    Some(match request {
        LinkRequest::Create { spec, is_dry: false, .. } => defined("link.create", spec),
        LinkRequest::Remote(RemoteRequest::Return { spec, accept, is_dry: false, .. }) => {
            with_consent(defined("link.failback", spec), accept)
        }
        LinkRequest::Alter { name, alteration } => {
            let changes = [("from", &alteration.from), ("topics", &alteration.topics), ("groups", &alteration.groups)];
            let changes = changes.into_iter().filter_map(|(key, value)| Some((key, value.as_ref()?)));
            let entry = with_consent(link("link.alter", name), &alteration.accept);
            changes.fold(entry, |entry, (key, value)| entry.with(key, value))
        }
        LinkRequest::Delete { name, with_mirrors, accept } => {
            with_consent(link("link.delete", name).with("with_mirrors", with_mirrors), accept)
        }
        LinkRequest::Switch(switch) if !switch.is_dry => {
            let action = match switch.kind {
                SwitchKind::Promotion { .. } => "link.promote",
                SwitchKind::Failover { .. } => "link.failover",
            };
            let topics = switch.topics.as_deref().unwrap_or(".*");
            let entry = with_consent(link(action, &switch.name), &switch.accept)
                .with("topics", topics)
                .with("forced", switch.is_forced);
            match switch.kind {
                SwitchKind::Failover { is_rehearsal: true, .. } => entry.with("rehearsal", true),
                _ => entry,
            }
        }
        LinkRequest::Follow(follow) if !follow.is_dry => {
            let entry = with_consent(link("link.follow", &follow.name), &follow.accept);
            let entry = entry.with("topics", follow.topics.as_deref().unwrap_or(".*"));
            follow.from.iter().fold(entry.with("forced", follow.is_forced), |entry, from| entry.with("from", from))
        }
        LinkRequest::Remote(RemoteRequest::Claim(request)) if !request.topics.is_empty() => {
            let action = if request.is_on { "link.fence" } else { "link.unfence" };
            link(action, &request.name).with("count", request.topics.len())
        }
        LinkRequest::Cancel { name } => link("link.cancel", name),
        LinkRequest::Failback { name, accept, is_dry: false, .. } => with_consent(link("link.failback", name), accept),
        LinkRequest::Resume { name, topics } => link("link.resume", name).with("topics", topics),
        LinkRequest::HandBack { name, groups, topics } => {
            link("link.hand-back", name).with("groups", groups).with("topics", topics)
        }
        LinkRequest::Drill { name } => link("link.drill", name),
        LinkRequest::Unfence { topics } => Entry::topic("link.unfence", topics),
        LinkRequest::Remote(RemoteRequest::Fence { link: name, topics, is_on }) => {
            link(if *is_on { "link.fence" } else { "link.unfence" }, name).with("count", topics.len())
        }
        _ => return None,
    })
}

fn store_entry(request: &StoreRequest) -> Option<Entry> {
    let cluster = |action| Entry::new(action, "cluster", ResourceType::CLUSTER_NAME);
    let job = match request {
        StoreRequest::Start(job) => job,
        StoreRequest::Cancel { job } => return Some(cluster("backup.cancel_job").with("job", job)),
        _ => return None,
    };
    let from = |entry: Entry, source: &RestorePoint| {
        let kinds = thalweg_messages::loss::LossKind::ALL.into_iter();
        let accepted: Vec<_> = kinds.filter(|kind| source.consent.accepts(*kind)).map(|kind| kind.name()).collect();
        let named = [
            ("cluster", source.cluster.clone()),
            ("backup", source.backup.clone()),
            ("at_ms", source.at_ms.map(|at_ms| at_ms.to_string())),
            ("topic_id", source.topic_id.map(|id| thalweg_protocol::uuid_text(id.as_bytes()))),
            ("accepts_loss", source.accepts_loss.then(|| true.to_string())),
            ("accept", (!accepted.is_empty()).then(|| accepted.join(","))),
        ];
        named
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .fold(entry, |it, (key, value)| it.with(key, value))
    };
    Some(match job {
        Job::CreateBackup { name } => Entry::new("backup.create", "backup", name),
        Job::DeleteBackup { name } => Entry::new("backup.delete", "backup", name),
        Job::RestoreCluster { source, is_dry: false } => from(cluster("cluster.restore"), source),
        Job::RestoreTopic { source, topic, name, is_dry: false } => {
            from(Entry::topic("topic.restore", name).with("from", topic), source)
        }
        Job::Forget { cluster, .. } => Entry::new("backup.forget_cluster", "cluster", cluster),
        Job::Reset => cluster("backup.reset_store"),
        Job::ExpireUnnamed => cluster("backup.expire_unnamed"),
        Job::Claim => cluster("backup.claim_folder"),
        Job::Verify { .. } | Job::RestoreCluster { .. } | Job::RestoreTopic { .. } => return None,
    })
}

fn diagnostics_entry(request: &DiagnosticsRequest, node: i32) -> Option<Entry> {
    let set =
        |logger: &str, level: &str| Entry::node("node.set_log_level", node).with("logger", logger).with("level", level);
    match request {
        DiagnosticsRequest::SetLogLevel { logger, level, .. } => Some(set(logger, level)),
        DiagnosticsRequest::ResetLogLevel { logger } => Some(set(logger.as_deref().unwrap_or("*"), "default")),
        DiagnosticsRequest::Collect(part) => Some(Entry::node("node.collect", node).with("part", format!("{part:?}"))),
        DiagnosticsRequest::Loggers | DiagnosticsRequest::Connections => None,
    }
}

impl Audited for AlterPartitionReassignmentsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let results = response
            .responses
            .iter()
            .map(|topic| (&topic.name, topic.partitions.iter().map(|it| (it.partition_index, it.error_code))));
        let codes = PartitionCodes::new(response.error_code, results);
        let list = |nodes: &[BrokerId]| nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join("+");
        for topic in &self.topics {
            let code = codes.of_topic(&topic.name);
            let targets = topic.partitions.iter().map(|it| {
                let target = it.replicas.as_deref().map_or_else(|| "cancel".to_owned(), list);
                (code(it.partition_index), format!("{}:{target}", it.partition_index))
            });
            audit_partitions(view, &Entry::topic("partition.reassign", &topic.name), "replicas", targets);
        }
    }
}

impl Audited for AlterReplicaLogDirsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let results = response
            .results
            .iter()
            .map(|topic| (&topic.topic_name, topic.partitions.iter().map(|it| (it.partition_index, it.error_code))));
        let codes = PartitionCodes::new(0, results);
        for dir in &self.dirs {
            let path = clip(&dir.path);
            for topic in &dir.topics {
                let entry = Entry::topic("partition.move", &topic.name).with("dir", &path);
                let code = codes.of_topic(&topic.name);
                let partitions = topic.partitions.iter().map(|index| (code(*index), index.to_string()));
                audit_partitions(view, &entry, "partitions", partitions);
            }
        }
    }
}

impl Audited for ElectLeadersRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let kind = match self.election_type {
            0 => "preferred",
            1 => "unclean",
            _ => "unknown",
        };
        if response.replica_election_results.is_empty() && response.error_code != ErrorCode::None.code() {
            let entry = Entry::new("partition.elect", "cluster", ResourceType::CLUSTER_NAME);
            view.audit(entry.with("type", kind).code(response.error_code));
        }
        for topic in &response.replica_election_results {
            let entry = Entry::topic("partition.elect", &topic.topic).with("type", kind);
            let partitions = topic.partition_result.iter().map(|it| (it.error_code, it.partition_id.to_string()));
            audit_partitions(view, &entry, "partitions", partitions);
        }
    }
}

impl Audited for WriteTxnMarkersRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let topics =
            response.markers.iter().flat_map(|it| it.topics.iter().map(move |topic| (it.producer_id.0, topic)));
        let results = topics.map(|(producer, topic)| {
            ((producer, &topic.name), topic.partitions.iter().map(|it| (it.partition_index, it.error_code)))
        });
        let codes = PartitionCodes::new(0, results);
        for marker in &self.markers {
            let action = if marker.transaction_result { "transaction.commit" } else { "transaction.abort" };
            let producer = marker.producer_id.0;
            for topic in &marker.topics {
                let entry = Entry::topic(action, &topic.name).with("producer_id", producer);
                let code = codes.of_topic((producer, &topic.name));
                let indexes = topic.partition_indexes.iter();
                let partitions = indexes.map(|index| (code(*index), index.to_string()));
                audit_partitions(view, &entry, "partitions", partitions);
            }
        }
    }
}

impl Audited for UpdateFeaturesRequest {
    fn is_audited(&self) -> bool {
        !self.validate_only
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        // The updates succeed or fail together.
        for update in &self.feature_updates {
            let entry = Entry::new("cluster.set_feature", "feature", &update.feature);
            view.audit(entry.with("level", update.max_version_level).code(response.error_code));
        }
    }
}

impl Audited for UnregisterBrokerRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        view.audit(Entry::node("node.unregister", self.broker_id.0).code(response.error_code));
    }
}

impl Audited for UnregisterControllerRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        view.audit(Entry::node("node.unregister", self.controller_id).code(response.error_code));
    }
}

impl Audited for AddRaftVoterRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        view.audit(Entry::node("node.add_voter", self.voter_id).code(response.error_code));
    }
}

impl Audited for RemoveRaftVoterRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        view.audit(Entry::node("node.remove_voter", self.voter_id).code(response.error_code));
    }
}
