//! TxnOffsetCommit
//!
//! Behaviour: commits offsets within a transaction, and responds once they are durable. The offsets become visible when
//! the transaction commits. The transaction coordinator verifies the partition first, as for Produce. A commit that
//! may belong to an aborted transaction closes its connection (docs/internals/adr/0074-delayed-batches.md).
//! An offset with an epoch of a history that a fork has ended is stored as the fork's offset (ADR 0078).
//! A request of more than one [piece](crate::handlers::pieces) is verified and written piece by piece.
//!
//! Version notes:
//! - v2 leader epochs; v3 member, instance and generation are checked (KIP-447)
//! - v4 TRANSACTION_ABORTABLE; v5 adds the group to the transaction implicitly (KIP-890)
//! - v6 topics by id, and the same errors as OffsetCommit (KIP-1319)

use thalweg_coordinator::Guard;
use thalweg_coordinator::group::wire;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use thalweg_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use thalweg_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use thalweg_protocol::{ProducerEpoch, ProducerId, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::{Beginning, SUPERSEDED};

use super::verification::{self, Abilities, Named, Patience};
use crate::coordination::locate;
use crate::coordination::stale_commits::{self, Commit};
use crate::cores::Core;
use crate::handlers::audited::{Committer, audit_replaced};
use crate::handlers::groups::{self, Refusals, topic_ids};
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::handlers::{split, topics};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 6 };

/// From this version on the client knows TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE_FROM: i16 = 4;
/// From this version on, the group is added to the transaction implicitly.
const ADDS_GROUP_FROM: i16 = 5;
/// Before this version clients do not know COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
const KNOWS_LOADING_FROM: i16 = 2;
/// From this version on topics are named by id.
const TOPIC_IDS_FROM: i16 = 6;
/// The group coordinator's records carry no producer sequence numbers.
const NO_SEQUENCE: i32 = -1;

of_topic!(TxnOffsetCommitRequestTopic, name & topic_id, partitions: TxnOffsetCommitRequestPartition);
of_topic!(TxnOffsetCommitResponseTopic, name & topic_id, partitions: TxnOffsetCommitResponsePartition);

pub(crate) async fn handle(context: Context, mut request: TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    let checked = check(&context, &request);
    let mut pieces = Pieces::of_size(groups::piece_size(&request.group_id), std::mem::take(&mut request.topics));

    let mut topics = Vec::new();
    while let Some(piece) = pieces.next_piece().await {
        let piece = request.clone().with_topics(piece);
        let response = match checked {
            Ok(()) => commit(&context, piece).await,
            Err(code) => wire::txn_commit_error(&piece, code),
        };
        pieces::append(&mut topics, response.topics);
    }
    TxnOffsetCommitResponse::default().with_topics(topics)
}

async fn commit(context: &Context, mut request: TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    let image = context.core.image();
    for topic in &mut request.topics {
        if context.version >= TOPIC_IDS_FROM {
            topic.name = topic_ids::name_of(&image, topic.topic_id);
        } else {
            topic.topic_id = image.topic(topic.name.0.as_str()).map(|found| found.id).unwrap_or_default();
        }
    }
    let asked = request.clone();
    let refused = take_refused(context, &mut request);
    let mut stored = if request.topics.is_empty() {
        TxnOffsetCommitResponse::default()
    } else {
        let failed = |code| wire::txn_commit_error(&request, code);
        store(context, request.clone()).await.unwrap_or_else(failed)
    };
    for topic in &mut stored.topics {
        let results =
            topic.partitions.iter_mut().map(|it| (it.partition_index, it.error_code, &mut it.unknown_tagged_fields));
        audit_replaced(context, Committer::Transaction(&asked.transactional_id), &asked.group_id, &topic.name, results);
    }
    let mut response = merge(&asked, stored, &refused);
    if context.version < KNOWS_LOADING_FROM {
        hide_loading(&mut response);
    }
    response
}

fn check(context: &Context, request: &TxnOffsetCommitRequest) -> Result<(), ErrorCode> {
    context.check_transactional_id(Operation::Write, &request.transactional_id)?;
    context.check_group(Operation::Read, &request.group_id)?;
    let fits = groups::may_repeat(&request.group_id, context.memory.size.get().elements);
    if fits { Ok(()) } else { Err(ErrorCode::InvalidCommitOffsetSize) }
}

/// Removes unknown and unauthorized partitions from the request, and returns their errors.
fn take_refused(context: &Context, request: &mut TxnOffsetCommitRequest) -> Refusals {
    let mut refused = Refusals::new();
    for (position, topic) in request.topics.iter_mut().enumerate() {
        let is_unknown_id = topic.name.is_empty() && context.version >= TOPIC_IDS_FROM;
        let found =
            if is_unknown_id { Err(ErrorCode::UnknownTopicId) } else { groups::find_committed(context, &topic.name) };
        topic.partitions.retain(|partition| {
            let code = split::group_of(&found, partition.partition_index).err();
            refused.extend(code.map(|code| ((position, partition.partition_index), code)));
            code.is_none()
        });
    }
    request.topics.retain(|topic| !topic.partitions.is_empty());
    refused
}

