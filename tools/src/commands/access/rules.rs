//! ACLs, and the requests that list, create and delete them.

use std::collections::BTreeSet;

use clap::ValueEnum;
use serde::Serialize;
use thalweg_client::{Connection, text};
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, name_of};

/// The filter value that matches any number.
const ANY: i8 = 1;
/// Brokers refuse requests with many more.
const RULES_PER_REQUEST_MAX: usize = 1000;

/// An enumeration with the numbers of Kafka's protocol.
macro_rules! numbered {
    ($name:ident { $($variant:ident = $number:literal),* }) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub(super) enum $name { $($variant = $number),* }
    };
}

numbered!(Operation {
    All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8, ClusterAction = 9,
    DescribeConfigs = 10, AlterConfigs = 11, IdempotentWrite = 12, CreateTokens = 13, DescribeTokens = 14,
    TwoPhaseCommit = 15
});
numbered!(ResourceType { Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5, Token = 6, TokenOwner = 7 });
numbered!(Pattern { Literal = 3, Prefixed = 4 });
numbered!(Permission { Deny = 2, Allow = 3 });

macro_rules! from_number {
    ($name:ident, $number:expr) => {
        $name::value_variants().iter().copied().find(|variant| *variant as i8 == $number)
    };
}

impl ResourceType {
    /// The operations that a broker checks on this type, besides `all`.
    pub(super) const fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => {
                &[Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::Token => &[Describe],
            Self::TokenOwner => &[CreateTokens, DescribeTokens],
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Resource {
    #[serde(rename = "type")]
    pub(super) kind: ResourceType,
    pub(super) name: String,
    pub(super) pattern: Pattern,
}

impl Resource {
    /// A `*` after other characters makes them a prefix.
    pub(super) fn parse(kind: ResourceType, text: &str) -> Self {
        match text.strip_suffix('*').filter(|prefix| !prefix.is_empty()) {
            Some(prefix) => Self { kind, name: prefix.to_owned(), pattern: Pattern::Prefixed },
            None => Self { kind, name: text.to_owned(), pattern: Pattern::Literal },
        }
    }

    pub(super) fn text(&self) -> String {
        let star = if self.pattern == Pattern::Prefixed { "*" } else { "" };
        match self.kind {
            ResourceType::Cluster => "cluster".to_owned(),
            kind => format!("{} {}{star}", name_of(&kind), self.name),
        }
    }

    /// Whether a rule for this resource also applies to `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let is_prefix = self.pattern == Pattern::Prefixed && other.name.starts_with(&self.name);
        self.kind == other.kind && (is_prefix || self.name == "*" || self == other)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Rule {
    pub(super) principal: String,
    pub(super) resource: Resource,
    pub(super) permission: Permission,
    pub(super) operation: Operation,
    pub(super) host: String,
}

pub(super) type Rules = BTreeSet<Rule>;

impl Rule {
    pub(super) fn of(&self, principal: &str) -> Self {
        Self { principal: principal.to_owned(), ..self.clone() }
    }

    pub(super) fn cells(&self) -> [String; 5] {
        let (permission, operation) = (name_of(&self.permission), name_of(&self.operation));
        [self.principal.clone(), permission, operation, self.resource.text(), self.host.clone()]
    }
}

pub(super) fn list(connection: &mut Connection) -> Result<Rules, Failure> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = connection.call(&request)?;
    Failure::check("cannot list the ACLs", response.error_code, response.error_message.as_deref())?;
    let acls = response.resources.iter().flat_map(|resource| resource.acls.iter().map(move |acl| (resource, acl)));
    let rules = acls.map(|(resource, acl)| {
        Some(Rule {
            principal: acl.principal.to_string(),
            resource: Resource {
                kind: from_number!(ResourceType, resource.resource_type)?,
                name: resource.resource_name.to_string(),
                pattern: from_number!(Pattern, resource.pattern_type)?,
            },
            permission: from_number!(Permission, acl.permission_type)?,
            operation: from_number!(Operation, acl.operation)?,
            host: acl.host.to_string(),
        })
    });
    let unknown = || Failure::new("the cluster has an ACL of an unknown kind").hint("upgrade `thalweg`");
    rules.collect::<Option<_>>().ok_or_else(unknown)
}

/// Rules to create and to delete, each in the order of the requests.
#[derive(Default, Serialize)]
pub(super) struct Change {
    pub(super) created: Vec<Rule>,
    pub(super) deleted: Vec<Rule>,
    pub(super) dry_run: bool,
}

impl Change {
    /// Returns when all running nodes enforce the change.
    pub(super) fn apply(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        if self.dry_run {
            return Ok(());
        }
        self.created.chunks(RULES_PER_REQUEST_MAX).try_for_each(|rules| create(cluster, rules))?;
        self.deleted.chunks(RULES_PER_REQUEST_MAX).try_for_each(|rules| delete(cluster, rules))?;
        cluster.await_all(|node| {
            let has = list(node)?;
            Ok(self.created.iter().all(|it| has.contains(it)) && !self.deleted.iter().any(|it| has.contains(it)))
        });
        Ok(())
    }

    pub(super) fn text(&self) -> String {
        let mut table = Table::new(["change", "principal", "permission", "operation", "resource", "host"]);
        for (change, rules) in [("+", &self.created), ("-", &self.deleted)] {
            rules.iter().for_each(|rule| table.row([change.to_owned()].into_iter().chain(rule.cells())));
        }
        match (self.created.is_empty() && self.deleted.is_empty(), self.dry_run) {
            (true, _) => "nothing to change".to_owned(),
            (false, true) => table.render() + "nothing was changed: run without --dry-run to apply this",
            (false, false) => table.render(),
        }
    }
}

fn create(cluster: &mut Cluster, rules: &[Rule]) -> Result<(), Failure> {
    let creations = rules.iter().map(|rule| {
        AclCreation::default()
            .with_resource_type(rule.resource.kind as i8)
            .with_resource_name(text(&rule.resource.name))
            .with_resource_pattern_type(rule.resource.pattern as i8)
            .with_principal(text(&rule.principal))
            .with_host(text(&rule.host))
            .with_operation(rule.operation as i8)
            .with_permission_type(rule.permission as i8)
    });
    let response = cluster.any()?.call(&CreateAclsRequest::default().with_creations(creations.collect()))?;
    let mut results = response.results.iter();
    results.try_for_each(|it| Failure::check("cannot create an ACL", it.error_code, it.error_message.as_deref()))
}

fn delete(cluster: &mut Cluster, rules: &[Rule]) -> Result<(), Failure> {
    let filters = rules.iter().map(|rule| {
        DeleteAclsFilter::default()
            .with_resource_type_filter(rule.resource.kind as i8)
            .with_resource_name_filter(Some(text(&rule.resource.name)))
            .with_pattern_type_filter(rule.resource.pattern as i8)
            .with_principal_filter(Some(text(&rule.principal)))
            .with_host_filter(Some(text(&rule.host)))
            .with_operation(rule.operation as i8)
            .with_permission_type(rule.permission as i8)
    });
    let response = cluster.any()?.call(&DeleteAclsRequest::default().with_filters(filters.collect()))?;
    let check = |code, message| Failure::check("cannot delete an ACL", code, message);
    response.filter_results.iter().try_for_each(|result| {
        check(result.error_code, result.error_message.as_deref())?;
        result.matching_acls.iter().try_for_each(|acl| check(acl.error_code, acl.error_message.as_deref()))
    })
}
