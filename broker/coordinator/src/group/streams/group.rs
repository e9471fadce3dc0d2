//! The state of a streams group, and the replay of its records. The maps are persistent. Every change works on a clone,
//! which replaces the group on success ([`super::draft`]).

use std::collections::{BTreeSet, HashSet};
use std::rc::Rc;

use imbl::OrdMap;
use thalweg_protocol::StrBytes;

use super::member::{CurrentTasks, EPOCH_LEFT, Member, MemberMetadata};
use super::progress::Progress;
use super::record::{GroupEpoch, StreamsRecord, TargetEpoch};
use super::tasks::{GivenTasks, TaskSet};
use super::topology::Topology;
use super::topology::configure::Configured;
use super::topology::description::Asked;

/// Kafka's `StreamsGroupState`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StreamsState {
    /// No members.
    Empty,
    /// Required topics are missing or incorrectly partitioned.
    NotReady,
    /// Waits for the target assignment of the group epoch.
    Assigning,
    /// Some members have not reached the target assignment.
    Reconciling,
    Stable,
}

impl StreamsState {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct StreamsGroup {
    pub(crate) epoch: GroupEpoch,
    pub(crate) target_epoch: TargetEpoch,
    pub(crate) members: OrdMap<StrBytes, Rc<Member>>,
    /// Instance id to member id.
    static_members: OrdMap<StrBytes, StrBytes>,
    /// Each member's target assignment.
    pub(crate) target: OrdMap<StrBytes, Rc<TaskSet>>,
    /// The sum of all members' tasks, including those pending revocation.
    pub(super) held_tasks: usize,
    pub(crate) topology: Option<Rc<Topology>>,
    pub(crate) soft: Soft,
}

/// State that is not persisted. A new coordinator rebuilds it or works without it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Soft {
    /// The topology, resolved against the existing topics.
    pub(crate) configured: Option<Rc<Configured>>,
    /// The topics version at which `configured` and [`GroupEpoch::metadata_hash`] were last computed.
    pub(crate) checked_version: u64,
    /// Increases when an endpoint or its member's tasks change.
    pub(crate) endpoint_epoch: i32,
    /// The member that requested the application's shutdown.
    pub(crate) shutdown_by: Option<StrBytes>,
    /// The task offsets that each member reported.
    pub(crate) progress: OrdMap<StrBytes, Rc<Progress>>,
    /// The backoff of an outstanding request for the topology description.
    pub(crate) asked: Option<Asked>,
}

