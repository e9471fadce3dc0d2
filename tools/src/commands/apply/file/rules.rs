//! The sections `rules` and `roles`. An entry has the options of `thalweg acl grant`.
//!
//! An entry with `pattern` is taken as written. That form holds any ACL that Kafka's tools can create.

use thalweg_admin::access::roles::{self, Role, Roles};
use thalweg_admin::access::rules::{
    CLUSTER_NAME, Operation, Pattern, Permission, Resource, ResourceType, Rule, Rules, host,
};
use thalweg_admin::access::{check_principal, principal};

use super::node::{Fields, Member, Node};
use super::{Map, Result, Tree, by_name};
use crate::commands::access::rights::{AclGrant, fits, token_owner};

const RESOURCE_KEYS: [(&str, ResourceType); 5] = [
    ("topics", ResourceType::Topic),
    ("groups", ResourceType::Group),
    ("transactional_ids", ResourceType::TransactionalId),
    ("tokens", ResourceType::Token),
    ("token_owners", ResourceType::TokenOwner),
];

pub(super) fn read(node: &Node) -> Result<Rules> {
    let mut rules = Rules::new();
    for entry in node.list()? {
        let fields = fields_of(entry, &["principal"])?;
        let named = fields.required("principal")?;
        let name = named.name()?;
        let is_exact = fields.get("pattern").is_some() && name.contains(':');
        let owner = if is_exact { name } else { named.parse(user_or_group)? };
        rules.extend(read_entry(&fields, &owner)?);
    }
    Ok(rules)
}

pub(super) fn read_roles(node: &Node) -> Result<Roles> {
    by_name(node, read_role).map(Roles)
}

fn read_role(Member { key: name, node, .. }: &Member) -> Result<Role> {
    let fields = node.fields(&["members", "rules", "pattern"])?;
    let rules = fields.each("rules", |entry| read_entry(&fields_of(entry, &[])?, &roles::principal(name)))?;

    let mut role = Role::default();
    role.rules.extend(rules.into_iter().flatten());
    let is_literal = fields.is_literal()?;
    let read_member =
        |node: &Node| if is_literal && node.text()?.contains(':') { node.name() } else { node.parse(member) };
    role.members.extend(fields.each("members", read_member)?);
    Ok(role)
}

/// A member gets copies of the role's rules, so its name is checked like a rule's.
fn member(text: &str) -> Result<String, String> {
    let name = user_or_group(text)?;
    check_principal(&name).map_err(|why| why.to_string())?;
    Ok(name)
}

/// As a user's name, a misspelt type would give a rule that matches no client.
fn user_or_group(text: &str) -> Result<String, &'static str> {
    match text.split_once(':') {
        Some(("user" | "USER" | "group" | "GROUP" | "role" | "Role", _)) => {
            Err("expected NAME, User:NAME or Group:NAME")
        }
        _ if text.splitn(2, ':').any(|part| part != part.trim()) => Err("a name has no spaces around it"),
        _ => principal(text),
    }
}

fn fields_of<'a>(entry: &'a Node, further: &[&str]) -> Result<Fields<'a>> {
    let resources = RESOURCE_KEYS.map(|(key, _)| key);
    entry.fields(&[further, &["allow", "deny"], &resources, &["cluster", "hosts", "pattern"]].concat())
}

fn read_entry(fields: &Fields<'_>, principal: &str) -> Result<Rules> {
    let permission = match (fields.get("allow"), fields.get("deny")) {
        (Some(_), None) => Permission::Allow,
        (None, Some(_)) => Permission::Deny,
        _ => return Err(fields.location.fail("a rule has either `allow` or `deny`")),
    };
    let operations = fields.each(permission.name(), |node| node.one_of(Operation::VARIANTS, Operation::name))?;
    let pattern = fields.optional("pattern", |node| node.one_of(Pattern::VARIANTS, Pattern::name))?;
    let resources = read_resources(fields, pattern)?;
    if resources.is_empty() || operations.is_empty() {
        return Err(fields
            .location
            .fail("a rule needs an operation and a resource, such as allow: [read] and topics: [orders]"));
    }

    let hosts = fields.each("hosts", |node| if pattern.is_some() { node.name() } else { node.parse(host) })?;
    if let Some(list) = fields.get("hosts")
        && hosts.is_empty()
    {
        return Err(list.location.fail("the list of hosts is empty: leave it out for any host"));
    }

    let grant = AclGrant { principal, permission, operations: &operations, resources: &resources, hosts: &hosts };
    if pattern.is_some() { Ok(grant.all_rules()) } else { grant.checked_rules().map_err(fields.location.blame()) }
}

