//! Decides what a core does with its replicas when the image changes. Sans-IO.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Incarnation};
use uuid::Uuid;

/// What a core has, and who it is.
pub(super) trait Local {
    fn node(&self) -> NodeId;
    fn directory(&self) -> Uuid;
    fn owns(&self, group: GroupId) -> bool;
    /// The incarnation of the group's log, open or not.
    fn incarnation(&self, group: GroupId) -> Option<Incarnation>;
    /// The groups that have logs.
    fn groups(&self) -> Vec<GroupId>;
}

/// A step that needs no other core. These come first, because a recreated topic reuses its directory names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Change {
    /// Keep the files under another name: recovered metadata lacks the replica, but no command deleted it.
    SetAside,
    Remove,
    /// Close a replica of an earlier incarnation, and keep its log in case the kept replica fails too.
    Fence,
    /// Start the image's incarnation from this replica.
    Recover,
    /// Apply the topic's settings and replicas.
    Configure,
}

/// Why a listed replica cannot be created.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Obstacle {
    /// The Raft group may rely on votes and acknowledgements of the replica in the node's earlier directory.
    Lost,
    NotAdmitted,
    /// The node must register again first.
    Absent,
}

/// The steps from one image to the next.
pub struct Plan {
    pub before: Arc<ClusterImage>,
    pub image: Arc<ClusterImage>,
    pub deleted_topics: Vec<Arc<Topic>>,
    pub(super) changes: Vec<(GroupId, Change)>,
    pub(super) creations: Vec<GroupId>,
    /// Replicas that were lost with this node's earlier directory.
    pub(super) lost: Vec<GroupId>,
}

impl Plan {
    pub fn creates_replicas(&self) -> bool {
        !self.creations.is_empty()
    }
}

/// A core's progress through the images.
#[derive(Default)]
pub(in crate::replication) struct Reconciler {
    planned: Arc<ClusterImage>,
    /// Replicas to create even if their topics do not change.
    postponed: BTreeSet<GroupId>,
    lacks_space: bool,
}

impl Reconciler {
    pub(super) fn plan(&mut self, image: Arc<ClusterImage>, local: &impl Local) -> Plan {
        let before = std::mem::replace(&mut self.planned, Arc::clone(&image));
        let (mut groups, deleted_topics) = differences(&before, &image);
        self.lacks_space &= self.has_postponed();
        groups.append(&mut self.postponed);
        let is_other_history = before.generation < image.generation;
        if before.version == 0 && image.version > 0 || is_other_history {
            // Replicas may have been deleted or reassigned while this node was down.
            groups.extend(local.groups().into_iter().filter(|group| *group != GroupId::CONTROLLER));
        }
        let mut plan =
            Plan { before, image, deleted_topics, changes: Vec::new(), creations: Vec::new(), lost: Vec::new() };
        for group in groups.into_iter().filter(|group| local.owns(*group)) {
            let info = plan.image.partition_of_group(group);
            let change = local.incarnation(group).map(|own| match change_for(info, own, local) {
                Change::Remove if is_other_history && plan.image.may_be_lost_history(group, local.node().0) => {
                    Change::SetAside
                }
                change => change,
            });
            plan.changes.extend(change.map(|change| (group, change)));
            let is_missing = matches!(change, None | Some(Change::Remove));
            let Some(info) = info.filter(|info| is_missing && info.replicas.contains(&local.node().0)) else {
                continue;
            };
            match obstacle(&plan.image, info, local) {
                None => plan.creations.push(group),
                Some(Obstacle::Lost) => plan.lost.push(group),
                Some(Obstacle::Absent) => drop(self.postponed.insert(group)),
                Some(Obstacle::NotAdmitted) => {}
            }
        }
        plan
    }

    /// Includes the group in the next plan. Returns whether the shortage is new.
    pub(super) fn postpone_for_space(&mut self, group: GroupId) -> bool {
        self.postponed.insert(group);
        !std::mem::replace(&mut self.lacks_space, true)
    }

    pub(super) fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }
}

/// The groups of all topics that differ, and the topics that were deleted.
fn differences(before: &ClusterImage, image: &ClusterImage) -> (BTreeSet<GroupId>, Vec<Arc<Topic>>) {
    let (mut groups, mut deleted) = (BTreeSet::new(), Vec::new());
    for item in before.topics.diff(&image.topics) {
        let (old, new) = match item {
            DiffItem::Add(_, new) => (None, Some(new)),
            DiffItem::Remove(_, old) => (Some(old), None),
            DiffItem::Update { old: (_, old), new: (_, new) } => (Some(old), Some(new)),
        };
        groups.extend(old.into_iter().chain(new).flat_map(|topic| &topic.partitions).map(|info| info.group));
        // Comparing ids is not enough: a creation retried after a deletion has the same topic id but other groups.
        let first_group = |topic: &Arc<Topic>| topic.partitions.first().map(|info| info.group);
        deleted.extend(old.filter(|old| new.is_none_or(|new| first_group(new) != first_group(old))).cloned());
    }
    (groups, deleted)
}

/// The step for an existing log of incarnation `own`.
fn change_for(info: Option<&PartitionInfo>, own: Incarnation, local: &impl Local) -> Change {
    let (Some(info), me) = (info, local.node().0) else { return Change::Remove };
    match (info.replicas.contains(&me), own < info.recovery.incarnation) {
        (true, false) => Change::Configure,
        (true, true) if info.is_recovered_from(me, local.directory()) => Change::Recover,
        (false, true) if info.kept_of.contains(&me) => Change::Fence,
        (true, true) | (false, _) => Change::Remove,
    }
}

