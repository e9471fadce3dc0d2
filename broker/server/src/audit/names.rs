//! The audit log's names for Kafka's wire codes.

use thalweg_model::security::acl::words::OPERATIONS;

const UNKNOWN: &str = "unknown";
const RESOURCE_TYPES: &[&str] = &[UNKNOWN, "any", "topic", "group", "cluster", "transactional_id", "token", "user"];
pub(crate) const MECHANISMS: &[&str] = &[UNKNOWN, "SCRAM-SHA-256", "SCRAM-SHA-512"];

/// `names` is indexed by wire code. Code 0 is unknown in each of Kafka's enumerations.
pub(crate) fn name(names: &[&'static str], code: i8) -> &'static str {
    let index = usize::try_from(code).ok().filter(|index| *index > 0);
    index.and_then(|index| names.get(index)).unwrap_or(&UNKNOWN)
}

pub(crate) fn resource_type_name(code: i8) -> &'static str {
    name(RESOURCE_TYPES, code)
}

pub(crate) fn operation_name(code: i8) -> &'static str {
    name(OPERATIONS, code)
}
