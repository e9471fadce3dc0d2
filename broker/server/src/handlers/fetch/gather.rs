//! The connection's part of a fetch: rounds to the owners, the wait for changes, and admission.
//!
//! 1. The owners look at the changed partitions, and report the extents of their records.
//! 2. With too little data, the fetch waits for the next change and starts again.
//! 3. The fetch reserves the memory for the partitions that fit its response, and the owners read those.
//!
//! A consumer at the log's end usually needs only the first step, which carries a small reservation. A waiting fetch
//! holds no records and no reservation.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use thalweg_model::CoreId;
use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{Few, PartitionIndex};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, yield_if_due};

use crate::clients::fetch::memory::FetchReservation;
use crate::clients::fetch::partition_set::{Key, Outcomes, PartitionSet};
use crate::clients::fetch::response_budget::{ReadLimits, ResponseBudget};
use crate::clients::fetch::result::{Outcome, PartitionRead};
use crate::clients::fetch::session::Reader;
use crate::handlers::topics;
use crate::metrics::Spent;
use crate::reads::read::{Item, Order, execute};
use crate::reads::watch::until;
use crate::request::Context;

/// The first step reserves the fetch budget divided by this.
const SPARE_SHARE: usize = 256;

/// A longer list of partitions takes several rounds, so that no step of a core is long.
const SLOTS_PER_ROUND_MAX: usize = 512;

/// Parameters that apply to the whole request.
pub(super) struct Limits {
    pub(super) size_min_bytes: usize,
    pub(super) size_max_bytes: usize,
    pub(super) read_committed: bool,
    pub(super) reader: Reader,
    pub(super) deadline: Instant,
}

/// The result of a fetch, apart from the offsets in its [`PartitionSet`].
#[derive(Default)]
pub(super) struct Gathered {
    pub(super) outcomes: Outcomes,
    /// The size of all records.
    pub(super) size_bytes: usize,
    pub(super) reservation: Option<FetchReservation>,
    /// The cores that were asked.
    pub(super) owners: Few<CoreId>,
}

struct Gathering<'a> {
    context: &'a Context,
    limits: &'a Limits,
    partitions: &'a RefCell<PartitionSet>,
    gathered: Gathered,
    has_waited: bool,
}

/// In the order of the cores.
type ByOwner = Few<(CoreId, Few<Item>)>;

/// Returns when there is enough data or an error, or at the deadline.
pub(super) async fn gather(context: &Context, limits: &Limits, partitions: &RefCell<PartitionSet>) -> Gathered {
    let mut gathering = Gathering { context, limits, partitions, gathered: Gathered::default(), has_waited: false };
    let changes = Arc::clone(partitions.borrow().changes());
    let mut is_late = limits.size_min_bytes == 0 || partitions.borrow().count() == 0;
    loop {
        gathering.check_changed().await;
        is_late = is_late || !gathering.gathered.outcomes.is_empty() || Instant::now() >= limits.deadline;
        if is_late || partitions.borrow().has_backlog(limits.size_min_bytes) {
            is_late |= !gathering.read().await;
        }
        if is_late || !gathering.gathered.outcomes.is_empty() {
            return gathering.gathered;
        }
        is_late = context.timeline.waiting(until(&context.core, limits.deadline, changes.wait())).await.is_none();
        gathering.has_waited = true;
    }
}

