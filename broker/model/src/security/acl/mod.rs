//! Kafka's ACLs. `docs/security/acls.md` lists the permissions that each API requires.

mod authorizer;
mod creation;
mod filter;
mod index;
mod names;
mod rights;
mod small_map;
#[cfg(test)]
mod tests;
pub mod words;

pub use authorizer::Authorizer;
pub use creation::InvalidAcl;
pub use filter::{AclFilter, Matches};
pub use index::{AclIndex, Subject};
pub use names::{ANY, Operation, ResourceType, pattern, permission};
pub use rights::Rights;
use serde::{Deserialize, Serialize};

/// One ACL: Kafka's `AclBinding`. The numbers are those of Kafka's protocol.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Acl {
    pub resource_type: i8,
    pub resource_name: String,
    pub pattern_type: i8,
    /// `User:alice`, or `User:*` for all users.
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission: i8,
}
