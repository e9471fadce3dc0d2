//! Admin requests to single nodes, including nodes that the cluster considers down.

use std::fmt;

use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::diagnostics::{DiagnosticsReply, DiagnosticsRequest};

use crate::cluster::{Cluster, unknown_node};
use crate::failure::Failure;
use crate::global::Global;
use crate::progress;

pub struct Target {
    /// `None` for a bootstrap address.
    pub node: Option<i32>,
    address: String,
}

impl Target {
    pub fn connect(&self, global: &Global) -> Result<Cluster, Failure> {
        Cluster::connect(&Global { bootstrap: self.address.clone(), ..global.clone() })
    }
}

/// Also the name of the node's folder in a bundle.
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "node-{node}"),
            None => write!(f, "node-at-{}", self.address.replace(['[', ']', ':', '/'], "_")),
        }
    }
}

/// The `wanted` nodes, or all if it is empty.
pub fn targets(global: &Global, cluster: &mut Cluster, wanted: &[i32]) -> Result<Vec<Target>, Failure> {
    let mut brokers = match cluster.nodes() {
        Ok((_, brokers)) => brokers,
        // A node that waits for the controller serves only the admin API.
        Err(failure) if wanted.is_empty() => {
            progress::note(format!(
                "warning: using only the bootstrap addresses, because the nodes cannot be listed: {failure}"
            ));
            let target = |address: &str| Target { node: None, address: address.trim().to_owned() };
            return Ok(global.bootstrap.split(',').map(target).collect());
        }
        Err(failure) => return Err(failure),
    };
    let known: Vec<i32> = brokers.iter().map(|broker| broker.broker_id.0).collect();
    if let Some(node) = wanted.iter().find(|node| !known.contains(node)) {
        return Err(unknown_node(*node, &known));
    }
    brokers.retain(|broker| wanted.is_empty() || wanted.contains(&broker.broker_id.0));
    let targets = brokers.iter().map(|broker| {
        let (host, port) = (broker.host.trim_matches(['[', ']']), broker.port);
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        Target { node: Some(broker.broker_id.0), address }
    });
    Ok(targets.collect())
}

pub fn ask(node: &mut Cluster, request: DiagnosticsRequest) -> Result<DiagnosticsReply, Failure> {
    match node.admin(&AdminRequest::Diagnostics(request))? {
        AdminReply::Diagnostics(reply) => Ok(reply),
        _ => Err(unexpected_response()),
    }
}

pub fn unexpected_response() -> Failure {
    Failure::new("the node's response does not match the request")
}
