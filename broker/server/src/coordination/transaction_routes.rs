//! Routes a call to its transactional id's shard on this node.

use thalweg_coordinator::transaction::{
    Effect, Producer, Response, STATE_TOPIC, TopicPartition, TransactionShard, TransactionVersion,
};
use thalweg_coordinator::{Now, ReplyKind, ReplyTo};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::TopicName;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{within, yield_if_due};
use thalweg_replica::partition::{ProducerConnection, SUPERSEDED};

use crate::coordination::locate;
use crate::cores::Core;

/// A longer list takes several steps of the shard.
const PARTITIONS_PER_STEP_MAX: usize = 2000;

/// The Raft group of a transactional id's partition. If the topic is missing, NOT_COORDINATOR makes the client send
/// FindCoordinator, which creates it.
pub fn shard_of(core: &Core, id: &str) -> Result<GroupId, ErrorCode> {
    locate::partition_of(core, STATE_TOPIC, id).map(|(_, group)| group).ok_or(ErrorCode::NotCoordinator)
}

/// Runs `handle` on a transactional id's shard.
pub async fn ask<K, F>(core: &Core, id: &str, handle: F) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut TransactionShard, ReplyTo<K>, Now) -> Vec<Effect> + Send + 'static,
{
    on_owner(core, id, move |core, shard| core.ask_shard(shard, handle)).await
}

/// Like [`ask`], for an event that needs a producer id. It may first request ids from the controller.
pub async fn ask_with_ids<K, F>(core: &Core, id: &str, handle: F) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut TransactionShard, ReplyTo<K>, Now) -> Vec<Effect> + Send + 'static,
{
    on_owner(core, id, move |core, shard| core.ask_with_producer_ids(shard, handle)).await
}

/// Like [`ask`], for a producer's request. `connection` is set if it keeps its epoch.
///
/// Fails with [`SUPERSEDED`] if the producer may have given that connection up. The check and `handle` are one step,
/// because the next transaction could begin between two.
pub async fn ask_if_admitted<K, F>(
    core: &Core,
    id: &str,
    producer: Producer,
    connection: Option<ProducerConnection>,
    handle: F,
) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut TransactionShard, ReplyTo<K>, Now) -> Vec<Effect> + Send + 'static,
{
    let Some(connection) = connection else { return ask(core, id, handle).await };
    let of = id.to_owned();
    let admit_and_ask = move |core: Core, shard: GroupId| async move {
        await_previous_end(&core, shard, &of).await;
        let hosted = core.loaded_shard::<TransactionShard>(shard).await?;
        core.with_partition(shard, |partition| partition.check_one_leadership(connection)).unwrap_or(Ok(()))?;
        let is_newest = hosted.shard.borrow_mut().admit_connection(&of, producer, connection.opened)?;
        if !is_newest {
            return Err(SUPERSEDED);
        }
        core.ask_loaded(hosted, handle).await
    };
    on_owner(core, id, admit_and_ask).await
}

/// Waits briefly for the markers of the producer's previous transaction. After CONCURRENT_TRANSACTIONS the producer
/// would sleep for much longer. With KIP-890 the partition's leader waits instead.
async fn await_previous_end(core: &Core, shard: GroupId, id: &str) {
    let Some(hosted) = core.coordination.transactions.get(shard) else { return };
    let is_ending = || hosted.shard.borrow().is_ending(id);
    if !is_ending() {
        return;
    }

    let ended = async {
        while is_ending() {
            hosted.appended.wait(hosted.appended.count()).await;
        }
    };
    if within(core.config().add_partitions_retry_backoff_max, ended).await.is_none() {
        // The signal keeps this task's waker until it is raised, and a stuck shard appends nothing.
        hosted.appended.raise();
    }
    core.pass_forks(&mut hosted.shard.borrow_mut(), shard);
}

/// Runs `ask` on the core that owns a transactional id's shard.
async fn on_owner<T, F, A>(core: &Core, id: &str, ask: F) -> Result<T, ErrorCode>
where
    T: Send + 'static,
    F: FnOnce(Core, GroupId) -> A + Send + 'static,
    A: Future<Output = Result<T, ErrorCode>> + 'static,
{
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let shard = shard_of(core, id)?;
    let asked = core.on(core.owner(shard), move |core: Core| {
        // The reconciliation of an image with a fork may take long.
        if let Some(hosted) = core.coordination.transactions.get(shard) {
            core.pass_forks(&mut hosted.shard.borrow_mut(), shard);
        }
        ask(core, shard)
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// Adds partitions to the transaction. After an error some may be in it, and only get a needless marker.
/// Each step checks `connection`, as in [`ask_if_admitted`].
pub async fn add_partitions(
    core: &Core,
    id: &str,
    producer: Producer,
    partitions: Vec<TopicPartition>,
    version: TransactionVersion,
    connection: Option<ProducerConnection>,
) -> ErrorCode {
    let mut partitions = partitions.into_iter();
    loop {
        let of = id.to_owned();
        let some: Vec<_> = partitions.by_ref().take(PARTITIONS_PER_STEP_MAX).collect();
        let asked = ask_if_admitted(core, id, producer, connection, move |shard, token, now| {
            shard.add_partitions(&of, producer, &some, version, token, now)
        });
        let (Ok(code) | Err(code)) = asked.await;
        if code != ErrorCode::None || partitions.len() == 0 {
            return code;
        }
        yield_if_due().await;
    }
}

/// Whether each partition is in the transaction, in the order of `partitions`.
pub async fn verify_partitions(
    core: &Core,
    id: &str,
    producer: Producer,
    partitions: Vec<TopicPartition>,
) -> Vec<ErrorCode> {
    let mut partitions = partitions.into_iter();
    let mut codes = Vec::new();
    loop {
        let of = id.to_owned();
        let some: Vec<_> = partitions.by_ref().take(PARTITIONS_PER_STEP_MAX).collect();
        let count = some.len();
        let asked = ask(core, id, move |shard, token, now| shard.verify_partitions(&of, producer, &some, token, now));
        codes.extend(asked.await.unwrap_or_else(|code| vec![code; count]));
        if partitions.len() == 0 {
            return codes;
        }
        yield_if_due().await;
    }
}

pub fn partition(topic: &TopicName, index: i32) -> TopicPartition {
    TopicPartition { topic: topic.0.clone(), index }
}
