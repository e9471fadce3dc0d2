//! Applies the changes of links to the image. Each may be applied twice.

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_messages::link::{LinkState, MetadataVersion, Stage};
use thalweg_messages::topics::RETENTION_PAUSED;
use uuid::Uuid;

use super::{
    Link, LinkChange, Mirror, MirrorPartition, NewMirror, OWN_PRODUCER_IDS, SourceFence, Succession, is_local_setting,
};
use crate::metadata::{ClusterImage, ClusterLevel, Rejection, Topic};

pub(super) type Applied = Result<(), Rejection>;

pub(super) fn refuse(reason: String) -> Applied {
    Err(Rejection::Link(reason))
}

impl ClusterImage {
    pub(in crate::metadata) fn change_link(&mut self, change: LinkChange) -> Applied {
        match change {
            LinkChange::Create { link, producer_ids } => self.create_link(link, producer_ids),
            LinkChange::Alter { link } => self.alter_link(link),
            LinkChange::SetState { link, state } => self.set_link_state(link, state),
            LinkChange::Delete { link, with_mirrors } => self.delete_link(&link, with_mirrors),
            LinkChange::AddMirror { link, mirror } => self.add_mirror(&link, mirror),
            LinkChange::Extend { id, existing, assignments, may_skip_to } => {
                let topic = self.topic_by_id(id).ok_or(Rejection::UnknownTopic)?;
                let is_copying = topic.mirror.as_ref().is_some_and(|mirror| mirror.stage.is_copying());
                if !is_copying || topic.partitions.len() != existing {
                    return Ok(());
                }
                let count = existing + assignments.len();
                self.add_partitions(id, existing, assignments)?;
                self.change_mirror(id, |mirror| {
                    let added =
                        may_skip_to.into_iter().map(|it| MirrorPartition { may_skip_to: it, ..Default::default() });
                    mirror.partitions.extend(added);
                    mirror.partitions.resize(count, MirrorPartition::default());
                })
            }
            LinkChange::Advance { link, topics, from, to, quiet_ms, as_of, fences_source, keeps_transactions } => {
                if as_of.is_some_and(|as_of| self.has_link_changed(&link, as_of)) {
                    return Ok(());
                }
                let mut has_promoted = false;
                for (id, ends) in topics {
                    let mirror = self.topic_by_id(id).and_then(|topic| topic.mirror.as_ref());
                    if mirror.is_some_and(|mirror| mirror.link == link && from.contains(&mirror.stage)) {
                        self.advance_mirror(id, to, quiet_ms, &ends)?;
                        self.change_mirror(id, |mirror| mirror.keeps_transactions = keeps_transactions)?;
                        if fences_source {
                            let since = MetadataVersion(self.version);
                            self.set_source_fence(&[id], Some(SourceFence::Owed { since }), since)?;
                        }
                        if to == Stage::Promoted {
                            self.spare_topic(id);
                            has_promoted = true;
                        }
                    }
                }
                if has_promoted && self.mirrors(&link).all(|(_, mirror)| mirror.stage == Stage::Promoted) {
                    self.spare_entries_of(&link);
                }
                Ok(())
            }
            LinkChange::Stop { id, partition, stop } => self.change_mirrored(id, partition, |stage, partition| {
                if stage.is_copying() {
                    partition.stop = Some(stop);
                }
            }),
            LinkChange::Recopy { id, partition, end } => {
                self.change_mirrored(id, partition, |_, partition| partition.recopy_end = Some(end))
            }
            LinkChange::LackKeys { id, partition, end } => self.change_mirrored(id, partition, |_, partition| {
                partition.whole_from = partition.whole_from.max(Some(end));
            }),
            LinkChange::GiveUp { id, partition, epochs, stable } => {
                self.change_mirrored(id, partition, |_, partition| {
                    partition.given_up_epochs.get_or_insert(epochs);
                    partition.kept_stable = partition.kept_stable.or(stable);
                })
            }
            LinkChange::Resume { id, source_ends } => {
                let is_recorded = self.version_for_links().is_some();
                self.change_mirror(id, |mirror| {
                    for (partition, end) in mirror.partitions.iter_mut().zip(source_ends) {
                        if partition.stop.take().is_some() {
                            partition.may_skip_to = end;
                            partition.is_resumed = is_recorded;
                        }
                    }
                })
            }
            LinkChange::Settle { id, offsets } => self.change_mirror(id, |mirror| {
                let is_copying = mirror.stage.is_copying();
                for (partition, offsets) in mirror.partitions.iter_mut().zip(offsets).filter(|_| is_copying) {
                    (partition.settled_start, partition.settled_end) = offsets;
                }
            }),
            LinkChange::Fence { topics, fence } => {
                self.set_fence(topics, fence);
                Ok(())
            }
            LinkChange::Claim { claim, topics, fence: Some(fence) } => self.claim_topics(claim, &topics, fence),
            LinkChange::Claim { claim, topics, fence: None } => {
                self.release_topics(claim, &topics);
                Ok(())
            }
            LinkChange::Announce { topics } => {
                self.note_follower(topics);
                Ok(())
            }
            LinkChange::Learn { id, generation } => self.change_active_mirror(id, |topic| {
                topic.succession.generation = topic.succession.generation.max(generation);
            }),
            LinkChange::Configure { id, settings } => self.change_active_mirror(id, |topic| configure(topic, settings)),
            LinkChange::Follow { link, mirrors, as_of } => self.follow_source(link, mirrors, as_of),
            LinkChange::SetSourceFence { topics, fence, as_of } => self.set_source_fence(&topics, fence, as_of),
            LinkChange::SetMovedFence { link, topics, fence, as_of } => {
                self.set_moved_fence(&link, topics, fence, as_of);
                Ok(())
            }
            LinkChange::Readmit { link, topics } => {
                self.readmit(&link, topics);
                Ok(())
            }
        }
    }

