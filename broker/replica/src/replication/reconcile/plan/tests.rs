#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_model::metadata::{Generation, KnownLevels};

use super::*;

const TOPIC: Uuid = Uuid::from_u128(1);
const DIRECTORY: Uuid = Uuid::from_u128(2);
const GROUP: GroupId = GroupId(1);

/// One node, which carries out its plans at once.
struct Node {
    id: i32,
    image: ClusterImage,
    reconciler: Reconciler,
    logs: BTreeMap<GroupId, Incarnation>,
    is_fenced: bool,
}

impl Local for Node {
    fn node(&self) -> NodeId {
        NodeId(self.id)
    }

    fn directory(&self) -> Uuid {
        DIRECTORY
    }

    fn has_forgotten(&self, _: GroupId) -> bool {
        false
    }

    fn owns(&self, _: GroupId) -> bool {
        true
    }

    fn descriptor(&self, group: GroupId) -> Option<Rc<LogDescriptor>> {
        let incarnation = *self.logs.get(&group)?;
        let voters = [1, 2, 3].map(|node| thalweg_raft::raft_id(NodeId(node))).to_vec();
        Some(Rc::new(LogDescriptor { topic_id: *TOPIC.as_bytes(), voters, incarnation, ..LogDescriptor::default() }))
    }

    fn is_fenced(&self, _: GroupId) -> bool {
        self.is_fenced
    }

    fn groups(&self) -> Vec<GroupId> {
        self.logs.keys().copied().collect()
    }
}

impl Node {
    fn new(id: i32) -> Self {
        let mut node = Self {
            id,
            image: ClusterImage::default(),
            reconciler: Reconciler::default(),
            logs: BTreeMap::new(),
            is_fenced: false,
        };
        node.after([Command::RaiseLevel { level: KnownLevels::OURS.newest }, register(1), register(2), register(3)]);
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
        let reconciler = RefCell::new(std::mem::take(&mut self.reconciler));
        let plan = futures::executor::block_on(Reconciler::plan(&reconciler, Arc::new(self.image.clone()), self));
        self.reconciler = reconciler.into_inner();
        self.logs.extend(plan.creations.iter().map(|group| (*group, Incarnation::ZERO)));
        (plan.changes.into_iter().map(|(_, change)| change).collect(), plan.creations)
    }

    fn info(&self) -> &PartitionInfo {
        self.image.partition_of_group(GROUP).unwrap()
    }

    fn recover_from(&self, node_id: i32) -> Command {
        let assigned = self.info().assigned;
        Command::RecoverPartition {
            id: TOPIC,
            partition: 0,
            node_id,
            directory_id: DIRECTORY,
            assigned,
            term: 1,
            from_store: false,
        }
    }
}

fn register(node_id: i32) -> Command {
    Command::RegisterBroker { node_id, endpoints: Vec::new(), rack: None, rpc: None, directory_id: DIRECTORY }
}

fn recover_metadata() -> Command {
    Command::GoOnAlone {
        generation: Generation { date: 0, number: 1, node: 1 },
        voted: Vec::new(),
        agreed_group: Some(0),
    }
}

fn create() -> Command {
    let (name, configs) = ("t".to_owned(), BTreeMap::new());
    Command::CreateTopic { name, id: TOPIC, internal: false, assignments: vec![vec![1, 2, 3]], configs }
}

fn restore() -> [Command; 2] {
    let (id, partition) = (TOPIC, 0);
    [
        Command::ReassignPartition { id, partition, replicas: Some(vec![1, 2, 3]), assigned: None },
        Command::AdmitReplica { id, partition, node_id: 2, directory_id: DIRECTORY, index: 9 },
    ]
}

