//! Gives this core's transaction coordinators the commits of a link or a restore (ADR 0083).

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use thalweg_coordinator::transaction::{Effect, STATE_TOPIC, TransactionShard};
use thalweg_coordinator::{Now, partition_for};
use thalweg_messages::link::{Commit, Survey};
use thalweg_model::metadata::ClusterImage;
use thalweg_raft_types::GroupId;

use super::{CutHost, coordinator_time, report};
use crate::shards::{Hosted, drive};

/// The asker waits a little longer, and then asks again.
const WRITE_TIME_MAX: Duration = Duration::from_millis(1500);
const WRITE_INTERVAL: Duration = Duration::from_millis(2);

/// A coordinator is among those that the survey has `led` once it has stored its part.
pub(super) async fn store(
    host: &impl CutHost,
    image: &ClusterImage,
    withdrawn_topics: &BTreeSet<String>,
    commits: &[Commit],
    survey: &mut Survey,
) {
    let Some(topic) = image.topic(STATE_TOPIC) else { return };
    let count = topic.partitions.len() as u32;
    let mut shares = vec![Vec::new(); topic.partitions.len()];
    for commit in commits {
        if let Some(share) = shares.get_mut(partition_for(&commit.id, count).0 as usize) {
            share.push(commit);
        }
    }

    let deadline = host.instant() + WRITE_TIME_MAX;
    let store_share = async |group: GroupId, share: Vec<&Commit>| {
        let Some(hosted) = host.transactions(group) else { return false };
        let mut rest: Vec<Commit> = share.into_iter().cloned().collect();
        repeat(host, &hosted, deadline, |shard, now| shard.withdraw_commits(withdrawn_topics, now)).await
            && repeat(host, &hosted, deadline, |shard, now| shard.copy_commits(&mut rest, now)).await
    };
    let groups = topic.partitions.iter().map(|info| info.group);
    let stored = join_all(groups.clone().zip(shares).map(|(group, share)| store_share(group, share))).await;

    for (group, is_stored) in groups.zip(stored) {
        report(host, group, is_stored, survey);
    }
}

/// Returns whether the step has finished in time.
async fn repeat(
    host: &impl CutHost,
    hosted: &Rc<Hosted<TransactionShard>>,
    deadline: Instant,
    mut step: impl FnMut(&mut TransactionShard, Now) -> Option<Vec<Effect>>,
) -> bool {
    while host.instant() < deadline {
        let effects = step(&mut hosted.shard.borrow_mut(), coordinator_time(host));
        let Some(effects) = effects else { return true };

        drive::act_on(host, hosted, effects);
        host.sleep(WRITE_INTERVAL).await;
    }
    false
}
