//! What access rules speak of. The numbers are those of Kafka's protocol.

use thalweg_protocol::error::ErrorCode;

/// What a filter has in place of a number, to match all of them.
pub const ANY: i8 = 1;

/// Kafka's `AclOperation`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(i8)]
pub enum Operation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
    CreateTokens = 13,
    DescribeTokens = 14,
    TwoPhaseCommit = 15,
}

impl Operation {
    /// The largest number there is.
    pub const LAST: i8 = Self::TwoPhaseCommit as i8;

    /// Whether who may do `granted` may do this: some operations imply others.
    pub const fn is_implied_by(self, granted: i8) -> bool {
        const READ: i8 = Operation::Read as i8;
        const WRITE: i8 = Operation::Write as i8;
        const DELETE: i8 = Operation::Delete as i8;
        const ALTER: i8 = Operation::Alter as i8;
        match self {
            Self::Describe if matches!(granted, READ | WRITE | DELETE | ALTER) => true,
            Self::DescribeConfigs if granted == Self::AlterConfigs as i8 => true,
            _ => self.is_named_by(granted),
        }
    }

    pub const fn is_named_by(self, operation: i8) -> bool {
        operation == Self::All as i8 || operation == self as i8
    }
}

/// Kafka's `ResourceType`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(i8)]
pub enum ResourceType {
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
    DelegationToken = 6,
    User = 7,
}

impl ResourceType {
    /// The name of the one cluster, in rules.
    pub const CLUSTER_NAME: &str = "kafka-cluster";
    /// The largest number there is.
    pub const LAST: i8 = Self::User as i8;

    /// What a client is answered that may not do what it asks for.
    pub const fn refusal(self) -> ErrorCode {
        match self {
            Self::Topic => ErrorCode::TopicAuthorizationFailed,
            Self::Group => ErrorCode::GroupAuthorizationFailed,
            Self::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Self::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            Self::DelegationToken | Self::User => ErrorCode::DelegationTokenAuthorizationFailed,
        }
    }

    /// What can be done with such a resource: what "authorized operations" may name (Kafka's `AclEntry`).
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// Kafka's `PatternType`: which names a rule is about. The first two are for filters.
pub mod pattern {
    pub use super::ANY;
    /// All rules that are about a name, however they say so.
    pub const MATCH: i8 = 2;
    pub const LITERAL: i8 = 3;
    pub const PREFIXED: i8 = 4;
    /// As the name of a literal rule: every name.
    pub const WILDCARD: &str = "*";
}

/// Kafka's `AclPermissionType`.
pub mod permission {
    pub use super::ANY;
    pub const DENY: i8 = 2;
    pub const ALLOW: i8 = 3;
}
