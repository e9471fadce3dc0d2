//! A streams group: what it is, and what each record makes of it. Maps are persistent: every change is made on a copy, which
//! takes the group's place once all of it has worked out ([`super::draft`]).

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
    /// Its topics are not as it needs them.
    NotReady,
    /// Waits for a target of its epoch.
    Assigning,
    /// Has its target; not all members have come there.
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
    /// Members by instance.
    static_members: OrdMap<StrBytes, StrBytes>,
    /// What each member is to do.
    pub(crate) target: OrdMap<StrBytes, Rc<TaskSet>>,
    pub(crate) topology: Option<Rc<Topology>>,
    pub(crate) soft: Soft,
}

/// What is in no record: a new coordinator finds it out anew, or does without.
#[derive(Clone, Debug, Default)]
pub(crate) struct Soft {
    /// The topology over the topics that there are.
    pub(crate) configured: Option<Rc<Configured>>,
    /// The version of the cluster's topics for which that, and [`GroupEpoch::metadata_hash`], was last computed.
    pub(crate) checked_version: u64,
    /// Counts changes of what members with endpoints have.
    pub(crate) endpoint_epoch: i32,
    /// Who wants the whole application to end.
    pub(crate) shutdown_by: Option<StrBytes>,
    /// What members say of the state of tasks.
    pub(crate) progress: OrdMap<StrBytes, Rc<Progress>>,
    /// Since when a description of the topology is waited for.
    pub(crate) asked: Option<Asked>,
}

/// Who has what, as far as it stands in the way of a member.
#[derive(Debug, Default)]
pub(crate) struct Held<'a> {
    /// Tasks that somebody has, or has not given up yet.
    active: HashSet<(&'a StrBytes, i32)>,
    /// Tasks that other members of its process have, in whatever role: their state is in use.
    by_others: HashSet<(&'a StrBytes, i32)>,
    /// Tasks of which the process has a copy.
    copies: HashSet<(&'a StrBytes, i32)>,
}

impl Held<'_> {
    /// Whether the member may take a task on as its own; of a copy of its own it makes the task.
    pub(crate) fn is_free(&self, subtopology: &StrBytes, partition: i32) -> bool {
        let task = (subtopology, partition);
        !self.active.contains(&task) && !self.by_others.contains(&task)
    }

    /// Whether it may take on a copy; of a task of its own it makes one.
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

    pub(crate) fn held(&self, by: &Member) -> Held<'_> {
        let mut held = Held::default();
        for member in self.members.values() {
            let mine = member.metadata.process_id == by.metadata.process_id;
            let other = mine && member.id != by.id;
            for tasks in [&member.current.assigned, &member.current.revoking] {
                for (id, partitions) in &tasks.active {
                    let active = partitions.keys().map(|partition| (id, *partition));
                    held.active.extend(active.clone());
                    held.by_others.extend(active.filter(|_| other));
                }
                for (id, partitions) in tasks.standby.iter().chain(&tasks.warmup).filter(|_| mine) {
                    let copies = partitions.iter().map(|partition| (id, *partition));
                    held.copies.extend(copies.clone());
                    held.by_others.extend(copies.filter(|_| other));
                }
            }
        }
        held
    }

    /// Whether the group reads the topic; one without members reads nothing.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.topology.as_ref().is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    /// The topics whose coming, growing and going matter.
    pub(crate) fn required_topics(topology: &Topology) -> BTreeSet<StrBytes> {
        topology.required().cloned().collect()
    }

    /// What a record makes of the group.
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
                self.members.remove(id);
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

    /// The instance may be another member's by now.
    fn release_instance(&mut self, id: &StrBytes) {
        let instance = self.member(id).and_then(|member| member.metadata.instance_id.clone());
        if let Some(instance) = instance.filter(|instance| self.static_members.get(instance) == Some(id)) {
            self.static_members.remove(&instance);
        }
    }

    fn set_current(&mut self, id: &StrBytes, current: CurrentTasks) {
        let metadata = self.member(id).map(|member| Rc::clone(&member.metadata)).unwrap_or_default();
        self.members.insert(id.clone(), Rc::new(Member { id: id.clone(), metadata, current }));
    }
}
