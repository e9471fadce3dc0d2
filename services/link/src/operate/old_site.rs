//! The part of a failover's plan that concerns the old site. `lead::fence` carries it out.

use thalweg_messages::link::{LinkState, MetadataVersion};
use thalweg_messages::loss::Loss;
use thalweg_model::metadata::{ClusterLevel, LinkChange, SourceFence};
use thalweg_model::selection::Selection;

use super::Switching;
use super::failover::is_unswitched;
use super::losses::live_source::{self, LeavingTopic, LiveSource};
use crate::status::{Seen, View};
use crate::{Result, Site};

pub(super) struct Fencing<'a> {
    view: &'a View,
    is_rehearsal: bool,
    /// The mirrors that this command leaves their sources with.
    leaving: Vec<Seen<'a>>,
    /// The deleted topics whose sources it fences.
    deleted: Vec<LeavingTopic<'a>>,
    source: LiveSource,
}

/// The topics that were deleted after a failover which has left their sources open. A real failover takes them too.
pub(super) fn deleted_topics<'a>(view: &'a View, selection: Option<&Selection>) -> Vec<LeavingTopic<'a>> {
    let mut topics = Vec::new();
    if view.link.state == LinkState::Turned {
        return topics;
    }

    for source in view.image.open_sources_of_deleted(&view.link.spec.name) {
        if selection.is_none_or(|selection| selection.has(source.name)) {
            topics.push(LeavingTopic { name: source.name, source_id: source.left.id });
        }
    }
    topics
}

impl<'a> Fencing<'a> {
    /// A failover that is repeated in earnest also takes the topics of a rehearsal, and those whose fence is withheld.
    pub(super) async fn plan(site: &impl Site, switching: &Switching<'a>, is_rehearsal: bool) -> Self {
        let view = switching.view;
        let may_repeat = !is_rehearsal && view.link.state != LinkState::Turned;
        let is_repeated = |seen: &Seen<'_>| may_repeat && seen.topic.has_left_source_open();
        let mut leaving = switching.selected.clone();
        leaving.retain(|seen| is_unswitched(seen) || is_repeated(seen));

        if is_rehearsal {
            return Self { view, is_rehearsal, leaving, deleted: Vec::new(), source: LiveSource::default() };
        }

        let deleted = deleted_topics(view, switching.selection.as_ref());
        let mut topics = Vec::new();
        for seen in &leaving {
            topics.push(LeavingTopic { name: &seen.status.name, source_id: seen.mirror.source_id });
        }
        topics.extend_from_slice(&deleted);

        let source = live_source::find(site, &view.link, &topics).await;
        Self { view, is_rehearsal, leaving, deleted, source }
    }

    pub(super) fn is_on(&self) -> bool {
        !self.is_rehearsal && self.view.image.level >= ClusterLevel::SAFEGUARDS
    }

    pub(super) fn losses(&self) -> &[Loss] {
        &self.source.losses
    }

    pub(super) fn note(&self) -> Option<&'static str> {
        if self.leaving.is_empty() && self.deleted.is_empty() {
            return None;
        }
        Some(if self.is_rehearsal {
            "this is a rehearsal: the source is not fenced, and `thalweg link follow` mirrors it again"
        } else if !self.view.link.is_thalweg {
            "the old site cannot be fenced, because it is no Thalweg cluster; keep its producers stopped"
        } else if !self.is_on() {
            "the old site is not fenced, because this cluster is below level 7; keep its producers stopped"
        } else {
            "the old site is fenced as soon as it answers, and then refuses writes to these topics, unless they were \
             deleted and created again there"
        })
    }

    /// Precedes the mirrors' change of stage, which gives the others their fences.
    pub(super) async fn prepare(&self, site: &impl Site) -> Result<()> {
        if !self.is_on() {
            return Ok(());
        }

        // A source that was promoted a moment ago would otherwise count as switched after this failover.
        let mut commands = Vec::new();
        for seen in self.leaving.iter().filter(|seen| is_unswitched(seen)) {
            let role = self.source.roles.as_ref().and_then(|roles| roles.get(seen.source_name));
            let Some(role) = role.filter(|role| role.id == seen.mirror.source_id) else { continue };
            if role.generation > seen.topic.succession.generation {
                commands.push(LinkChange::Learn { id: seen.topic.id, generation: role.generation }.into());
            }
        }

        let as_of = MetadataVersion(self.view.image.version);
        let fence = SourceFence::Owed { since: as_of };
        let repeated = self.leaving.iter().filter(|seen| !is_unswitched(seen));
        let topics: Vec<_> = repeated.map(|seen| seen.topic.id).collect();
        if !topics.is_empty() {
            commands.push(LinkChange::SetSourceFence { topics, fence: Some(fence), as_of }.into());
        }
        if !self.deleted.is_empty() {
            let link = self.view.link.spec.name.clone();
            let topics = self.deleted.iter().map(|topic| topic.name.to_owned()).collect();
            commands.push(LinkChange::SetMovedFence { link, topics, fence, as_of }.into());
        }
        if commands.is_empty() { Ok(()) } else { site.submit(commands).await }
    }
}
