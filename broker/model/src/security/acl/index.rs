//! The rules by what they are about, so that a decision looks at those alone that can speak of a resource. Changes with each
//! rule that comes or goes; what did not change is shared with the image before.

use std::net::IpAddr;
use std::sync::Arc;

use imbl::{HashMap, OrdMap};

use super::Acl;
use super::names::{Operation, ResourceType, pattern, permission};
use super::small_map::SmallMap;
use crate::security::Principal;

/// Part of the cluster's image.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct AclIndex {
    /// By the number of the resource's type.
    types: OrdMap<i8, OfType>,
}

/// Who wants to do something.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    pub principal: &'a Principal,
    pub address: IpAddr,
}

#[derive(Clone, Default, PartialEq, Debug)]
struct OfType {
    literal: HashMap<Arc<str>, OfPattern>,
    prefixed: HashMap<Arc<str>, OfPattern>,
    /// How many prefixes there are of each length: no others are looked for.
    prefix_lengths: OrdMap<usize, usize>,
    /// The patterns that have rules for a principal: nobody is looked for among the rules of all others.
    patterns_of: HashMap<Principal, SmallMap<Pattern, ()>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Pattern {
    is_prefixed: bool,
    name: Arc<str>,
}

impl Pattern {
    fn of(acl: &Acl) -> Self {
        Self { is_prefixed: acl.pattern_type == pattern::PREFIXED, name: acl.resource_name.as_str().into() }
    }
}

/// The rules of one pattern, by whom they are for.
#[derive(Clone, Default, PartialEq, Debug)]
struct OfPattern {
    everybody: Arc<Vec<Entry>>,
    single: SmallMap<Principal, Arc<Vec<Entry>>>,
}

/// What is left of a rule where its resource and its principal are known.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Entry {
    host: Host,
    operation: i8,
    permission: i8,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Host {
    Any,
    Address(IpAddr),
    /// No address: nobody comes from there.
    Nowhere,
}

impl AclIndex {
    pub fn insert(&mut self, acl: &Acl) {
        let (principal, pattern) = (principal(acl), Pattern::of(acl));
        let of_type = self.types.entry(acl.resource_type).or_default();
        let patterns = if pattern.is_prefixed {
            if !of_type.prefixed.contains_key(&pattern.name) {
                *of_type.prefix_lengths.entry(pattern.name.len()).or_default() += 1;
            }
            &mut of_type.prefixed
        } else {
            &mut of_type.literal
        };
        let of_pattern = patterns.entry(Arc::clone(&pattern.name)).or_default();
        Arc::make_mut(of_pattern.entries(&principal)).push(Entry::of(acl));
        of_type.patterns_of.entry(principal).or_default().entry(pattern);
    }

    /// Takes a rule out that was put in.
    pub fn remove(&mut self, acl: &Acl) {
        let Some(of_type) = self.types.get_mut(&acl.resource_type) else { return };
        let (principal, pattern) = (principal(acl), Pattern::of(acl));
        let patterns = if pattern.is_prefixed { &mut of_type.prefixed } else { &mut of_type.literal };
        let Some(of_pattern) = patterns.get_mut(&pattern.name) else { return };
        let has_more = of_pattern.remove(&principal, Entry::of(acl));
        if of_pattern.is_empty() {
            patterns.remove(&pattern.name);
            if pattern.is_prefixed {
                of_type.forget_length(pattern.name.len());
            }
        }
        if !has_more {
            of_type.forget_pattern(&principal, &pattern);
        }
    }