fn read_resources(fields: &Fields<'_>, pattern: Option<Pattern>) -> Result<Vec<Resource>> {
    let mut resources = Vec::new();
    for (key, kind) in RESOURCE_KEYS {
        resources.extend(fields.each(key, |node| match pattern {
            Some(pattern) => Ok(Resource { kind, name: node.name()?, pattern }),
            None => node.parse(|text| resource(kind, text)),
        })?);
    }
    if fields.optional("cluster", |node| node.parse(str::parse))? == Some(true) {
        let pattern = pattern.unwrap_or(Pattern::Literal);
        resources.push(Resource { kind: ResourceType::Cluster, name: CLUSTER_NAME.to_owned(), pattern });
    }
    Ok(resources)
}

fn resource(kind: ResourceType, text: &str) -> Result<Resource, &'static str> {
    match kind {
        ResourceType::TokenOwner => Ok(Resource::parse(kind, &token_owner(text)?)),
        _ => Ok(Resource::parse(kind, text)),
    }
}

/// One entry for the operations on each resource.
pub(crate) fn write<'a>(rules: impl Iterator<Item = &'a Rule>) -> Tree {
    let rules: Vec<_> = rules.collect();
    let entries = rules.chunk_by(|one, next| Rule { operation: next.operation, ..(*one).clone() } == **next);
    Tree::List(entries.filter_map(write_entry).collect())
}

pub(crate) fn write_roles(roles: &Roles) -> Tree {
    let mut all = Map::default();
    for (name, role) in &roles.0 {
        let mut fields = Map::default();
        if role.members.iter().all(|name| member(name).as_ref() == Ok(name)) {
            fields.put("members", role.members.iter().map(|name| short_principal(name)).collect::<Vec<_>>());
        } else {
            fields.put_literal();
            fields.put("members", role.members.iter().map(String::as_str).collect::<Vec<_>>());
        }
        fields.nest("rules", write(role.rules.iter()));
        all.nest(name, Tree::Map(fields));
    }
    Tree::Map(all)
}

/// The rules differ only in their operations.
fn write_entry(rules: &[&Rule]) -> Option<Map> {
    let rule = rules.first()?;
    let is_exact = !rules.iter().all(|rule| has_short_form(rule));

    let mut entry = Map::default();
    if !roles::is_record(rule) {
        entry.put("principal", short_principal(&rule.principal));
    }
    entry.put(rule.permission.name(), rules.iter().map(|rule| rule.operation.name()).collect::<Vec<_>>());
    match RESOURCE_KEYS.iter().find(|(_, kind)| *kind == rule.resource.kind) {
        Some((key, _)) if is_exact => entry.put(key, [rule.resource.name.as_str()]),
        Some((key, _)) => entry.put(key, [rule.resource.short_name()]),
        None => entry.put("cluster", true),
    }
    if rule.host != "*" {
        entry.put("hosts", [rule.host.as_str()]);
    }
    if is_exact {
        entry.put("pattern", rule.resource.pattern.name());
    }
    Some(entry)
}

/// Whether an entry without `pattern` reads back as this rule.
fn has_short_form(rule: &Rule) -> bool {
    let Resource { kind, pattern, .. } = rule.resource;
    fits(&rule.resource, &rule.operation)
        && (roles::is_record(rule) || user_or_group(&rule.principal).as_ref() == Ok(&rule.principal))
        && rule.check_names().is_ok()
        && host(&rule.host).as_ref() == Ok(&rule.host)
        && resource(kind, &rule.resource.short_name()).as_ref() == Ok(&rule.resource)
        && (kind != ResourceType::Cluster || pattern == Pattern::Literal)
}

fn short_principal(principal: &str) -> &str {
    principal
        .strip_prefix("User:")
        .filter(|name| !name.is_empty() && !name.contains(':') && *name == name.trim())
        .unwrap_or(principal)
}
