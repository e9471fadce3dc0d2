//! The options that name resources and operations, for `thalweg acl` and `thalweg role`.

use clap::Args;
use clap::builder::{NonEmptyStringValueParser as NonEmpty, PossibleValuesParser, TypedValueParser};
use thalweg_admin::access::rules::{CLUSTER_NAME, host};

use super::rules::{Operation, Permission, Resource, ResourceType, Rule, Rules};
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "Resources (`*` is all, and `NAME*` a prefix; each may be repeated)")]
pub(super) struct Resources {
    /// A topic
    #[arg(long, value_name = "NAME", value_parser = NonEmpty::new())]
    topic: Vec<String>,
    /// A group
    #[arg(long, value_name = "NAME", value_parser = NonEmpty::new())]
    group: Vec<String>,
    /// A transactional id
    #[arg(long, value_name = "ID", value_parser = NonEmpty::new())]
    transactional_id: Vec<String>,
    /// The cluster: its nodes, settings, users and ACLs
    #[arg(long)]
    cluster: bool,
    /// A delegation token
    #[arg(long, value_name = "ID", value_parser = NonEmpty::new())]
    token: Vec<String>,
    /// The delegation tokens of this user
    #[arg(long, value_name = "USER", value_parser = token_owner)]
    token_owner: Vec<String>,
}

pub(crate) fn token_owner(text: &str) -> Result<String, &'static str> {
    if text == "*" { Ok(text.to_owned()) } else { super::principal(text) }
}

impl Resources {
    pub(super) fn list(&self) -> Vec<Resource> {
        let named = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::Token, &self.token),
            (ResourceType::TokenOwner, &self.token_owner),
        ];
        let named = named.into_iter().flat_map(|(kind, names)| names.iter().map(move |it| Resource::parse(kind, it)));
        named.chain(self.cluster.then(|| Resource::parse(ResourceType::Cluster, CLUSTER_NAME))).collect()
    }
}

#[derive(Debug, Args)]
pub(super) struct Rights {
    /// Write to the topics and with the transactional ids
    #[arg(long)]
    produce: bool,
    /// Read the topics and join the groups
    #[arg(long)]
    consume: bool,
    /// Operations, separated by commas. Each applies to the resources that have it
    #[arg(long, value_parser = operation(), value_delimiter = ',', ignore_case = true)]
    operation: Vec<Operation>,
    /// Only from this IP address; may be repeated
    #[arg(long, value_name = "ADDRESS", value_parser = host)]
    host: Vec<String>,
    /// Show the change without applying it
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    resources: Resources,
}

fn operation() -> impl TypedValueParser<Value = Operation> {
    let names = PossibleValuesParser::new(Operation::VARIANTS.iter().map(|operation| operation.name()));
    names.try_map(|name| Operation::named(&name).ok_or("unknown operation"))
}

impl Rights {
    /// Read and write imply describe, so producers and consumers need no rule for it.
    fn operations(&self) -> Vec<Operation> {
        let shortcuts = [self.produce.then_some(Operation::Write), self.consume.then_some(Operation::Read)];
        self.operation.iter().copied().chain(shortcuts.into_iter().flatten()).collect()
    }

    pub(super) fn rules(&self, principal: &str, permission: Permission) -> Result<Rules, Failure> {
        let (resources, operations) = (self.resources.list(), self.operations());
        if resources.is_empty() || operations.is_empty() {
            return Err(Failure::usage("a rule needs a resource and an operation")
                .hint("for example: --topic orders --produce, or --topic orders --group billing --consume"));
        }
        AclGrant { principal, permission, operations: &operations, resources: &resources, hosts: &self.host }
            .checked_rules()
    }

    pub(super) fn names_resources(&self) -> bool {
        !self.resources.list().is_empty()
    }

    /// A filter of existing rules. An omitted option matches any rule.
    pub(super) fn selection(&self) -> impl Fn(&Rule) -> bool {
        fn admits<T: PartialEq>(wanted: &[T], value: &T) -> bool {
            wanted.is_empty() || wanted.contains(value)
        }
        let resources: Vec<_> = self.resources.list().iter().map(Resource::text).collect();
        let operations = self.operations();
        move |rule| {
            admits(&resources, &rule.resource.text())
                && admits(&operations, &rule.operation)
                && admits(&self.host, &rule.host)
        }
    }
}

/// Operations on resources, for one principal.
pub(crate) struct AclGrant<'a> {
    pub(crate) principal: &'a str,
    pub(crate) permission: Permission,
    pub(crate) operations: &'a [Operation],
    pub(crate) resources: &'a [Resource],
    /// Empty for any host.
    pub(crate) hosts: &'a [String],
}

/// Whether brokers ever check the operation on the resource.
pub(crate) fn fits(resource: &Resource, operation: &Operation) -> bool {
    *operation == Operation::All || resource.kind.operations().contains(operation)
}

impl AclGrant<'_> {
    /// Fails if an operation fits no resource or a resource gets no operation, or if a name misleads. Each is a mistake.
    pub(crate) fn checked_rules(&self) -> Result<Rules, Failure> {
        let Self { operations, resources, .. } = self;
        if let Some(idle) = resources.iter().find(|it| !operations.iter().any(|operation| fits(it, operation))) {
            let known: Vec<_> = idle.kind.operations().iter().map(|it| it.name()).collect();
            return Err(Failure::usage(format!("none of the operations applies to {}", idle.text()))
                .hint(format!("its operations are all, {}", known.join(", "))));
        }
        if let Some(idle) = operations.iter().find(|operation| !resources.iter().any(|it| fits(it, operation))) {
            return Err(Failure::usage(format!("`{}` applies to none of the resources", idle.name()))
                .hint("add its resource, such as a topic or the cluster"));
        }

        let mut rules = self.all_rules();
        rules.retain(|rule| fits(&rule.resource, &rule.operation));
        rules.iter().try_for_each(Rule::check_names).map_err(|why| Failure::usage(why.to_string()))?;
        Ok(rules)
    }

    /// Each operation on each resource.
    pub(crate) fn all_rules(&self) -> Rules {
        let any_host = ["*".to_owned()];
        let mut rules = Rules::new();
        for host in if self.hosts.is_empty() { &any_host } else { self.hosts } {
            for resource in self.resources {
                rules.extend(self.operations.iter().map(|&operation| Rule {
                    principal: self.principal.to_owned(),
                    resource: resource.clone(),
                    permission: self.permission,
                    operation,
                    host: host.clone(),
                }));
            }
        }
        rules
    }
}
