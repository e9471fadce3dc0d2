//! The source that a failover would fence, or leave as a second writer, although it serves.

use std::cell::Cell;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use thalweg_client::metadata;
use thalweg_messages::link::Roles;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::metadata::Link;
use thalweg_service::tasks::unless;
use uuid::Uuid;

use super::of_topic;
use crate::life::is_other_topic;
use crate::life::old_site::OldSite;
use crate::limits::{DISCOVERY_INTERVAL, FETCH_WAIT, LIVE_SOURCE_PATIENCE};
use crate::status::View;
use crate::{Result, Site, SourceCluster, remote};

const WAYS_OUT: &str = "`thalweg link promote` loses no record, and --rehearsal leaves the source alone";
const LEADERLESS: &str = "a broker of the source answers and names no leader for it, but may only be cut off from brokers \
                          that serve it; check that the source takes no writes";

/// A topic that leaves its source. This cluster may have deleted it.
#[derive(Clone, Copy)]
pub(in crate::operate) struct LeavingTopic<'a> {
    /// In this cluster.
    pub(in crate::operate) name: &'a str,
    pub(in crate::operate) source_id: Uuid,
}

#[derive(Default)]
pub(in crate::operate) struct LiveSource {
    pub(in crate::operate) losses: Vec<Loss>,
    /// `None` unless the source has told them.
    pub(in crate::operate) roles: Option<Roles>,
}

/// A source counts as lost if none of its known brokers answers.
pub(in crate::operate) async fn find(site: &impl Site, link: &Arc<Link>, leaving: &[LeavingTopic<'_>]) -> LiveSource {
    if leaving.is_empty() {
        return LiveSource::default();
    }

    let has_answered = Cell::new(false);
    let ask = async |source| examine(site, &source, link, leaving, &has_answered).await;
    let mut answers: FuturesUnordered<_> = remote::each_address(site, link).map(ask).collect();
    let mut refusal = None;
    let mut unproven = None;
    let search = async {
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(Answer::Final(found)) => return Some(found),
                Ok(Answer::Unproven(found)) => unproven = Some(found),
                Err(error) if remote::may_serve(&error) => refusal = Some(error),
                Err(_) => {}
            }
        }
        None
    };
    let outcome = unless(site.sleep(LIVE_SOURCE_PATIENCE), search).await;
    let has_timed_out = outcome.is_none();

    let reason = match (outcome.flatten().or(unproven), refusal) {
        (Some(found), _) => return found,
        (None, Some(error)) => error.to_string(),
        (None, None) if has_answered.get() => "a broker answers, but is cut off from its controller".to_owned(),
        (None, None) if has_timed_out && has_just_answered(site, link).await => "it is slow".to_owned(),
        (None, None) if is_still_heard(site, link).await => "it takes no new connections".to_owned(),
        (None, None) => return LiveSource::default(),
    };
    let detail = format!("it may serve, and does not tell: {reason}; {WAYS_OUT}");
    LiveSource { losses: vec![Loss::new(LossKind::LiveSource, "the source", detail)], roles: None }
}

/// Whether the link's own connections have had an answer while this one had none.
async fn has_just_answered(site: &impl Site, link: &Arc<Link>) -> bool {
    let silent_ms = View::observe(site, link).await.status.silent_ms;
    silent_ms.is_some_and(|silent_ms| u128::from(silent_ms) < LIVE_SOURCE_PATIENCE.as_millis())
}

/// Whether the link's own connections go on getting answers, unlike those to a source that has just died.
async fn is_still_heard(site: &impl Site, link: &Arc<Link>) -> bool {
    if !has_just_answered(site, link).await {
        return false;
    }

    // The last answers of a dead source may still be on their way.
    site.sleep(FETCH_WAIT).await;
    let before = View::observe(site, link).await.heard_ms;

    // A link that fetches nothing still looks for topics.
    let deadline = site.now() + DISCOVERY_INTERVAL + 2 * FETCH_WAIT;
    while site.now() < deadline {
        site.sleep(FETCH_WAIT).await;
        if View::observe(site, link).await.heard_ms > before {
            return true;
        }
    }
    false
}

/// One broker's word.
enum Answer {
    Final(LiveSource),
    /// It serves nothing, but cannot show that its metadata is current. Another broker may know better.
    Unproven(LiveSource),
}

async fn examine(
    site: &impl Site,
    source: &impl SourceCluster,
    link: &Link,
    leaving: &[LeavingTopic<'_>],
    has_answered: &Cell<bool>,
) -> Result<Answer> {
    // If the source answers at all, a topic counts as served unless its role says otherwise.
    let roles = async { remote::roles(source, link, false).await.unwrap_or_default() };
    let found = look(site, source, link, leaving, roles).await?;
    has_answered.set(true);
    if !found.losses.is_empty() {
        return Ok(Answer::Final(found));
    }

    match remote::current_roles(source, link).await? {
        Some(roles) => look(site, source, link, leaving, async { Some(roles) }).await.map(Answer::Final),
        None => Ok(Answer::Unproven(found)),
    }
}

async fn look(
    site: &impl Site,
    source: &impl SourceCluster,
    link: &Link,
    leaving: &[LeavingTopic<'_>],
    roles: impl Future<Output = Option<Roles>>,
) -> Result<LiveSource> {
    let names: Vec<&str> = leaving.iter().map(|topic| link.source_name(topic.name)).collect();
    let topics = source.topics(Some(&names)).await?;
    let roles = roles.await;
    let own_cluster = site.cluster_id();

    let mut losses = Vec::new();
    for &LeavingTopic { name, source_id } in leaving {
        let source_name = link.source_name(name);
        let role = roles.as_ref().and_then(|roles| roles.get(source_name));
        let old_site = OldSite::new(link, &own_cluster, source_id, role);
        let found = topics.iter().find(|topic| topic.name == source_name);
        let may_serve = match found {
            Some(topic) => !is_other_topic(topic.id, source_id),
            // It may only be hidden from the link's user.
            None => !source.is_deleted(source_name).await.unwrap_or(false),
        };

        let detail = match old_site.third_cluster() {
            Some(rival) => format!("two clusters could take writes, because at the source {rival}"),
            None if !may_serve || old_site.has_yielded() => continue,
            None if found.is_some_and(|topic| !has_leader(topic)) => LEADERLESS.to_owned(),
            None => format!("the source still serves it; {WAYS_OUT}"),
        };
        losses.push(of_topic(LossKind::LiveSource, name, detail));
    }
    Ok(LiveSource { losses, roles })
}

fn has_leader(topic: &metadata::Topic) -> bool {
    topic.partitions.iter().any(|partition| partition.leader.is_some())
}
