//! The groups that a switch would leave without their offsets.

use std::collections::BTreeMap;

use thalweg_messages::link::Problem;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::metadata::Link;
use thalweg_service::tasks::unless;

use crate::lead::positions;
use crate::limits::OWN_GROUPS_PATIENCE;
use crate::{GroupKind, Resource, Site, SourceCluster};

/// The offsets to which partitions go back, by topic and partition.
pub(in crate::operate) type Rewinds = BTreeMap<String, BTreeMap<i32, i64>>;

/// A group of this cluster that has read beyond a rewind. Its members keep the link from moving it back.
pub(in crate::operate) struct Overrun {
    group: String,
    pub(in crate::operate) topic: String,
}

impl Overrun {
    pub(in crate::operate) fn loss(&self) -> Loss {
        let topic = &self.topic;
        let detail = format!("it has members, so it would keep its offset, and skip new records of `{topic}`; stop it");
        of_group(&self.group, detail)
    }
}

fn of_group(group: &str, detail: impl Into<String>) -> Loss {
    Loss::new(LossKind::MissingOffsets, format!("group `{group:.100}`"), detail)
}

/// A coordinator that is down has no members that read, and does not delay the switch.
pub(in crate::operate) async fn overruns(site: &impl Site, rewinds: &Rewinds) -> Vec<Overrun> {
    let mut found = Vec::new();
    if rewinds.is_empty() {
        return found;
    }

    let own = site.own();
    let search = async {
        for group in own.groups().await.map(|groups| groups.with_members).unwrap_or_default() {
            let Ok(positions) = own.positions(GroupKind::Consumer, &group).await else { continue };
            for (topic, offsets) in positions {
                let Some(ends) = rewinds.get(&topic) else { continue };
                if offsets.iter().any(|(index, at)| ends.get(index).is_some_and(|end| at.offset > *end)) {
                    found.push(Overrun { group: group.clone(), topic });
                }
            }
        }
    };
    unless(site.sleep(OWN_GROUPS_PATIENCE), search).await;
    found
}

/// The source's groups whose offsets or settings a promotion of these topics cannot copy.
///
/// Kafka also lists other teams' groups to a user who may not describe them. Those are no loss, and the result names them.
pub(in crate::operate) async fn unreadable(source: &impl SourceCluster, link: &Link, topics: &[&str]) -> Vec<Loss> {
    if !link.spec.follows.offsets {
        return Vec::new();
    }
    let unread = |failure: String| {
        let detail = format!("some cannot be read now: {failure}");
        Loss::new(LossKind::MissingOffsets, Problem::SourceGroups.title(), detail)
    };
    let read = match positions::read(source, link, &[GroupKind::Consumer, GroupKind::Share]).await {
        Ok(read) => read,
        Err(error) => return vec![unread(error.to_string())],
    };

    let mut losses = Vec::from_iter(read.failure.map(unread));
    let mut readers = Vec::new();
    for (group, offsets) in &read.shares {
        // A group without positions may be about to read any topic.
        if offsets.is_empty() || offsets.keys().any(|topic| topics.contains(&topic.as_str())) {
            readers.push(group.as_str());
        }
    }
    losses.extend(undescribed(source, &readers).await);
    losses
}

/// Only a share group's settings decide which records it gets.
async fn undescribed(source: &impl SourceCluster, share_groups: &[&str]) -> Vec<Loss> {
    let described = source.settings(Resource::Group, share_groups).await.unwrap_or_default();
    let unknown = share_groups.iter().filter(|group| !matches!(described.get(**group), Some(Ok(_))));
    let detail = "the source does not describe its settings, which decide the records that it gets";
    unknown.map(|group| Loss::new(LossKind::UnknownSettings, format!("share group `{group:.100}`"), detail)).collect()
}
