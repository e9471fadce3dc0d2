//! The admin API's request for a page of this node's audit files.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use thalweg_messages::audit::{Filter, Page, Query, TOPIC};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;

use crate::audit;
use crate::refused::Refused;
use crate::request::Context;

/// A pattern is read again for each event. The names in events have at most 1 KiB.
const PATTERN_MAX_BYTES: usize = 4096;

pub(super) fn check_patterns(filter: &Filter) -> Result<(), Refused> {
    if filter.topic.iter().chain(&filter.group).any(|pattern| pattern.as_str().len() > PATTERN_MAX_BYTES) {
        let message = format!("a pattern has at most {PATTERN_MAX_BYTES} bytes");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

/// The files hold the same events as the topic, and need the same permission.
pub(super) async fn answer(context: &Context, query: Query) -> Result<Page, Refused> {
    let shared = &context.core.shared;
    if shared.config.authorizer.is_some() && !shared.ready.load(Ordering::Acquire) {
        return Err(Refused::new(ErrorCode::BrokerNotAvailable, "this node has not loaded its ACLs yet"));
    }
    context
        .check_topic(Operation::Read, TOPIC)
        .map_err(|code| Refused::new(code, format!("the audit log needs READ permission on the topic {TOPIC}")))?;

    audit::read(Arc::clone(&shared.audit), query).await
}
