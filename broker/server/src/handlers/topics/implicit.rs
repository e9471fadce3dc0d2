//! Topics that a request creates as a side effect.

use std::collections::BTreeMap;
use std::time::Instant;

use thalweg_cluster::balance::Placer;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::Reservations;
use thalweg_protocol::error::ErrorCode;
use thalweg_reactor::yield_if_due;
use thalweg_replica::errors::is_news;
use uuid::Uuid;

use crate::audit::Entry;
use crate::creation::{NewTopic, admit, audit_entry, by_default, check_free, create};
use crate::refused::Refused;
use crate::request::{Context, View};

/// Creates the topics, and records them in the audit log.
pub(crate) async fn create_implicitly(
    context: &Context,
    cause: &'static str,
    new: Vec<NewTopic>,
) -> Vec<Result<Uuid, Refused>> {
    let audited = |context: Context| async move {
        let mut entries: Vec<Entry> = Vec::with_capacity(new.len());
        for topic in &new {
            yield_if_due().await;
            entries.push(audit_entry(topic, cause));
        }
        let results = create(&context.core, new).await;
        for (entry, result) in entries.into_iter().zip(&results) {
            yield_if_due().await;
            context.audit(entry.result(result.as_ref().err().map_or(ErrorCode::None, |refused| refused.code)));
        }
        results
    };
    context.run_to_end(audited).await
}

/// Creation errors by topic name.
pub(crate) type Failures = BTreeMap<String, ErrorCode>;

/// Creates the unknown topics of a Metadata request. The names are distinct.
pub(crate) async fn auto_create(context: &Context, names: Vec<String>) -> Failures {
    if names.is_empty() {
        return Failures::new();
    }
    let placer = Placer::new(&context.core, &context.core.image());
    // The links' expressions are compiled for it.
    let (new, mut failed) = context.apart(move |view| plan(view, placer, names)).await;
    if new.is_empty() {
        return failed;
    }
    let names: Vec<String> = new.iter().map(|topic| topic.name.clone()).collect();
    for (name, result) in names.into_iter().zip(create_implicitly(context, "auto", new).await) {
        yield_if_due().await;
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

fn plan(view: &View, mut placer: Placer, mut names: Vec<String>) -> (Vec<NewTopic>, Failures) {
    let mut new = Vec::new();
    let mut failed = Failures::new();
    let mut room = PARTITIONS_PER_REQUEST_MAX;

    // A reserved topic stays unknown until its link creates it.
    let reservations = Reservations::of(&view.image);
    names.retain(|name| !reservations.has(name));
    names.sort_unstable();

    for name in names {
        // Clients retry after this error.
        let beyond_limit = || Refused::from(ErrorCode::UnknownTopicOrPartition);
        let topic = check_free(&view.image, &name).and_then(|()| match room {
            0 => Err(beyond_limit()),
            _ => by_default(&view.shared.config, &view.image, &mut placer, &name),
        });
        let topic = topic.and_then(|topic| admit(&view.config, &view.image, topic));
        match topic {
            Ok(topic) if topic.assignments.len() <= room => {
                room -= topic.assignments.len();
                new.push(topic);
            }
            Ok(_) => {
                room = 0;
                failed.insert(name, beyond_limit().code);
            }
            // Another request created the topic first.
            Err(refused) if refused.code == ErrorCode::TopicAlreadyExists => {}
            Err(refused) => {
                // A Metadata response has no room for the sentence.
                if refused.code == ErrorCode::PolicyViolation {
                    let entry =
                        Entry::topic("topic.create", &name).with("cause", "auto").with("reason", &refused.message);
                    view.audit(entry.result(refused.code));
                    if is_news(&format!("no automatic creation for {}", view.principal), Instant::now()) {
                        tracing::warn!(topic = name, user = %view.principal, why = refused.message, "cannot create a topic automatically");
                    }
                }
                failed.insert(name, refused.code);
            }
        }
    }
    (new, failed)
}
