//! Kafka's `StandardAuthorizer` (KIP-801): the rules of the cluster's image, and who is above them.

use std::collections::BTreeSet;

use super::index::{AclIndex, Subject};
use super::names::{Operation, ResourceType};
use crate::security::Principal;

/// As it is configured; the same on every core.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Authorizer {
    /// `super.users`: may do everything.
    pub super_users: BTreeSet<Principal>,
    /// `allow.everyone.if.no.acl.found`: what no rule is about is everybody's.
    pub allows_without_rules: bool,
}

impl Authorizer {
    /// The only value of `authorizer.class.name` that there is, but for none.
    pub const CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

    pub fn allows(
        &self,
        rules: &AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.super_users.contains(subject.principal)
            || rules.judge(subject, operation, resource, name).unwrap_or(self.allows_without_rules)
    }

    /// Whether there may be a resource of the type that it allows this with.
    pub fn allows_some(
        &self,
        rules: &AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
    ) -> bool {
        // Kafka asks about a name that nobody has a rule for.
        self.allows(rules, subject, operation, resource, "hardcode") || rules.allows_some(subject, operation, resource)
    }
}
