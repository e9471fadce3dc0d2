//! ShareAcknowledge (KIP-932)
//!
//! Behaviour: applies acknowledgements as ShareFetch does, without reading. Responds once they are durable.
//!
//! Version notes:
//! - v2 renews acquisition locks and returns the lock timeout (KIP-1222)

use std::time::Instant;

use indexmap::IndexMap;
use thalweg_coordinator::share::partition::Acknowledgement;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::share_acknowledge_response::{PartitionData, ShareAcknowledgeTopicResponse};
use thalweg_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::Acknowledged;
use crate::clients::share_sessions::{FINAL_EPOCH, INITIAL_EPOCH, Member, TopicIndex};
use crate::handlers::{share, stepwise};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

pub(crate) async fn handle(context: Context, request: ShareAcknowledgeRequest) -> ShareAcknowledgeResponse {
    match acknowledge(&context, request).await {
        Ok(response) => response,
        Err(code) => ShareAcknowledgeResponse::default().with_error_code(code.code()),
    }
}

async fn acknowledge(
    context: &Context,
    request: ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, ErrorCode> {
    let group = request.group_id.clone();
    let member_id = request.member_id.clone();
    let epoch = request.share_session_epoch;
    let asked = stepwise::apart(context, move || asked(&request)).await;

    share::check_enabled(&context.core)?;
    let member = share::member(context, group, member_id)?;
    share::check_count(&member, asked.len())?;
    let session = use_session(context, &member, epoch).await?;
    let results = share::acknowledge(context, &member, asked).await;
    if epoch == FINAL_EPOCH {
        share::release(&context.core, &member, session).await;
    }

    let topics = stepwise::apart(context, move || by_topic(results)).await;
    let lock_ms = context.core.share_settings(&member.group).limits.lock_duration_ms;
    Ok(ShareAcknowledgeResponse::default().with_acquisition_lock_timeout_ms(lock_ms).with_responses(topics))
}

fn by_topic(results: Vec<(TopicIndex, ErrorCode)>) -> Vec<ShareAcknowledgeTopicResponse> {
    let mut topics: IndexMap<uuid::Uuid, Vec<PartitionData>> = IndexMap::new();
    for ((topic, index), code) in results {
        let message = (code == ErrorCode::InvalidRecordState).then(|| StrBytes::from_static_str(code.name()));
        let data = PartitionData::default().with_partition_index(index).with_error_code(code.code());
        let data = data.with_error_message(message);
        topics.entry(topic).or_default().push(data);
    }
    let topic =
        |(id, partitions)| ShareAcknowledgeTopicResponse::default().with_topic_id(id).with_partitions(partitions);
    topics.into_iter().map(topic).collect()
}

fn asked(request: &ShareAcknowledgeRequest) -> Vec<Acknowledged> {
    let partitions = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let batches = partition.acknowledgement_batches.iter().map(|batch| Acknowledgement {
                first: batch.first_offset,
                last: batch.last_offset,
                types: batch.acknowledge_types.clone(),
            });
            Acknowledged {
                partition: (topic.topic_id, partition.partition_index),
                batches: batches.collect(),
                renews: request.is_renew_ack,
            }
        })
    });
    partitions.collect()
}

/// Advances or closes the session. This API cannot open one.
async fn use_session(context: &Context, member: &Member, epoch: i32) -> Result<Vec<TopicIndex>, ErrorCode> {
    if epoch == INITIAL_EPOCH {
        return Err(ErrorCode::InvalidShareSessionEpoch);
    }
    let (home, member) = (member.home(context.core.shared.cores), member.clone());
    let used = context.core.on(home, move |core| async move {
        let mut sessions = core.clients.share_sessions.borrow_mut();
        match epoch {
            FINAL_EPOCH => sessions.close(&member),
            epoch => sessions.advance(&member, epoch, &[], &[], Instant::now()),
        }
    });
    used.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
}
