//! The losses of a recovery beyond its purpose, which is to give up the data of the nodes that are gone. Sans-IO.

use thalweg_messages::admin::{LeftReplica, LeftState, Leftover, MetadataNode, MetadataReport, StoredPartition};
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_messages::remote::{StoredOffsets, StoredTopic, UnknownOffsets, UnknownTopics};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_text::time::format_ms;

/// The end of a log. As in Raft, the epoch counts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct End {
    epoch: i32,
    offset: i64,
}

impl End {
    fn of(replica: &LeftReplica) -> Option<Self> {
        Some(Self { epoch: replica.epoch?, offset: replica.end_offset? })
    }
}

/// The records that another live replica could save. `taken` is the store's copy, if the recovery uses it.
pub(super) fn of_replicas(partition: &Leftover, node: i32, taken: Option<&StoredPartition>) -> Option<Loss> {
    let kept = partition.replicas.iter().find(|replica| replica.node == node)?;
    let kept_end = End::of(kept)?;
    let is_stored =
        |end: End| taken.is_some_and(|stored| stored.epoch >= Some(end.epoch) && stored.end_offset >= end.offset);
    let loss = |detail| Loss::new(LossKind::RemovedRecords, subject(partition), detail);

    // A replica on a dead drive can be read no more than one on a lost node.
    let mut others = partition.replicas.clone();
    others.retain(|other| other.node != node && other.state != LeftState::OnDeadDrive);

    let best = others.iter().filter_map(|other| Some((End::of(other)?, other.node))).max();
    if let Some((end, other)) = best
        && end > kept_end
        && !is_stored(end)
    {
        let loss = loss(format!("the replica of node {other} is ahead of node {node}; keep that one to lose less"));
        let saved_end = taken.map_or(kept_end.offset, |stored| stored.end_offset.max(kept_end.offset));
        return Some(with_count(loss, end.offset - saved_end));
    }

    if let Some(LeftReplica { node: other, .. }) = others.iter().find(|other| other.is_awaited) {
        return Some(loss(format!(
            "node {other} runs, but has not reported its replica, which may be ahead; try again"
        )));
    }

    let is_unreadable = matches!(kept.state, LeftState::Damaged | LeftState::OnDeadDrive);
    let has_records = |other: &&LeftReplica| other.state == LeftState::Intact && other.end_offset > Some(0);
    let intact = others.iter().find(has_records)?.node;
    is_unreadable
        .then(|| loss(format!("node {node} cannot read all of its replica, and node {intact} has an intact one")))
}

/// The records of a copy in the store that the recovery does not use.
pub(super) fn of_store(partition: &Leftover, node: i32, unused: &StoredPartition) -> Option<Loss> {
    let kept = partition.replicas.iter().find(|replica| replica.node == node)?;
    let first_lost = kept.end_offset.unwrap_or(0).max(unused.start_offset);
    if first_lost >= unused.end_offset {
        let is_later = unused.epoch > kept.epoch && unused.start_offset < unused.end_offset;
        let detail = format!(
            "the recovery does not take the store's records of a later leader, up to offset {}",
            unused.end_offset
        );
        return is_later.then(|| Loss::new(LossKind::RemovedRecords, subject(partition), detail));
    }

    let detail =
        format!("the recovery does not take the store's offsets from {first_lost} up to {}", unused.end_offset);
    Some(with_count(Loss::new(LossKind::RemovedRecords, subject(partition), detail), unused.end_offset - first_lost))
}

/// The groups' offsets that a cut has, unless the kept replica of their coordinator is known to reach that cut.
pub(super) fn of_offsets(partition: &Leftover, node: i32, cut: &StoredOffsets) -> Option<Loss> {
    let kept = partition.replicas.iter().find(|replica| replica.node == node)?;
    // The offsets of a replica from before a recovery belong to another history than the cut's.
    if kept.state != LeftState::Fenced && cut.end_offset.is_some_and(|end| kept.end_offset >= Some(end)) {
        return None;
    }

    let detail = format!(
        "node {node} may lack groups' offsets that the cut of {} has; stop those groups, and set the offsets that \
         this command prints after the recovery",
        format_ms(cut.taken_ms)
    );
    Some(Loss::new(LossKind::MissingOffsets, subject(partition), detail))
}

pub(super) fn of_unknown_offsets(partition: &Leftover) -> Loss {
    let detail = "the remote store cannot be read, and may have later offsets of its groups";
    Loss::new(LossKind::MissingOffsets, subject(partition), detail)
}

fn subject(partition: &Leftover) -> String {
    format!("partition {}:{}", partition.topic, partition.partition)
}

