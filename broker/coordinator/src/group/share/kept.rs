//! Tracks the partitions for which the share coordinator holds a group's state. Initialization starts when a member
//! subscribes, so tools list the partitions before the first fetch. If it fails, the first ShareFetch initializes them.
//!
//! `share.auto.offset.reset` applies to the partitions that exist when the group subscribes to their topic. A partition
//! that is created later holds no record from before the subscription, and starts at offset 0 (KAFKA-20742). Such an
//! *added* partition is never marked as initializing, which identifies it after a failure or a change of coordinator.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::rc::Rc;

use uuid::Uuid;

use crate::Now;
use crate::group::ErrorCode;
use crate::group::caller::{Caller, own};
use crate::group::classic::Group;
use crate::group::consumer::{
    Cluster, ConsumerGroup, ConsumerRecord, Draft, KeptTopic, KeptTopics, Opened, Refusal, Terms,
};
use crate::group::effect::{Effect, replies};
use crate::group::offsets::reset::TopicReset;
use crate::group::shard::GroupShard;

/// `group.share.initialize.retry.interval.ms`
const RETRY_INTERVAL_MS: i64 = 30_000;

type Topics = BTreeMap<Uuid, KeptTopic>;

/// The partitions that were created after the group subscribed, and have no state yet. `before` is the group before
/// the heartbeat, and `after` has the heartbeat's subscription.
pub(super) fn added(before: &ConsumerGroup, after: &ConsumerGroup, terms: &Terms) -> Vec<(Uuid, i32)> {
    let kept = after.kept.clone().unwrap_or_default();
    let mut added = Vec::new();
    for topic in after.topics.keys().filter_map(|name| terms.cluster.topic(name)) {
        // A subscribed name with an unknown id is a topic that was created or recreated during the subscription.
        if is_known(&kept, topic.id) || before.is_subscribed_to(&topic.name) {
            let is_added = |of: &(Uuid, i32)| !has(&kept.initialized, *of) && !has(&kept.initializing, *of);
            added.extend((0..).take(topic.partitions.len()).map(|index| (topic.id, index)).filter(is_added));
        }
    }
    added
}

fn is_known(kept: &KeptTopics, topic: Uuid) -> bool {
    kept.initialized.contains_key(&topic) || kept.initializing.contains_key(&topic)
}

fn has(topics: &Topics, (topic, index): (Uuid, i32)) -> bool {
    topics.get(&topic).is_some_and(|it| it.partitions.contains(&index))
}

/// Marks the partitions of newly subscribed topics as initializing. Returns the partitions that the share coordinator
/// must initialize without a start offset. `added` is the result of [`added`].
pub(super) fn begin_new(draft: &mut Draft, added: &[(Uuid, i32)], terms: &Terms) -> Vec<(Uuid, i32)> {
    let kept = draft.group.kept.clone().unwrap_or_default();
    let asks_again = draft.group.kept_asked_at.is_none_or(|at| terms.now.monotonic.since(at) >= RETRY_INTERVAL_MS);
    let added: HashSet<&(Uuid, i32)> = added.iter().collect();
    let is_due = |of: (Uuid, i32)| {
        !has(&kept.initialized, of) && !added.contains(&of) && (asks_again || !has(&kept.initializing, of))
    };
    let mut initializing = kept.initializing.clone();
    let mut begins = Vec::new();
    for topic in draft.group.topics.keys().filter_map(|name| terms.cluster.topic(name)) {
        let due: Vec<i32> = (0..).take(topic.partitions.len()).filter(|index| is_due((topic.id, *index))).collect();
        if !due.is_empty() {
            begins.extend(due.iter().map(|index| (topic.id, *index)));
            initializing.entry(topic.id).or_insert_with(|| named(&topic.name)).partitions.extend(due);
        }
    }
    if !begins.is_empty() {
        draft.group.kept_asked_at = Some(terms.now.monotonic);
    }
    if initializing != kept.initializing {
        let kept = KeptTopics { initializing, ..KeptTopics::clone(&kept) };
        draft.write(ConsumerRecord::Kept(Some(Rc::new(kept))));
    }
    begins
}

fn named(name: &str) -> KeptTopic {
    KeptTopic { name: own(name), ..KeptTopic::default() }
}

/// Marks all partitions of a topic that is new to the group as initializing.
fn introduce(kept: &mut KeptTopics, id: Uuid, name: &str, cluster: &Cluster) {
    if let Some(topic) = cluster.topic(name)
        && !is_known(kept, id)
    {
        let partitions = (0..).take(topic.partitions.len()).collect();
        kept.initializing.insert(id, KeptTopic { name: own(name), partitions });
    }
}

fn note_initialized(kept: &mut KeptTopics, (id, index): (Uuid, i32), name: &str) {
    kept.initialized.entry(id).or_insert_with(|| named(name)).partitions.insert(index);

    let Some(topic) = kept.initializing.get_mut(&id) else { return };
    topic.partitions.remove(&index);
    if topic.partitions.is_empty() {
        kept.initializing.remove(&id);
    }
}

