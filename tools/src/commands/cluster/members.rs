//! `thalweg cluster members`

use serde::Serialize;
use thalweg_admin::nodes;
use thalweg_client::block_on;
use thalweg_client::metadata::join;
use thalweg_messages::admin::NodeState;

use crate::cli::Global;
use crate::cluster::{self, Cluster};
use crate::failure::Failure;
use crate::output::{Table, or_dash};

#[derive(Serialize)]
pub(crate) struct Members {
    cluster_id: String,
    members: Vec<Member>,
}

#[derive(Serialize)]
struct Member {
    id: i32,
    address: String,
    rack: Option<String>,
    up: bool,
    /// `null` from brokers other than Thalweg.
    state: Option<NodeState>,
    /// `leader`, `voter` or `observer` of the controller's group; `null` for a node that is not in it.
    controller: Option<&'static str>,
    /// Entries of the controller's log that it lacks.
    controller_lag: Option<i64>,
    leads: usize,
    replicas: usize,
    /// `null` for a node that is down, or is not Thalweg.
    version: Option<String>,
    commit: Option<String>,
}

pub(super) fn run(global: &Global) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let members = gather(&mut cluster)?;
    global.output().emit(&members, text_of)
}

pub(crate) fn gather(cluster: &mut Cluster) -> Result<Members, Failure> {
    let (cluster_id, brokers) = cluster.nodes()?;
    let quorum = cluster::wait(nodes::quorum(cluster.brokers()))?;
    let states = cluster.states()?;
    let metadata = cluster.metadata(None)?;
    let partitions: Vec<_> = metadata.topics.iter().flat_map(|topic| &topic.partitions).collect();
    let members = brokers.into_iter().map(|broker| {
        let id = broker.broker_id;
        let voter = quorum.as_ref().and_then(|of| of.current_voters.iter().find(|one| one.replica_id == id));
        let observer = quorum.as_ref().and_then(|of| of.observers.iter().find(|one| one.replica_id == id));
        let leads_quorum = quorum.as_ref().is_some_and(|of| of.leader_id == id);
        let end = quorum.as_ref().map_or(0, |of| of.high_watermark);
        let build = if broker.is_fenced {
            None
        } else {
            block_on(nodes::duty_of(cluster.brokers(), id.0)).and_then(|duty| duty.build)
        };
        let (version, commit) = build.map(|build| (build.version, build.commit)).unzip();
        Member {
            id: id.0,
            address: join(&broker.host, broker.port),
            rack: broker.rack.as_ref().map(ToString::to_string),
            up: !broker.is_fenced,
            state: states.get(&id.0).copied(),
            controller: match (leads_quorum, voter, observer) {
                (true, ..) => Some("leader"),
                (false, Some(_), _) => Some("voter"),
                (false, None, Some(_)) => Some("observer"),
                (false, None, None) => None,
            },
            controller_lag: voter.or(observer).map(|one| end.saturating_sub(one.log_end_offset).max(0)),
            leads: partitions.iter().filter(|one| one.leader_id == id).count(),
            replicas: partitions.iter().filter(|one| one.replica_nodes.contains(&id)).count(),
            version,
            commit,
        }
    });
    Ok(Members { cluster_id, members: members.collect() })
}

fn standing(member: &Member) -> String {
    let up = if member.up { "up" } else { "down" };
    let state = member.state.filter(|state| *state != NodeState::Active);
    state.map_or_else(|| up.to_owned(), |state| format!("{up}, {}", state.name()))
}

fn text_of(members: &Members) -> String {
    let mut table =
        Table::new(["node", "address", "rack", "state", "controller", "lag", "leads", "replicas", "version"]);
    for member in &members.members {
        table.row([
            member.id.to_string(),
            member.address.clone(),
            or_dash(member.rack.as_ref()),
            standing(member),
            or_dash(member.controller.as_ref()),
            or_dash(member.controller_lag.as_ref()),
            member.leads.to_string(),
            member.replicas.to_string(),
            or_dash(member.version.as_ref()),
        ]);
    }
    table.render()
}