/// Logs of different epochs can differ although the better one is no longer.
fn with_count(loss: Loss, offsets: i64) -> Loss {
    if offsets > 0 { loss.of_records(offsets.unsigned_abs()) } else { loss }
}

/// The changes of the metadata that another live node could save.
pub(super) fn of_metadata(metadata: &MetadataReport, node: i32) -> Vec<Loss> {
    let kept_end = metadata_end(metadata, node);
    let end = |of: &MetadataNode| metadata_end(metadata, of.node);
    let Some(best) = metadata.nodes.iter().filter(|one| end(one) > kept_end).max_by_key(|one| end(one)) else {
        return Vec::new();
    };

    let mut details =
        vec![format!("the log of node {} is ahead of node {node}; keep that one to lose less", best.node)];
    let lost = metadata.changes.iter().filter(|change| change.missing_on.contains(&node));
    details.extend(lost.map(|change| format!("node {node} lacks a change: {}", change.what)));
    details.into_iter().map(|detail| Loss::new(LossKind::RemovedRecords, "the metadata", detail)).collect()
}

/// The groups' offsets whose coordinators' topic was created without the kept node.
pub(super) fn of_coordinator_topics(metadata: &MetadataReport, node: i32, unknown: &UnknownOffsets) -> Option<Loss> {
    // The responding node has compared the store with its own metadata.
    let is_other_log = metadata_end(metadata, unknown.node) != metadata_end(metadata, node);
    if unknown.offsets.is_empty() && !(is_other_log && unknown.has_store) {
        return None;
    }

    let detail = if unknown.node == node {
        format!("node {node} lacks groups' offsets that a cut has; set the printed offsets before those groups return")
    } else {
        format!("node {node} may lack topics or groups' offsets that a cut has; to find out, set `-b` to that node")
    };
    Some(Loss::new(LossKind::MissingOffsets, "the metadata", detail))
}

/// The first registration after the recovery begins another `_schemas`, which no restore replaces.
pub(super) fn of_schemas(stored: &UnknownTopics) -> Option<Loss> {
    let is_schemas = |topic: &StoredTopic| topic.name.as_deref() == Some(SCHEMAS_TOPIC);
    if !stored.topics.iter().any(is_schemas) {
        return None;
    }

    let detail = format!(
        "node {} lacks the schemas that a cut has; restore them before any producer registers a schema",
        stored.node
    );
    Some(Loss::new(LossKind::RemovedRecords, format!("topic {SCHEMAS_TOPIC}"), detail))
}

pub(super) fn of_unknown_coordinator_topics(node: i32) -> Loss {
    let detail = format!("the remote store cannot be read, and may have offsets of groups that node {node} lacks");
    Loss::new(LossKind::MissingOffsets, "the metadata", detail)
}

/// The term and the index of a node's last entry.
fn metadata_end(metadata: &MetadataReport, node: i32) -> Option<(u64, u64)> {
    let report = metadata.nodes.iter().find(|one| one.node == node)?;
    report.term.zip(report.index)
}

#[cfg(test)]
mod tests {
    use thalweg_messages::admin::MetadataChange;
    use thalweg_messages::remote::{StoredOffset, UnsetOffset};

    use super::*;

    /// Node 1 is kept, node 2 is another survivor, and node 3 is down.
    fn partition(kept: (i32, i64, LeftState), other: (i32, i64, LeftState)) -> Leftover {
        let replica = |node, (epoch, end, state)| LeftReplica {
            node,
            epoch: Some(epoch),
            end_offset: Some(end),
            state,
            is_awaited: false,
            remains: None,
        };
        let down = LeftReplica {
            node: 3,
            epoch: None,
            end_offset: None,
            state: LeftState::Down,
            is_awaited: false,
            remains: None,
        };
        Leftover { topic: "t".to_owned(), partition: 0, replicas: vec![replica(1, kept), replica(2, other), down] }
    }

    fn stored(end_offset: i64) -> StoredPartition {
        let topic = "t".to_owned();
        StoredPartition { topic, partition: 0, start_offset: 0, end_offset, epoch: Some(2), is_recoverable: true }
    }

    #[test]
    fn only_a_choice_that_is_worse_than_another_survivor_is_a_loss() {
        use LeftState::{Damaged, Fenced, Intact, OnDeadDrive};
        let table = [
            ((2, 10, Intact), (2, 10, Intact), None),
            ((2, 10, Intact), (2, 15, Intact), Some(Some(5))),
            ((2, 10, Intact), (3, 8, Intact), Some(None)),
            ((3, 8, Intact), (2, 10, Intact), None),
            ((10_002, 8, Intact), (2, 10, Fenced), None),
            ((2, 10, Intact), (2, 15, OnDeadDrive), None),
            ((2, 10, Damaged), (2, 10, Intact), Some(None)),
            ((2, 10, OnDeadDrive), (2, 8, Intact), Some(None)),
            ((2, 10, Damaged), (2, 10, Damaged), None),
        ];
        for (kept, other, expected) in table {
            let loss = of_replicas(&partition(kept, other), 1, None);
            assert_eq!(loss.map(|loss| loss.records), expected, "{kept:?} beside {other:?}");
        }
    }

