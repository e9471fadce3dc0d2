//! Carries a service's reset of a group to the group's coordinator, and a share group's to its state coordinators too.

use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_coordinator::group::{GroupReset, GroupShard, OFFSETS_TOPIC};
use thalweg_coordinator::share::{Ask, STATE_TOPIC, StateKey};
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::features::SHARE_VERSION;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{PartitionIndex, StrBytes};
use thalweg_reactor::join_bounded;

use super::locate;
use crate::cores::Core;
use crate::creation;

/// See [`GroupShard::reset`]. Requires cluster level 7.
pub async fn reset_group(core: &Core, reset: GroupReset) -> Result<(), ErrorCode> {
    if reset.is_share && core.image().feature(SHARE_VERSION) == 0 {
        return Err(ErrorCode::UnsupportedVersion);
    }
    creation::ensure_internal(core, OFFSETS_TOPIC).await?;
    if !reset.is_share {
        return ask_coordinator(core, reset).await;
    }

    creation::ensure_internal(core, STATE_TOPIC).await?;
    ask_coordinator(core, reset.clone()).await?;
    set_start_offsets(core, &reset).await
}

async fn ask_coordinator(core: &Core, reset: GroupReset) -> Result<(), ErrorCode> {
    let version = core.image().version;
    let node = locate::leader_for(core, OFFSETS_TOPIC, &reset.group).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    if node == core.shared.config.node_id {
        return reset_here(core, reset, version).await;
    }

    let answer = ask_peer(core, node, PeerRequest::ResetGroup { reset, version }, PEER_ANSWER_TIME_MAX).await;
    let Ok(PeerResponse::Codes(codes)) = answer else { return Err(ErrorCode::CoordinatorNotAvailable) };
    match codes.first().and_then(|code| ErrorCode::from_code(*code)) {
        Some(ErrorCode::None) => Ok(()),
        code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
    }
}

/// The coordinator must know the sender's image, whose version is `version`. With an earlier one it would misjudge
/// which topic has a name, or lower the new offsets for a fork that precedes them.
pub async fn reset_here(core: &Core, reset: GroupReset, version: u64) -> Result<(), ErrorCode> {
    let (_, group) = locate::partition_of(core, OFFSETS_TOPIC, &reset.group).ok_or(ErrorCode::NotCoordinator)?;
    let asked = core.on(core.owner(group), move |core: Core| async move {
        let image = core.image();
        if image.version < version {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let handle = move |shard: &mut GroupShard, token, now| {
            shard.set_image(image);
            shard.reset(&reset, token, now)
        };
        core.ask_shard(group, handle).await?
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// Each state gets a new epoch, which fences the acknowledgements that its partition's leader has yet to store.
async fn set_start_offsets(core: &Core, reset: &GroupReset) -> Result<(), ErrorCode> {
    let image = core.image();
    let group = StrBytes::from_string(reset.group.clone());

    let mut asks = Vec::new();
    for topic in reset.topics.iter().filter(|topic| !topic.is_displaced(&image)) {
        for (partition, start) in &topic.offsets {
            let info = image.topic_by_id(topic.id).and_then(|found| found.partition(PartitionIndex(*partition)));
            let leader_epoch = info.map_or(0, |info| core.peers.leader_of(info).epoch.0);
            let key = StateKey { group: group.clone(), topic: topic.id, partition: *partition };
            asks.push((
                key,
                Ask::Reset { rule: reset.rule, version: image.version, start_offset: start.offset, leader_epoch },
            ));
        }
    }

    let results = join_bounded(asks.iter().map(async |(key, ask)| core.share_state(key, ask.clone()).await)).await;
    // A reload releases the records that members hold, so it must not follow a link's write that has changed nothing.
    if results.is_empty() || results.iter().any(|result| !matches!(result, Ok(Some(_)))) {
        let changed = asks.iter().zip(&results).filter(|(_, result)| matches!(result, Ok(None)));
        let changed: Vec<_> = changed.map(|((key, _), _)| (key.topic, key.partition)).collect();
        core.reload_share_group(&group, None, &changed).await?;
    }
    results.into_iter().try_for_each(|result| result.map(drop))
}
