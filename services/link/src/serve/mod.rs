//! A source's answers to the links that copy it.

mod offer;
mod relay;

use std::collections::BTreeSet;

use thalweg_messages::link::{ClaimRequest, Cut, CutStep, FencedEnds, LinkReply, Mirrored, Role, Roles, Stage};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, Fence, LinkChange, Topic};
use thalweg_protocol::{LeaderEpoch, PartitionIndex};
use thalweg_service::cut::ask;
use uuid::Uuid;

pub(crate) use self::offer::offer;
use crate::lead::positions;
use crate::limits::NAME_BYTES_MAX;
use crate::{Result, Site};

pub(crate) fn roles(image: &ClusterImage, with_ends: bool) -> Roles {
    let mut roles = Roles::new();
    for topic in image.topics.values() {
        let mirrors = topic.active_mirror().map(|mirror| {
            let cluster = image.links.get(mirror.link.as_str()).map(|link| link.source_cluster.clone());
            Mirrored { cluster: cluster.unwrap_or_default(), id: mirror.source_id }
        });
        let promoted = topic.mirror.iter().filter(|mirror| with_ends && mirror.stage == Stage::Promoted);
        let copy_ends = promoted.flat_map(|mirror| &mirror.partitions).map(|partition| partition.end).collect();

        let role = Role {
            id: topic.id,
            generation: topic.succession.generation,
            mirrors,
            fence: topic.fence_owner(),
            claim: topic.succession.claim,
            copy_ends,
        };
        if role != (Role { id: topic.id, ..Role::default() }) {
            roles.insert(topic.name.to_string(), role);
        }
    }
    roles
}

/// A link without cuts stores nothing about what it has copied.
pub(crate) async fn copied_offsets(site: &impl Site, cluster: &str) -> Result<LinkReply> {
    let mut copied = Cut::default();
    for link in site.image().links.values().filter(|link| link.source_cluster == cluster) {
        if !link.has_cuts {
            return Ok(LinkReply::Unsupported);
        }
        positions::add_copied(site, link, &mut copied).await?;
    }
    Ok(LinkReply::Cut(copied))
}

pub(crate) async fn claim(site: &impl Site, request: ClaimRequest) -> Result<LinkReply> {
    let ClaimRequest { name, claim, mut topics, is_on, keeps_transactions } = request;
    let image = site.image();
    topics.retain(|(id, _)| image.topic_by_id(*id).is_some_and(|topic| !topic.internal));
    let keeps_transactions = keeps_transactions && image.level >= ClusterLevel::SAFEGUARDS;
    let fence =
        is_on.then(|| Fence { link: format!("{name:.NAME_BYTES_MAX$}"), at_ms: site.date_ms(), keeps_transactions });
    site.submit(vec![LinkChange::Claim { claim, topics, fence }.into()]).await?;
    Ok(LinkReply::Done)
}

/// The roles are read after the announcement, so they show each change that it has not prevented.
pub(crate) async fn note_follower(site: &impl Site, topics: Vec<Uuid>) -> Result<LinkReply> {
    let image = site.image();
    let known: BTreeSet<Uuid> = topics.into_iter().filter(|id| image.topic_by_id(*id).is_some()).collect();
    site.submit(vec![LinkChange::Announce { topics: known.into_iter().collect() }.into()]).await?;
    Ok(LinkReply::Roles(roles(&site.image(), false)))
}

/// The end of the records that a log with this last epoch can share with the partition's present history.
pub(crate) async fn fork(
    site: &impl Site,
    topic: Uuid,
    index: PartitionIndex,
    epoch: LeaderEpoch,
) -> Result<LinkReply> {
    // This node may not have heard of the fork yet.
    site.submit(vec![Command::nothing()]).await?;
    let image = site.image();
    let info = image.topic_by_id(topic).and_then(|topic| topic.partition(index));
    Ok(LinkReply::Fork(info.and_then(|info| info.forks.position_limit(epoch)).map(|offset| offset.0)))
}

/// Lifts the fences of these topics, regardless of their owners. Returns the names of the changed topics.
pub(crate) async fn unfence(site: &impl Site, is_wanted: &dyn Fn(&Topic) -> bool) -> Result<Vec<String>> {
    let image = site.image();
    let mut topics = Vec::new();
    let mut names = Vec::new();
    for topic in image.topics.values() {
        if !topic.internal && topic.fence.is_some() && is_wanted(topic) {
            topics.push(topic.id);
            names.push(topic.name.to_string());
        }
    }

    if !topics.is_empty() {
        site.submit(vec![LinkChange::Fence { topics, fence: None }.into()]).await?;
    }
    Ok(names)
}

/// A leader with older metadata may still take records, so each must confirm the fence.
pub(crate) async fn fenced_ends(site: &impl Site, name: &str, link: Uuid, mut topics: Vec<String>) -> LinkReply {
    let image = site.image();
    topics.retain(|topic| {
        image.topic(topic).and_then(|topic| topic.fence_owner()).is_some_and(|owner| owner.is(link, name))
    });
    topics.sort();

    let up = site.members().await.up;
    let findings = ask(site, &image, &up, CutStep::Read { topics: topics.clone(), groups: None }).await;
    let fenced: BTreeSet<u64> = findings.rest.fenced.iter().copied().collect();

    let mut all = FencedEnds::new();
    for topic in topics.iter().filter_map(|topic| image.topic(topic)) {
        let ends = topic.partitions.iter().map(|info| {
            let leader = findings.leader(info)?;
            fenced.contains(&info.group.0).then_some(leader.bounds.end)
        });
        all.extend(ends.collect::<Option<Vec<_>>>().map(|ends| (topic.name.to_string(), ends)));
    }
    LinkReply::Fenced(all)
}
