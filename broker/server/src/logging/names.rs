//! The names of loggers. A module logs under its path, and the broker's crates share the root `thalweg_broker`.
//!
//! A line whose subject belongs to another of the loggers in `docs/operations/logging.md` names that one as its `target`.

use std::borrow::Cow;

/// The loggers directly below `thalweg_broker`.
pub(super) const BROKER_LOGGERS: &[&str] = &[
    "accounting",
    "admin",
    "allocator",
    "append",
    "audit",
    "audit_topic",
    "clients",
    "cluster",
    "coordination",
    "cores",
    "creation",
    "debug",
    "dispatch",
    "drives",
    "errors",
    "handlers",
    "host",
    "logging",
    "metrics",
    "net",
    "node",
    "partition",
    "peer",
    "preflight",
    "probe",
    "process",
    "quota",
    "reads",
    "refused",
    "replicas",
    "replication",
    "request",
    "scrape",
    "security",
    "service_manager",
    "services",
    "settings",
    "shards",
    "signals",
    "startup_io",
    "telemetry",
    "timeline",
    "traces",
    "usage",
];

/// The logger of an event's target, which is usually a module's path.
pub(super) fn logger_of(target: &str) -> Cow<'_, str> {
    let (crate_name, path) = target.split_at(target.find("::").unwrap_or(target.len()));
    match crate_name {
        "thalweg_server" | "thalweg_replica" => format!("thalweg_broker{path}").into(),
        "thalweg_cluster" => format!("thalweg_broker::cluster{path}").into(),
        _ => target.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::levels::exists;

    #[test]
    fn the_brokers_crates_log_under_one_root() {
        for (target, logger) in [
            ("thalweg_replica::replication::ready", "thalweg_broker::replication::ready"),
            ("thalweg_cluster::membership::join", "thalweg_broker::cluster::membership::join"),
            ("thalweg_server::net::listener", "thalweg_broker::net::listener"),
            ("thalweg_server", "thalweg_broker"),
            ("thalweg_broker::peer", "thalweg_broker::peer"),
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
