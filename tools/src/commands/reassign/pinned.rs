//! `thalweg reassign pinned` and `thalweg reassign release`

use std::collections::BTreeMap;

use serde::Serialize;
use thalweg_admin::scope::{self, Scope};
use thalweg_messages::admin::{AdminReply, AdminRequest};

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::diagnostics;
use crate::failure::Failure;
use crate::output::{Table, commas, count};

#[derive(Serialize)]
struct Partitions {
    topics: BTreeMap<String, Vec<i32>>,
}

fn fetch(cluster: &mut Cluster) -> Result<Partitions, Failure> {
    match cluster.admin(&AdminRequest::Pinned)? {
        AdminReply::Pinned(topics) => Ok(Partitions { topics }),
        _ => Err(diagnostics::unexpected_response()),
    }
}

pub(super) fn list(global: &Global, cluster: &mut Cluster) -> Result<(), Failure> {
    global.output().emit(&fetch(cluster)?, |pinned| {
        let mut table = Table::new(["topic", "partitions"]);
        pinned.topics.iter().for_each(|(topic, partitions)| table.row([topic.clone(), commas(partitions)]));
        table.render()
    })
}

pub(super) fn release(global: &Global, cluster: &mut Cluster, scopes: &[Scope]) -> Result<(), Failure> {
    let (pinned, topics) = (fetch(cluster)?, cluster.topics()?);
    let mut released = Partitions { topics: BTreeMap::new() };
    for (topic, partition) in scope::select(&topics, scopes)? {
        if pinned.topics.get(topic).is_some_and(|indexes| indexes.binary_search(&partition.index).is_ok()) {
            released.topics.entry(topic.to_owned()).or_default().push(partition.index);
        }
    }
    let releases: Vec<_> = released
        .topics
        .iter()
        .map(|(topic, partitions)| AdminRequest::Release { topic: topic.clone(), partitions: partitions.clone() })
        .collect();
    for reply in cluster.admin_all(&releases) {
        reply?;
    }
    let partitions = count(released.topics.values().map(|indexes| indexes.len() as u64).sum(), "partition");
    global.output().emit(&released, |_| format!("released {partitions} to the balancer"))
}