impl GroupShard {
    /// Records that the share coordinator initialized these partitions. Responds once the record is durable. With
    /// `create`, an operator has set their offsets: a missing group is created, and the other partitions of a topic
    /// that is new to the group are marked as initializing.
    pub fn share_begun(
        &mut self,
        group: &str,
        partitions: &[(Uuid, i32)],
        create: bool,
        caller: &Caller<replies::ShareKept>,
        now: Now,
    ) -> Vec<Effect> {
        let cluster = self.cx.cluster.clone();
        self.change_kept(group, create, caller, now, |kept| {
            for (id, index) in partitions {
                // The state of a deleted topic is dropped anyway.
                let Some(name) = cluster.name_of(*id) else { continue };
                if create {
                    introduce(kept, *id, name, &cluster);
                }
                note_initialized(kept, (*id, *index), name);
            }
        })
    }

    /// Precedes an operator's offsets in these topics. A missing group is created.
    pub fn share_introduced(
        &mut self,
        group: &str,
        topics: &BTreeSet<Uuid>,
        caller: &Caller<replies::ShareKept>,
        now: Now,
    ) -> Vec<Effect> {
        let cluster = self.cx.cluster.clone();
        self.change_kept(group, true, caller, now, |kept| {
            for (id, name) in topics.iter().filter_map(|id| Some((*id, cluster.name_of(*id)?))) {
                introduce(kept, id, name, &cluster);
            }
        })
    }

    /// Like [`Self::share_begun`] with `create`, for topics that may not exist yet.
    pub(crate) fn note_share_reset(&mut self, group: &str, topics: &[&TopicReset]) -> Result<(), Refusal> {
        if topics.iter().all(|topic| topic.offsets.is_empty()) {
            return Ok(());
        }
        let opened = self.kept_changed(group, true, |kept| {
            for topic in topics {
                for index in topic.offsets.keys() {
                    introduce(kept, topic.id, &topic.name, &self.cx.cluster);
                    note_initialized(kept, (topic.id, *index), &topic.name);
                }
            }
        })?;
        let opened = self.reserve_for_kept(group, opened)?;
        self.commit_records(group, opened, None);
        Ok(())
    }

    /// Records that the share coordinator deleted the group's state for a topic.
    pub fn share_forgotten(
        &mut self,
        group: &str,
        topic: Uuid,
        caller: &Caller<replies::ShareKept>,
        now: Now,
    ) -> Vec<Effect> {
        self.change_kept(group, false, caller, now, |kept| forget(kept, |id| *id == topic))
    }

    fn change_kept(
        &mut self,
        group: &str,
        create: bool,
        caller: &Caller<replies::ShareKept>,
        now: Now,
        change: impl FnOnce(&mut KeptTopics),
    ) -> Vec<Effect> {
        self.begin(now);
        let opened =
            self.check_serving().map_err(Refusal::from).and_then(|()| self.kept_changed(group, create, change));
        match opened.and_then(|opened| self.reserve_for_kept(group, opened)) {
            Ok(opened) => self.commit_draft(group, opened, caller.token.with(ErrorCode::None.code())),
            Err(refusal) => self.cx.reply(caller.token, refusal.code.code()),
        }
        self.take_stock(group);
        self.finish()
    }

    fn reserve_for_kept(&mut self, group: &str, opened: Opened) -> Result<Opened, Refusal> {
        self.reserve_memory(group, 0, opened.draft.new_assigned_size()).map_err(Refusal::no_memory)?;
        Ok(opened)
    }

    fn kept_changed(&self, group: &str, create: bool, change: impl FnOnce(&mut KeptTopics)) -> Result<Opened, Refusal> {
        let mut opened = self.open_share_group(group, create)?;
        let before = opened.draft.group.kept.clone().unwrap_or_default();
        let mut after = KeptTopics::clone(&before);
        change(&mut after);
        if after != *before {
            opened.draft.write(ConsumerRecord::Kept(Some(Rc::new(after))));
        }
        Ok(opened)
    }

    /// Removes a deleted topic from all share groups.
    pub(crate) fn drop_kept(&mut self, topic: Uuid) {
        let knows = |kept: &KeptTopics| is_known(kept, topic) || kept.deleting.contains_key(&topic);
        let concerned = |group: &&Group| {
            let group = group.modern.current();
            group.and_then(|group| group.kept.as_deref()).is_some_and(knows)
        };
        for id in self.groups.values().filter(concerned).map(|group| group.id.clone()).collect::<Vec<_>>() {
            if let Ok(opened) = self.kept_changed(&id, false, |kept| forget(kept, |known| *known == topic)) {
                self.commit_records(&id, opened, None);
            }
        }
    }
}

fn forget(kept: &mut KeptTopics, gone: impl Fn(&Uuid) -> bool) {
    kept.initializing.retain(|id, _| !gone(id));
    kept.initialized.retain(|id, _| !gone(id));
    kept.deleting.retain(|id, _| !gone(id));
}