fn commits(topics: &mut [TxnOffsetCommitRequestTopic]) -> impl Iterator<Item = Commit<'_>> {
    topics.iter_mut().flat_map(|topic| {
        let name = topic.name.0.as_str();
        topic.partitions.iter_mut().map(move |partition| Commit {
            topic: name,
            partition: partition.partition_index,
            offset: &mut partition.committed_offset,
            leader_epoch: &mut partition.committed_leader_epoch,
            metadata: &mut partition.committed_metadata,
        })
    })
}

async fn store(context: &Context, mut request: TxnOffsetCommitRequest) -> Result<TxnOffsetCommitResponse, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }

    let with_epochs = commits(&mut request.topics).filter(|commit| *commit.leader_epoch >= 0);
    stale_commits::lower(&context.core, &context.core.image(), request.generation_id_or_member_epoch, with_epochs)
        .await?;

    let guard = vouch(context, &request).await?;
    let group = request.group_id.0.clone();
    let (producer, epoch) = (ProducerId(request.producer_id.0), ProducerEpoch(request.producer_epoch));
    // Also with an epoch for each transaction, a delayed offset could replace a later one of the same.
    let connection = super::delayed::connection(context);
    let admit = move |core: &Core, shard: GroupId| {
        core.with_partition(shard, |partition| partition.admit_committer(producer, epoch, connection)).unwrap_or(Ok(()))
    };
    let asked = groups::tell_if(context, &group, admit, move |shard, caller, now| {
        shard.commit_in_transaction(&request, guard, caller, now)
    });
    match asked.await {
        Err(SUPERSEDED) => {
            context.client.abort.abort();
            Err(ErrorCode::CoordinatorNotAvailable)
        }
        stored => stored,
    }
}

/// Verifies the commit with the transaction coordinator. Returns the guard, or `None` if no verification is needed.
async fn vouch(context: &Context, request: &TxnOffsetCommitRequest) -> Result<Option<Guard>, ErrorCode> {
    let found = locate::partition_of(&context.core, thalweg_coordinator::group::OFFSETS_TOPIC, &request.group_id);
    let (index, shard) = found.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let abilities = Abilities {
        knows_abortable: context.version >= KNOWS_ABORTABLE_FROM,
        adds: context.version >= ADDS_GROUP_FROM,
    };
    if !verification::is_asked(context, abilities) {
        return Ok(None);
    }
    let (producer, epoch) = (ProducerId(request.producer_id.0), ProducerEpoch(request.producer_epoch));
    let beginning = Beginning { producer, epoch, sequence: NO_SEQUENCE, epoch_per_transaction: abilities.adds };
    let begin = move |core: Core| {
        let begun = core.with_partition(shard, |partition| partition.begin_transaction(&core, beginning));
        std::future::ready(begun.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)))
    };
    let named = Named { id: request.transactional_id.clone(), producer, epoch };
    let partition = [(topics::wire(thalweg_coordinator::group::OFFSETS_TOPIC), index)];
    let patience = Patience::new(context);
    loop {
        let begun = context.core.on(context.core.owner(shard), begin).await;
        let begun = begun.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)).map_err(|_| ErrorCode::NotCoordinator)?;
        let Some(guard) = begun else { return Ok(None) };
        let answers = verification::ask(context, &named, &partition, abilities).await;
        if patience.again(context, &answers, abilities).await {
            continue;
        }
        return match answers.first().copied().unwrap_or(ErrorCode::CoordinatorNotAvailable) {
            ErrorCode::None => Ok(Some(guard)),
            // Use an error that the client retries.
            ErrorCode::NetworkException => Err(ErrorCode::CoordinatorLoadInProgress),
            code => Err(code),
        };
    }
}

fn hide_loading(response: &mut TxnOffsetCommitResponse) {
    let partitions = response.topics.iter_mut().flat_map(|topic| topic.partitions.iter_mut());
    for partition in partitions.filter(|partition| partition.error_code == ErrorCode::CoordinatorLoadInProgress.code())
    {
        partition.error_code = ErrorCode::CoordinatorNotAvailable.code();
    }
}

/// Merges the shard's results with the rejected partitions, in request order.
fn merge(
    asked: &TxnOffsetCommitRequest,
    stored: TxnOffsetCommitResponse,
    refused: &Refusals,
) -> TxnOffsetCommitResponse {
    let mut results = stored.topics.into_iter().flat_map(|topic| topic.partitions);
    let topics = asked.topics.iter().enumerate().map(|(position, topic)| {
        let partitions = topic.partitions.iter().map(|partition| {
            let index = partition.partition_index;
            if let Some(code) = refused.get(&(position, index)) {
                let response = TxnOffsetCommitResponsePartition::default().with_partition_index(index);
                return response.with_error_code(code.code());
            }
            results.next().unwrap_or_default()
        });
        let response = TxnOffsetCommitResponseTopic::default().with_partitions(partitions.collect());
        response.with_name(topic.name.clone()).with_topic_id(topic.topic_id)
    });
    let topics = topics.collect();
    TxnOffsetCommitResponse::default().with_topics(topics)
}
