//! Resolves and authorizes the partitions of a Produce request, and sorts its batches by owner.

use std::time::Duration;

use bytes::Bytes;
use thalweg_model::config::SchemaRules;
use thalweg_model::metadata::{PartitionInfo, Topic};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use thalweg_protocol::messages::{ProduceResponse, TopicName, TransactionalId};
use thalweg_protocol::records::ProduceRejection;
use thalweg_protocol::records::check_produce_version;
use thalweg_protocol::request::{ProduceBody, ProducePartition};
use thalweg_protocol::{Few, StrBytes};
use uuid::Uuid;

use super::k00_produce::{Items, items_of};
use super::recompress::Recompression;
use super::schemas::{BatchSlot, Validation};
use super::transactional;
use crate::append::Item;
use crate::handlers::topics;
use crate::refused::Refused;
use crate::request::Context;

pub(super) struct Plan {
    pub(super) transactional_id: Option<TransactionalId>,
    pub(super) acks: i16,
    pub(super) timeout: Duration,
    /// The response, with the errors found so far.
    pub(super) response: ProduceResponse,
    pub(super) items: Items,
    /// Whether any batch is transactional, including rejected batches.
    pub(super) is_transactional: bool,
    pub(super) recompression: Recompression,
    pub(super) validation: Validation,
    request_bytes: usize,
}

impl Plan {
    /// A plan without topics.
    pub(super) fn new(request: &ProduceBody, request_bytes: usize) -> Self {
        Self {
            transactional_id: request.transactional_id.clone(),
            acks: request.acks,
            timeout: Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or_default()),
            response: ProduceResponse::default().with_responses(Vec::with_capacity(request.topics.len())),
            items: Items::new(),
            is_transactional: false,
            recompression: Recompression::default(),
            validation: Validation::default(),
            request_bytes,
        }
    }

    pub(super) fn add_topic(&mut self, name: TopicName, id: Uuid, partitions: usize) {
        let topic = TopicProduceResponse::default().with_name(name).with_topic_id(id);
        self.response.responses.push(topic.with_partition_responses(Vec::with_capacity(partitions)));
    }

    /// Adds partitions to the last topic.
    pub(super) fn add_partitions(&mut self, context: &Context, partitions: impl Iterator<Item = ProducePartition>) {
        let topic_slot = self.response.responses.len().saturating_sub(1);
        let Some(results) = self.response.responses.last_mut() else { return };

        let image = context.core.view.image();
        let by_id = context.version >= 13;
        let topic = topics::find_in(&image, context, Some(Operation::Write), by_id, &results.name, results.topic_id)
            .and_then(|topic| may_write(context, topic).then_some(topic).ok_or(ErrorCode::InvalidTopicException));
        let validated = topic.ok().and_then(|topic| Some((topic, SchemaRules::of(&topic.configs)?)));

        // A link's switch must be able to set records aside.
        let why_full = topic.ok().and_then(|topic| image.spaces.of(&topic.name)?.why_full());
        let why_full = why_full.filter(|_| !context.client.is_service_itself());
        if matches!(topic, Err(ErrorCode::TopicAuthorizationFailed)) {
            let denied = if by_id { image.topic_by_id(results.topic_id) } else { image.topic(&results.name) };
            account_refusal(
                context,
                denied.and_then(|topic| topic.partitions.first()),
                &ErrorCode::TopicAuthorizationFailed.into(),
            );
        }

        for partition in partitions {
            let slot = (topic_slot, results.partition_responses.len());
            let mut result = PartitionProduceResponse::default().with_index(partition.index.0).with_base_offset(-1);
            let info =
                topic.and_then(|topic| topic.partition(partition.index).ok_or(ErrorCode::UnknownTopicOrPartition));
            let records = partition.records;
            let transactional = records.as_ref().and_then(|records| transactional::beginning(context.version, records));
            self.is_transactional |= transactional.is_some();
            match (info, records) {
                (Ok(_), Some(records)) if refuse_codec(context.version, &records, &mut result) => {}
                (Ok(info), Some(records)) => {
                    if let Ok(topic) = topic {
                        self.recompression.consider(&context.core, topic, slot, &records, self.request_bytes);
                    }
                    if let Some((topic, rules)) = validated {
                        self.validation.consider(
                            &context.core,
                            topic,
                            rules,
                            BatchSlot { slot, group: info.group },
                            &records,
                        );
                    }
                    let item = Item {
                        slot,
                        group: info.group,
                        transactional,
                        connected_at: transactional::connected_at(context, transactional),
                        records,
                        guard: None,
                        checked: None,
                        refusal: why_full
                            .clone()
                            .map(|why| Box::new(ProduceRejection::new(ErrorCode::PolicyViolation, why))),
                    };
                    let owner = context.core.owner(info.group);
                    match items_of(&mut self.items, owner) {
                        Some(items) => items.push(item),
                        None => self.items.push((owner, Few::inline([item]))),
                    }
                }
                (Ok(_), None) => result.error_code = ErrorCode::InvalidRecord.code(),
                (Err(code), _) => result.error_code = code.code(),
            }
            results.partition_responses.push(result);
        }
    }
}

fn account_refusal(context: &Context, partition: Option<&PartitionInfo>, refused: &Refused) {
    if let Some((client, info)) = context.client.accounted_name().zip(partition) {
        context.core.clients.tallies.note_refused(client, info.group, refused.code, &refused.message);
    }
}

/// Kafka's clients may write to `_schemas`, because Confluent's registry and Karapace are such clients.
fn may_write(context: &Context, topic: &Topic) -> bool {
    if topic.internal {
        return context.client.is_service_itself();
    }
    *topic.name != *thalweg_messages::topics::SCHEMAS_TOPIC || !context.client.is_service_for_user()
}

/// Rejects zstd in a Produce version that predates it. Returns true if the batch was rejected.
fn refuse_codec(version: i16, records: &Bytes, result: &mut PartitionProduceResponse) -> bool {
    let refused = check_produce_version(version, records).err();
    if let Some(rejection) = &refused {
        result.error_code = rejection.code.code();
        result.error_message = Some(StrBytes::from_string(rejection.message.clone()));
    }
    refused.is_some()
}
