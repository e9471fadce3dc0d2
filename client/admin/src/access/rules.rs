//! ACLs, and the requests that list, create and delete them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Serialize, Serializer};
use thalweg_client::{Brokers, To, check_with_message, text};
use thalweg_messages::pattern::{Alphabet, InvalidPattern, NamePattern};
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::{Error, Result};

/// The name of the cluster in a rule.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The filter value that matches any number.
const ANY: i8 = 1;
/// Brokers refuse requests with many more.
const RULES_PER_REQUEST_MAX: usize = 1000;
/// The most principals whose rules are read one by one.
const PRINCIPALS_ASKED_MAX: usize = 4;

/// An enumeration with the numbers of Kafka's protocol, and the names of the command line.
macro_rules! numbered {
    ($name:ident { $($variant:ident = $number:literal $text:literal),* }) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($variant = $number),* }

        impl $name {
            pub const VARIANTS: &[Self] = &[$(Self::$variant),*];

            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text),* }
            }

            pub fn named(name: &str) -> Option<Self> {
                Self::VARIANTS.iter().copied().find(|variant| variant.name().eq_ignore_ascii_case(name))
            }

            fn numbered(number: i8) -> Option<Self> {
                Self::VARIANTS.iter().copied().find(|variant| *variant as i8 == number)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.name())
            }
        }
    };
}

numbered!(Operation {
    All = 2 "all", Read = 3 "read", Write = 4 "write", Create = 5 "create", Delete = 6 "delete", Alter = 7 "alter",
    Describe = 8 "describe", ClusterAction = 9 "cluster-action", DescribeConfigs = 10 "describe-configs",
    AlterConfigs = 11 "alter-configs", IdempotentWrite = 12 "idempotent-write", CreateTokens = 13 "create-tokens",
    DescribeTokens = 14 "describe-tokens", TwoPhaseCommit = 15 "two-phase-commit"
});
numbered!(ResourceType {
    Topic = 2 "topic", Group = 3 "group", Cluster = 4 "cluster", TransactionalId = 5 "transactional-id",
    Token = 6 "token", TokenOwner = 7 "token-owner"
});
numbered!(Pattern { Literal = 3 "literal", Prefixed = 4 "prefixed" });
numbered!(Permission { Deny = 2 "deny", Allow = 3 "allow" });

impl ResourceType {
    /// The operations that a broker checks on this type, besides `all`.
    pub const fn operations(self) -> &'static [Operation] {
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
pub struct Resource {
    #[serde(rename = "type")]
    pub kind: ResourceType,
    pub name: String,
    pub pattern: Pattern,
}

impl Resource {
    /// A `*` after other characters makes them a prefix.
    pub fn parse(kind: ResourceType, text: &str) -> Self {
        match text.strip_suffix('*').filter(|prefix| !prefix.is_empty()) {
            Some(prefix) => Self { kind, name: prefix.to_owned(), pattern: Pattern::Prefixed },
            None => Self { kind, name: text.to_owned(), pattern: Pattern::Literal },
        }
    }

    /// The inverse of [`Self::parse`].
    pub fn short_name(&self) -> String {
        format!("{}{}", self.name, if self.pattern == Pattern::Prefixed { "*" } else { "" })
    }

    pub fn text(&self) -> String {
        match self.kind {
            ResourceType::Cluster => "cluster".to_owned(),
            kind => format!("{} {}", kind.name(), self.short_name()),
        }
    }

    /// Whether a rule for this resource also applies to `other`.
    pub fn covers(&self, other: &Self) -> bool {
        let is_prefix = self.pattern == Pattern::Prefixed && other.name.starts_with(&self.name);
        self.kind == other.kind && (is_prefix || self.name == "*" || self == other)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Rule {
    pub principal: String,
    pub resource: Resource,
    pub permission: Permission,
    pub operation: Operation,
    pub host: String,
}

pub type Rules = BTreeSet<Rule>;

/// Brokers would store the rule, but it would not apply to the names that it seems to select.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum MisleadingRule {
    #[error("{resource}: {why}")]
    Resource { resource: String, why: InvalidPattern },
    #[error("`{0}` is no pattern: a rule names one user, one group, or `*` for every user")]
    Principal(String),
}

impl Rule {
    /// For a rule that a person has written.
    pub fn check_names(&self) -> Result<(), MisleadingRule> {
        super::check_principal(&self.principal)?;

        let alphabet = match self.resource.kind {
            ResourceType::Topic => Alphabet::TopicsAndSubjects,
            // A certificate's subject can have a star anywhere.
            ResourceType::TokenOwner => return Ok(()),
            _ => Alphabet::Any,
        };
        match NamePattern::parse_prefix(&self.resource.short_name(), alphabet) {
            Ok(_) => Ok(()),
            Err(why) => Err(MisleadingRule::Resource { resource: self.resource.text(), why }),
        }
    }

    pub fn of(&self, principal: &str) -> Self {
        Self { principal: principal.to_owned(), ..self.clone() }
    }

