//! Topics that a request creates as a side effect.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_cluster::balance::Placer;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::Reservations;
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use crate::audit::Entry;
use crate::creation::{NewTopic, audit_entry, by_default, check_free, create};
use crate::refused::Refused;
use crate::request::Context;

/// Creates the topics, and records them in the audit log.
pub(crate) async fn create_implicitly(
    context: &Context,
    cause: &'static str,
    new: Vec<NewTopic>,
) -> Vec<Result<Uuid, Refused>> {
    let audited = |context: Context| async move {
        let entries: Vec<Entry> = new.iter().map(|topic| audit_entry(topic, cause)).collect();
        let results = create(&context.core, new).await;
        for (entry, result) in entries.into_iter().zip(&results) {
            context.audit(entry.result(result.as_ref().err().map_or(ErrorCode::None, |refused| refused.code)));
        }
        results
    };
    context.run_to_end(audited).await
}

/// Creates the unknown topics of a Metadata request. Returns the errors by topic name.
pub(crate) async fn auto_create(context: &Context, names: Vec<String>) -> BTreeMap<String, ErrorCode> {
    let core = &context.core;
    let mut failed = BTreeMap::new();
    let mut new = Vec::new();
    let image = core.image();
    let mut placer = Placer::new(core, &image);
    let mut room = PARTITIONS_PER_REQUEST_MAX;
    let reservations = (!names.is_empty()).then(|| Reservations::of(&image));
    for name in names.into_iter().collect::<BTreeSet<_>>() {
        thalweg_reactor::yield_if_due().await;
        // The topic stays unknown until its link creates it.
        if reservations.as_ref().is_some_and(|reserved| reserved.has(&name)) {
            continue;
        }
        match check_free(&image, &name).and_then(|()| by_default(core, &mut placer, &name)) {
            Ok(topic) if topic.assignments.len() <= room => {
                room -= topic.assignments.len();
                new.push(topic);
            }
            // The topic exceeds this request's partition limit. Clients retry after this error.
            Ok(_) => drop(failed.insert(name, ErrorCode::UnknownTopicOrPartition)),
            // Another request created the topic first.
            Err(refused) if refused.code == ErrorCode::TopicAlreadyExists => {}
            Err(refused) => {
                failed.insert(name, refused.code);
            }
        }
    }
    if new.is_empty() {
        return failed;
    }
    let names: Vec<String> = new.iter().map(|topic| topic.name.clone()).collect();
    for (name, result) in names.into_iter().zip(create_implicitly(context, "auto", new).await) {
        match result {
            // A concurrent creation also counts as success.
            Ok(_) | Err(Refused { code: ErrorCode::TopicAlreadyExists, .. }) => {}
            Err(refused) => {
                failed.insert(name, refused.code);
            }
        }
    }
    failed
}
