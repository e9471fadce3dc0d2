//! The driver for shards of all kinds: loading, appends and timers.
//!
//! **Invariant:** a reply waits for a proof of leadership, unless [`Shard::needs_proof`] exempts it, or it follows from
//! the commit of an append that began after its request had arrived.

use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::StreamExt as _;
use futures::channel::{mpsc, oneshot};
use thalweg_coordinator::{Effect, Effects, Now, ReplyToken, Shard};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::error::ErrorCode;

use super::answer::Replied;
use super::hosted::Fate;
use super::{Hosted, PendingAppend};
use crate::partition::replay::{ReplayError, replay_within};
use crate::partition::{Host, PartitionRef, Proof};

/// The requests whose replies to one event need no further proof of leadership.
#[derive(Clone, Copy)]
enum Proven {
    None,
    Before(ReplyToken),
    /// The shard is unloaded, so its replies only tell the clients to look for the coordinator.
    All,
}

impl Proven {
    fn covers(self, request: ReplyToken) -> bool {
        match self {
            Self::None => false,
            Self::Before(next_request) => request < next_request,
            Self::All => true,
        }
    }
}

/// The holder of shards and their partitions: a core, or a host of the simulation.
pub trait ShardHost<S: Shard>: Host {
    fn coordinator_time(&self) -> Now;
    fn partition_of(&self, hosted: &Hosted<S>) -> Option<PartitionRef>;
    /// Executes an effect other than a reply or an append.
    fn run(&self, hosted: &Rc<Hosted<S>>, errand: S::Errand);
    /// Reports that the shard's deadline may be earlier now. A host that polls its shards can ignore this.
    fn note_deadline(&self, _: &Hosted<S>) {}
    /// The budget for the reads that load a shard.
    fn read_memory(&self) -> Option<&thalweg_reactor::Budget> {
        None
    }
}

/// Loads a shard from its partition and starts it. Returns false if the log is unreadable or leadership was lost.
pub async fn load<S: Shard>(host: &impl ShardHost<S>, hosted: &Rc<Hosted<S>>) -> bool {
    let replayed = match host.store().log(hosted.group) {
        Some(log) => {
            replay_within(&log, KafkaOffset::ZERO, host.read_memory(), |batch| {
                hosted.shard.borrow_mut().load(batch.bytes)
            })
            .await
        }
        None => Err(ReplayError::NotHere(hosted.group)),
    };
    let serves = match replayed {
        // The shard was unloaded during the replay, so it holds only the tail of the log.
        _ if hosted.appends.is_closed() => false,
        Ok(()) => true,
        Err(error) => {
            tracing::error!(%error, group = %hosted.group, "cannot load a coordinator shard from its partition");
            false
        }
    };
    let effects = {
        let mut shard = hosted.shard.borrow_mut();
        if serves { shard.loaded(host.coordinator_time()) } else { shard.unload() }
    };
    act_on(host, hosted, effects);
    hosted.loaded.set(true);
    hosted.ready.raise();
    serves
}

/// Reports append results to the shard, in order, until it is unloaded.
pub async fn report_appends<S: Shard>(
    host: &impl ShardHost<S>,
    hosted: &Rc<Hosted<S>>,
    mut queue: mpsc::UnboundedReceiver<PendingAppend>,
) {
    while let Some(PendingAppend { token, fate, next_request }) = queue.next().await {
        let result = fate.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower));
        let proven = if result.is_ok() { Proven::Before(next_request) } else { Proven::None };
        let effects = hosted.shard.borrow_mut().appended(token, result, host.coordinator_time());
        execute(host, hosted, effects, proven);
        hosted.appended.raise();
    }
}

pub fn act_on<S: Shard>(host: &impl ShardHost<S>, hosted: &Rc<Hosted<S>>, effects: Effects<S>) {
    execute(host, hosted, effects, Proven::None);
}

fn execute<S: Shard>(host: &impl ShardHost<S>, hosted: &Rc<Hosted<S>>, effects: Effects<S>, proven: Proven) {
    for effect in effects {
        match effect {
            Effect::Reply { token, response } => {
                let Some(sender) = hosted.take_sender(token) else { continue };
                let needs_proof = !proven.covers(token) && S::needs_proof(&response);
                let proof = if needs_proof { host.prove_leadership(hosted.group) } else { Proof::granted() };
                let _disconnected = sender.send(Replied { response, proof });
            }
            Effect::Append { token, batch } => {
                let fate = match append(host, hosted, batch) {
                    Some((first, fate)) => {
                        hosted.shard.borrow_mut().placed(token, first);
                        fate
                    }
                    None => oneshot::channel().1,
                };
                hosted.queue_append(token, fate);
            }
            Effect::Errand(errand) => host.run(hosted, errand),
        }
    }
    host.note_deadline(hosted);
    if hosted.is_awaited.get() && !hosted.shard.borrow().is_catching_up() {
        hosted.is_awaited.set(false);
        hosted.ready.raise();
    }
}

/// Lets the shard begin to follow the image's forks.
pub fn show_forks<S: Shard>(host: &impl ShardHost<S>, hosted: &Rc<Hosted<S>>, image: &Arc<ClusterImage>) {
    hosted.shard.borrow_mut().notice_forks(image);
    if hosted.shard.borrow().is_catching_up() {
        host.note_deadline(hosted);
    }
}