    /// What the rules say: one that denies counts more than all that allow. `None` where none is about the resource.
    pub fn judge(
        &self,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Option<bool> {
        let of_type = self.types.get(&(resource as i8))?;
        let (mut is_spoken_of, mut is_allowed) = (false, false);
        for pattern in of_type.literally(name).chain(of_type.prefixes(name)) {
            is_spoken_of = true;
            for entry in pattern.for_subject(subject) {
                if entry.denies(operation) {
                    return Some(false);
                }
                is_allowed |= entry.allows(operation);
            }
        }
        is_spoken_of.then_some(is_allowed)
    }

    /// Whether some resource of the type can be thought of that the rules allow this with (Kafka's `authorizeByResourceType`).
    pub fn allows_some(&self, subject: Subject<'_>, operation: Operation, resource: ResourceType) -> bool {
        let Some(of_type) = self.types.get(&(resource as i8)) else { return false };
        let is = |pattern: &OfPattern, verdict: fn(&Entry, Operation) -> bool| {
            pattern.for_subject(subject).any(|entry| verdict(entry, operation))
        };
        let denied_prefix = |name: &str| of_type.prefixes(name).any(|pattern| is(pattern, Entry::denies));
        if of_type.literal.get(pattern::WILDCARD).is_some_and(|all| is(all, Entry::denies)) {
            return false;
        }
        let everybody = Principal::everybody();
        let patterns = [&everybody, subject.principal].into_iter().filter_map(|who| of_type.patterns_of.get(who));
        patterns.flat_map(SmallMap::keys).any(|Pattern { is_prefixed, name }| {
            let found = if *is_prefixed { of_type.prefixed.get(name) } else { of_type.literal.get(name) };
            let is_all = !is_prefixed && &**name == pattern::WILDCARD;
            found.is_some_and(|found| {
                is(found, Entry::allows) && (is_all || !is(found, Entry::denies) && !denied_prefix(name))
            })
        })
    }
}

impl OfType {
    fn forget_length(&mut self, length: usize) {
        if let Some(count) = self.prefix_lengths.get_mut(&length) {
            *count -= 1;
            if *count == 0 {
                self.prefix_lengths.remove(&length);
            }
        }
    }

    fn forget_pattern(&mut self, principal: &Principal, pattern: &Pattern) {
        if let Some(patterns) = self.patterns_of.get_mut(principal) {
            patterns.remove(pattern);
            if patterns.is_empty() {
                self.patterns_of.remove(principal);
            }
        }
    }

    /// The patterns that are this very name, or every name.
    fn literally(&self, name: &str) -> impl Iterator<Item = &OfPattern> {
        let all = (name != pattern::WILDCARD).then(|| self.literal.get(pattern::WILDCARD)).flatten();
        self.literal.get(name).into_iter().chain(all)
    }

    fn prefixes<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a OfPattern> {
        let lengths = self.prefix_lengths.range(..=name.len()).map(|(length, _)| *length);
        // Within a character no prefix ends.
        lengths.filter_map(|length| self.prefixed.get(name.get(..length)?))
    }
}

impl OfPattern {
    fn entries(&mut self, principal: &Principal) -> &mut Arc<Vec<Entry>> {
        if principal.is_everybody() {
            return &mut self.everybody;
        }
        self.single.entry(principal.clone())
    }

    /// Whether others are left for the principal.
    fn remove(&mut self, principal: &Principal, entry: Entry) -> bool {
        let entries = Arc::make_mut(self.entries(principal));
        if let Some(at) = entries.iter().position(|other| *other == entry) {
            entries.swap_remove(at);
        }
        let has_more = !entries.is_empty();
        if !has_more {
            self.single.remove(principal);
        }
        has_more
    }

    fn is_empty(&self) -> bool {
        self.everybody.is_empty() && self.single.is_empty()
    }

    fn for_subject(&self, subject: Subject<'_>) -> impl Iterator<Item = &Entry> {
        let single = self.single.get(subject.principal).into_iter().flat_map(|entries| entries.iter());
        let all = self.everybody.iter().chain(single);
        all.filter(move |entry| match entry.host {
            Host::Any => true,
            Host::Address(address) => address == subject.address,
            Host::Nowhere => false,
        })
    }
}

impl Entry {
    fn of(acl: &Acl) -> Self {
        let host = match acl.host.as_str() {
            pattern::WILDCARD => Host::Any,
            host => host.parse::<IpAddr>().map_or(Host::Nowhere, |address| Host::Address(address.to_canonical())),
        };
        Self { host, operation: acl.operation, permission: acl.permission }
    }

    /// A rule that denies one thing denies nothing that it implies.
    const fn denies(&self, operation: Operation) -> bool {
        self.permission == permission::DENY && operation.is_named_by(self.operation)
    }

    const fn allows(&self, operation: Operation) -> bool {
        self.permission == permission::ALLOW && operation.is_implied_by(self.operation)
    }
}

/// Without a kind, it is nobody's.
fn principal(acl: &Acl) -> Principal {
    let nobody = || Principal { kind: String::new(), name: acl.principal.clone() };
    Principal::parse(&acl.principal).unwrap_or_else(nobody)
}
