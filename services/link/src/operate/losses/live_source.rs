//! The source that a failover would fence, or leave as a second writer, although it serves.

use std::sync::Arc;

use thalweg_client::metadata;
use thalweg_messages::link::Roles;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::metadata::Link;
use thalweg_service::tasks::unless;

use super::of_topic;
use crate::life::is_other_topic;
use crate::life::old_site::OldSite;
use crate::limits::LIVE_SOURCE_PATIENCE;
use crate::status::{Seen, View};
use crate::{Result, Site, SourceCluster, remote};

const WAYS_OUT: &str = "`thalweg link promote` loses no record, and --rehearsal leaves the source alone";

#[derive(Default)]
pub(in crate::operate) struct LiveSource {
    pub(in crate::operate) losses: Vec<Loss>,
    /// `None` unless the source has told them.
    pub(in crate::operate) roles: Option<Roles>,
}

/// A source that does not answer counts as lost.
pub(in crate::operate) async fn find(site: &impl Site, link: &Arc<Link>, mirrors: &[Seen<'_>]) -> LiveSource {
    if mirrors.is_empty() {
        return LiveSource::default();
    }

    let source = site.source(link);
    let reason = match unless(site.sleep(LIVE_SOURCE_PATIENCE), look(site, &source, link, mirrors)).await {
        Some(Ok(found)) => return found,
        Some(Err(error)) if remote::is_final(&error) => error.to_string(),
        None if has_just_answered(site, link).await => "it is slow".to_owned(),
        Some(Err(_)) | None => return LiveSource::default(),
    };
    let detail = format!("it may serve, and does not tell: {reason}; {WAYS_OUT}");
    LiveSource { losses: vec![Loss::new(LossKind::LiveSource, "the source", detail)], roles: None }
}

/// Whether the link's own connections have had an answer while this one had none.
async fn has_just_answered(site: &impl Site, link: &Arc<Link>) -> bool {
    let silent_ms = View::observe(site, link).await.status.silent_ms;
    silent_ms.is_some_and(|silent_ms| u128::from(silent_ms) < LIVE_SOURCE_PATIENCE.as_millis())
}

async fn look(site: &impl Site, source: &impl SourceCluster, link: &Link, mirrors: &[Seen<'_>]) -> Result<LiveSource> {
    let names: Vec<&str> = mirrors.iter().map(|seen| seen.source_name).collect();
    let topics = source.topics(Some(&names)).await?;
    // The source has answered, so a topic counts as served unless its role says otherwise.
    let roles = remote::roles(source, link, false).await.unwrap_or_default();
    let own_cluster = site.cluster_id();

    let mut losses = Vec::new();
    for seen in mirrors {
        let role = roles.as_ref().and_then(|roles| roles.get(seen.source_name));
        let old_site = OldSite::new(link, &own_cluster, seen.mirror.source_id, role);
        let is_served = match topics.iter().find(|topic| topic.name == seen.source_name) {
            Some(topic) => !is_other_topic(topic.id, seen.mirror.source_id) && has_leader(topic),
            // It may only be hidden from the link's user.
            None => !source.is_deleted(seen.source_name).await.unwrap_or(false),
        };

        let detail = match old_site.third_cluster() {
            Some(rival) => format!("two clusters could take writes, because at the source {rival}"),
            None if is_served && !old_site.has_yielded() => format!("the source still serves it; {WAYS_OUT}"),
            None => continue,
        };
        losses.push(of_topic(LossKind::LiveSource, &seen.status.name, detail));
    }
    Ok(LiveSource { losses, roles })
}

fn has_leader(topic: &metadata::Topic) -> bool {
    topic.partitions.iter().any(|partition| partition.leader.is_some())
}
