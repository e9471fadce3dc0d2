//! Transactional ids count against the node's memory for state.

use std::sync::Arc;

use thalweg_model::state_memory::{Kind, StateMemory};
use thalweg_protocol::{ProducerId, StrBytes};

use crate::transaction::{
    Effect, ErrorCode, Response, TopicPartition, TransactionConfig, TransactionShard, TransactionVersion,
};
use crate::{Now, ReplyToken};

const NOW: Now = Now::at(1_000);

/// Carries out writes; the answer.
fn settle(shard: &mut TransactionShard, effects: Vec<Effect>) -> Response {
    let mut answer = None;
    for effect in effects {
        match effect {
            Effect::Reply { response, .. } => answer = Some(*response),
            Effect::Append { token, .. } => {
                let effects = shard.appended(token, Ok(()), NOW);
                answer = Some(settle(shard, effects));
            }
            Effect::Errand(marking) => panic!("{marking:?}"),
        }
    }
    answer.expect("an answer")
}

#[test]
fn ids_are_refused_where_there_is_no_memory_for_them() {
    let memory = StateMemory::new(40_000);
    let mut shard = TransactionShard::new(TransactionConfig::default(), 0).with_memory(Arc::clone(&memory));
    shard.loaded(NOW);
    let mut answers = Vec::new();
    for number in 0..4 {
        shard.supply(ProducerId(number));
        let id = format!("{}{number}", "i".repeat(8_000));
        let effects = shard.init_producer_id(&id, 1_000, None, ReplyToken(0).into(), NOW);
        answers.push(settle(&mut shard, effects));
    }
    let Response::Init(Ok(producer)) = answers[0] else { panic!("{answers:?}") };
    assert!(matches!(answers[1], Response::Init(Ok(_))), "{answers:?}");
    assert_eq!(answers[3], Response::Init(Err(ErrorCode::CoordinatorNotAvailable)), "half of it is taken");
    let id = format!("{}0", "i".repeat(8_000));
    let partitions: Vec<TopicPartition> =
        (0..100).map(|index| TopicPartition { topic: StrBytes::from_static_str("t"), index }).collect();
    let effects = shard.add_partitions(&id, producer, &partitions, TransactionVersion::V2, ReplyToken(0).into(), NOW);
    assert_eq!(settle(&mut shard, effects), Response::Added(ErrorCode::CoordinatorNotAvailable));
    let before = memory.used_bytes(Kind::Transactions);
    let effects =
        shard.add_partitions(&id, producer, &partitions[..1], TransactionVersion::V2, ReplyToken(0).into(), NOW);
    assert_eq!(settle(&mut shard, effects), Response::Added(ErrorCode::None));
    assert!(memory.used_bytes(Kind::Transactions) > before);
    shard.unload();
    assert_eq!(memory.used_bytes(Kind::Transactions), 0);
}
