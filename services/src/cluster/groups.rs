//! The kinds and states of this cluster's groups, through Kafka's requests.

use std::collections::BTreeMap;

use thalweg_admin::groups;
use thalweg_client::driver::Client;

use super::Result;

/// The state of a group without members, in every protocol.
const EMPTY: &str = "Empty";

#[derive(Clone, Copy, Debug)]
pub struct GroupUse {
    pub is_share: bool,
    pub has_members: bool,
}

pub(super) async fn in_use(
    mut client: Client,
    nodes: Vec<i32>,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, GroupUse>> {
    let mut found = BTreeMap::new();
    for node in nodes {
        let all = groups::of_node(&mut client, node).await?;
        for listed in all.into_iter().filter(|listed| is_wanted(&listed.group)) {
            let has_members = listed.state.as_deref() != Some(EMPTY);
            found.insert(listed.group.clone(), GroupUse { is_share: listed.is_share(), has_members });
        }
    }
    Ok(found)
}
