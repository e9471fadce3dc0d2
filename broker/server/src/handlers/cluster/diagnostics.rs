//! The admin API's requests for log levels, connections and debug bundles. See `thalweg_messages::diagnostics`.

use std::time::{Duration, Instant};

use thalweg_messages::diagnostics::{DiagnosticsReply, DiagnosticsRequest, LevelSource};
use thalweg_model::config::loggers::{LevelChanges, parse_level, parse_logger};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_reactor::join_all;

use crate::cores::Core;
use crate::debug;
use crate::handlers::configs::change_log_levels;
use crate::logging::levels;
use crate::refused::Refused;
use crate::request::Context;

/// The operation on the cluster that a request needs.
pub(super) fn operation(request: &DiagnosticsRequest) -> Operation {
    match request {
        DiagnosticsRequest::Loggers | DiagnosticsRequest::Connections => Operation::DescribeConfigs,
        DiagnosticsRequest::SetLogLevel { .. } | DiagnosticsRequest::ResetLogLevel { .. } => Operation::AlterConfigs,
        // A bundle names topics and principals regardless of their ACLs. `Alter` already allows changing those ACLs.
        DiagnosticsRequest::Collect(_) => Operation::Alter,
    }
}

pub(super) async fn handle(context: &Context, request: DiagnosticsRequest) -> Result<DiagnosticsReply, Refused> {
    match request {
        DiagnosticsRequest::Collect(part) => {
            let files = debug::collect(&context.core, part).await;
            return files.map(DiagnosticsReply::Files).map_err(|why| Refused::new(ErrorCode::InvalidRequest, why));
        }
        DiagnosticsRequest::Connections => return Ok(connections(context).await),
        DiagnosticsRequest::Loggers => {}
        DiagnosticsRequest::SetLogLevel { logger, level, expires_in_ms } => {
            let logger = parse_logger(levels::exists, &logger)?;
            // Kafka's API has no level OFF.
            let level = if level == "OFF" { level } else { parse_level(&logger, &level)? };
            let expires_at = expires_in_ms.and_then(|ms| Instant::now().checked_add(Duration::from_millis(ms)));
            change_log_levels(&context.view(), &LevelChanges::from([(logger, Some(level))]), expires_at)?;
        }
        DiagnosticsRequest::ResetLogLevel { logger: Some(logger) } => {
            let logger = parse_logger(levels::exists, &logger)?;
            change_log_levels(&context.view(), &LevelChanges::from([(logger, None)]), None)?;
        }
        DiagnosticsRequest::ResetLogLevel { logger: None } => {
            let dynamic = levels::loggers().into_iter().filter(|logger| logger.source == LevelSource::Dynamic);
            change_log_levels(&context.view(), &dynamic.map(|logger| (logger.name, None)).collect(), None)?;
        }
    }
    Ok(DiagnosticsReply::Loggers(levels::loggers()))
}

async fn connections(context: &Context) -> DiagnosticsReply {
    let describe = |core: Core| async move { core.clients.connections.describe(&core.shared.config) };
    let of_cores = join_all(context.core.cores().map(|owner| context.core.on(owner, describe))).await;
    let (listed, omitted): (Vec<_>, Vec<_>) = of_cores.into_iter().flatten().unzip();
    DiagnosticsReply::Connections { listed: listed.concat(), omitted: omitted.into_iter().sum() }
}
