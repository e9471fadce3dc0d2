//! DeleteTopics
//!
//! Behaviour: responds once every core has released the topic. Its files are removed in the background.
//! The cluster's own topics are refused, and the controller refuses protected ones.
//!
//! Version notes:
//! - v5 adds error messages, and rejects deletions over the client's quota (KIP-599)
//! - v6 accepts names or ids (KIP-516)

use std::sync::Arc;

use indexmap::IndexMap;
use thalweg_cluster::controller::propose;
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::metadata::{Command, Topic};
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_topics_response::DeletableTopicResult;
use thalweg_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, TopicName};
use uuid::Uuid;

use crate::audit_topic;
use crate::handlers::changes::Changes;
use crate::handlers::topics;
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 6 };

/// A topic as a request or a response names it.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Subject {
    name: Option<TopicName>,
    id: Uuid,
}

pub(crate) async fn handle(context: Context, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let count = request.topics.len() + request.topic_names.len();
    let (mut results, changes) = context.compute(count, move |view| plan(view, request)).await;

    let mut fail = |slot: usize, refused: Refused| {
        if let Some(result) = results.get_mut(slot) {
            refused.write(&mut result.error_code, &mut result.error_message);
        }
    };
    let changes = changes.within_quota(&context, 5, &mut fail).await;
    changes.commit(&context.core, fail).await;
    DeleteTopicsResponse::default().with_responses(results)
}

fn plan(view: &View, request: DeleteTopicsRequest) -> (Vec<DeletableTopicResult>, Changes) {
    // A version has only one of the two lists.
    let by_name = request.topic_names.into_iter().map(|name| Subject { name: Some(name), id: Uuid::nil() });
    let by_either = request.topics.into_iter().map(|topic| Subject { name: topic.name, id: topic.topic_id });

    // A topic that appears twice in the request gets one error and is not deleted.
    let mut found: IndexMap<Subject, Result<Arc<Topic>, Refused>> = IndexMap::new();
    for asked in by_name.chain(by_either) {
        let topic = find(view, asked.name.as_ref(), asked.id);
        let subject =
            topic.as_ref().map_or(asked, |topic| Subject { name: Some(topics::wire(&topic.name)), id: topic.id });
        let duplicate = || Refused::new(ErrorCode::InvalidRequest, "Duplicate topic.");
        let topic = topic.map_err(|refused| view.brief(refused));
        found.entry(subject).and_modify(|first| *first = Err(duplicate())).or_insert(topic);
    }

    let mut results = Vec::with_capacity(found.len());
    let mut changes = Changes::default();
    for (slot, (Subject { name, id }, topic)) in found.into_iter().enumerate() {
        let mut result =
            DeletableTopicResult::default().with_name(name.or_else(|| name_of(view, id))).with_topic_id(id);
        match topic {
            Ok(topic) => changes.push_partitions(slot, Command::DeleteTopic { id }, topic.partitions.len()),
            Err(refused) => refused.write(&mut result.error_code, &mut result.error_message),
        }
        results.push(result);
    }
    (results, changes)
}

/// The name for a topic id, if the client may describe the topic.
fn name_of(view: &View, id: Uuid) -> Option<TopicName> {
    let image = &view.image;
    let topic = image.topic_by_id(id)?;
    view.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name).then(|| topics::wire(&topic.name))
}

/// Serves the admin API's request, which is the only way to delete `_schemas`.
pub(crate) async fn delete_schemas(context: &Context) -> Result<(), Refused> {
    let topic = authorize(&context.view(), Some(&topics::wire(SCHEMAS_TOPIC)), Uuid::nil())?;
    propose::change(&context.core, Command::DeleteTopic { id: topic.id }).await?;
    Ok(())
}

fn find(view: &View, name: Option<&TopicName>, id: Uuid) -> Result<Arc<Topic>, Refused> {
    let topic = authorize(view, name, id)?;
    match OwnTopic::of(&topic) {
        Some(OwnTopic::Audit) if view.shared.config.audit.topic_enable => audit_topic::protect(&topic)?,
        Some(OwnTopic::Audit) | None => {}
        Some(own) => return Err(own.forbid_deletion().into()),
    }
    Ok(topic)
}

/// Returns the topic if the client has the right to delete it.
fn authorize(view: &View, name: Option<&TopicName>, id: Uuid) -> Result<Arc<Topic>, Refused> {
    if !view.shared.config.delete_topic_enable {
        return Err(Refused::new(ErrorCode::TopicDeletionDisabled, "Topic deletion is disabled."));
    }
    let image = &view.image;
    let may_delete_all = view.is_allowed_to_cluster(Operation::Delete);
    if let Some(name) = name.filter(|_| id.is_nil() && !may_delete_all) {
        // Authorize first, so that an unauthorized client cannot learn whether the topic exists.
        view.check_topic(Operation::Describe, name)?;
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
        view.check_topic(Operation::Delete, &topic.name)?;
    }
    Ok(Arc::clone(topic))
}