/// Waits until the shard has loaded, and has followed the forks that it knows or has failed to.
pub async fn await_ready<S: Shard>(hosted: &Hosted<S>) {
    let mut seen = hosted.ready.count();
    while !hosted.loaded.get() || hosted.shard.borrow().is_catching_up() {
        hosted.is_awaited.set(true);
        seen = hosted.ready.wait(seen).await;
    }
}

/// Returns the batch's first offset and its result, unless the partition refuses it.
fn append<S: Shard>(host: &impl ShardHost<S>, hosted: &Hosted<S>, batch: Bytes) -> Option<(KafkaOffset, Fate)> {
    let partition = host.partition_of(hosted)?;
    let mut partition = partition.borrow_mut();
    let first = partition.log.borrow().next_offset();
    partition.lead_append(host, BytesMut::from(batch)).ok().map(|_| (first, partition.await_all()))
}

/// Runs the shard's timers that are due.
pub fn tick<S: Shard>(host: &impl ShardHost<S>, hosted: &Rc<Hosted<S>>) {
    let now = host.coordinator_time();
    let due = hosted.shard.borrow().next_deadline().is_some_and(|deadline| deadline <= now.monotonic);
    if due && hosted.loaded.get() {
        let effects = hosted.shard.borrow_mut().tick(now);
        act_on(host, hosted, effects);
    }
}

/// Unloads a shard after leadership is lost, and fails its pending requests.
pub fn unload<S: Shard>(host: &impl ShardHost<S>, hosted: &Rc<Hosted<S>>) {
    let effects = hosted.shard.borrow_mut().unload();
    execute(host, hosted, effects, Proven::All);
    hosted.appends.close_channel();
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use futures::executor::LocalPool;
    use futures::task::LocalSpawnExt as _;
    use thalweg_coordinator::share::{Errand, ShareStateConfig, ShareStateShard};
    use thalweg_protocol::{PartitionIndex, TimestampMs};
    use thalweg_raft::ProposeError;
    use thalweg_raft_types::{GroupId, RaftIndex, Term};
    use thalweg_storage::io::sim::SimDisk;
    use thalweg_storage::log::{LogConfig, LogDescriptor};
    use thalweg_storage::store::{Store, StoreConfig};

    use super::*;
    use crate::shards::Coordinators;

    const GROUP: GroupId = GroupId(1);

    /// A host whose partitions nobody writes to.
    struct Quiet(Store);

    impl Host for Quiet {
        fn propose(&self, _: GroupId, _: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
            unreachable!("nothing is written")
        }

        fn cache(&self, _: GroupId, _: RaftIndex) -> bool {
            false
        }

        fn prove_leadership(&self, _: GroupId) -> Proof {
            unreachable!("nothing is asked")
        }

        fn store(&self) -> &Store {
            &self.0
        }

        fn needs_full_replica_to_move(&self, _: GroupId) -> bool {
            false
        }

        fn verifies_transactions(&self) -> bool {
            false
        }

        fn note_produced(&self, _: GroupId, _: u64, _: u64) {}

        fn has_room_for_producer(&self) -> bool {
            true
        }
    }

    impl ShardHost<ShareStateShard> for Quiet {
        fn coordinator_time(&self) -> Now {
            Now::default()
        }

        fn partition_of(&self, _: &Hosted<ShareStateShard>) -> Option<PartitionRef> {
            None
        }

        fn run(&self, _: &Rc<Hosted<ShareStateShard>>, errand: Errand) {
            unreachable!("{errand:?}")
        }
    }

    /// Loads the shard of an empty partition; `meanwhile` happens before that comes to its end.
    fn load_while(meanwhile: impl FnOnce(&Quiet, &Rc<Hosted<ShareStateShard>>)) -> (bool, Result<(), ErrorCode>) {
        let mut pool = LocalPool::new();
        let (store, _) = pool.run_until(Store::open(SimDisk::new(1).disk(), StoreConfig::default())).unwrap();
        let wal = store.wal().clone();
        pool.spawner().spawn_local(async move { wal.run().await.unwrap() }).unwrap();
        let descriptor = LogDescriptor {
            topic_id: [1; 16],
            topic: "t".to_owned(),
            partition: PartitionIndex(0),
            dir: "/data/t-0".into(),
            voters: vec![1],
            created: TimestampMs(0),
            ..LogDescriptor::default()
        };
        pool.run_until(store.create(GROUP, descriptor, LogConfig::default())).unwrap();
        let (host, shards) = (Quiet(store), Coordinators::default());
        let (hosted, _queue) = shards.host(GROUP, ShareStateShard::new(ShareStateConfig::default()));
        meanwhile(&host, &hosted);
        let serves = pool.run_until(load(&host, &hosted));
        assert!(hosted.loaded.get(), "who waits for it goes on");
        let phase = hosted.shard.borrow().check_serving();
        (serves, phase)
    }

    #[test]
    fn a_shard_that_was_unloaded_while_it_was_read_does_not_serve() {
        assert_eq!(load_while(|_, _| ()), (true, Ok(())));
        assert_eq!(load_while(unload), (false, Err(ErrorCode::NotCoordinator)));
    }
}
