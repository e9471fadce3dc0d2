//! Kafka's names, in the order of their wire codes from 1 on.

const RESOURCE_TYPES: &[&str] = &["any", "topic", "group", "cluster", "transactional_id", "token", "user"];
pub(crate) const PATTERNS: &[&str] = &["ANY", "MATCH", "LITERAL", "PREFIXED"];
pub(crate) const PERMISSIONS: &[&str] = &["ANY", "DENY", "ALLOW"];
pub(crate) const MECHANISMS: &[&str] = &["SCRAM-SHA-256", "SCRAM-SHA-512"];
const OPERATIONS: &[&str] = &[
    "ANY",
    "ALL",
    "READ",
    "WRITE",
    "CREATE",
    "DELETE",
    "ALTER",
    "DESCRIBE",
    "CLUSTER_ACTION",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "IDEMPOTENT_WRITE",
    "CREATE_TOKENS",
    "DESCRIBE_TOKENS",
    "TWO_PHASE_COMMIT",
];

pub(crate) fn name(names: &[&'static str], code: i8) -> &'static str {
    usize::try_from(i16::from(code) - 1).ok().and_then(|index| names.get(index)).copied().unwrap_or("unknown")
}

pub(crate) fn resource_type_name(code: i8) -> &'static str {
    name(RESOURCE_TYPES, code)
}

pub(crate) fn operation_name(code: i8) -> &'static str {
    name(OPERATIONS, code)
}
