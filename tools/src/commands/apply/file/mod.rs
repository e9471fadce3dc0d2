//! The file's format. `docs/cli/apply.schema.json` describes it for editors.

mod document;
pub(super) mod groups;
mod json;
pub(super) mod keep;
mod node;
pub(super) mod quotas;
pub(super) mod rules;
pub(super) mod schemas;
pub(super) mod settings;
pub(super) mod spaces;
#[cfg(test)]
mod tests;
pub(super) mod topics;
mod tree;
pub(super) mod users;
mod yaml;

use std::collections::BTreeMap;
use std::path::Path;

use thalweg_admin::access::roles::Roles;
use thalweg_admin::access::rules::Rules;
use thalweg_messages::space::Space;

pub(super) use self::node::FileLine;
use self::node::{Member, Node};
pub(super) use self::tree::{Map, Tree};
use super::Result;

/// A section that is `None` is not managed by this file.
pub(super) struct File {
    /// The id of the only cluster that the file is for.
    pub(super) cluster: Option<Placed<String>>,
    /// The name of the only space in which the file changes and prunes.
    pub(super) space: Option<Placed<String>>,
    pub(super) spaces: Option<BTreeMap<String, Placed<Space>>>,
    pub(super) topics: Option<BTreeMap<String, topics::Topic>>,
    pub(super) groups: Option<BTreeMap<String, groups::Group>>,
    pub(super) users: Option<BTreeMap<String, users::User>>,
    pub(super) rules: Option<Placed<Rules>>,
    pub(super) roles: Option<Placed<Roles>>,
    pub(super) quotas: Option<quotas::Quotas>,
    pub(super) schemas: Option<BTreeMap<String, schemas::Subject>>,
    pub(super) keep: keep::Keep,
}

pub(crate) struct Placed<T> {
    pub(super) value: T,
    pub(super) location: FileLine,
}

impl File {
    pub(super) fn read(path: &Path) -> Result<Self> {
        Self::parse(path, &document::read(path)?)
    }

    fn parse(path: &Path, text: &str) -> Result<Self> {
        let folder = path.parent().unwrap_or(Path::new(""));
        let document = document::parse(path, text)?;
        let sections = document.fields(&[
            "topics", "groups", "users", "rules", "roles", "quotas", "schemas", "keep", "cluster", "space", "spaces",
            "$schema",
        ])?;
        Ok(Self {
            cluster: sections.optional("cluster", |node| placed(node, Node::name))?,
            space: spaces::read_scope(&sections)?,
            spaces: sections.optional("spaces", |node| by_name(node, spaces::read))?,
            topics: sections.optional("topics", |node| by_name(node, topics::read))?,
            groups: sections.optional("groups", |node| by_name(node, groups::read))?,
            users: sections.optional("users", |node| by_name(node, |user| users::read(user, folder)))?,
            rules: sections.optional("rules", |node| placed(node, rules::read))?,
            roles: sections.optional("roles", |node| placed(node, rules::read_roles))?,
            quotas: sections.optional("quotas", quotas::read)?,
            schemas: sections.optional("schemas", |node| schemas::read(node, folder))?,
            keep: sections.optional("keep", keep::read)?.unwrap_or_default(),
        })
    }
}

fn placed<T>(node: &Node, read: impl Fn(&Node) -> Result<T>) -> Result<Placed<T>> {
    Ok(Placed { value: read(node)?, location: node.location.clone() })
}

fn by_name<T>(node: &Node, read: impl Fn(&Member) -> Result<T>) -> Result<BTreeMap<String, T>> {
    let mut all = BTreeMap::new();
    for member in node.members()? {
        all.insert(member.key.clone(), read(member)?);
    }
    Ok(all)
}
