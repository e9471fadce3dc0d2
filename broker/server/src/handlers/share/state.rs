//! Code shared by the share coordinator's APIs. Only brokers call them, and the leader of the `__share_group_state`
//! partition serves them.

use thalweg_coordinator::own;
use thalweg_coordinator::share::partition::{KeptState, StateBatch};
use thalweg_coordinator::share::{Ask, StateKey};
use thalweg_model::limits::SHARE_BATCHES_MAX;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{PartitionIndex, StrBytes};

use crate::clients::share_sessions::TopicIndex;
use crate::coordination::share_queries;
use crate::handlers::groups;
use crate::request::Context;

/// The start offset of an uninitialized share-partition.
const UNKNOWN: i64 = -1;

/// Available, acknowledged, archiving, archived.
const KEPT_STATES: [i8; 4] = [0, 2, 3, 4];

/// The group of a request, or the error for all its partitions.
pub type Admitted = Result<StrBytes, ErrorCode>;

/// Authorizes a request once for all its partitions.
pub fn admit(context: &Context, group: &str) -> Admitted {
    context.check_cluster(Operation::ClusterAction)?;
    if !groups::may_repeat(group, context.memory.size.get().elements) {
        return Err(ErrorCode::InvalidRequest);
    }
    // Copy the group id, so that stored state does not pin the request's frame.
    Ok(own(group))
}

/// Reads or changes a share-partition's state. A read returns the state.
pub async fn ask(
    context: &Context,
    group: &Admitted,
    of: TopicIndex,
    ask: Ask,
) -> Result<Option<KeptState>, ErrorCode> {
    let key = key(group, of)?;
    if !is_sound(&ask) {
        return Err(ErrorCode::InvalidRequest);
    }
    let is_there = check(context, of);
    if let (Err(code), Ask::Initialize { .. } | Ask::Delete) = (is_there, &ask) {
        return Err(code);
    }
    // Kafka checks the stored state first, and then whether the partition still exists.
    let kept = context.core.share_state_here(&key, Ask::Read { leader_epoch: -1 }).await?;
    if kept.is_none() && !matches!(ask, Ask::Initialize { .. } | Ask::Delete) {
        return Err(ErrorCode::InvalidRequest);
    }
    is_there?;
    context.core.share_state_here(&key, ask).await
}

/// Validates a change: offsets must be in range, and batches must be ascending, disjoint and in a storable state.
fn is_sound(ask: &Ask) -> bool {
    match ask {
        Ask::Initialize { start_offset, .. } => *start_offset >= UNKNOWN,
        // Only coordinators may leave out an epoch.
        Ask::Write { state_epoch: ..0, .. } | Ask::Write { leader_epoch: ..0, .. } => false,
        Ask::Write { change, .. } => {
            let mut next = 0;
            let follows = |batch: &StateBatch| {
                let sound = batch.first >= next && (batch.first..i64::MAX).contains(&batch.last);
                next = batch.last.saturating_add(1);
                sound && batch.delivery_count >= 0 && KEPT_STATES.contains(&batch.state)
            };
            change.start_offset >= UNKNOWN
                && change.batches.len() <= SHARE_BATCHES_MAX
                && change.batches.iter().all(follows)
        }
        Ask::BeginAt { start_offset, .. } => *start_offset >= 0,
        Ask::Read { .. } | Ask::Begin | Ask::Delete => true,
        Ask::AfterFork { ask, .. } => is_sound(ask),
        Ask::Reset { .. } => false,
    }
}

/// A share-partition's stored state, and the epoch of the leader that wrote it.
pub async fn summary(
    context: &Context,
    group: &Admitted,
    of: TopicIndex,
) -> Result<Option<(KeptState, i32)>, ErrorCode> {
    let key = key(group, of)?;
    check(context, of)?;
    share_queries::state_here(&context.core, key).await
}

fn key(group: &Admitted, (topic, partition): TopicIndex) -> Result<StateKey, ErrorCode> {
    let group = group.clone()?;
    if partition < 0 {
        return Err(ErrorCode::InvalidRequest);
    }
    Ok(StateKey { group, topic, partition })
}

fn check(context: &Context, (topic, partition): TopicIndex) -> Result<(), ErrorCode> {
    let image = context.core.image();
    let found = image.topic_by_id(topic).and_then(|topic| topic.partition(PartitionIndex(partition)));
    found.map(drop).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// The error code and message for a response; 0 and `None` on success.
pub fn told(code: Option<ErrorCode>) -> (i16, Option<StrBytes>) {
    let message = code.map(|code| StrBytes::from_static_str(code.name()));
    (code.unwrap_or(ErrorCode::None).code(), message)
}

#[cfg(test)]
mod tests {
    use thalweg_coordinator::share::partition::StateChange;

    use super::*;

    #[test]
    fn what_cannot_be_kept_is_refused() {
        let batch = |first, last| StateBatch { first, last, state: 2, delivery_count: 1 };
        let write = |start_offset, batches: &[StateBatch]| {
            let change = StateChange { start_offset, delivery_complete_count: 0, batches: batches.to_vec() };
            is_sound(&Ask::Write { state_epoch: 0, leader_epoch: 0, change })
        };
        assert!(write(-1, &[batch(0, 0), batch(1, 4), batch(9, i64::MAX - 1)]));
        assert!(!write(-2, &[]));
        for batches in [
            &[batch(0, i64::MAX)][..],
            &[batch(-1, 0)],
            &[batch(3, 2)],
            &[batch(0, 4), batch(4, 5)],
            &[batch(5, 6), batch(0, 1)],
            &[StateBatch { state: 1, ..batch(0, 0) }],
            &[StateBatch { delivery_count: -1, ..batch(0, 0) }],
        ] {
            assert!(!write(0, batches), "{batches:?}");
        }
        let begin = |start_offset| is_sound(&Ask::Initialize { state_epoch: None, start_offset, leader_epoch: 0 });
        assert!(begin(-1) && begin(i64::MAX) && !begin(i64::MIN));
    }
}
