//! Constraints between settings: those of Kafka's `KafkaConfig.validateValues`, and Thalweg's own.

pub(super) mod peer_port;

use std::collections::BTreeSet;

use super::broker::Config;
use super::group::streams::STICKY_ASSIGNOR;
use super::listeners::invalid;
use super::value::InvalidValue;

/// Returns the first violated constraint, attributed to the key that should change.
pub(super) fn check(config: &Config) -> Result<(), InvalidValue> {
    let checks = [
        listeners_differ,
        groups,
        consumer_groups,
        share_groups,
        streams_groups,
        connections,
        roles,
        several_nodes,
        memory,
        retention,
    ];
    checks.iter().try_for_each(|check| check(config))
}

fn text(config: &Config, name: &str) -> String {
    config.layers.text(name).unwrap_or_default().to_owned()
}

fn listeners_differ(config: &Config) -> Result<(), InvalidValue> {
    let mut seen: Vec<(&str, u16)> = Vec::new();
    for listener in &config.listeners {
        let (host, port) = (listener.address.host.as_str(), listener.address.port);
        if port != 0 && seen.contains(&(host, port)) {
            let given = format!("{}://{}", listener.name, listener.address);
            return Err(invalid("listeners", &given, "another listener has the same address".to_owned()));
        }
        seen.push((host, port));
    }
    Ok(())
}

fn groups(config: &Config) -> Result<(), InvalidValue> {
    if config.group_min_session_timeout_ms > config.group_max_session_timeout_ms {
        let expected = format!(
            "must not be more than group.max.session.timeout.ms, which is {}",
            config.group_max_session_timeout_ms
        );
        return Err(invalid(
            "group.min.session.timeout.ms",
            &config.group_min_session_timeout_ms.to_string(),
            expected,
        ));
    }
    Ok(())
}

/// The checks of Kafka's `GroupCoordinatorConfig`. Only the two built-in assignors are allowed.
fn consumer_groups(config: &Config) -> Result<(), InvalidValue> {
    let assignors = &config.group_consumer.assignors;
    if assignors.is_empty() || assignors.iter().any(|name| !matches!(name.as_str(), "uniform" | "range")) {
        let expected = "must be uniform, range or both: Java classes cannot be loaded".to_owned();
        return Err(invalid("group.consumer.assignors", &assignors.join(","), expected));
    }
    within_bounds(config, "consumer", &["session.timeout.ms", "heartbeat.interval.ms", "assignment.interval.ms"])
}

fn share_groups(config: &Config) -> Result<(), InvalidValue> {
    let rests = [
        "session.timeout.ms",
        "heartbeat.interval.ms",
        "assignment.interval.ms",
        "record.lock.duration.ms",
        "delivery.count.limit",
        "partition.max.record.locks",
    ];
    within_bounds(config, "share", &rests)
}

fn streams_groups(config: &Config) -> Result<(), InvalidValue> {
    within_bounds(config, "streams", &["session.timeout.ms", "heartbeat.interval.ms", "assignment.interval.ms"])?;
    let (name, max) = ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas");
    let number = |name: &str| text(config, name).trim().parse::<i64>().unwrap_or(0);
    if number(name) > number(max) {
        let expected = format!("must be less than or equal to {max} ({})", number(max));
        return Err(invalid(name, &number(name).to_string(), expected));
    }
    let (name, min) = ("group.streams.task.offset.interval.ms", "group.streams.min.task.offset.interval.ms");
    if number(name) < number(min) {
        let expected = format!("must be greater than or equal to {min} ({})", number(min));
        return Err(invalid(name, &number(name).to_string(), expected));
    }
    let assignors = &config.streams.assignors;
    if *assignors != [STICKY_ASSIGNOR] {
        let expected = format!("must be {STICKY_ASSIGNOR}: Java classes cannot be loaded");
        return Err(invalid("group.streams.assignors", &assignors.join(","), expected));
    }
    let name = "group.streams.rack.aware.assignment.tags";
    if has_twice(&text(config, name)) {
        return Err(invalid(name, &text(config, name), "must not contain duplicate tag keys".to_owned()));
    }
    Ok(())
}

