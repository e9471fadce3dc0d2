//! Access rules as entries, and the denials among them that apply to nobody in this cluster. Sans-IO.
//!
//! Redpanda keeps the members of its roles outside the ACLs. A copy of a role's denial therefore denies nothing, and the
//! grants that it restricts would be open to its members.

use thalweg_admin::access::roles;
use thalweg_admin::access::rules::{Operation, Pattern, Permission, Resource, ResourceType, Rule};

use crate::Entries;

const REDPANDA_ROLE: &str = "RedpandaRole:";

/// A rule's key has its resource as one text, which a literal name that ends in `*` shares with a prefix.
pub(crate) fn entry_of(rule: &Rule) -> (String, String) {
    let Resource { kind, name, pattern } = &rule.resource;
    (serde_json::json!(rule.cells()).to_string(), serde_json::json!([kind.name(), name, pattern.name()]).to_string())
}

pub(crate) fn rule_of(key: &str, value: &str) -> Option<Rule> {
    let [principal, permission, operation, _, host]: [String; 5] = serde_json::from_str(key).ok()?;
    let [kind, name, pattern]: [String; 3] = serde_json::from_str(value).ok()?;

    let resource = Resource { kind: ResourceType::named(&kind)?, name, pattern: Pattern::named(&pattern)? };
    Some(Rule {
        principal,
        resource,
        permission: Permission::named(&permission)?,
        operation: Operation::named(&operation)?,
        host,
    })
}

/// A denial for one of Redpanda's roles.
pub(crate) struct RoleDenial {
    role: String,
    rule: Rule,
}

impl RoleDenial {
    pub(super) fn all(rules: &Entries) -> Vec<Self> {
        let mut denials = Vec::new();
        for (key, value) in rules.iter().filter(|(key, _)| key.contains(REDPANDA_ROLE)) {
            if let Some(rule) = rule_of(key, value)
                && rule.permission == Permission::Deny
                && let Some(role) = rule.principal.strip_prefix(REDPANDA_ROLE).map(str::to_owned)
            {
                denials.push(Self { role, rule });
            }
        }
        denials
    }

    /// The same denial for Thalweg's role of that name. `thalweg role assign` gives it to the members.
    pub(super) fn entry_of_own_role(&self) -> (String, String) {
        entry_of(&self.rule.of(&roles::principal(&self.role)))
    }

    /// Whether these rules give that role members, and each of them the denial.
    pub(super) fn is_enforced_by(&self, rules: &Entries) -> bool {
        let mut has_members = false;
        for (key, value) in rules.iter().filter(|(key, _)| key.contains(roles::MEMBER)) {
            let Some(marker) = rule_of(key, value) else { continue };
            let Some((_, member)) = roles::membership(&marker).filter(|(role, _)| *role == self.role) else { continue };
            if !rules.contains_key(&entry_of(&self.rule.of(member)).0) {
                return false;
            }
            has_members = true;
        }
        has_members
    }

    /// Whether the rule allows something that this one denies.
    pub(super) fn restricts(&self, grant: &Rule) -> bool {
        let denial = &self.rule;
        let shares_names = denial.resource.covers(&grant.resource) || grant.resource.covers(&denial.resource);
        // Most operations imply the right to describe.
        let shares_operations = denial.operation == grant.operation
            || grant.operation == Operation::All
            || matches!(denial.operation, Operation::All | Operation::Describe | Operation::DescribeConfigs);
        grant.permission == Permission::Allow && shares_names && shares_operations
    }

    pub(crate) fn reason(&self) -> String {
        let Rule { principal, operation, resource, .. } = &self.rule;
        format!(
            "the denial of {} on {:.300} for `{principal:.100}` applies to nobody here; name the role's members with \
             `thalweg role assign {:.100}`",
            operation.name(),
            resource.text(),
            self.role
        )
    }
}