    pub(super) fn link(&self, name: &str) -> Result<&Arc<Link>, Rejection> {
        self.links.get(name).ok_or_else(|| Rejection::Link(format!("there is no link `{name}`")))
    }

    fn create_link(&mut self, link: Link, producer_ids: i64) -> Applied {
        let name = link.spec.name.clone();
        match self.links.get(name.as_str()) {
            Some(there) if there.id == link.id => return Ok(()),
            Some(there) if there.state != LinkState::Turned => return refuse(format!("link `{name}` already exists")),
            Some(there) => {
                let is_same_source = there.source_cluster == link.source_cluster;
                let moved = self.moved_names(&name).filter(|(topic, _)| is_same_source && self.topic(topic).is_none());
                let moved = moved.map(|(topic, _)| topic.to_owned()).collect();
                self.delete_link(&name, false)?;
                self.inherit_moved(&name, moved);
            }
            None => {}
        }
        if !self.has_had_links() {
            self.next_producer_id = producer_ids.clamp(OWN_PRODUCER_IDS.start, OWN_PRODUCER_IDS.end);
        }
        self.links.insert(name.into(), Arc::new(link));
        Ok(())
    }

    fn set_link_state(&mut self, name: String, state: LinkState) -> Applied {
        let link = self.link(&name)?;
        // `link follow` has overtaken the end of a failback.
        if state == LinkState::Turned && link.state == LinkState::Active && self.version_for_links().is_some() {
            return Ok(());
        }
        let is_switch = link.state == LinkState::Active && state != LinkState::Active;
        let changed = Link { state, ..Link::clone(link) };
        if is_switch {
            self.spare_entries_of(&name);
            self.note_earlier_failovers(&name)?;
        }
        self.links.insert(name.into(), Arc::new(changed));
        Ok(())
    }

    fn alter_link(&mut self, link: Link) -> Applied {
        let name = link.spec.name.clone();
        let there = self.link(&name)?;
        if there.id != link.id {
            return refuse(format!("link `{name}` was deleted and created again"));
        }
        let link = Link { state: there.state, ..link };
        let rules = (link.spec.follows.log_start, link.has_cuts);
        let is_outdated = |mirror: &Mirror| (mirror.follows_start, mirror.has_cuts) != rules;
        for id in self.mirror_ids(&name, is_outdated) {
            self.change_mirror(id, |mirror| (mirror.follows_start, mirror.has_cuts) = rules)?;
        }
        self.links.insert(name.into(), Arc::new(link));
        Ok(())
    }

    fn delete_link(&mut self, name: &str, with_mirrors: bool) -> Applied {
        let active = self.mirror_ids(name, |mirror| mirror.stage != Stage::Promoted);
        if !with_mirrors && !active.is_empty() {
            return refuse(format!("link `{name}` still has mirrors"));
        }
        // The promotion of some topics has not ended the link, so its entries are not spared yet.
        let is_active = self.links.get(name).is_some_and(|link| link.state == LinkState::Active);
        if is_active && self.mirrors(name).any(|(_, mirror)| mirror.stage == Stage::Promoted) {
            self.spare_entries_of(name);
        }
        active.into_iter().try_for_each(|id| self.delete_topic(id).map(drop))?;
        for id in self.mirror_ids(name, |_| true) {
            self.change_topic(id, |topic| topic.mirror = None)?;
        }
        self.readmit_all(name);
        self.spaces.disown(name);
        self.links.remove(name);
        Ok(())
    }