impl Gathering<'_> {
    async fn check_changed(&mut self) {
        let changed = self.partitions.borrow_mut().changed();
        if changed.is_empty() {
            return;
        }
        if changed.len() > SLOTS_PER_ROUND_MAX {
            return Box::pin(self.rounds(&changed, None)).await;
        }
        let by_owner = self.plan(changed);
        // The owner may read at once only if it sees all candidates for the response.
        let is_alone = by_owner.len() == 1 && !self.partitions.borrow().has_backlog(0);
        let may_read = is_alone && self.limits.size_min_bytes <= 1;
        let reservation = may_read.then(|| self.context.core.budgets.fetches.try_take_share(SPARE_SHARE)).flatten();
        let spare = reservation
            .as_ref()
            .map(|reservation| ResponseBudget::new(self.limits.size_max_bytes, reservation.bytes()));
        self.round(by_owner, spare, reservation).await;
    }

    /// Reads from the backlog until there are records, or until it is empty. Returns false if no memory came in time.
    async fn read(&mut self) -> bool {
        let (core, size_max_bytes) = (&self.context.core, self.limits.size_max_bytes);
        let memory = &core.budgets.fetches;
        while self.gathered.size_bytes == 0 && self.partitions.borrow().has_backlog(0) {
            let allot =
                |memory_bytes| self.partitions.borrow().allot(ResponseBudget::new(size_max_bytes, memory_bytes));
            let all_limits = allot(memory.response_max_bytes()).into_iter().filter_map(|(_, read_limits)| read_limits);
            let most = all_limits.map(|read_limits| read_limits.memory_bytes).sum();
            let least = self.partitions.borrow().memory_min_bytes();
            let Some(reservation) = until(core, self.limits.deadline, memory.take(least, most)).await else {
                return false;
            };
            let allotted = allot(reservation.bytes());
            if allotted.len() > SLOTS_PER_ROUND_MAX {
                Box::pin(self.rounds(&allotted, Some(reservation))).await;
            } else {
                let by_owner = self.plan(allotted);
                self.round(by_owner, None, Some(reservation)).await;
            }
        }
        true
    }

    /// Like [`Self::round`], for a long list.
    async fn rounds(&mut self, slots: &[(usize, Option<ReadLimits>)], reservation: Option<FetchReservation>) {
        let mut held_bytes = 0;
        for some in slots.chunks(SLOTS_PER_ROUND_MAX) {
            yield_if_due().await;
            let by_owner = self.plan(some.iter().copied().collect());
            held_bytes += self.round(by_owner, None, None).await;
        }
        self.gathered.reservation = reservation.and_then(|reservation| reservation.settle(held_bytes));
    }

    /// Sorts the slots by owner. Each round resolves and authorizes its partitions anew, so no records are read under
    /// an earlier image's ACLs, and a migrated replica is found on its new core.
    fn plan(&mut self, slots: Few<(usize, Option<ReadLimits>)>) -> ByOwner {
        let (mut partitions, mut by_owner) = (self.partitions.borrow_mut(), ByOwner::new());
        let mut resolver = Resolver::new(self.context, Some(&self.limits.reader));
        for (slot, read_limits) in slots {
            let Some((key, wanted)) = partitions.get(slot) else { continue };
            match resolver.group(key) {
                Ok(group) => {
                    let owner = self.context.core.owner(group);
                    let item = Item { slot, group, wanted, read_limits };
                    let at = by_owner.partition_point(|(core, _)| *core < owner);
                    match by_owner.get_mut(at) {
                        Some((core, items)) if *core == owner => items.push(item),
                        _ => by_owner.insert(at, (owner, Few::inline([item]))),
                    }
                }
                // Kafka resolves an id only when the request arrives.
                Err(ErrorCode::UnknownTopicId) if self.has_waited => {
                    partitions.note(
                        PartitionRead::failed(slot, ErrorCode::UnknownTopicOrPartition),
                        &mut self.gathered.outcomes,
                    );
                }
                Err(code) => partitions.note(PartitionRead::failed(slot, code), &mut self.gathered.outcomes),
            }
        }
        by_owner
    }

    /// Asks the owners at the same time. `reservation` covers their reads. Returns the memory that the records keep.
    async fn round(
        &mut self,
        by_owner: ByOwner,
        spare: Option<ResponseBudget>,
        reservation: Option<FetchReservation>,
    ) -> usize {
        for (owner, _) in &by_owner {
            if let Err(at) = self.gathered.owners.binary_search(owner) {
                self.gathered.owners.insert(at, *owner);
            }
        }

        let mut asked = by_owner.into_iter().map(|(owner, items)| self.ask(owner, items, spare));
        let Some(first) = asked.next() else { return 0 };
        let replies = if asked.len() == 0 {
            Few::inline([first.await])
        } else {
            join_all([first].into_iter().chain(asked)).await.into()
        };
        let (mut partitions, mut longest, mut held_bytes) = (self.partitions.borrow_mut(), Spent::default(), 0);
        for (results, spent) in replies {
            longest = std::cmp::max_by_key(longest, spent, Spent::total);
            for result in results {
                if let Outcome::Records(records) = &result.outcome {
                    self.gathered.size_bytes += records.size_bytes;
                    held_bytes += records.held_bytes;
                }
                partitions.note(result, &mut self.gathered.outcomes);
            }
        }
        self.context.timeline.add(longest);
        self.gathered.reservation = reservation.and_then(|reservation| reservation.settle(held_bytes));
        held_bytes
    }

    fn ask(
        &self,
        owner: CoreId,
        items: Few<Item>,
        spare: Option<ResponseBudget>,
    ) -> impl Future<Output = (Few<PartitionRead>, Spent)> + use<> {
        let slots: Few<usize> = items.iter().map(|item| item.slot).collect();
        let (reader, changes) = (self.limits.reader.clone(), Arc::clone(self.partitions.borrow().changes()));
        let order = Order { items, read_committed: self.limits.read_committed, reader, changes, spare };
        let asked = self.context.core.on(owner, move |core| execute(core, order));
        async move {
            let stopping =
                || slots.iter().map(|slot| PartitionRead::failed(*slot, ErrorCode::NotLeaderOrFollower)).collect();
            asked.await.unwrap_or_else(|_| (stopping(), Spent::default()))
        }
    }
}