fn obstacle(image: &ClusterImage, info: &PartitionInfo, local: &impl Local) -> Option<Obstacle> {
    let (me, directory) = (local.node(), local.directory());
    if image.was_absent_for(me, info.group) {
        Some(Obstacle::Absent)
    } else if info.seat(me.0).is_some_and(|seat| !seat.is_home(directory)) {
        Some(Obstacle::Lost)
    } else {
        info.may_open(me.0, directory).is_none().then_some(Obstacle::NotAdmitted)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::collections::BTreeMap;

    use thalweg_model::metadata::{ClusterLevel, Command};

    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(1);
    const GROUP: GroupId = GroupId(1);

    /// One node, which carries out its plans at once. Its directory id is nil.
    struct Node {
        id: i32,
        image: ClusterImage,
        reconciler: Reconciler,
        logs: BTreeMap<GroupId, Incarnation>,
    }

    impl Local for Node {
        fn node(&self) -> NodeId {
            NodeId(self.id)
        }

        fn directory(&self) -> Uuid {
            Uuid::nil()
        }

        fn owns(&self, _: GroupId) -> bool {
            true
        }

        fn incarnation(&self, group: GroupId) -> Option<Incarnation> {
            self.logs.get(&group).copied()
        }

        fn groups(&self) -> Vec<GroupId> {
            self.logs.keys().copied().collect()
        }
    }

    impl Node {
        fn new(id: i32) -> Self {
            let mut node =
                Self { id, image: ClusterImage::default(), reconciler: Reconciler::default(), logs: BTreeMap::new() };
            node.after([
                Command::RaiseLevel { level: ClusterLevel::INCARNATIONS },
                register(1),
                register(2),
                register(3),
            ]);
            node
        }

        fn with_replica(id: i32) -> Self {
            let mut node = Self::new(id);
            assert_eq!(node.after([create()]), (vec![], vec![GROUP]));
            node
        }

        /// The changes and creations for an image that includes all these commands.
        fn after(&mut self, commands: impl IntoIterator<Item = Command>) -> (Vec<Change>, Vec<GroupId>) {
            commands.into_iter().for_each(|command| _ = self.image.apply(command).unwrap());
            let mut reconciler = std::mem::take(&mut self.reconciler);
            let plan = reconciler.plan(Arc::new(self.image.clone()), self);
            self.reconciler = reconciler;
            self.logs.extend(plan.creations.iter().map(|group| (*group, Incarnation::ZERO)));
            (plan.changes.into_iter().map(|(_, change)| change).collect(), plan.creations)
        }

        fn recover_from(&self, node_id: i32) -> Command {
            let assigned = self.image.partition_of_group(GROUP).unwrap().assigned;
            Command::RecoverPartition { id: TOPIC, partition: 0, node_id, directory_id: Uuid::nil(), assigned, term: 1 }
        }
    }

    fn register(node_id: i32) -> Command {
        Command::RegisterBroker { node_id, endpoints: Vec::new(), rack: None, rpc: None, directory_id: Uuid::nil() }
    }

    fn create() -> Command {
        let (name, configs) = ("t".to_owned(), BTreeMap::new());
        Command::CreateTopic { name, id: TOPIC, internal: false, assignments: vec![vec![1, 2, 3]], configs }
    }

    fn restore() -> [Command; 2] {
        let (id, partition) = (TOPIC, 0);
        [
            Command::ReassignPartition { id, partition, replicas: Some(vec![1, 2, 3]), assigned: None },
            Command::AdmitReplica { id, partition, node_id: 2, directory_id: Uuid::nil(), index: 9 },
        ]
    }

    #[test]
    fn the_kept_replica_recovers_and_the_others_are_fenced_until_they_are_assigned_again() {
        let (mut kept, mut other) = (Node::with_replica(1), Node::with_replica(2));
        assert_eq!(kept.after([kept.recover_from(1)]), (vec![Change::Recover], vec![]));
        assert_eq!(other.after([other.recover_from(1)]), (vec![Change::Fence], vec![]));
        assert_eq!(other.after(restore()), (vec![Change::Remove], vec![GROUP]));
    }

    #[test]
    fn a_node_that_skips_the_images_in_which_it_was_unlisted_still_replaces_its_replica() {
        let mut node = Node::with_replica(2);
        assert_eq!(
            node.after([node.recover_from(1)].into_iter().chain(restore())),
            (vec![Change::Remove], vec![GROUP])
        );
    }

    #[test]
    fn a_fenced_replica_can_be_kept_by_a_second_recovery() {
        let mut node = Node::with_replica(2);
        node.after([node.recover_from(1)]);
        assert_eq!(node.after([node.recover_from(2)]), (vec![Change::Recover], vec![]));
    }

    #[test]
    fn a_creation_repeated_after_a_deletion_replaces_the_replicas() {
        let mut node = Node::with_replica(1);
        assert_eq!(
            node.after([Command::DeleteTopic { id: TOPIC }, create()]),
            (vec![Change::Remove], vec![GroupId(2)])
        );
    }

    #[test]
    fn a_node_that_was_marked_absent_creates_its_replica_after_it_has_registered() {
        let mut node = Node::new(1);
        assert_eq!(node.after([Command::MarkAbsent { node_id: 1 }, create()]), (vec![], vec![]));
        assert_eq!(node.after([register(1)]), (vec![], vec![GROUP]));
    }
}
