//! Kafka's `StandardAuthorizer` (KIP-801): the ACLs of the image, and super users.

use std::collections::BTreeSet;

use super::index::{AclIndex, Subject};
use super::names::{Operation, ResourceType};
use crate::security::Principal;

/// The authorizer's settings, the same on every core.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Authorizer {
    /// `super.users`: principals that bypass all ACLs.
    pub super_users: BTreeSet<Principal>,
    /// `allow.everyone.if.no.acl.found`: a resource without ACLs is open to all principals.
    pub allows_without_rules: bool,
}

impl Authorizer {
    /// The only supported non-empty value of `authorizer.class.name`.
    pub const CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

    /// The entry of `super.users` that names this user or one of its groups.
    pub fn super_user(&self, user: &Principal) -> Option<&Principal> {
        if user.groups().is_empty() {
            return self.super_users.get(user);
        }
        self.super_users.iter().find(|entry| user.answers_to(entry))
    }

    pub fn allows(
        &self,
        rules: &AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.super_user(subject.principal).is_some()
            || rules.judge(subject, operation, resource, name).unwrap_or(self.allows_without_rules)
    }

    /// Whether the operation is allowed on every name that begins with the prefix.
    pub fn allows_within(
        &self,
        rules: &AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
        prefix: &str,
    ) -> bool {
        let mut verdicts = rules.judge_within(subject, operation, resource, prefix);
        self.super_user(subject.principal).is_some() || verdicts.all(|it| it.unwrap_or(self.allows_without_rules))
    }

    /// Whether the operation is allowed on at least one possible resource of this type.
    pub fn allows_some(
        &self,
        rules: &AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
    ) -> bool {
        // Kafka first probes with this name, which is assumed to have no ACL.
        self.allows(rules, subject, operation, resource, "hardcode") || rules.allows_some(subject, operation, resource)
    }
}
