//! Operations, resource types, pattern types and permissions, numbered as in Kafka's protocol.

use thalweg_protocol::error::ErrorCode;

/// The filter value that matches any number.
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
    /// The highest valid number.
    pub const LAST: i8 = Self::TwoPhaseCommit as i8;

    /// Whether permission for `granted` implies this operation.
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
    /// The name of the cluster resource in ACLs.
    pub const CLUSTER_NAME: &str = "kafka-cluster";
    /// The highest valid number.
    pub const LAST: i8 = Self::User as i8;
    pub const ALL: [Self; 6] =
        [Self::Topic, Self::Group, Self::Cluster, Self::TransactionalId, Self::DelegationToken, Self::User];

    /// The error code for a denied operation on this type.
    pub const fn refusal(self) -> ErrorCode {
        match self {
            Self::Topic => ErrorCode::TopicAuthorizationFailed,
            Self::Group => ErrorCode::GroupAuthorizationFailed,
            Self::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Self::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            Self::DelegationToken | Self::User => ErrorCode::DelegationTokenAuthorizationFailed,
        }
    }

    /// The operations of this type that "authorized operations" may report (Kafka's `AclEntry`).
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

/// Kafka's `PatternType`. `ANY` and `MATCH` are valid only in filters.
pub mod pattern {
    pub use super::ANY;
    /// Selects all ACLs that apply to a name: literal, wildcard and prefixed.
    pub const MATCH: i8 = 2;
    pub const LITERAL: i8 = 3;
    pub const PREFIXED: i8 = 4;
    /// The literal name that matches every resource.
    pub const WILDCARD: &str = "*";
}

/// Kafka's `AclPermissionType`.
pub mod permission {
    pub use super::ANY;
    pub const DENY: i8 = 2;
    pub const ALLOW: i8 = 3;
}
