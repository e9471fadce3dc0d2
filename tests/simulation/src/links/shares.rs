//! Stands for the admin requests with which a cut reads share groups' positions, and a restore or a link sets them.

use thalweg_coordinator::share::{Ask, Response, STATE_TOPIC, StateKey};
use thalweg_link::{Error, Result};
use thalweg_messages::link::GroupOffset;
use thalweg_protocol::StrBytes;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_service::cluster::{Cluster as _, GroupReset, TopicOffsets, TopicReset};

use super::READ_TOPIC_ID;
use super::site::{SimSite, leader_of};
use super::wire::unanswered;
use crate::process::SimCore;
use crate::sharer;

/// No group coordinator knows the site's only share group, so the asking node lists it.
pub(super) fn groups(site: &SimSite, node: i32) -> Vec<String> {
    if node == site.node() { vec![sharer::group_of(site.site)] } else { Vec::new() }
}

pub(super) async fn offsets(asker: &SimSite, site: usize, group: &str) -> Result<TopicOffsets> {
    let group = group.to_owned();
    let work = move |core: SimCore, _| std::future::ready(offsets_on(&core, &group).ok_or_else(unanswered));
    asker.call(site, |run| leader_of(run, STATE_TOPIC), work).await
}

pub(super) fn offsets_on(core: &SimCore, group: &str) -> Option<TopicOffsets> {
    let hosted = core.shards.shares.get(core.internal(STATE_TOPIC)?)?;
    let shard = hosted.shard.borrow();
    shard.check_serving().ok()?;

    let image = core.metadata();
    let mut offsets = TopicOffsets::new();
    for (key, state) in shard.of_group(group).filter(|(_, state)| state.kept.start_offset >= 0) {
        let Some(topic) = image.topic_by_id(key.topic) else { continue };
        let start = GroupOffset { offset: state.kept.start_offset, metadata: String::new(), has_epoch: false };
        offsets.entry(topic.name.to_string()).or_default().insert(key.partition, start);
    }
    Some(offsets)
}

/// Sets the first partition's start offset, as AlterShareGroupOffsets does.
pub(super) async fn alter(site: &SimSite, group: &str, topic: &str, start_offset: i64) -> Result<()> {
    let topic = site.image().topic(topic).ok_or_else(unanswered)?.id;
    let key = StateKey { group: StrBytes::from_string(group.to_owned()), topic, partition: 0 };
    let ask = Ask::Initialize { state_epoch: None, start_offset, leader_epoch: 0 };
    site.call(site.site, |run| leader_of(run, STATE_TOPIC), move |core, _| send(core, key, ask)).await
}

pub(super) async fn reset(site: &SimSite, reset: &GroupReset) -> Result<()> {
    let group = reset.group.as_str();
    for TopicReset { id, offsets: starts, .. } in &reset.topics {
        let topic = *id;
        if topic == READ_TOPIC_ID && group == sharer::group_of(site.site) {
            return Err(Error::HasMembers);
        }
        for (partition, start) in starts {
            let key = StateKey { group: StrBytes::from_string(group.to_owned()), topic, partition: *partition };
            let version = site.image().version;
            let ask = Ask::Reset { rule: reset.rule, version, start_offset: start.offset, leader_epoch: 0 };
            let work = move |core, _| send(core, key, ask);
            site.call(site.site, |run| leader_of(run, STATE_TOPIC), work).await?;
        }
    }
    Ok(())
}

async fn send(core: SimCore, key: StateKey, ask: Ask) -> Result<()> {
    let image = core.metadata();
    let group = core.internal(STATE_TOPIC).ok_or_else(unanswered)?;
    let asked =
        core.ask(&core.shards.shares, group, move |shard, token, now| shard.handle_in(&image, &key, &ask, token, now));
    match asked.ok_or_else(unanswered)?.await {
        Ok(Response::Written(Ok(())) | Response::Read(Ok(_))) => Ok(()),
        _ => Err(unanswered()),
    }
}
