//! The groups that a switch would leave without their offsets.

use std::collections::BTreeMap;

use thalweg_messages::link::Problem;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_service::tasks::unless;

use crate::lead::positions;
use crate::limits::OWN_GROUPS_PATIENCE;
use crate::status::View;
use crate::{GroupKind, Site, SourceCluster};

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

/// The source's groups whose offsets or settings a promotion cannot copy.
pub(in crate::operate) async fn unreadable(source: &impl SourceCluster, view: &View) -> Vec<Loss> {
    let mut losses = Vec::new();
    if !view.link.spec.follows.offsets {
        return losses;
    }

    let failure = match positions::read(source, &view.link, &[GroupKind::Consumer, GroupKind::Share]).await {
        Ok(read) => {
            let detail = "the link's user may not describe it; `thalweg link alter --groups` leaves it out";
            losses.extend(read.forbidden.iter().map(|group| of_group(group, detail)));
            read.failure
        }
        Err(error) => Some(error.to_string()),
    };
    if let Some(failure) = failure {
        let detail = format!("some cannot be read now: {failure}");
        losses.push(Loss::new(LossKind::MissingOffsets, Problem::SourceGroups.title(), detail));
    }

    for line in view.status.problems.iter().filter(|line| Problem::is_among(line, &[Problem::ShareSettings])) {
        losses.extend(line.split_once(": ").map(|(title, reason)| Loss::new(LossKind::UnknownSettings, title, reason)));
    }
    losses
}