    #[test]
    fn a_running_node_without_a_report_is_a_loss() {
        let mut partition = partition((2, 10, LeftState::Intact), (2, 10, LeftState::Intact));
        assert_eq!(of_replicas(&partition, 1, None), None);

        partition.replicas.iter_mut().for_each(|replica| replica.is_awaited = replica.node == 3);
        assert!(of_replicas(&partition, 1, None).is_some_and(|loss| loss.detail.starts_with("node 3 runs")));
    }

    #[test]
    fn the_store_makes_up_for_a_shorter_replica_only_if_it_is_used() {
        let partition = partition((2, 10, LeftState::Intact), (2, 15, LeftState::Intact));
        let records = |loss: Option<Loss>| loss.and_then(|loss| loss.records);

        assert_eq!(of_replicas(&partition, 1, Some(&stored(15))), None);
        assert_eq!(records(of_replicas(&partition, 1, Some(&stored(12)))), Some(3));
        assert_eq!(records(of_store(&partition, 1, &stored(12))), Some(2));
        assert_eq!(of_store(&partition, 2, &stored(12)), None);
        assert!(of_store(&partition, 2, &StoredPartition { epoch: Some(10_002), ..stored(12) }).is_some());
    }

    #[test]
    fn a_cuts_offsets_are_lost_unless_the_kept_replica_reaches_it() {
        let partition = partition((2, 10, LeftState::Intact), (2, 15, LeftState::Intact));
        let fenced = self::partition((1, 51, LeftState::Fenced), (2, 15, LeftState::Intact));
        let cut = StoredOffsets { taken_ms: 0, end_offset: Some(10), offsets: Vec::new() };
        assert!(of_offsets(&fenced, 1, &cut).is_some());

        let is_lost = |node, end_offset| {
            of_offsets(&partition, node, &StoredOffsets { taken_ms: 0, end_offset, offsets: Vec::new() }).is_some()
        };

        assert!(!is_lost(1, Some(10)));
        assert!(is_lost(1, Some(11)));
        assert!(is_lost(2, None), "a cut of 0.4.0 has no end");
        assert!(is_lost(3, Some(1)), "the node has no log");
    }

    #[test]
    fn what_a_shorter_log_of_the_metadata_loses_is_named() {
        let node = |node, index: Option<u64>| MetadataNode { node, votes: true, term: index.and(Some(2)), index };
        let change = MetadataChange { index: 9, at_ms: 0, what: "topic late created".to_owned(), missing_on: vec![1] };
        let nodes = vec![node(1, Some(8)), node(2, None), node(3, Some(9))];
        let metadata = MetadataReport { leader: None, refused: None, nodes, changes: vec![change] };
        assert_eq!(of_metadata(&metadata, 3), []);

        let details: Vec<_> = of_metadata(&metadata, 1).into_iter().map(|loss| loss.detail).collect();
        let longer = "the log of node 3 is ahead of node 1; keep that one to lose less";
        assert_eq!(details, [longer, "node 1 lacks a change: topic late created"]);
    }

    #[test]
    fn only_a_node_with_the_kept_log_can_rule_lost_offsets_out() {
        let node = |node, index| MetadataNode { node, votes: true, term: Some(2), index: Some(index) };
        let nodes = vec![node(1, 7), node(2, 8), node(3, 9), node(4, 8)];
        let metadata = MetadataReport { leader: None, refused: None, nodes, changes: Vec::new() };
        let offset = UnsetOffset { group: "g".into(), is_share: false, topic: "t".into(), partition: 0, offset: 4 };
        let stored = StoredOffset { topic_id: uuid::Uuid::nil(), offset };
        let detail = |responding, count| {
            let unknown = UnknownOffsets {
                node: responding,
                lacks_groups: true,
                has_store: true,
                offsets: vec![stored.clone(); count],
            };
            of_coordinator_topics(&metadata, 2, &unknown).map_or_else(String::new, |loss| loss.detail)
        };

        assert_eq!(detail(4, 0), "");
        assert_eq!(detail(2, 0), "");
        assert!(detail(2, 1).starts_with("node 2 lacks"));
        assert!(detail(1, 0).starts_with("node 2 may lack"));
        assert!(detail(3, 0).starts_with("node 2 may lack"));
    }
}
