//! Applies the changes that decide which site takes a topic's writes.
//!
//! **Invariant:** a change that was decided on outdated metadata, or that arrives late, does nothing.

use std::sync::Arc;

use thalweg_messages::link::{Claim, End, FenceOwner, MetadataVersion, Stage, TopicGeneration};
use uuid::Uuid;

use super::apply::{Applied, refuse};
use super::{Fence, Link, Mirror, NewMirror, SourceFence, Succession};
use crate::metadata::{ClusterImage, Rejection, Topic};

impl Topic {
    pub fn fence_owner(&self) -> Option<FenceOwner> {
        let name = self.fence.as_ref()?.link.clone();
        Some(FenceOwner { name, link: self.succession.claim.map(|claim| claim.link) })
    }

    fn has_later_claim(&self, claim: Claim) -> bool {
        self.succession.claim.is_some_and(|last| last.link == claim.link && last.as_of > claim.as_of)
    }
}

impl ClusterImage {
    pub(super) fn has_link_changed(&self, link: &str, as_of: MetadataVersion) -> bool {
        self.mirrors(link).any(|(_, mirror)| mirror.changed > as_of)
    }

    pub(super) fn advance_mirror(&mut self, id: Uuid, to: Stage, quiet_ms: u64, ends: &[End]) -> Applied {
        let version = self.version_for_links();
        let advance = |topic: &mut Topic| {
            let Some(before) = topic.mirror.take() else { return };
            let mut mirror = Mirror { stage: to, quiet_ms, ..Mirror::clone(&before) };
            for (partition, end) in mirror.partitions.iter_mut().zip(ends) {
                partition.end = *end;
            }

            if let Some(version) = version
                && before.stage != to
            {
                mirror.changed = version;
                if to == Stage::Promoted {
                    topic.succession = topic.succession.after_switch(before.stage, &mirror);
                    mirror.promoted_with = Some(topic.configs.clone());
                }
            }
            topic.mirror = Some(Arc::new(mirror));
        };
        self.change_topic(id, advance).map(drop)
    }

    pub(super) fn set_source_fence(
        &mut self,
        topics: &[Uuid],
        fence: Option<SourceFence>,
        as_of: MetadataVersion,
    ) -> Applied {
        let mut ended_rehearsals = Vec::new();
        for id in topics {
            let Some(topic) = self.topic_by_id(*id).filter(|topic| topic.is_failed_over()) else { continue };
            let Some(mirror) = topic.mirror.as_deref() else { continue };

            // `link follow` or a repeated failover has overtaken the decision.
            let is_owed_again = matches!(mirror.source_fence, Some(SourceFence::Owed { since }) if since > as_of);
            if mirror.began <= as_of && !is_owed_again {
                if mirror.stage == Stage::Promoted && mirror.source_fence.is_none() && fence.is_some() {
                    ended_rehearsals.push((*id, mirror.link.clone()));
                }
                self.change_mirror(*id, |mirror| mirror.source_fence = fence)?;
            }
        }

        // A real failover has taken only some topics of a rehearsal.
        let Some((_, link)) = ended_rehearsals.first() else { return Ok(()) };
        if self.mirrors(link).any(|(topic, _)| topic.is_in_rehearsal()) {
            for (id, _) in ended_rehearsals {
                self.change_mirror(id, |mirror| mirror.has_moved_first = true)?;
            }
        }
        Ok(())
    }

    /// Without its mirror, a fenced source would leave the topic without a writer.
    pub(in crate::metadata) fn check_no_promotion(&self, id: Uuid) -> Applied {
        let Some(topic) = self.topic_by_id(id) else { return Ok(()) };
        let Some(Mirror { link, stage, .. }) = topic.mirror.as_deref() else { return Ok(()) };

        let fences = self.links.get(link.as_str()).is_some_and(|link| link.is_thalweg);
        if fences && matches!(stage, Stage::Draining | Stage::Sealed) && self.version_for_links().is_some() {
            return refuse(format!(
                "`{}` is being promoted; wait for that, or run `thalweg link promote {link} --cancel`",
                topic.name
            ));
        }
        Ok(())
    }

    /// The fence has no known owner afterwards.
    pub(super) fn set_fence(&mut self, topics: Vec<Uuid>, fence: Option<Fence>) {
        let fence = fence.map(Arc::new);
        for id in topics {
            // A deleted topic needs no fence.
            let _ = self.change_topic(id, |topic| {
                topic.fence.clone_from(&fence);
                topic.succession.claim.take_if(|_| fence.is_some());
            });
        }
    }