#[test]
fn the_kept_replica_recovers_and_the_others_are_fenced_until_they_are_assigned_again() {
    let (mut kept, mut other) = (Node::with_replica(1), Node::with_replica(2));
    assert_eq!(kept.after([kept.recover_from(1)]), (vec![Change::Recover], vec![]));
    assert_eq!(other.after([other.recover_from(1)]), (vec![Change::Fence], vec![]));
    assert_eq!(other.after(restore()), (vec![Change::SetAside], vec![GROUP]));
}

#[test]
fn a_fenced_log_is_set_aside_when_its_partition_is_complete_without_its_node() {
    let mut node = Node::with_replica(2);
    node.after([node.recover_from(1), register(4)]);
    let (id, partition) = (TOPIC, 0);
    node.after([Command::ReassignPartition { id, partition, replicas: Some(vec![1, 3, 4]), assigned: None }]);

    let assigned = node.info().assigned;
    assert_eq!(node.after([Command::FinishReassignment { id, partition, assigned }]), (vec![Change::SetAside], vec![]));
}

#[test]
fn a_replica_that_is_missing_after_a_recovery_of_the_metadata_rejoins_its_group() {
    let mut node = Node::with_replica(2);
    node.logs.clear();
    assert_eq!(node.after([recover_metadata()]), (vec![], vec![]));
    let report = node.reconciler.report_distrusted(NodeId(2));
    assert_eq!(node.after(report), (vec![], vec![]));
    assert!(node.image.is_lost(node.info(), NodeId(2)) && node.reconciler.distrusted.is_empty());
    let reseat = Command::ReseatReplica { id: TOPIC, partition: 0, node_id: 2, directory_id: DIRECTORY };
    let [_, admit] = restore();
    assert_eq!(node.after([reseat, admit]), (vec![], vec![GROUP]));
}

#[test]
fn a_log_whose_group_id_the_recovered_metadata_gave_to_another_partition_is_set_aside() {
    let topic = |id, replicas| Command::CreateTopic {
        name: "t".to_owned(),
        id,
        internal: false,
        assignments: vec![replicas],
        configs: BTreeMap::new(),
    };
    let other = Uuid::max();
    let cases = [
        (vec![topic(other, vec![1, 2, 3]), recover_metadata()], vec![GROUP]),
        (vec![topic(TOPIC, vec![2]), recover_metadata()], vec![GROUP]),
        (vec![topic(other, vec![2]), recover_metadata(), Command::DeleteTopic { id: other }], vec![]),
    ];

    for (commands, creations) in cases {
        let mut node = Node::new(2);
        node.logs.insert(GROUP, Incarnation::ZERO);
        assert_eq!(node.after(commands), (vec![Change::SetAside], creations));
    }
}

#[test]
fn a_log_with_other_founders_is_set_aside_although_the_image_lacks_its_fork() {
    let mut node = Node::new(2);
    node.logs.insert(GROUP, Incarnation::ZERO);

    let (name, configs) = ("t".to_owned(), BTreeMap::new());
    let create = Command::CreateTopic { name, id: TOPIC, internal: false, assignments: vec![vec![3, 2, 1]], configs };
    let generation = Generation { date: 0, number: 2, node: 1 };
    let second_recovery = Command::GoOnAlone { generation, voted: Vec::new(), agreed_group: Some(GROUP.0) };

    let (changes, _) = node.after([create, second_recovery]);
    assert_eq!(changes, [Change::SetAside]);
}

#[test]
fn a_log_that_a_full_drive_keeps_out_of_the_quarantine_is_never_removed() {
    // Only a lost line of the metadata has moved the replica to this node.
    let mut node = Node::new(4);
    node.after([register(4), create()]);
    node.logs.insert(GROUP, Incarnation::ZERO);
    assert_eq!(node.after([recover_metadata()]), (vec![Change::SetAside], vec![]));

    node.reconciler.note_unquarantined(GROUP);
    node.reconciler.postpone_for_space(GROUP);
    assert_eq!(node.after([]), (vec![Change::SetAside], vec![]));
}

