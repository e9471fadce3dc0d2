//! Reports a sole founder whose settings name other nodes. Only a first start follows that list.

use std::time::Duration;

use thalweg_messages::admin::Concern;
use thalweg_reactor::{join_all, sleep};

use crate::controller::ClusterHost;
use crate::membership::begin::ask_hello;
use crate::requests::members::Hello;

const SUBJECT: &str = "founders";
const INTERVAL: Duration = Duration::from_secs(1);
const MESSAGE: &str = "controller.quorum.bootstrap.servers names other nodes, but this node has founded a cluster of \
                       its own, which only nodes without data can join. Each such cluster has the only copy of its \
                       records: copy them into one with `thalweg link`";

/// Returns when another node has joined.
pub async fn report(host: impl ClusterHost) {
    let Some(controller) = host.metadata_controller() else { return };
    let local = host.node();
    let is_sole_founder = local.cluster.get().is_some_and(|cluster| cluster.founders.len() == 1);
    let is_alone = || controller.image().brokers.len() == 1;
    if local.config.founds_alone() || !is_sole_founder || !is_alone() {
        return;
    }

    // The list may have another name of this node.
    let servers = local.config.bootstrap_servers.iter().cloned();
    let answers = join_all(servers.map(|server| ask_hello(&host, server))).await;
    let is_own = |hello: Hello| hello.directory_id == local.directory_id;
    if answers.into_iter().all(|answer| answer.is_some_and(is_own)) {
        return;
    }

    tracing::warn!("{MESSAGE}");
    local.concerns.raise(Concern { subject: SUBJECT.to_owned(), message: MESSAGE.to_owned(), is_ailment: false });
    while is_alone() {
        sleep(INTERVAL).await;
    }
    local.concerns.clear(SUBJECT);
}
