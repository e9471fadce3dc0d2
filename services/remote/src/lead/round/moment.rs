//! Reads one moment of the cluster into a draft.

use std::collections::BTreeSet;

use thalweg_messages::link::{CommitQuery, CutStep};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_raft_types::{GroupId, Term};
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{LocalPositions, Rounds, ask, partitions};

use super::draft::{Coverage, Draft, Trouble, Wanted};
use crate::Result;
use crate::point::Stale;

pub(super) async fn read(cluster: &impl Cluster) -> Result<Draft> {
    let image = cluster.image();
    let settings = cluster.settings();
    let covered =
        image.topics.values().filter_map(|topic| Some((topic.name.to_string(), Coverage::of(topic, &settings)?)));
    let mut draft =
        Draft { image: image.clone(), taken_ms: cluster.date_ms(), topics: covered.collect(), ..Draft::default() };

    for topic in image.topics.values().filter(|topic| draft.topics.contains_key(&*topic.name)) {
        if !settings.topic_config(&topic.configs).backup_enable {
            draft.excluded.insert(topic.name.to_string());
        }
    }

    let topics = topics_with(&draft, None);
    let starts = Rounds::read_starts(cluster, &image, &topics_with(&draft, Some(SHARE_STATE_TOPIC))).await;
    for info in topics_with(&draft, Some(TRANSACTIONS_TOPIC)).iter().flat_map(|topic| partitions(&image, topic)) {
        if starts.leader(info).is_none() {
            draft.add_trouble(info.group, Trouble::NoLeader);
        }
    }

    let all_commits = CommitQuery::default();
    draft.nodes = starts.nodes.clone();
    let mut rounds = Rounds::finish(cluster, &image, starts, &topics, Some(".*"), &|_| true, Some(all_commits)).await?;
    draft.commits = std::mem::take(&mut rounds.held.rest.commits.commits);
    judge_partitions(&rounds, &mut draft);
    judge_groups(&mut rounds, &mut draft);
    judge_transactions(rounds, &mut draft);
    Ok(draft)
}

/// The sorted names of the cut's topics, and of an internal one.
fn topics_with(draft: &Draft, internal: Option<&str>) -> Vec<String> {
    let mut names: Vec<String> = draft.topics.keys().cloned().chain(internal.map(str::to_owned)).collect();
    names.sort();
    names
}

fn judge_partitions(rounds: &Rounds, draft: &mut Draft) {
    const UNCOMMITTED: &str = "records with acks=1 or write caching were acknowledged, and not yet committed";
    const LACKING_KEYS: &str = "its source has compacted keys that its link has not copied yet";
    let image = draft.image.clone();
    let lacking_keys: BTreeSet<u64> = rounds.ends.rest.lacking_keys.iter().copied().collect();
    let uncommitted: BTreeSet<u64> = rounds.ends.rest.uncommitted.iter().copied().collect();

    for (topic, coverage) in draft.topics.clone() {
        // A link with cuts saves its mirrors at a cut that has all keys.
        let is_loose =
            image.topic(&topic).and_then(|topic| topic.active_mirror()).is_some_and(|mirror| !mirror.has_cuts);
        for info in partitions(&image, &topic) {
            let Some((led, bounds)) = rounds.partition(info) else {
                draft.add_trouble(info.group, Trouble::NoLeader);
                continue;
            };

            let open = led.open.clone();
            let reason = if uncommitted.contains(&info.group.0) {
                Some(UNCOMMITTED)
            } else {
                (is_loose && lacking_keys.contains(&info.group.0)).then_some(LACKING_KEYS)
            };
            let stale = reason.map(|reason| Stale { as_of_ms: None, reason: reason.to_owned() });
            let wanted = Wanted { node: led.node, term: Term(led.term), coverage, bounds, open, stale };
            draft.wanted.insert(info.group, wanted);
        }
    }
}

fn judge_groups(rounds: &mut Rounds, draft: &mut Draft) {
    let image = draft.image.clone();
    for info in partitions(&image, OFFSETS_TOPIC).filter(|info| rounds.offsets.leader(info).is_none()) {
        draft.add_trouble(info.group, Trouble::NoLeader);
    }

    for (topic, findings) in [(OFFSETS_TOPIC, &rounds.offsets), (SHARE_STATE_TOPIC, &rounds.starts)] {
        for info in partitions(&image, topic) {
            draft.coordinator_ends.extend(findings.leader(info).map(|led| (info.group.0, led.bounds.end.offset)));
        }
    }

    draft.groups = rounds.offsets.take_offsets(&image);
    draft.local_positions = LocalPositions::take(&mut rounds.offsets.rest, image.level);
}

fn judge_transactions(rounds: Rounds, draft: &mut Draft) {
    let image = draft.image.clone();
    for info in partitions(&image, TRANSACTIONS_TOPIC).filter(|info| rounds.mark(info).is_none()) {
        draft.add_trouble(info.group, Trouble::NoLeader);
    }

    for group in rounds.held.rest.unmarked {
        if is_in_cut(draft, group) {
            draft.add_trouble(GroupId(group), Trouble::Unmarked);
        }
    }
}

fn is_in_cut(draft: &Draft, group: u64) -> bool {
    let named = draft.image.groups.get(&GroupId(group));
    named.is_some_and(|(topic, _)| &**topic == OFFSETS_TOPIC || draft.topics.contains_key(&**topic))
}

/// The partitions whose leaders know no transactional producer.
pub(super) async fn read_plain(cluster: &impl Cluster, draft: &Draft) -> BTreeSet<GroupId> {
    let step = CutStep::Ties { topics: topics_with(draft, None), from: Vec::new() };
    let findings = ask(cluster, &draft.image, &draft.nodes, step).await;
    findings.rest.without_transactions.into_iter().map(GroupId).collect()
}
