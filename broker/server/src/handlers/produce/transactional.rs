//! The transactional part of Produce. Before a transaction's first batch is appended to a partition, the coordinator
//! confirms that the partition is in the transaction (KIP-890).
//!
//! - Up to v11, the client adds the partition beforehand and the coordinator verifies it. From v12 on, the partition is
//!   added implicitly.
//! - The partition's owner first issues a guard, which ties the coordinator's response to this verification.
//! - A transaction that is already open on the partition needs no verification.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;
use futures::future;
use thalweg_coordinator::Guard;
use thalweg_model::CoreId;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{ProduceResponse, TopicName, TransactionalId};
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{ProducerId, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;
use thalweg_replica::partition::{Beginning, SUPERSEDED};

use super::k00_produce::{Items, items_of};
use crate::append::Item;
use crate::cores::Core;
use crate::handlers::stepwise::Pace;
use crate::handlers::transactions::verification::{self, Abilities, Named, Patience};
use crate::request::Context;

/// From this version on, partitions are added to the transaction implicitly.
const ADDS_PARTITIONS_FROM: i16 = 12;
/// From this version on the client knows TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE_FROM: i16 = 11;

/// The producer's fields of a transactional batch. `None` for other batches and for malformed ones, which are rejected
/// later.
pub fn beginning(version: i16, records: &Bytes) -> Option<Beginning> {
    let header = BatchHeader::parse(records).ok()?;
    header.attributes.is_transactional().then_some(Beginning {
        producer: header.producer_id,
        epoch: header.producer_epoch,
        sequence: header.base_sequence,
        epoch_per_transaction: version >= ADDS_PARTITIONS_FROM,
    })
}

/// The opening of the connection, if the batch's epoch does not tell its transaction from an aborted one.
pub fn connected_at(context: &Context, beginning: Option<Beginning>) -> Option<Instant> {
    beginning.is_some_and(|beginning| !beginning.epoch_per_transaction).then_some(context.client.opened)
}

/// The message of a partition that has found the connection superseded.
pub fn reason_to_close(response: &ProduceResponse) -> Option<String> {
    let mut slots = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let superseded = slots.find(|slot| slot.error_code == SUPERSEDED.code())?;
    Some(superseded.error_message.as_deref().unwrap_or_default().to_owned())
}

/// A batch without a producer id has no transaction to verify.
fn of_producer(item: &Item) -> Option<Beginning> {
    item.transactional.filter(|beginning| beginning.producer != ProducerId::NONE)
}

/// The checks for which Kafka rejects the whole request.
pub fn check(
    context: &Context,
    id: Option<&TransactionalId>,
    is_transactional: bool,
    items: &Items,
) -> Result<(), ErrorCode> {
    if is_transactional {
        let id = id.ok_or(ErrorCode::TransactionalIdAuthorizationFailed)?;
        context.check_transactional_id(Operation::Write, id)?;
    }
    let mut producers = items.iter().flat_map(|(_, items)| items).filter_map(of_producer);
    let Some(first) = producers.next() else { return Ok(()) };
    let is_same = |other: Beginning| (other.producer, other.epoch) == (first.producer, first.epoch);
    if producers.all(is_same) { Ok(()) } else { Err(ErrorCode::InvalidProducerIdMapping) }
}

/// The transaction that a request writes into.
pub struct Transaction {
    named: Named,
}

/// An item that needs verification.
struct Asked {
    owner: CoreId,
    slot: (usize, usize),
    guard: Guard,
}

impl Transaction {
    /// `None` for a request without transactional batches.
    pub fn of(id: Option<TransactionalId>, items: &Items) -> Option<Self> {
        let Beginning { producer, epoch, .. } = items.iter().flat_map(|(_, items)| items).find_map(of_producer)?;
        Some(Self { named: Named { id: id?, producer, epoch } })
    }

    /// Verifies items with the coordinator where needed. A failed item is removed, and its error goes into the
    /// response.
    pub async fn vouch(self, context: &Context, response: &mut ProduceResponse, items: &mut Items) {
        let abilities = Abilities {
            knows_abortable: context.version >= KNOWS_ABORTABLE_FROM,
            adds: context.version >= ADDS_PARTITIONS_FROM,
        };
        if !verification::is_asked(context, abilities) {
            return;
        }
        let mut patience = None;
        let (asked, answers) = loop {
            let asked = begin(context, response, items).await;
            if asked.is_empty() {
                return;
            }
            let patience = patience.get_or_insert_with(|| Patience::new(context));
            let (guards, partitions) = distinct_partitions(context, response, &asked).await;
            let answers = verification::ask(context, &self.named, &partitions, abilities).await;
            if !patience.again(context, &answers, abilities).await {
                break (asked, guards.into_iter().zip(answers).collect::<BTreeMap<_, _>>());
            }
        };
        let mut pace = Pace::of_partitions();
        let mut has_refused = false;
        for Asked { owner, slot, guard } in asked {
            pace.advance().await;
            let Some(code) = answers.get(&guard).copied() else { continue };
            if code != ErrorCode::None {
                refuse(response, slot, code);
                has_refused = true;
            } else if let Some(item) = find_item(items, owner, slot) {
                item.guard = Some(guard);
            }
        }
        if has_refused {
            remove_refused(response, items);
        }
        items.retain(|(_, items)| !items.is_empty());
    }
}

/// Gets guards from the owners for the items that begin a transaction on their partition.
async fn begin(context: &Context, response: &mut ProduceResponse, items: &mut Items) -> Vec<Asked> {
    let parts = items.iter().map(|&(owner, ref items)| {
        let wanted: Vec<_> =
            items.iter().filter_map(|item| Some((item.slot, item.group, of_producer(item)?))).collect();
        let begun = context.core.on(owner, move |core| future::ready(begin_here(&core, wanted)));
        async move { (owner, begun.await.unwrap_or_default()) }
    });
    let begun: Vec<_> = join_all(parts).await;
    let mut asked = Vec::new();
    let mut pace = Pace::of_partitions();
    let mut has_refused = false;
    for (owner, begun) in begun {
        for (slot, guard) in begun {
            pace.advance().await;
            match guard {
                Ok(Some(guard)) => asked.push(Asked { owner, slot, guard }),
                Ok(None) => {}
                Err(code) => {
                    refuse(response, slot, code);
                    has_refused = true;
                }
            }
        }
    }
    if has_refused {
        remove_refused(response, items);
    }
    asked
}

type Begun = ((usize, usize), Result<Option<Guard>, ErrorCode>);

fn begin_here(core: &Core, wanted: Vec<((usize, usize), GroupId, Beginning)>) -> Vec<Begun> {
    let begin = |(slot, group, beginning)| {
        let begun = core.with_partition(group, |partition| partition.begin_transaction(core, beginning));
        (slot, begun.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)))
    };
    wanted.into_iter().map(begin).collect()
}

