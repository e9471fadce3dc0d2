//! The identity of a connection.

use std::fmt;
use std::sync::Arc;

/// Kafka's `KafkaPrincipal`: `User:alice`. Equality includes the groups, so a cache never serves outdated rights.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Principal {
    /// `User` for every authenticated client. ACLs may name other types.
    pub kind: String,
    pub name: String,
    /// For a user with groups.
    membership: Option<Arc<Membership>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Membership {
    /// The groups in order, and then the user alone.
    identities: Vec<Principal>,
    /// The groups' other spellings, in order.
    aliases: Vec<Principal>,
}

impl Principal {
    pub const USER: &'static str = "User";
    pub const GROUP: &'static str = "Group";
    const SERVICE: &'static str = "Service";

    pub fn new(kind: &str, name: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), name: name.into(), membership: None }
    }

    pub fn user(name: impl Into<String>) -> Self {
        Self::new(Self::USER, name)
    }

    /// The same user as a member of these groups of the identity provider.
    #[must_use]
    pub fn with_groups(self, names: &[String]) -> Self {
        let mut identities: Vec<_> = names.iter().map(|name| Self::new(Self::GROUP, name)).collect();
        identities.sort();
        identities.dedup();

        let mut aliases: Vec<_> = names.iter().flat_map(|name| other_spellings(name)).collect();
        aliases.sort();
        aliases.dedup();

        identities.push(self.without_groups().clone());
        Self { membership: (!names.is_empty()).then(|| Arc::new(Membership { identities, aliases })), ..self }
    }

    /// All principals whose rules apply. None of them has groups.
    pub fn identities(&self) -> &[Self] {
        self.membership.as_ref().map_or(std::slice::from_ref(self), |membership| &membership.identities)
    }

    /// Other spellings of the user's groups, in order. Their denials apply, and their grants do not.
    pub fn aliases(&self) -> &[Self] {
        self.membership.as_ref().map_or(&[], |membership| &membership.aliases)
    }

    /// `Group:*/interns` for `Group:/staff/interns`. A token with `interns` names no parent, so it has this alias in
    /// place of all such paths. `None` unless this is a group with a parent.
    pub fn under_any_parent(&self) -> Option<Self> {
        let (_, last_part) = self.name.strip_prefix('/')?.rsplit_once('/')?;
        (self.kind == Self::GROUP).then(|| any_path_to(last_part))
    }

    pub fn without_groups(&self) -> &Self {
        self.identities().last().unwrap_or(self)
    }

    pub fn groups(&self) -> &[Self] {
        self.identities().split_last().map_or(&[], |(_, groups)| groups)
    }

    pub fn group_names(&self) -> Vec<String> {
        self.groups().iter().map(|group| group.name.clone()).collect()
    }

    /// Whether `other` is this user or one of its groups.
    pub fn answers_to(&self, other: &Self) -> bool {
        self.without_groups() == other || self.groups().binary_search(other).is_ok()
    }

    /// The principal of an unauthenticated connection.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// `User:*`, the wildcard principal of ACLs.
    pub fn everybody() -> Self {
        Self::user("*")
    }

    /// A service that acts for itself. It counts only on a service's connection, which no client can open.
    pub fn service(name: &str) -> Self {
        Self::new(Self::SERVICE, name)
    }

    pub fn is_service(&self) -> bool {
        self.kind == Self::SERVICE
    }

    pub fn is_everybody(&self) -> bool {
        self.kind == Self::USER && self.name == "*"
    }

    /// Reads `kind:name`; the name may have further colons. `None` if there is no colon or nothing before it.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once(':')?;
        (!kind.is_empty()).then(|| Self::new(kind, name))
    }
}

/// Keycloak sends a group as `/staff/interns` or as `interns`, depending on one switch. A denial must survive both.
fn other_spellings(group: &str) -> Vec<Principal> {
    let Some(path) = group.strip_prefix('/') else {
        return vec![Principal::new(Principal::GROUP, format!("/{group}")), any_path_to(group)];
    };
    let last_part = path.rsplit_once('/').map(|(_, last)| last);
    last_part.into_iter().chain([path]).map(|name| Principal::new(Principal::GROUP, name)).collect()
}

fn any_path_to(group: &str) -> Principal {
    Principal::new(Principal::GROUP, format!("*/{group}"))
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_read_as_it_is_written() {
        let distinguished = Principal::user("CN=a,O=b:c");
        assert_eq!(distinguished.to_string(), "User:CN=a,O=b:c");
        assert_eq!(Principal::parse("User:CN=a,O=b:c"), Some(distinguished));
        assert_eq!([Principal::parse("alice"), Principal::parse(":alice")], [None, None]);
    }
}