#[test]
fn a_target_that_no_move_has_reached_removes_no_log_of_a_lost_line() {
    for target in [vec![3, 2, 1], vec![1, 2, 5]] {
        let mut node = Node::new(4);
        node.after([register(4), register(5), create()]);
        node.logs.insert(GROUP, Incarnation::ZERO);

        let reassign = Command::ReassignPartition { id: TOPIC, partition: 0, replicas: Some(target), assigned: None };
        assert_eq!(node.after([recover_metadata(), reassign]), (vec![Change::SetAside], vec![]));
    }
}

/// Node 2, after a lost line of the metadata has recovered the partition from it.
fn with_lost_incarnation() -> Node {
    let mut node = Node::with_replica(2);
    node.logs.insert(GROUP, Incarnation(50));
    node
}

#[test]
fn a_log_of_a_lost_incarnation_is_set_aside_when_its_replacement_is_admitted() {
    let mut node = with_lost_incarnation();
    assert_eq!(node.after([recover_metadata()]), (vec![Change::Fence], vec![]));

    let report = node.reconciler.report_distrusted(NodeId(2));
    assert_eq!(node.after(report), (vec![Change::Fence], vec![]));

    let reseat = Command::ReseatReplica { id: TOPIC, partition: 0, node_id: 2, directory_id: DIRECTORY };
    let [_, admit] = restore();
    assert_eq!(node.after([reseat, admit]), (vec![Change::SetAside], vec![GROUP]));
}

#[test]
fn a_log_of_a_lost_incarnation_can_be_kept() {
    let mut node = with_lost_incarnation();
    node.after([recover_metadata()]);
    assert_eq!(node.after([node.recover_from(2)]), (vec![Change::Recover], vec![]));
}

#[test]
fn a_log_of_a_lost_incarnation_outlives_a_recovery_from_another_node() {
    let mut node = with_lost_incarnation();
    let steps = node.after([recover_metadata(), node.recover_from(1)].into_iter().chain(restore()));
    assert_eq!(steps, (vec![Change::SetAside], vec![GROUP]));
}

#[test]
fn a_replica_that_only_a_lost_line_fenced_opens_again() {
    let mut node = Node::with_replica(2);
    node.is_fenced = true;
    assert_eq!(node.after([recover_metadata()]), (vec![Change::Reopen], vec![]));
}

#[test]
fn a_node_that_skips_the_images_in_which_it_was_unlisted_still_replaces_its_replica() {
    let mut node = Node::with_replica(2);
    let steps = node.after([node.recover_from(1)].into_iter().chain(restore()));
    assert_eq!(steps, (vec![Change::SetAside], vec![GROUP]));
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
    assert_eq!(node.after([Command::DeleteTopic { id: TOPIC }, create()]), (vec![Change::Remove], vec![GroupId(2)]));
}

#[test]
fn a_node_that_was_marked_absent_creates_its_replica_after_it_has_registered() {
    let mut node = Node::new(1);
    assert_eq!(node.after([Command::MarkAbsent { node_id: 1 }, create()]), (vec![], vec![]));
    assert_eq!(node.after([register(1)]), (vec![], vec![GROUP]));
}

#[test]
fn a_log_that_a_recovery_gave_up_outlasts_the_deletion_of_its_topic() {
    let mut returning = Node::with_replica(2);
    for command in [returning.recover_from(1), Command::DeleteTopic { id: TOPIC }] {
        returning.image.apply(command).unwrap();
    }
    let mut from_snapshot = ClusterImage::default();
    returning.image.records().for_each(|record| from_snapshot.restore(record));
    returning.image = from_snapshot;
    assert_eq!(returning.after([]).0, [Change::SetAside]);

    let mut kept = Node::with_replica(1);
    kept.after([kept.recover_from(1)]);
    kept.logs.insert(GROUP, kept.info().recovery.incarnation);
    assert_eq!(kept.after([Command::DeleteTopic { id: TOPIC }]).0, [Change::Remove]);
}