/// Removes the watches on partitions that a session has forgotten. An idle partition would keep them uncounted.
pub(super) fn unwatch(context: &Context, partitions: &PartitionSet, forgotten: &[Key]) {
    let (mut resolver, mut by_owner) = (Resolver::new(context, None), BTreeMap::<CoreId, Vec<GroupId>>::new());
    for group in forgotten.iter().filter_map(|key| resolver.group(key).ok()) {
        by_owner.entry(context.core.owner(group)).or_default().push(group);
    }
    for (owner, groups) in by_owner {
        let changes = Arc::clone(partitions.changes());
        context.core.tell(owner, move |core| {
            for group in groups {
                core.with_partition(group, |partition| partition.watchers.remove(&changes));
            }
        });
    }
}

/// Finds the Raft groups of partitions. Consecutive partitions of a topic share one lookup.
struct Resolver<'a> {
    context: &'a Context,
    /// The client to authorize, if any.
    reader: Option<&'a Reader>,
    last: Option<(Key, Result<Arc<Topic>, ErrorCode>)>,
}

impl<'a> Resolver<'a> {
    fn new(context: &'a Context, reader: Option<&'a Reader>) -> Self {
        Self { context, reader, last: None }
    }

    fn group(&mut self, key: &Key) -> Result<GroupId, ErrorCode> {
        let last = self.last.take().filter(|(last, _)| last.topic_id == key.topic_id && last.topic == key.topic);
        let last = last.unwrap_or_else(|| (key.clone(), self.topic(key)));
        let topic = self.last.insert(last).1.as_ref().map_err(|code| *code)?;
        topic.partition(PartitionIndex(key.partition)).map(|info| info.group).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// A replica needs CLUSTER_ACTION instead of READ on the topic.
    fn topic(&self, key: &Key) -> Result<Arc<Topic>, ErrorCode> {
        let context = self.context;
        if self.reader.is_some_and(|reader| reader.is_replica) {
            context.check_cluster(Operation::ClusterAction).map_err(|_| ErrorCode::TopicAuthorizationFailed)?;
        }
        let needed = self.reader.filter(|reader| !reader.is_replica).map(|_| Operation::Read);
        topics::find(context, needed, context.version >= 13, &key.topic, key.topic_id)
    }
}
