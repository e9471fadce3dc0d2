//! The filter of DescribeAcls and DeleteAcls: Kafka's `AclBindingFilter`.

use thalweg_protocol::messages::DescribeAclsRequest;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;

use super::Acl;
use super::names::{ANY, Operation, ResourceType, pattern, permission};

/// A field that is null or [`ANY`] matches all ACLs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclFilter<'a> {
    pub resource_type: i8,
    pub resource_name: Option<&'a str>,
    pub pattern_type: i8,
    pub principal: Option<&'a str>,
    pub host: Option<&'a str>,
    pub operation: i8,
    pub permission: i8,
}

impl AclFilter<'_> {
    /// Rejects unknown enum values in a deletion filter (Kafka's `AclControlManager.validateFilter`).
    pub fn check(&self) -> Result<(), &'static str> {
        let is = |given: i8, last: i8| (ANY..=last).contains(&given);
        if !is(self.resource_type, ResourceType::LAST) || !is(self.pattern_type, pattern::PREFIXED) {
            return Err("Unknown patternFilter.");
        }
        if !is(self.operation, Operation::LAST) || !is(self.permission, permission::ALLOW) {
            return Err("Unknown entryFilter.");
        }
        Ok(())
    }

    pub fn matches(&self, acl: &Acl) -> bool {
        let is = |wanted: i8, found: i8| wanted == ANY || wanted == found;
        let named = |wanted: Option<&str>, found: &str| wanted.is_none_or(|wanted| wanted == found);
        is(self.resource_type, acl.resource_type)
            && self.matches_pattern(acl)
            && named(self.principal, &acl.principal)
            && named(self.host, &acl.host)
            && is(self.operation, acl.operation)
            && is(self.permission, acl.permission)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        let found = acl.resource_name.as_str();
        match (self.pattern_type, self.resource_name) {
            (pattern::ANY | pattern::MATCH, None) => true,
            (pattern::MATCH, Some(name)) if acl.pattern_type == pattern::PREFIXED => name.starts_with(found),
            (pattern::MATCH, Some(name)) => name == found || found == pattern::WILDCARD,
            (pattern::ANY, Some(name)) => name == found,
            (wanted, name) => wanted == acl.pattern_type && name.is_none_or(|name| name == found),
        }
    }
}

macro_rules! to_filter {
    ($($message:ty),+) => {$(
        impl<'a> From<&'a $message> for AclFilter<'a> {
            fn from(filter: &'a $message) -> Self {
                Self {
                    resource_type: filter.resource_type_filter,
                    resource_name: filter.resource_name_filter.as_deref(),
                    pattern_type: filter.pattern_type_filter,
                    principal: filter.principal_filter.as_deref(),
                    host: filter.host_filter.as_deref(),
                    operation: filter.operation,
                    permission: filter.permission_type,
                }
            }
        }
    )+};
}

to_filter!(DescribeAclsRequest, DeleteAclsFilter);
