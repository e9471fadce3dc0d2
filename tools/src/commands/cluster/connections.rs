//! `thalweg cluster connections`

use clap::Args;
use serde::Serialize;
use thalweg_messages::diagnostics::{ClientConnection, DiagnosticsReply, DiagnosticsRequest};

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, count, or_dash};
use crate::{diagnostics, progress};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only connections whose address, user or client id contains this
    filter: Option<String>,
    /// Only this node; may be repeated
    #[arg(long)]
    node: Vec<i32>,
}

#[derive(Serialize)]
struct List {
    connections: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    node: i32,
    #[serde(flatten)]
    connection: ClientConnection,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let nodes = cluster.named_or_running(&arguments.node)?;
    let wanted = arguments.filter.as_deref().unwrap_or_default();
    let mut connections = Vec::new();
    for target in diagnostics::targets(global, &mut cluster, &nodes)? {
        let (node, reply) = (
            target.node.unwrap_or(-1),
            diagnostics::ask(&mut target.connect(global)?, DiagnosticsRequest::Connections),
        );
        let reply = reply.map_err(|failure| failure.context(format_args!("node {node}")))?;
        let DiagnosticsReply::Connections { mut listed, omitted } = reply else {
            return Err(diagnostics::unexpected_response());
        };
        if omitted > 0 {
            progress::note(format!("warning: node {node} omits {}", count(omitted as u64, "connection")));
        }
        listed.retain(|it| {
            it.principal.iter().chain(&it.client_id).chain([&it.address]).any(|text| text.contains(wanted))
        });
        listed.sort_by_key(|connection| std::cmp::Reverse(connection.age_ms));
        connections.extend(listed.into_iter().map(|connection| Row { node, connection }));
    }
    global.output().emit(&List { connections }, text_of)
}

fn text_of(list: &List) -> String {
    let mut table =
        Table::new(["node", "address", "listener", "user", "client", "software", "age", "idle", "in flight"]);
    for Row { node, connection: it } in &list.connections {
        table.row([
            node.to_string(),
            it.address.clone(),
            it.listener.clone(),
            or_dash(it.principal.as_ref()),
            or_dash(it.client_id.as_ref()),
            it.software.clone(),
            format!("{} s", it.age_ms / 1000),
            format!("{} s", it.idle_ms / 1000),
            it.requests_in_flight.to_string(),
        ]);
    }
    table.render()
}
