//! Finds another registry that writes to the topic. It would hand out the same ids as this one.
//!
//! Confluent's registry and Karapace elect their writer in a group of protocol type `sr`. A mirror has no such group, so
//! its records do not stop writes.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use thalweg_client::coordinator::Key;
use thalweg_client::{Brokers as _, To};
use thalweg_protocol::messages::ListGroupsRequest;
use thalweg_protocol::messages::list_groups_response::ListedGroup;

use super::{Store, TOPIC};
use crate::error::{Result, refuse};

const PROTOCOL_TYPE: &str = "sr";
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Rivals(Mutex<Search>);

#[derive(Default)]
struct Search {
    at: Option<Instant>,
    /// The last foreign record at that time. `None` if the search must be repeated.
    after: Option<i64>,
    group: Option<String>,
}

impl Rivals {
    fn last(&self) -> MutexGuard<'_, Search> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store {
    /// The other registry's group.
    pub(crate) fn rival(&self) -> Option<String> {
        self.rivals.last().group.clone()
    }

    pub(super) async fn require_no_rival(&self) -> Result<()> {
        let is_old = self.rivals.last().at.is_none_or(|at| at.elapsed() > SEARCH_INTERVAL);
        self.search_if_due(is_old).await;
        if let Some(group) = self.rival() {
            refuse!(
                NotPermitted,
                "This registry is read-only, because another one writes to {TOPIC} (group '{group}'). \
                 To take over, stop all instances of the other registry; writes work here once its group is empty."
            );
        }
        Ok(())
    }

    /// Keeps the metric true while nobody writes here.
    pub(super) async fn watch_rivals(&self) {
        loop {
            tokio::time::sleep(SEARCH_INTERVAL).await;
            self.search_if_due(false).await;
        }
    }

    async fn search_if_due(&self, is_old: bool) {
        let after = self.snapshot().last_foreign;
        let has_news = { self.rivals.last().after != after } || self.rival().is_some();
        if !has_news && (after.is_none() || !is_old) {
            return;
        }
        let (group, is_certain) = if after.is_some() { self.find_group().await } else { (None, true) };
        match (&group, self.rival()) {
            (Some(group), None) => tracing::warn!(group, "another registry writes to {TOPIC}; this one is read-only"),
            (None, Some(_)) => tracing::info!("the other registry has stopped; this one takes writes"),
            _ => {}
        }
        *self.rivals.last() = Search { at: Some(Instant::now()), after: after.filter(|_| is_certain), group };
    }

    /// Also returns whether the answer is certain. A known rival counts until its own coordinator no longer lists it.
    async fn find_group(&self) -> (Option<String>, bool) {
        let nodes = self.client.clone().running_nodes().await.unwrap_or_default();
        let list = |node| async move {
            let response = self.client.clone().call(To::Node(node), &ListGroupsRequest::default()).await;
            response.ok().filter(|response| response.error_code == 0).map(|response| (node, response.groups))
        };
        let lists: BTreeMap<_, _> = join_all(nodes.iter().copied().map(list)).await.into_iter().flatten().collect();
        let is_live = |it: &&ListedGroup| !["Empty", "Dead"].contains(&&*it.group_state);
        if let Some(found) = lists.values().flatten().filter(is_live).find(|it| &*it.protocol_type == PROTOCOL_TYPE) {
            return (Some(found.group_id.to_string()), true);
        }
        let Some(known) = self.rival() else { return (None, !nodes.is_empty() && lists.len() == nodes.len()) };
        let coordinator = self.client.clone().find_coordinator(Key::Group(&known)).await;
        let is_gone = coordinator.is_ok_and(|coordinator| lists.contains_key(&coordinator.node));
        ((!is_gone).then_some(known), is_gone)
    }
}
