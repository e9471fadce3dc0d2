//! The names of loggers. Operators' settings use them, so they do not depend on the crate that has a module.

use std::borrow::Cow;

/// The loggers directly below `thalweg_broker`.
pub(super) const BROKER_LOGGERS: &[&str] = &[
    "admin",
    "allocator",
    "append",
    "audit",
    "clocks",
    "cluster",
    "controller",
    "coordination",
    "cores",
    "debug",
    "dispatch",
    "drives",
    "errors",
    "handlers",
    "logging",
    "metrics",
    "net",
    "partition",
    "peer",
    "preflight",
    "probe",
    "process",
    "quota",
    "refused",
    "replicas",
    "replication",
    "security",
    "service_manager",
    "services",
    "settings",
    "shards",
    "signals",
    "telemetry",
    "timeline",
    "traces",
];

/// A module, and its logger. The first match counts.
const LOGGERS_BY_MODULE: &[(&str, &str)] = &[
    ("thalweg_server::clients", "thalweg_broker::net"),
    ("thalweg_server::creation", "thalweg_broker::cluster::creation"),
    ("thalweg_server::host::clocks", "thalweg_broker::clocks::report"),
    ("thalweg_server::host::reconcile", "thalweg_broker::replicas::reconcile"),
    ("thalweg_server::host::registration", "thalweg_broker::cores::start"),
    ("thalweg_server::host", "thalweg_broker::cluster"),
    ("thalweg_server::node::tokens", "thalweg_broker::security::tokens"),
    ("thalweg_server::node", "thalweg_broker::cores"),
    ("thalweg_server::reads", "thalweg_broker::handlers::fetch"),
    ("thalweg_server::request::acl", "thalweg_broker::security::acl"),
    ("thalweg_server::request", "thalweg_broker::dispatch"),
    ("thalweg_server::scrape", "thalweg_broker::metrics"),
    ("thalweg_server::startup_io", "thalweg_broker::preflight"),
    ("thalweg_server::audit_topic", "thalweg_broker::audit::topic"),
    ("thalweg_server", "thalweg_broker"),
    ("thalweg_cluster::clocks", "thalweg_broker::clocks"),
    ("thalweg_cluster::controller", "thalweg_broker::controller"),
    ("thalweg_cluster::leadership", "thalweg_broker::cluster"),
    ("thalweg_cluster::membership", "thalweg_broker::cluster"),
    ("thalweg_cluster::peer", "thalweg_broker::peer"),
    ("thalweg_cluster", "thalweg_broker::cluster"),
    ("thalweg_replica", "thalweg_broker"),
    ("thalweg_transport::tls", "thalweg_broker::security::tls"),
    ("thalweg_transport", "thalweg_broker::net"),
];

/// The logger of an event's target, which is usually a module's path.
pub(super) fn logger_of(target: &str) -> Cow<'_, str> {
    for (module, logger) in LOGGERS_BY_MODULE {
        if let Some(rest) = target.strip_prefix(module)
            && (rest.is_empty() || rest.starts_with("::"))
        {
            return format!("{logger}{rest}").into();
        }
    }
    target.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::levels::exists;

    #[test]
    fn modules_log_under_their_released_names() {
        for (target, logger) in [
            ("thalweg_replica::replication::ready", "thalweg_broker::replication::ready"),
            ("thalweg_cluster::membership::join", "thalweg_broker::cluster::join"),
            ("thalweg_cluster::peer::lane", "thalweg_broker::peer::lane"),
            ("thalweg_server::request::acl", "thalweg_broker::security::acl"),
            ("thalweg_server::net::listener", "thalweg_broker::net::listener"),
            ("thalweg_server::node::tokens", "thalweg_broker::security::tokens"),
            ("thalweg_server::audit_topic", "thalweg_broker::audit::topic"),
            ("thalweg_server::host::reconcile", "thalweg_broker::replicas::reconcile"),
            ("thalweg_server::host::registration", "thalweg_broker::cores::start"),
            ("thalweg_storage::wal", "thalweg_storage::wal"),
        ] {
            assert_eq!(logger_of(target), logger);
        }
    }

    #[test]
    fn every_module_of_the_server_has_a_logger() {
        for line in include_str!("../lib.rs").lines() {
            let Some((_, module)) = line.trim_end_matches(';').split_once("mod ") else { continue };
            assert!(exists(&logger_of(&format!("thalweg_server::{module}"))), "{module}");
        }
    }
}