/// The task ownership that can block one member's assignment.
#[derive(Debug, Default)]
pub(crate) struct BlockingTasks<'a> {
    /// Active tasks of any member, including those pending revocation.
    active: HashSet<(&'a StrBytes, i32)>,
    /// Tasks that other members of the same process hold in any role. Their local state is in use.
    by_others: HashSet<(&'a StrBytes, i32)>,
    /// Tasks of which the process has a copy.
    copies: HashSet<(&'a StrBytes, i32)>,
}

impl BlockingTasks<'_> {
    /// Whether the member can take the task as active. Its own standby can be promoted.
    pub(crate) fn is_free(&self, subtopology: &StrBytes, partition: i32) -> bool {
        let task = (subtopology, partition);
        !self.active.contains(&task) && !self.by_others.contains(&task)
    }

    /// Whether the member can take the task as a standby or warm-up. Its own active task can be demoted.
    pub(crate) fn is_free_for_copy(&self, subtopology: &StrBytes, partition: i32) -> bool {
        let task = (subtopology, partition);
        !self.copies.contains(&task) && !self.by_others.contains(&task)
    }
}

impl StreamsGroup {
    pub(crate) fn member(&self, id: &str) -> Option<&Rc<Member>> {
        self.members.get(id.as_bytes())
    }

    pub(crate) fn static_member(&self, instance: &str) -> Option<&Rc<Member>> {
        self.member(self.static_members.get(instance.as_bytes())?)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn state(&self) -> StreamsState {
        if self.members.is_empty() {
            StreamsState::Empty
        } else if self.topology.as_ref().map(|topology| topology.epoch) != Some(self.epoch.validated_topology_epoch) {
            StreamsState::NotReady
        } else if self.epoch.epoch > self.target_epoch.epoch {
            StreamsState::Assigning
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target_epoch.epoch)) {
            StreamsState::Stable
        } else {
            StreamsState::Reconciling
        }
    }

    pub(crate) fn target_of(&self, member: &str) -> Rc<TaskSet> {
        self.target.get(member.as_bytes()).cloned().unwrap_or_default()
    }

    pub(crate) fn blocking(&self, by: &Member) -> BlockingTasks<'_> {
        let mut blocking = BlockingTasks::default();
        for member in self.members.values() {
            let mine = member.metadata.process_id == by.metadata.process_id;
            let other = mine && member.id != by.id;
            for tasks in [&member.current.assigned, &member.current.revoking] {
                for (id, partitions) in &tasks.active {
                    let active = partitions.keys().map(|partition| (id, *partition));
                    blocking.active.extend(active.clone());
                    blocking.by_others.extend(active.filter(|_| other));
                }
                for (id, partitions) in tasks.standby.iter().chain(&tasks.warmup).filter(|_| mine) {
                    let copies = partitions.iter().map(|partition| (id, *partition));
                    blocking.copies.extend(copies.clone());
                    blocking.by_others.extend(copies.filter(|_| other));
                }
            }
        }
        blocking
    }

    /// Whether the group reads the topic. An empty group reads none.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.topology.as_ref().is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    /// The topics whose creation, expansion or deletion affects the group.
    pub(crate) fn required_topics(topology: &Topology) -> BTreeSet<StrBytes> {
        topology.required().cloned().collect()
    }

    /// Applies a record to the group.
    pub(crate) fn replay(&mut self, record: &StreamsRecord) {
        match record {
            StreamsRecord::Epoch(epoch) => self.epoch = epoch.clone().unwrap_or_default(),
            StreamsRecord::Topology(topology) => self.topology.clone_from(topology),
            StreamsRecord::TargetEpoch(epoch) => self.target_epoch = epoch.unwrap_or_default(),
            StreamsRecord::Target(id, Some(target)) => drop(self.target.insert(id.clone(), Rc::clone(target))),
            StreamsRecord::Target(id, None) => drop(self.target.remove(id)),
            StreamsRecord::Member(id, Some(metadata)) => self.set_metadata(id, metadata),
            StreamsRecord::Member(id, None) => {
                self.release_instance(id);
                self.held_tasks -= self.members.remove(id).map_or(0, |member| member.current.task_count());
            }
            StreamsRecord::Current(id, Some(current)) => self.set_current(id, current.clone()),
            // In a compacted log the member itself may be gone already.
            StreamsRecord::Current(id, None) if self.member(id).is_some() => {
                let (assigned, revoking) = (GivenTasks::default(), GivenTasks::default());
                let (epoch, previous_epoch) = (EPOCH_LEFT, EPOCH_LEFT);
                self.set_current(id, CurrentTasks { epoch, previous_epoch, assigned, revoking, ..Default::default() });
            }
            StreamsRecord::Current(_, None) => {}
        }
    }

    fn set_metadata(&mut self, id: &StrBytes, metadata: &Rc<MemberMetadata>) {
        self.release_instance(id);
        if let Some(instance) = &metadata.instance_id {
            self.static_members.insert(instance.clone(), id.clone());
        }
        let current = self.member(id).map(|member| member.current.clone()).unwrap_or_default();
        self.members.insert(id.clone(), Rc::new(Member { id: id.clone(), metadata: Rc::clone(metadata), current }));
    }

    /// The instance id may already belong to another member.
    fn release_instance(&mut self, id: &StrBytes) {
        let instance = self.member(id).and_then(|member| member.metadata.instance_id.clone());
        if let Some(instance) = instance.filter(|instance| self.static_members.get(instance) == Some(id)) {
            self.static_members.remove(&instance);
        }
    }

    fn set_current(&mut self, id: &StrBytes, current: CurrentTasks) {
        let metadata = self.member(id).map(|member| Rc::clone(&member.metadata)).unwrap_or_default();
        self.held_tasks += current.task_count();
        let before = self.members.insert(id.clone(), Rc::new(Member { id: id.clone(), metadata, current }));
        self.held_tasks -= before.map_or(0, |member| member.current.task_count());
    }
}