/// A request has one producer, so the items of one partition share a guard.
async fn distinct_partitions(
    context: &Context,
    response: &ProduceResponse,
    asked: &[Asked],
) -> (Vec<Guard>, Vec<(TopicName, i32)>) {
    let (mut guards, mut partitions) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    let mut pace = Pace::of_partitions();
    for Asked { slot, guard, .. } in asked {
        pace.advance().await;
        // Skip a topic that was deleted meanwhile: its name is unknown, and the owner rejects the item anyway.
        if seen.insert(*guard)
            && let Some(partition) = partition_of(context, response, *slot)
        {
            guards.push(*guard);
            partitions.push(partition);
        }
    }
    (guards, partitions)
}

/// The topic name and partition index of a response slot. The request may carry only the topic id.
fn partition_of(context: &Context, response: &ProduceResponse, slot: (usize, usize)) -> Option<(TopicName, i32)> {
    let topic = response.responses.get(slot.0)?;
    let index = topic.partition_responses.get(slot.1)?.index;
    if context.version < 13 {
        return Some((topic.name.clone(), index));
    }
    let image = context.core.image();
    let name = image.topic_by_id(topic.topic_id).map(|topic| topic.name.to_string())?;
    Some((TopicName(StrBytes::from_string(name)), index))
}

/// An owner's items are in the order of their slots.
fn find_item(items: &mut Items, owner: CoreId, slot: (usize, usize)) -> Option<&mut Item> {
    let items = items_of(items, owner)?;
    let position = items.binary_search_by_key(&slot, |item| item.slot).ok()?;
    items.get_mut(position)
}

/// Removes the items that have an error in the response.
fn remove_refused(response: &ProduceResponse, items: &mut Items) {
    let is_refused = |(topic, partition): (usize, usize)| {
        let result = response.responses.get(topic).and_then(|topic| topic.partition_responses.get(partition));
        result.is_none_or(|result| result.error_code != 0)
    };
    for (_, items) in items {
        items.retain(|item| !is_refused(item.slot));
    }
}

/// Puts an item's error into the response. [`remove_refused`] must follow.
fn refuse(response: &mut ProduceResponse, slot: (usize, usize), code: ErrorCode) {
    let place = response.responses.get_mut(slot.0).and_then(|topic| topic.partition_responses.get_mut(slot.1));
    let Some(place) = place else { return };
    let (code, message) = told(code);
    place.error_code = code.code();
    place.error_message = message.map(StrBytes::from_string);
    place.log_append_time_ms = -1;
    place.log_start_offset = -1;
}

/// Maps the coordinator's errors to those of Produce (`ReplicaManager.handleProduceAppend`).
fn told(code: ErrorCode) -> (ErrorCode, Option<String>) {
    match code {
        ErrorCode::InvalidTxnState => (code, Some("the partition was not added to the transaction".to_owned())),
        // Old clients retry NOT_ENOUGH_REPLICAS, and do so without a metadata refresh.
        ErrorCode::ConcurrentTransactions
        | ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => {
            let message = format!("the coordinator could not verify that the partition is in the transaction: {code}");
            (ErrorCode::NotEnoughReplicas, Some(message))
        }
        other => (other, None),
    }
}
