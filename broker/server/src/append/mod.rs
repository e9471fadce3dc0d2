//! Appends on the core that owns the partitions: admission, the appends, and the wait for their acknowledgements. They
//! serve Produce requests, and the broker's [own] records.
//!
//! ```text
//!  connection's core                         owning core
//!  frame ─► decode ─► plan ─► (mesh) ─► execute: check the batch and its sequence, assign offsets
//!                                            ├► propose to the Raft group
//!                                            └► one WAL write for all proposals
//!                                       turn, during the write: Raft's bookkeeping, messages to peers
//!                                       write done ─► persisted ─► committed ─► high watermark
//!  respond in order ◄── finish ◄─────────────┘
//! ```

pub(crate) mod own;
mod record_errors;
mod timing;

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::Either;
use thalweg_coordinator::Guard;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, ProduceRejection};
use thalweg_protocol::{Few, ProducerId};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{before, spawn, yield_if_due, yield_now};
use thalweg_replica::partition::{
    ACKS_ALL, ACKS_LEADER, Admitted, Appended, Beginning, Checked, Completion, Produced, Retry, Sent,
};

use self::record_errors::Charge;
pub(crate) use self::record_errors::RecordErrors;
use self::timing::Stopwatch;
pub(crate) use self::timing::Timing;
use crate::cores::Core;
use crate::usage;

/// The least time that a request waits for memory. Clients that do not wait for responses send a timeout of 0.
const ADMISSION_TIME_MIN: Duration = Duration::from_secs(5);
/// A request waits for admission, and holds up the later ones of its core, for this long at most.
const ADMISSION_TIME_MAX: Duration = Duration::from_secs(30);
/// A request lets other tasks run after this time. A small one can decompress to gigabytes.
const SLICE_TIME_MAX: Duration = Duration::from_millis(5);
/// A slice of a long list reserves room for so many items.
const SLICE_CAPACITY: usize = 256;

/// One partition's records, on their way to the owner.
pub struct Item {
    /// The result's position in the response: topic, then partition.
    pub(crate) slot: (usize, usize),
    pub(crate) group: GroupId,
    pub(crate) records: Bytes,
    /// The producer's fields, if the batch is transactional.
    pub(crate) transactional: Option<Beginning>,
    /// See [`Sent::connected_at`].
    pub(crate) connected_at: Option<Instant>,
    /// The guard under which the coordinator verified the batch, if it did.
    pub(crate) guard: Option<Guard>,
    pub(crate) checked: Option<Box<Checked>>,
    /// See [`Sent::refusal`].
    pub(crate) refusal: Option<Box<ProduceRejection>>,
}

/// The owner's result for an item.
pub(crate) struct Outcome {
    pub(crate) slot: (usize, usize),
    pub(crate) sent: usage::Sent,
    pub(crate) result: Result<Appended, ProduceRejection>,
}

/// The results of one owner.
#[derive(Default)]
pub(crate) struct Part {
    pub(crate) outcomes: Few<Outcome>,
    /// The partition of the first item.
    pub(crate) group: Option<GroupId>,
    /// `None` if all batches were rejected.
    pub(crate) timing: Option<Timing>,
    charge: Charge,
}

impl Part {
    fn extend(&mut self, later: Self) {
        self.charge.merge(later.charge);
        self.outcomes.extend(later.outcomes);
        self.group = self.group.or(later.group);
        self.timing = later.timing.or(self.timing.take());
    }
}

/// Appends, or queues, before returning. The future resolves once `acks` is satisfied for all batches.
pub(crate) fn execute(
    core: Core,
    items: Few<Item>,
    acks: i16,
    timeout: Duration,
    admitted: Admitted,
) -> impl Future<Output = Part> {
    let mut items = items.into_iter();
    let mut slices = Vec::new();
    let mut errors = RecordErrors::default();
    if core.replicas.admission.is_open(&core.store) {
        let slice = append_slice(core.clone(), &mut items, acks, timeout, admitted, &mut errors);
        if items.len() == 0 {
            return Either::Left(slice);
        }
        slices.push(slice);
    }

    let (began, (sender, part)) = (Instant::now(), oneshot::channel());
    // A task of its own, because the connection polls a request only after it has answered the earlier ones.
    let queued = async move {
        let admission = &core.replicas.admission;
        let deadline = began + timeout.clamp(ADMISSION_TIME_MIN, ADMISSION_TIME_MAX);
        let leads_any = |items: &[Item]| items.iter().any(|item| core.replicas.leads(item.group));
        let turn = admission.take_turn(deadline, || leads_any(items.as_slice())).await;
        let mut has_room = turn.is_granted();
        while items.len() > 0 {
            // The turn keeps later requests behind this one.
            if !slices.is_empty() {
                yield_now().await;
            }
            // Its own batches may decompress to more than the room.
            has_room = has_room
                && began.elapsed() < ADMISSION_TIME_MAX
                && admission.await_room(&core.store, deadline, || leads_any(items.as_slice())).await;
            let admitted = if has_room && !core.shared.is_stopping() { admitted } else { Admitted::Never };
            let time_left = timeout.saturating_sub(began.elapsed());
            slices.push(append_slice(core.clone(), &mut items, acks, time_left, admitted, &mut errors));
        }
        drop(turn);

        let mut whole = Part::default();
        for slice in slices {
            whole.extend(slice.await);
            yield_if_due().await;
        }
        let _ = sender.send(whole);
    };
    spawn(queued).detach();
    // Only the end of the reactor drops the task, and this future with it.
    Either::Right(async { if let Ok(part) = part.await { part } else { std::future::pending().await } })
}

