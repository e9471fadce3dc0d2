//! The checks of what a switch leaves behind: the old site's fence, and the topics that are deleted after their move.

use std::collections::BTreeSet;
use std::rc::Rc;

use thalweg_messages::link::{LinkRequest, LinkState, Stage, Switch, SwitchKind};
use thalweg_model::metadata::{ClusterImage, SourceFence, Topic};
use uuid::Uuid;

use super::{source_of, takes_writes};
use crate::links::{LINK, SITES_MAX};
use crate::model::Verdict;

type Images = [Rc<ClusterImage>; SITES_MAX];

/// Each field has an entry for every site.
#[derive(Default)]
pub(super) struct Moves {
    /// The operator has asked for a promotion, or for a failover that is no rehearsal.
    may_fence: [bool; SITES_MAX],
    /// The operator has asked for `link follow`.
    may_copy_again: [bool; SITES_MAX],
    /// The failed-over topics whose sources must stop taking writes.
    left: [BTreeSet<Uuid>; SITES_MAX],
    /// The promoted topics that were deleted while the site has had its present link.
    deleted: [BTreeSet<String>; SITES_MAX],
}

fn link_of(image: &ClusterImage) -> Option<Uuid> {
    image.links.get(LINK).map(|link| link.id)
}

fn source_fence(topic: &Topic) -> Option<SourceFence> {
    topic.mirror.as_ref()?.source_fence
}

impl Moves {
    pub(super) fn note_request(&mut self, site: usize, request: &LinkRequest) {
        match request {
            LinkRequest::Switch(Switch { kind: SwitchKind::Failover { is_rehearsal: true, .. }, .. }) => {}
            LinkRequest::Switch(_) => self.may_fence[site] = true,
            LinkRequest::Follow(_) => self.may_copy_again[site] = true,
            _ => {}
        }
    }

    /// `before` is the image that `site` had before the one in `images`.
    pub(super) fn observe(&mut self, images: &Images, site: usize, before: &ClusterImage) -> Verdict {
        self.note_failovers(images);
        self.check_fences_are_wanted(images, site)?;
        self.check_deleted_stay(&images[site], site, before)
    }

    fn note_failovers(&mut self, images: &Images) {
        for (image, left) in images.iter().zip(&mut self.left) {
            let Some(source) = source_of(image).map(|source| &images[source]) else {
                left.clear();
                continue;
            };
            let is_turned = image.links[LINK].state == LinkState::Turned;

            left.extend(
                image
                    .mirrors(LINK)
                    .filter(|(topic, _)| matches!(source_fence(topic), Some(SourceFence::Owed { .. })))
                    .map(|(topic, _)| topic.id),
            );
            left.retain(|id| {
                let (Some(own), Some(original)) = (image.topic_by_id(*id), source.topic_by_id(*id)) else {
                    return false;
                };
                // A source that has been a mirror since is writable only by a later switch.
                let is_switched = original.active_mirror().is_some()
                    || original.succession.generation >= own.succession.generation && own.active_mirror().is_none();
                own.is_failed_over() && !is_turned && !is_switched && source_fence(own) != Some(SourceFence::Withheld)
            });
        }
    }

    /// The name of a failed-over topic that the old site still takes writes for.
    pub(super) fn second_writer(&self, images: &Images) -> Option<String> {
        images.iter().zip(&self.left).find_map(|(image, left)| {
            let source = &images[source_of(image)?];
            let mut originals = left.iter().filter_map(|id| source.topic_by_id(*id));
            originals.find(|topic| takes_writes(topic)).map(|topic| topic.name.to_string())
        })
    }

    fn check_fences_are_wanted(&self, images: &Images, site: usize) -> Verdict {
        for topic in images[site].topics.values() {
            let Some(owner) = topic.fence_owner().and_then(|owner| owner.link) else { continue };
            let standby = images.iter().position(|image| link_of(image) == Some(owner));
            if let Some(standby) = standby.filter(|standby| !self.may_fence[*standby]) {
                return Err(format!(
                    "site {standby} has fenced {}, although its operator has not asked for that",
                    topic.name
                ));
            }
        }
        Ok(())
    }

    fn check_deleted_stay(&mut self, image: &ClusterImage, site: usize, before: &ClusterImage) -> Verdict {
        let deleted = &mut self.deleted[site];
        if link_of(before) != link_of(image) || self.may_copy_again[site] {
            deleted.clear();
            return Ok(());
        }

        for (topic, mirror) in before.mirrors(LINK) {
            // The deletion and a new mirror may come with one image.
            let is_new = |now: &Topic| now.partitions[0].group != topic.partitions[0].group;
            let is_gone = image.topic_by_id(topic.id).is_none_or(|now| is_new(now));
            if mirror.stage == Stage::Promoted && is_gone {
                deleted.insert(topic.name.to_string());
            }
        }
        match deleted.iter().find(|name| image.topic(name).is_some_and(|topic| topic.active_mirror().is_some())) {
            Some(name) => Err(format!("site {site} mirrors the deleted {name} again")),
            None => Ok(()),
        }
    }
}
