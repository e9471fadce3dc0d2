//! The filter of DescribeAcls and DeleteAcls: Kafka's `AclBindingFilter`.

use std::sync::Arc;

use imbl::OrdSet;
use thalweg_protocol::messages::DescribeAclsRequest;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;

use super::names::{ANY, Operation, ResourceType, pattern, permission};
use super::{Acl, AclIndex};

/// A lookup takes about as long as this many comparisons with a filter.
const STEPS_PER_LOOKUP: usize = 32;

/// The result of a search.
#[derive(Default)]
pub struct Matches<'a> {
    /// In their order.
    pub acls: Vec<&'a Arc<Acl>>,
    /// The search's effort, in comparisons of an ACL with the filter.
    pub steps: usize,
}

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

    /// Finds the matching ACLs. Only a filter that names neither a resource nor a principal visits all of them.
    pub fn search<'a>(&self, acls: &'a OrdSet<Arc<Acl>>, index: &AclIndex) -> Matches<'a> {
        let mut matches = Matches::default();
        for resource_type in index.resource_types().filter(|found| [ANY, *found].contains(&self.resource_type)) {
            let Some(names) = self.candidate_names(index, resource_type) else {
                let first = self.first_of(resource_type, "", i8::MIN);
                self.compare(acls.range(first..).take_while(|acl| acl.resource_type == resource_type), &mut matches);
                continue;
            };
            for name in names {
                for pattern_type in [pattern::LITERAL, pattern::PREFIXED] {
                    let first = self.first_of(resource_type, name, pattern_type);
                    let later = acls.range(Arc::clone(&first)..);
                    self.compare(later.take_while(|acl| self.is_in_range(&first, acl)), &mut matches);
                }
            }
        }
        matches
    }

    /// The resource names that a match of this type can have, in order. `None` if it can have any.
    fn candidate_names<'a>(&'a self, index: &'a AclIndex, resource_type: i8) -> Option<Vec<&'a str>> {
        let mut names: Vec<&str> = match (self.resource_name, self.principal) {
            (Some(name), _) if self.pattern_type == pattern::MATCH => {
                index.possible_prefixes(resource_type, name).chain([name, pattern::WILDCARD]).collect()
            }
            (Some(name), _) => vec![name],
            (None, Some(principal)) => index.names_with_rules_for(resource_type, principal).collect(),
            (None, None) => return None,
        };
        names.sort_unstable();
        names.dedup();
        Some(names)
    }

    /// The least ACL of a pattern that can match. ACLs are ordered by pattern, then by principal, then by host.
    fn first_of(&self, resource_type: i8, name: &str, pattern_type: i8) -> Arc<Acl> {
        Arc::new(Acl {
            resource_type,
            resource_name: name.to_owned(),
            pattern_type,
            principal: self.principal.unwrap_or_default().to_owned(),
            host: self.principal.and(self.host).unwrap_or_default().to_owned(),
            operation: i8::MIN,
            permission: i8::MIN,
        })
    }

    fn is_in_range(&self, first: &Acl, acl: &Acl) -> bool {
        let is_of_pattern = acl.resource_type == first.resource_type
            && acl.resource_name == first.resource_name
            && acl.pattern_type == first.pattern_type;
        let is_of_host = self.host.is_none_or(|host| host == acl.host);
        is_of_pattern && self.principal.is_none_or(|principal| principal == acl.principal && is_of_host)
    }

    fn compare<'a>(&self, range: impl Iterator<Item = &'a Arc<Acl>>, matches: &mut Matches<'a>) {
        matches.steps += STEPS_PER_LOOKUP;
        for acl in range {
            matches.steps += 1;
            if self.matches(acl) {
                matches.acls.push(acl);
            }
        }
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