/// Appends at least one item, and further ones for up to [`SLICE_TIME_MAX`].
fn append_slice(
    core: Core,
    items: &mut <Few<Item> as IntoIterator>::IntoIter,
    acks: i16,
    timeout: Duration,
    admitted: Admitted,
    errors: &mut RecordErrors,
) -> impl Future<Output = Part> + use<> {
    let ends_at = (items.len() > 1).then(|| Instant::now() + SLICE_TIME_MAX);
    let (now, durable) = (core.now(), Completion::default());
    let (group, commits) =
        (items.as_slice().first().map(|item| item.group), (acks != ACKS_LEADER).then(Completion::default));
    let mut pending = Few::with_capacity(items.len().min(SLICE_CAPACITY));
    for Item { slot, group, records, guard, checked, connected_at, refusal, .. } in items {
        let mut produced = core.with_partition(group, |partition| {
            let sent = Sent { records: &records, acks, guard, checked, admitted, connected_at, refusal };
            let produced = partition.produce(&core, sent, now);
            if let Produced::Pending(..) = &produced {
                commits.iter().for_each(|commits| partition.time_commit(commits));
                if !partition.config.write_caching && partition.log.borrow().has_unlogged() {
                    partition.time_write(&durable);
                }
            }
            produced
        });
        if let Some(Produced::Rejected(rejection)) = &mut produced {
            errors.limit(rejection);
        }
        let is_new = matches!(produced, Some(Produced::Pending(..)));
        let sent = usage::Sent {
            group,
            size_bytes: if is_new { u32::try_from(records.len()).unwrap_or(u32::MAX) } else { 0 },
            producer: BatchHeader::parse(&records).map_or(ProducerId(-1), |header| header.producer_id),
        };
        pending.push((slot, sent, produced.ok_or_else(|| core.why_missing(group))));
        if ends_at.is_some_and(|end| Instant::now() >= end) {
            pending.shrink_to_fit();
            break;
        }
    }
    let charge = errors.take_charge();
    let appended = Instant::now();
    let stopwatch = pending.iter().any(|(.., produced)| matches!(produced, Ok(Produced::Pending(..)))).then(|| {
        // Start the write now, so that it overlaps with Raft's turn and with building the response.
        core.store.wal().flush();
        core.time_write(&durable);
        Stopwatch { appended, durable, committed: commits }
    });
    async move {
        let mut outcomes = Few::with_capacity(pending.len());
        let deadline = appended + timeout;
        for (slot, sent, produced) in pending {
            let result = match produced {
                Err(code) => Err(rejection(code)),
                Ok(Produced::Rejected(rejection)) => Err(rejection),
                Ok(Produced::Pending(appended, commit) | Produced::Retried(appended, commit, None)) => {
                    committed(commit, deadline).await.map(|()| appended).map_err(rejection)
                }
                Ok(Produced::Retried(appended, commit, Some(retry))) => {
                    // Boxed, because the usual request would carry this future's bytes.
                    Box::pin(confirm(&core, commit, retry, deadline)).await.map(|()| appended)
                }
            };
            outcomes.push(Outcome { slot, sent, result });
        }
        Part { outcomes, group, timing: stopwatch.map(|stopwatch| stopwatch.stop(&core.recorder)), charge }
    }
}

/// Appends one of the broker's own batches on the partition's owner; resolves once it is committed.
async fn append_own(
    core: &Core,
    group: GroupId,
    records: Bytes,
    timeout: Duration,
) -> Result<Appended, ProduceRejection> {
    let item = Item {
        slot: (0, 0),
        group,
        records,
        transactional: None,
        connected_at: None,
        guard: None,
        checked: None,
        refusal: None,
    };
    let execute = move |core| execute(core, Few::inline([item]), ACKS_ALL, timeout, Admitted::FromBroker);
    let outcome = core.on(core.owner(group), execute).await.ok().and_then(|mut part| part.outcomes.pop());
    outcome.map_or_else(|| Err(rejection(ErrorCode::NotLeaderOrFollower)), |outcome| outcome.result)
}

/// Waits for a commit until the request's timeout.
async fn committed(commit: oneshot::Receiver<Result<(), ErrorCode>>, deadline: Instant) -> Result<(), ErrorCode> {
    match before(deadline, commit).await {
        Some(Ok(result)) => result,
        Some(Err(_)) => Err(ErrorCode::NotLeaderOrFollower),
        None => Err(ErrorCode::RequestTimedOut),
    }
}

/// Waits for the commit of the batch that a retry repeats, and compares the two.
async fn confirm(
    core: &Core,
    commit: oneshot::Receiver<Result<(), ErrorCode>>,
    retry: Box<Retry>,
    deadline: Instant,
) -> Result<(), ProduceRejection> {
    committed(commit, deadline).await.map_err(rejection)?;
    let partition = core.partition_here(retry.group).map_err(rejection)?;
    let memory = before(deadline, core.budgets.reads.for_search(&partition)).await;
    let _memory = memory.ok_or_else(|| rejection(ErrorCode::RequestTimedOut))?;
    retry.compare().await
}

fn rejection(code: ErrorCode) -> ProduceRejection {
    ProduceRejection::new(code, code.to_string())
}
