//! The members of this cluster's groups, through Kafka's requests.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_admin::groups::members::{self, Member};
use thalweg_admin::groups::{self, Listed};
use thalweg_client::driver::Client;
use thalweg_coordinator::group::TopicRegex;

use super::Result;

/// The state of a group without members, in every protocol.
const EMPTY: &str = "Empty";

/// The kind of a group, and the topics that its members read.
#[derive(Clone, Debug)]
pub struct GroupUse {
    pub is_share: bool,
    pub has_members: bool,
    /// `None` if a member may read any topic.
    pub subscribed: Option<BTreeSet<String>>,
    /// The expressions that subscribe to further topics.
    pub regexes: Vec<TopicRegex>,
}

impl GroupUse {
    fn new(listed: &Listed, members: Vec<Member>) -> Self {
        let has_members = !members.is_empty();
        let patterns: BTreeSet<_> = members.iter().filter_map(|member| member.subscribed_regex.as_deref()).collect();
        let Some(regexes) = patterns.into_iter().map(TopicRegex::new).collect::<Option<Vec<_>>>() else {
            return Self { is_share: listed.is_share(), has_members, subscribed: None, regexes: Vec::new() };
        };

        let lists: Option<Vec<_>> = members.into_iter().map(|member| member.subscribed).collect();
        let subscribed = lists.map(|lists| lists.into_iter().flatten().collect());
        Self { is_share: listed.is_share(), has_members, subscribed, regexes }
    }

    pub fn may_read(&self, topic: &str) -> bool {
        let is_named = self.subscribed.as_ref().is_none_or(|topics| topics.contains(topic));
        is_named || self.regexes.iter().any(|regex| regex.is_match(topic))
    }
}

pub(super) async fn in_use(
    mut client: Client,
    nodes: Vec<i32>,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, GroupUse>> {
    let mut found = BTreeMap::new();
    for node in nodes {
        let mut all = groups::of_node(&mut client, node).await?;
        all.retain(|listed| is_wanted(&listed.group));
        for listed in all {
            let members = match listed.state.as_deref() {
                Some(EMPTY) => Vec::new(),
                _ => members::describe(&mut client, &listed).await?.members,
            };
            found.insert(listed.group.clone(), GroupUse::new(&listed, members));
        }
    }
    Ok(found)
}
