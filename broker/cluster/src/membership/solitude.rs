//! Reports a sole founder whose settings name other nodes. Only a first start follows that list.

use std::rc::Rc;
use std::time::Duration;

use thalweg_protocol::admin::Concern;
use thalweg_reactor::{join_all, sleep};

use super::forming::Hello;
use crate::cores::Core;

const SUBJECT: &str = "founders";
const INTERVAL: Duration = Duration::from_secs(1);
const MESSAGE: &str = "controller.quorum.bootstrap.servers names other nodes, but this node has founded a cluster of \
                       its own, which only nodes without data can join. Each such cluster has the only copy of its \
                       records: copy them into one with `thalweg link`";

/// Returns when another node has joined.
pub(crate) async fn report(core: Rc<Core>) {
    let Some(controller) = &core.controller else { return };
    let shared = &core.shared;
    let is_sole_founder = shared.cluster.get().is_some_and(|cluster| cluster.founders.len() == 1);
    let is_alone = || controller.image().brokers.len() == 1;
    if shared.config.founds_alone() || !is_sole_founder || !is_alone() {
        return;
    }

    // The list may have another name of this node.
    let servers = shared.config.bootstrap_servers.iter().cloned();
    let answers = join_all(servers.map(|server| core.ask_hello(server))).await;
    let is_own = |hello: Hello| hello.directory_id == shared.directory_id;
    if answers.into_iter().all(|answer| answer.is_some_and(is_own)) {
        return;
    }

    tracing::warn!("{MESSAGE}");
    shared.concerns.raise(Concern { subject: SUBJECT.to_owned(), message: MESSAGE.to_owned(), is_ailment: false });
    while is_alone() {
        sleep(INTERVAL).await;
    }
    shared.concerns.clear(SUBJECT);
}
