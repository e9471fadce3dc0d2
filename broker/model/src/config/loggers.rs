//! The log's format, and altering the levels of loggers: the BROKER_LOGGER resource (KIP-412).

use std::collections::BTreeMap;

use super::alter::{AlterError, AlterOp, Alteration, check_form};

/// Kafka's name for the root logger.
pub const ROOT_LOGGER: &str = "root";

/// Kafka's levels. Log4j's FATAL is treated as ERROR.
const LEVELS: &[&str] = &["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// `thalweg.log.format`
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogFormat {
    Text,
    Json,
}

/// New levels by logger. `None` removes a dynamic level.
pub type LevelChanges = BTreeMap<String, Option<String>>;

/// Validates alterations as Kafka does.
pub fn alter_loggers(exists: fn(&str) -> bool, alterations: &[Alteration]) -> Result<LevelChanges, AlterError> {
    check_form(alterations)?;
    let mut changed = BTreeMap::new();
    for alteration in alterations {
        let name = &alteration.name;
        let logger = parse_logger(exists, name)?;
        let level = match alteration.op {
            AlterOp::Set => Some(parse_level(name, alteration.value.as_deref().unwrap_or_default())?),
            AlterOp::Delete if name == ROOT_LOGGER => {
                let message = format!("Removing the log level of the {ROOT_LOGGER} logger is not allowed");
                return Err(AlterError::request(message));
            }
            AlterOp::Delete => None,
            AlterOp::Append | AlterOp::Subtract => {
                let operation = if alteration.op == AlterOp::Append { "APPEND" } else { "SUBTRACT" };
                let message = format!("{operation} operation is not allowed for the BROKER_LOGGER resource");
                return Err(AlterError::request(message));
            }
        };
        changed.insert(logger, level);
    }
    Ok(changed)
}

/// A module path as Kafka's API shows it. `kafka-configs` rejects names with colons.
pub fn kafka_name(logger: &str) -> String {
    logger.replace("::", ".")
}

/// Returns the module path for a name with dots or with `::`.
pub fn parse_logger(exists: fn(&str) -> bool, name: &str) -> Result<String, AlterError> {
    let logger = name.replace('.', "::");
    if exists(&logger) { Ok(logger) } else { Err(AlterError::config(format!("Logger {name} does not exist!"))) }
}

/// Returns the level for the logger `name` in upper case.
pub fn parse_level(name: &str, given: &str) -> Result<String, AlterError> {
    let given = given.trim();
    match LEVELS.iter().find(|level| level.eq_ignore_ascii_case(given)) {
        Some(level) => Ok((*level).to_owned()),
        None => Err(AlterError::config(format!(
            "Cannot set the log level of {name} to {given} as it is not a supported log level. Valid log levels are {}",
            LEVELS.join(", ")
        ))),
    }
}