/// Whether a list has duplicates.
pub(super) fn has_twice(list: &str) -> bool {
    let mut seen = BTreeSet::new();
    !list.trim().is_empty() && !list.split(',').all(|item| seen.insert(item.trim()))
}

/// Checks that group defaults are within their bounds, and that the session timeout exceeds the heartbeat interval.
fn within_bounds(config: &Config, kind: &str, rests: &[&str]) -> Result<(), InvalidValue> {
    let number = |name: &str| text(config, name).trim().parse::<i64>().unwrap_or(0);
    for rest in rests {
        let name = format!("group.{kind}.{rest}");
        let (min, max) = (format!("group.{kind}.min.{rest}"), format!("group.{kind}.max.{rest}"));
        let value = number(&name);
        if value < number(&min) || value > number(&max) {
            let expected = format!("must be between {min} ({}) and {max} ({})", number(&min), number(&max));
            return Err(invalid(&name, &value.to_string(), expected));
        }
    }
    let (name, heartbeat) = (format!("group.{kind}.session.timeout.ms"), format!("group.{kind}.heartbeat.interval.ms"));
    if number(&name) <= number(&heartbeat) {
        let expected = format!("must be more than {heartbeat}, which is {}", number(&heartbeat));
        return Err(invalid(&name, &number(&name).to_string(), expected));
    }
    Ok(())
}

fn connections(config: &Config) -> Result<(), InvalidValue> {
    if config.max_connections_per_ip == 0 && config.max_connections_per_ip_overrides.is_empty() {
        let expected = "0 rejects all clients: raise it or set max.connections.per.ip.overrides".to_owned();
        return Err(invalid("max.connections.per.ip", "0", expected));
    }
    match config.queued_max_request_bytes {
        Some(queued) if queued < config.socket_request_max_bytes => {
            let expected =
                format!("must not be less than socket.request.max.bytes, which is {}", config.socket_request_max_bytes);
            Err(invalid("queued.max.request.bytes", &queued.to_string(), expected))
        }
        _ => Ok(()),
    }
}

fn roles(config: &Config) -> Result<(), InvalidValue> {
    let roles = text(config, "process.roles");
    if super::value::split_list(&roles).iter().any(|role| role == "broker") {
        return Ok(());
    }
    let expected = "must include broker: controller-only nodes are not supported".to_owned();
    Err(invalid("process.roles", &roles, expected))
}

/// A node configured for a multi-node cluster must not start alone.
fn several_nodes(config: &Config) -> Result<(), InvalidValue> {
    let name = "controller.quorum.voters";
    let voters = text(config, name);
    if super::value::split_list(&voters).len() > 1 {
        let expected = "name the nodes' rpc addresses in controller.quorum.bootstrap.servers instead".to_owned();
        return Err(invalid(name, &voters, expected));
    }
    if !config.founds_alone() && config.rpc_listener.is_none() {
        let name = "controller.quorum.bootstrap.servers";
        let expected = "it lists other nodes, so thalweg.rpc.listener must be set".to_owned();
        return Err(invalid(name, &text(config, name), expected));
    }
    Ok(())
}

/// The lowest `thalweg.memory.bytes` that works.
pub(super) fn memory_bytes_min(cores: usize, wal_block_bytes: usize) -> usize {
    cores.saturating_mul(wal_block_bytes).saturating_mul(8)
}

fn memory(config: &Config) -> Result<(), InvalidValue> {
    let least = memory_bytes_min(config.cores, config.wal_block_bytes);
    if config.memory_bytes >= least {
        return Ok(());
    }
    let expected = format!(
        "must be at least {least}: 8 blocks of thalweg.wal.block.bytes ({}) for each of {} cores",
        config.wal_block_bytes, config.cores
    );
    Err(invalid("thalweg.memory.bytes", &config.memory_bytes.to_string(), expected))
}

/// Kafka accepts -1 for unlimited retention, but rejects 0.
fn retention(config: &Config) -> Result<(), InvalidValue> {
    for name in ["log.retention.ms", "log.retention.minutes", "log.retention.hours"] {
        if text(config, name).trim() == "0" {
            return Err(invalid(name, "0", "must be unlimited (-1) or at least 1".to_owned()));
        }
    }
    Ok(())
}