    fn add_mirror(&mut self, link: &str, mut new: NewMirror) -> Applied {
        let link = Arc::clone(self.link(link)?);
        let name = new.name.clone();
        let assignments = std::mem::take(&mut new.assignments);

        let there = self.topic_by_id(new.id);
        match there.and_then(|topic| topic.mirror.as_ref()) {
            // A retry must not undo a promotion.
            Some(mirror) if mirror.link == link.spec.name => return Ok(()),
            Some(mirror) if mirror.stage != Stage::Promoted => {
                return refuse(format!("topic `{name}` is a mirror of link `{}`", mirror.link));
            }
            // The link has decided before the topic was promoted and deleted.
            _ if self.has_moved(&link.spec.name, &name) => return Ok(()),
            _ if !self.takes_mirrors(&link) => return refuse("the link takes no further topics".to_owned()),
            _ if there.is_some_and(|topic| *topic.name != name) => {
                return refuse(format!("another topic has the id of `{name}`"));
            }
            _ if assignments.is_empty() => self.check_no_follower(&new)?,
            _ if there.is_some() => return Err(Rejection::TopicExists(name)),
            _ => _ = self.create_topic(name, new.id, false, assignments, new.configs.clone())?,
        }
        self.begin_mirror(&link, new)
    }

    /// Turns a topic into a mirror.
    pub(super) fn begin_mirror(&mut self, link: &Link, new: NewMirror) -> Applied {
        let NewMirror { began_ms, hands_back_unmarked, .. } = new;
        let NewMirror { id, source_id, configs, mut partitions, is_returning, generation, known_settings, .. } = new;
        let version = self.version_for_links();
        let has_writers = self.level >= ClusterLevel::SAFEGUARDS;

        let begin = |topic: &mut Topic| {
            let undoes_switch = has_writers && is_returning && generation < topic.succession.generation;
            partitions.resize(topic.partitions.len(), MirrorPartition::default());
            topic.configs.extend(configs.clone());
            topic.fence = None;
            topic.succession = Succession { generation, copy_end: None, has_failed_over: false, ..topic.succession };
            topic.mirror = Some(Arc::new(Mirror {
                link: link.spec.name.clone(),
                source_id,
                stage: if is_returning { Stage::Returning } else { Stage::Following },
                quiet_ms: 0,
                has_returned: is_returning,
                follows_start: link.spec.follows.log_start,
                has_cuts: link.has_cuts,
                partitions,
                began: version.unwrap_or_default(),
                changed: version.unwrap_or_default(),
                settings: known_settings.or((version.is_some() && !is_returning).then_some(configs)),
                promoted_with: None,
                began_ms,
                source_fence: None,
                undoes_switch,
                hands_back_unmarked: hands_back_unmarked && !undoes_switch,
                has_moved_first: false,
                keeps_transactions: false,
            }));
        };
        self.change_topic(id, begin).map(drop)
    }

    /// Does nothing for a topic that is deleted, promoted or no mirror.
    fn change_active_mirror(&mut self, id: Uuid, change: impl FnOnce(&mut Topic)) -> Applied {
        if self.topic_by_id(id).is_some_and(|topic| topic.active_mirror().is_some()) {
            self.change_topic(id, change)?;
        }
        Ok(())
    }

    pub(super) fn mirror_ids(&self, link: &str, is_wanted: impl Fn(&Mirror) -> bool) -> Vec<Uuid> {
        self.mirrors(link).filter(|(_, mirror)| is_wanted(mirror)).map(|(topic, _)| topic.id).collect()
    }

    /// Like [`Self::change_mirror`], for one partition.
    fn change_mirrored(&mut self, id: Uuid, index: i32, change: impl FnOnce(Stage, &mut MirrorPartition)) -> Applied {
        self.change_mirror(id, |mirror| {
            if let Some(partition) = usize::try_from(index).ok().and_then(|index| mirror.partitions.get_mut(index)) {
                change(mirror.stage, partition);
            }
        })
    }

    /// Does nothing for a topic that is deleted or no mirror.
    pub(super) fn change_mirror(&mut self, id: Uuid, change: impl FnOnce(&mut Mirror)) -> Applied {
        let Some(before) = self.topic_by_id(id).and_then(|topic| topic.mirror.clone()) else { return Ok(()) };
        let mut mirror = Mirror::clone(&before);
        change(&mut mirror);
        if mirror != *before {
            self.change_topic(id, |topic| topic.mirror = Some(Arc::new(mirror)))?;
        }
        Ok(())
    }
}

/// An operator's change of a mirror's setting lasts until the source changes that setting.
fn configure(topic: &mut Topic, settings: BTreeMap<String, String>) {
    let Some(mirror) = topic.mirror.as_mut().map(Arc::make_mut) else { return };
    // The first time, the source's settings replace all of the topic's.
    let before = mirror.settings.take().unwrap_or_else(|| topic.configs.clone());

    topic.configs.retain(|key, _| is_local_setting(key) || settings.contains_key(key) || !before.contains_key(key));
    if before.contains_key(RETENTION_PAUSED) && !settings.contains_key(RETENTION_PAUSED) {
        topic.marks.unset(RETENTION_PAUSED);
    }
    for (key, value) in &settings {
        if before.get(key) != Some(value) {
            topic.configs.insert(key.clone(), value.clone());
        }
    }
    mirror.settings = Some(settings);
}