    pub(super) fn claim_topics(&mut self, claim: Claim, topics: &[(Uuid, TopicGeneration)], fence: Fence) -> Applied {
        for (id, generation) in topics {
            let topic = self.topic_by_id(*id).ok_or(Rejection::UnknownTopic)?;
            let name = &topic.name;
            if topic.active_mirror().is_some() {
                return refuse(format!("`{name}` is a mirror there"));
            }
            if topic.succession.generation != *generation || topic.has_later_claim(claim) {
                return refuse(format!("`{name}` has been through a later switch"));
            }
            if topic.fence.is_none() && topic.succession.claim == Some(claim) {
                return refuse(format!("an operator has unfenced `{name}`"));
            }
            if let Some(owner) = topic.fence_owner().filter(|owner| !owner.is(claim.link, &fence.link)) {
                return refuse(format!("another cluster's link `{}` has fenced `{name}`", owner.name));
            }
        }

        let fence = Arc::new(fence);
        let version = MetadataVersion(self.version);
        for (id, _) in topics {
            self.change_topic(*id, |topic| {
                if topic.fence.is_none() {
                    topic.succession.announced = version;
                }
                // A later consent, or a failover, ends the transactions that the promotion's fence has kept.
                if topic.fence.as_ref().is_none_or(|present| present.keeps_transactions && !fence.keeps_transactions) {
                    topic.fence = Some(Arc::clone(&fence));
                }
                topic.succession.claim = Some(claim);
            })?;
        }
        Ok(())
    }

    /// Also notes the claim of a topic without a fence, because an earlier one may still be on its way.
    pub(super) fn release_topics(&mut self, claim: Claim, topics: &[(Uuid, TopicGeneration)]) {
        for (id, generation) in topics {
            let _ = self.change_topic(*id, |topic| {
                let is_own = topic.fence_owner().is_none_or(|owner| owner.link == Some(claim.link));
                if is_own && topic.succession.generation == *generation && !topic.has_later_claim(claim) {
                    topic.fence = None;
                    topic.succession.claim = Some(claim);
                }
            });
        }
    }

    pub(super) fn note_follower(&mut self, topics: Vec<Uuid>) {
        let version = MetadataVersion(self.version);
        for id in topics {
            // The follower notices a deleted topic itself.
            let _ = self.change_topic(id, |topic| topic.succession.announced = version);
        }
    }

    /// Two clusters that follow each other would leave the topic without a writer.
    pub(super) fn check_no_follower(&self, new: &NewMirror) -> Applied {
        let topic = self.topic_by_id(new.id).ok_or(Rejection::UnknownTopic)?;
        if new.as_of.is_some_and(|as_of| topic.succession.announced > as_of) {
            return refuse(format!(
                "another cluster was told to follow or take over `{}` at the same moment; check `thalweg link status` there, and try again",
                topic.name
            ));
        }
        Ok(())
    }

    pub(super) fn follow_source(&mut self, link: Link, mirrors: Vec<NewMirror>, as_of: MetadataVersion) -> Applied {
        let name = link.spec.name.clone();
        let is_same_link = self.link(&name)?.id == link.id;
        if self.has_link_changed(&name, as_of) {
            return Ok(());
        }

        for new in &mirrors {
            self.check_no_follower(new)?;
            let topic = self.topic_by_id(new.id).ok_or(Rejection::UnknownTopic)?;
            if let Some(other) = topic.active_mirror().filter(|mirror| mirror.link != name) {
                return refuse(format!("topic `{}` is a mirror of link `{}`", topic.name, other.link));
            }
        }
        if !is_same_link {
            let is_left = |topic: &Topic| mirrors.iter().all(|new| new.id != topic.id);
            let left: Vec<_> = self.mirrors(&name).map(|(topic, _)| topic).filter(|topic| is_left(topic)).collect();
            if let Some(topic) = left.iter().find(|topic| topic.active_mirror().is_some()) {
                return refuse(format!("`{}` would stay a mirror of the link's earlier source", topic.name));
            }
            for id in left.iter().map(|topic| topic.id).collect::<Vec<_>>() {
                self.change_topic(id, |topic| topic.mirror = None)?;
            }
            self.settle_moved_fences(&name);
        }

        for new in mirrors {
            self.begin_mirror(&link, new)?;
        }
        self.links.insert(name.into(), Arc::new(link));
        Ok(())
    }
}

impl Succession {
    fn after_switch(self, from: Stage, promoted: &Mirror) -> Self {
        Self {
            generation: self.generation.next(),
            copy_end: promoted.partitions.first().map(|partition| partition.end.offset),
            has_failed_over: matches!(from, Stage::Abandoned | Stage::Cutting),
            ..self
        }
    }
}
