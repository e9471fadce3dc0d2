//! DeleteTopics
//!
//! Behaviour: responds once every core has released the topic. Its files are removed in the background.
//! The cluster's own topics are refused.
//!
//! Version notes:
//! - v5 adds error messages, and rejects deletions over the client's quota (KIP-599)
//! - v6 accepts names or ids (KIP-516)

use std::collections::HashMap;
use std::sync::Arc;

use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::metadata::{Command, Topic};
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_topics_response::DeletableTopicResult;
use thalweg_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, TopicName};
use thalweg_protocol::{StrBytes, VersionRange};
use uuid::Uuid;

use crate::audit_topic;
use crate::handlers::topics;
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 6 };

pub(crate) async fn handle(context: Context, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let wanted: Vec<(Option<TopicName>, Uuid)> = if context.version >= 6 {
        request.topics.into_iter().map(|topic| (topic.name, topic.topic_id)).collect()
    } else {
        request.topic_names.into_iter().map(|name| (Some(name), Uuid::nil())).collect()
    };
    let mut results = Vec::with_capacity(wanted.len());
    let mut doomed = Vec::new();
    // A topic that appears twice in the request gets an error and is not deleted.
    let mut found: Vec<Found> = Vec::with_capacity(wanted.len());
    let mut times: HashMap<(Option<TopicName>, Uuid), usize> = HashMap::new();
    for (name, id) in wanted {
        let one = find(&context, name.as_ref(), id).map_err(|refused| (name, id, refused));
        *times.entry(one.subject()).or_default() += 1;
        found.push(one);
    }
    for one in found {
        match (times.remove(&one.subject()), one) {
            // The topic's first occurrence already has a result.
            (None, _) => {}
            (Some(1), Ok((name, id))) => match count(&context, id) {
                Ok(()) => {
                    doomed.push((results.len(), id));
                    results.push(DeletableTopicResult::default().with_name(Some(name)).with_topic_id(id));
                }
                Err(refused) => results.push(failure(Some(name), id, refused)),
            },
            (Some(1), Err((name, id, refused))) => {
                results.push(failure(name.or_else(|| name_of(&context, id)), id, refused));
            }
            (Some(_), one) => {
                let (name, id) = one.subject();
                results.push(failure(name, id, Refused::new(ErrorCode::InvalidRequest, "Duplicate topic.")));
            }
        }
    }
    delete(&context, &doomed, &mut results).await;
    DeleteTopicsResponse::default().with_responses(results)
}

/// An existing topic, or the requested name and id with the error.
type Found = Result<(TopicName, Uuid), (Option<TopicName>, Uuid, Refused)>;

trait Subject {
    fn subject(&self) -> (Option<TopicName>, Uuid);
}

impl Subject for Found {
    fn subject(&self) -> (Option<TopicName>, Uuid) {
        match self {
            Ok((name, id)) => (Some(name.clone()), *id),
            Err((name, id, _)) => (name.clone(), *id),
        }
    }
}

/// The name for a topic id, if the client may describe the topic.
fn name_of(context: &Context, id: Uuid) -> Option<TopicName> {
    let image = context.core.image();
    let topic = image.topic_by_id(id)?;
    context.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name).then(|| topics::wire(&topic.name))
}

/// Charges the topic's partitions to the client's quota.
fn count(context: &Context, id: Uuid) -> Result<(), Refused> {
    let partitions = context.core.image().topic_by_id(id).map_or(0, |topic| topic.partitions.len());
    context.change_partitions(partitions, 5)
}

async fn delete(context: &Context, doomed: &[(usize, Uuid)], results: &mut [DeletableTopicResult]) {
    if doomed.is_empty() {
        return;
    }
    let commands = doomed.iter().map(|(_, id)| Command::DeleteTopic { id: *id }).collect();
    let outcomes = match propose::change_all(&context.core, commands).await {
        Ok(outcomes) => outcomes.into_iter().map(|outcome| outcome.map_err(ControllerError::from)).collect(),
        Err(error) => vec![Err(error); doomed.len()],
    };
    for ((slot, id), outcome) in doomed.iter().zip(outcomes) {
        if let (Err(error), Some(result)) = (outcome, results.get_mut(*slot)) {
            *result = failure(result.name.clone(), *id, error.into());
        }
    }
}

/// Serves the admin API's request, which is the only way to delete `_schemas`.
pub(crate) async fn delete_schemas(context: &Context) -> Result<(), Refused> {
    let topic = authorize(context, Some(&topics::wire(SCHEMAS_TOPIC)), Uuid::nil())?;
    propose::change(&context.core, Command::DeleteTopic { id: topic.id }).await?;
    Ok(())
}

fn find(context: &Context, name: Option<&TopicName>, id: Uuid) -> Result<(TopicName, Uuid), Refused> {
    let topic = authorize(context, name, id)?;
    match OwnTopic::of(&topic) {
        Some(OwnTopic::Audit) if context.core.shared.config.audit.topic_enable => audit_topic::protect(&topic)?,
        Some(OwnTopic::Audit) | None => {}
        Some(own) => return Err(own.forbid_deletion().into()),
    }
    Ok((topics::wire(&topic.name), topic.id))
}

/// Returns the topic if the client has the right to delete it.
fn authorize(context: &Context, name: Option<&TopicName>, id: Uuid) -> Result<Arc<Topic>, Refused> {
    if !context.core.shared.config.delete_topic_enable {
        return Err(Refused::new(ErrorCode::TopicDeletionDisabled, "Topic deletion is disabled."));
    }
    let image = context.core.image();
    let may_delete_all = context.is_allowed_to_cluster(Operation::Delete);
    if let Some(name) = name.filter(|_| id.is_nil() && !may_delete_all) {
        // Authorize first, so that an unauthorized client cannot learn whether the topic exists.
        context.check_topic(Operation::Describe, name)?;
    }
    let found = match name {
        Some(_) if !id.is_nil() => {
            return Err(Refused::new(ErrorCode::InvalidRequest, "You may not specify both topic name and topic id."));
        }
        Some(name) => image.topic(name.0.as_str()).ok_or(ErrorCode::UnknownTopicOrPartition),
        None if id.is_nil() => {
            return Err(Refused::new(ErrorCode::InvalidRequest, "Neither topic name nor id were specified."));
        }
        None => image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId),
    };
    let topic = found.map_err(|code| Refused::new(code, "This server does not host this topic."))?;
    if !may_delete_all {
        context.check_topic(Operation::Delete, &topic.name)?;
    }
    Ok(Arc::clone(topic))
}

fn failure(name: Option<TopicName>, id: Uuid, refused: Refused) -> DeletableTopicResult {
    DeletableTopicResult::default()
        .with_name(name)
        .with_topic_id(id)
        .with_error_code(refused.code.code())
        .with_error_message(Some(StrBytes::from_string(refused.message)))
}