    pub fn cells(&self) -> [String; 5] {
        let (permission, operation) = (self.permission.name().to_owned(), self.operation.name().to_owned());
        [self.principal.clone(), permission, operation, self.resource.text(), self.host.clone()]
    }
}

/// A rule's host. Brokers compare the text with a client's address in Java's spelling, so a name would never match.
pub fn host(text: &str) -> Result<String, &'static str> {
    match text.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(IpAddr::V6(address)) => Ok(address.segments().map(|part| format!("{part:x}")).join(":")),
        Ok(address) => Ok(address.to_string()),
        Err(_) if text == "*" => Ok(text.to_owned()),
        Err(_) => Err("expected an IP address or `*`"),
    }
}

pub async fn list(brokers: &mut impl Brokers, to: To) -> Result<Rules> {
    describe(brokers, to, None).await
}

/// At least the rules of these principals. A request names one principal, so for many it reads all rules.
pub async fn covering(brokers: &mut impl Brokers, to: To, principals: &BTreeSet<&str>) -> Result<Rules> {
    if principals.len() > PRINCIPALS_ASKED_MAX {
        return list(brokers, to).await;
    }

    let mut rules = Rules::new();
    for principal in principals {
        rules.extend(describe(brokers, to, Some(principal)).await?);
    }
    Ok(rules)
}

/// Those of `wanted` that the cluster lacks.
pub async fn missing(brokers: &mut impl Brokers, to: To, wanted: &Rules) -> Result<Vec<Rule>> {
    let existing = covering(brokers, to, &principals_of(wanted)).await?;
    Ok(wanted.difference(&existing).cloned().collect())
}

fn principals_of<'a>(rules: impl IntoIterator<Item = &'a Rule>) -> BTreeSet<&'a str> {
    rules.into_iter().map(|rule| rule.principal.as_str()).collect()
}

async fn describe(brokers: &mut impl Brokers, to: To, principal: Option<&str>) -> Result<Rules> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(principal.map(text))
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = brokers.call(to, &request).await?;
    check_with_message("cannot list the ACLs", response.error_code, response.error_message.as_deref())?;
    let acls = response.resources.iter().flat_map(|resource| resource.acls.iter().map(move |acl| (resource, acl)));
    let rules = acls.map(|(resource, acl)| {
        Some(Rule {
            principal: acl.principal.to_string(),
            resource: Resource {
                kind: ResourceType::numbered(resource.resource_type)?,
                name: resource.resource_name.to_string(),
                pattern: Pattern::numbered(resource.pattern_type)?,
            },
            permission: Permission::numbered(acl.permission_type)?,
            operation: Operation::numbered(acl.operation)?,
            host: acl.host.to_string(),
        })
    });
    rules.collect::<Option<_>>().ok_or(Error::UnknownRule)
}

/// Rules to create and to delete, each in the order of the requests.
#[derive(Default, Serialize)]
pub struct Change {
    pub created: Vec<Rule>,
    pub deleted: Vec<Rule>,
}

impl Change {
    pub const fn is_empty(&self) -> bool {
        self.created.is_empty() && self.deleted.is_empty()
    }

    /// Returns when all running nodes enforce the change.
    pub async fn apply(&self, brokers: &mut impl Brokers) -> Result<()> {
        // The broker judges each rule by itself, and a grant must not come without the denials before it.
        let runs = self
            .created
            .chunk_by(|one, next| one.permission == Permission::Allow || next.permission != Permission::Allow);
        for rules in runs.flat_map(|run| run.chunks(RULES_PER_REQUEST_MAX)) {
            create(brokers, rules).await?;
        }
        for rules in self.deleted.chunks(RULES_PER_REQUEST_MAX) {
            delete(brokers, rules).await?;
        }

        let principals = principals_of(self.created.iter().chain(&self.deleted));
        super::await_all(brokers, async |brokers, node| {
            let has = covering(brokers, node, &principals).await?;
            Ok(self.created.iter().all(|it| has.contains(it)) && !self.deleted.iter().any(|it| has.contains(it)))
        })
        .await;
        Ok(())
    }
}

async fn create(brokers: &mut impl Brokers, rules: &[Rule]) -> Result<()> {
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
    let request = CreateAclsRequest::default().with_creations(creations.collect());
    for result in brokers.call(To::Any, &request).await?.results {
        check_with_message("cannot create an ACL", result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}

async fn delete(brokers: &mut impl Brokers, rules: &[Rule]) -> Result<()> {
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
    let request = DeleteAclsRequest::default().with_filters(filters.collect());
    for result in brokers.call(To::Any, &request).await?.filter_results {
        let context = "cannot delete an ACL";
        check_with_message(context, result.error_code, result.error_message.as_deref())?;
        for acl in result.matching_acls {
            check_with_message(context, acl.error_code, acl.error_message.as_deref())?;
        }
    }
    Ok(())
}
