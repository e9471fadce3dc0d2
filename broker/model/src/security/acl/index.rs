//! ACLs indexed by resource pattern, so that a decision checks only those that can match.
//!
//! The index is updated incrementally and shares its unchanged parts with the previous image.

use std::net::IpAddr;
use std::sync::Arc;

use either::Either;
use imbl::{HashMap, OrdMap, OrdSet};
use thalweg_messages::link::{SET_ASIDE_SUFFIX, set_aside};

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

/// The client to authorize.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    pub principal: &'a Principal,
    pub address: IpAddr,
}

#[derive(Clone, Default, PartialEq, Debug)]
struct OfType {
    literal: HashMap<Arc<str>, OfPattern>,
    prefixed: HashMap<Arc<str>, OfPattern>,
    /// The number of prefixes of each length. Lookups try only these lengths.
    prefix_lengths: OrdMap<usize, usize>,
    /// The patterns with ACLs for each principal, which avoids scanning those of other principals.
    patterns_of: HashMap<Principal, SmallMap<Pattern, ()>>,
    /// The names of the patterns that do not fit into the name of a set-aside topic.
    long_names: OrdSet<Arc<str>>,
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

/// The ACLs of one pattern, by principal.
#[derive(Clone, Default, PartialEq, Debug)]
struct OfPattern {
    everybody: Arc<Vec<Entry>>,
    single: SmallMap<Principal, Arc<Vec<Entry>>>,
}

/// An ACL without its resource and principal.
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
    /// Not an IP address, so it matches no client.
    Nowhere,
}

impl AclIndex {
    pub fn insert(&mut self, acl: &Acl) {
        for principal in principals(acl) {
            self.insert_for(principal, acl);
        }
    }

    /// Removes a previously inserted ACL.
    pub fn remove(&mut self, acl: &Acl) {
        for principal in principals(acl) {
            self.remove_for(&principal, acl);
        }
    }

    fn insert_for(&mut self, principal: Principal, acl: &Acl) {
        let pattern = Pattern::of(acl);
        let of_type = self.types.entry(acl.resource_type).or_default();
        if pattern.name.len() > set_aside::STEM_BYTES_MAX {
            of_type.long_names.insert(Arc::clone(&pattern.name));
        }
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

    fn remove_for(&mut self, principal: &Principal, acl: &Acl) {
        let Some(of_type) = self.types.get_mut(&acl.resource_type) else { return };
        let pattern = Pattern::of(acl);
        let patterns = if pattern.is_prefixed { &mut of_type.prefixed } else { &mut of_type.literal };
        let Some(of_pattern) = patterns.get_mut(&pattern.name) else { return };
        let has_more = of_pattern.remove(principal, Entry::of(acl));
        if of_pattern.is_empty() {
            patterns.remove(&pattern.name);
            if pattern.is_prefixed {
                of_type.forget_length(pattern.name.len());
            }
            if !of_type.literal.contains_key(&pattern.name) && !of_type.prefixed.contains_key(&pattern.name) {
                of_type.long_names.remove(&pattern.name);
            }
        }
        if !has_more {
            of_type.forget_pattern(principal, &pattern);
        }
    }

    /// Whether the ACLs allow the operation. DENY overrides ALLOW. `None` if no ACL matches the resource.
    pub fn judge(
        &self,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Option<bool> {
        let of_type = self.types.get(&(resource as i8))?;
        let verdict = if is_set_aside(resource, name) {
            of_type.judge_set_aside(subject, operation, name)
        } else {
            Verdict::of(of_type.matching(name), subject, operation)
        };

        verdict.is_allowed()
    }

    /// Like [`Self::judge`], for the names with this prefix: first for those without a narrower pattern, and then for
    /// each such pattern. Only the later items visit all patterns.
    pub fn judge_within<'a>(
        &'a self,
        subject: Subject<'a>,
        operation: Operation,
        resource: ResourceType,
        prefix: &'a str,
    ) -> impl Iterator<Item = Option<bool>> {
        let of_type = self.types.get(&(resource as i8));
        let wide = of_type.and_then(|of_type| {
            let patterns = of_type.literal.get(pattern::WILDCARD).into_iter().chain(of_type.prefixes(prefix));
            Verdict::of(patterns, subject, operation).is_allowed()
        });

        let names = of_type.into_iter().flat_map(|of_type| of_type.literal.keys().chain(of_type.prefixed.keys()));
        let narrow = names.filter(move |name| name.starts_with(prefix));
        [wide].into_iter().chain(narrow.map(move |name| self.judge(subject, operation, resource, name)))
    }

    /// One of the subject's groups that has a rule against the operation.
    pub fn denying_group<'a>(
        &self,
        subject: Subject<'a>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Option<&'a Principal> {
        let of_type = self.types.get(&(resource as i8))?;
        subject.principal.groups().iter().chain(subject.principal.aliases()).find(|group| {
            let originals = of_type.originals(name).filter(|_| resource == ResourceType::Topic);
            let patterns = [name].into_iter().chain(originals).flat_map(|name| of_type.matching(name));
            let mut entries =
                patterns.filter_map(|pattern| pattern.single.get(*group)).flat_map(|entries| entries.iter());
            entries.any(|entry| entry.applies_from(subject.address) && entry.denies(operation))
        })
    }

    pub fn has_rules_for(&self, principal: &Principal) -> bool {
        self.types.values().any(|of_type| of_type.patterns_of.contains_key(principal))
    }

    /// The numbers of the types that have ever had an ACL, in order.
    pub(super) fn resource_types(&self) -> impl Iterator<Item = i8> {
        self.types.keys().copied()
    }

    /// The beginnings of a name that are as long as some prefixed pattern.
    pub(super) fn possible_prefixes<'a>(&'a self, resource_type: i8, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.types.get(&resource_type).into_iter().flat_map(move |of_type| of_type.possible_prefixes(name))
    }

    /// The names of all patterns whose ACLs name this principal, and perhaps further ones.
    pub(super) fn names_with_rules_for<'a>(
        &'a self,
        resource_type: i8,
        principal: &str,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let patterns = self.types.get(&resource_type).and_then(|of_type| of_type.patterns_of.get(&key_of(principal)));
        patterns.into_iter().flat_map(SmallMap::keys).map(|pattern| &*pattern.name)
    }

    /// Whether the operation is allowed on at least one possible resource of this type (Kafka's
    /// `authorizeByResourceType`).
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
        let patterns =
            subject.principal.identities().iter().chain([&everybody]).filter_map(|who| of_type.patterns_of.get(who));
        patterns.flat_map(SmallMap::keys).any(|Pattern { is_prefixed, name }| {
            let found = if *is_prefixed { of_type.prefixed.get(name) } else { of_type.literal.get(name) };
            let is_all = !is_prefixed && &**name == pattern::WILDCARD;
            found.is_some_and(|found| {
                is(found, Entry::allows) && (is_all || !is(found, Entry::denies) && !denied_prefix(name))
            })
        })
    }
}

fn is_set_aside(resource: ResourceType, name: &str) -> bool {
    resource == ResourceType::Topic && name.contains(SET_ASIDE_SUFFIX)
}

/// The word of some ACLs on an operation. The strictest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Verdict {
    Denied,
    NotAllowed,
    /// No ACL matches the resource.
    Unmatched,
    Allowed,
}

impl Verdict {
    const fn is_allowed(self) -> Option<bool> {
        match self {
            Self::Denied | Self::NotAllowed => Some(false),
            Self::Unmatched => None,
            Self::Allowed => Some(true),
        }
    }

    fn of<'a>(patterns: impl Iterator<Item = &'a OfPattern>, subject: Subject<'_>, operation: Operation) -> Self {
        let mut verdict = Self::Unmatched;
        for pattern in patterns {
            if verdict == Self::Unmatched {
                verdict = Self::NotAllowed;
            }
            for entry in pattern.for_subject(subject) {
                if entry.denies(operation) {
                    return Self::Denied;
                }
                if entry.allows(operation) {
                    verdict = Self::Allowed;
                }
            }
        }
        verdict
    }
}

impl OfType {
    /// A set-aside topic also requires the right to its original. A grant that names the set-aside topic itself is
    /// enough, unless the original is denied.
    fn judge_set_aside(&self, subject: Subject<'_>, operation: Operation, name: &str) -> Verdict {
        let judge = |name: &str| Verdict::of(self.matching(name), subject, operation);
        let own = judge(name);
        let inherited = self.originals(name).map(judge).min().unwrap_or(own);

        let is_granted_by_name = Verdict::of(self.naming_set_aside(name), subject, operation) == Verdict::Allowed;
        if is_granted_by_name && inherited != Verdict::Denied { own } else { own.min(inherited) }
    }

    /// The names that the originals of a set-aside topic may have, as far as the ACLs tell them apart.
    fn originals<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        set_aside::originals(name).flat_map(move |original| {
            let stem = original.stem;
            let later = original.may_be_shortened().then(|| self.long_names.range(Arc::<str>::from(stem)..));
            let longer = later.into_iter().flatten().map(|name| &**name).take_while(move |name| name.starts_with(stem));
            [stem].into_iter().chain(longer)
        })
    }

    /// The patterns that match this name, and only set-aside topics.
    fn naming_set_aside<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a OfPattern> {
        let prefixes = self.possible_prefixes(name).filter(|prefix| prefix.contains(SET_ASIDE_SUFFIX));
        self.literal.get(name).into_iter().chain(prefixes.filter_map(|prefix| self.prefixed.get(prefix)))
    }

    fn matching<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a OfPattern> {
        self.literally(name).chain(self.prefixes(name))
    }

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

    /// The literal patterns for this name and for the wildcard.
    fn literally(&self, name: &str) -> impl Iterator<Item = &OfPattern> {
        let all = (name != pattern::WILDCARD).then(|| self.literal.get(pattern::WILDCARD)).flatten();
        self.literal.get(name).into_iter().chain(all)
    }

    fn prefixes<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a OfPattern> {
        self.possible_prefixes(name).filter_map(|prefix| self.prefixed.get(prefix))
    }

    fn possible_prefixes<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        // A length that splits a UTF-8 character matches no prefix.
        self.prefix_lengths.range(..=name.len()).filter_map(|(length, _)| name.get(..*length))
    }
}

impl OfPattern {
    fn entries(&mut self, principal: &Principal) -> &mut Arc<Vec<Entry>> {
        if principal.is_everybody() {
            return &mut self.everybody;
        }
        self.single.entry(principal.clone())
    }

    /// Returns whether the principal has entries left.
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

    fn for_subject<'a>(&'a self, subject: Subject<'a>) -> impl Iterator<Item = &'a Entry> {
        let own = self.candidates(subject.principal).filter_map(|principal| self.single.get(principal));
        let all = self.everybody.iter().chain(own.flat_map(|entries| entries.iter()));
        all.chain(self.denials_of_aliases(subject.principal)).filter(move |entry| entry.applies_from(subject.address))
    }

    /// The shorter list is walked, as in [`Self::candidates`].
    fn denials_of_aliases<'a>(&'a self, user: &'a Principal) -> impl Iterator<Item = &'a Entry> {
        let aliases = user.aliases();
        let candidates = if aliases.len() <= self.single.len() {
            Either::Left(aliases.iter())
        } else {
            Either::Right(self.single.keys().filter(|principal| aliases.binary_search(principal).is_ok()))
        };
        let entries = candidates.filter_map(|alias| self.single.get(alias)).flat_map(|entries| entries.iter());
        entries.filter(|entry| entry.permission == permission::DENY)
    }

    /// A user may have hundreds of groups, and a pattern thousands of principals. The shorter list is walked.
    fn candidates<'a>(&'a self, user: &'a Principal) -> impl Iterator<Item = &'a Principal> {
        let identities = user.identities();
        if identities.len() <= self.single.len() {
            Either::Left(identities.iter())
        } else {
            Either::Right(self.single.keys().filter(|principal| user.answers_to(principal)))
        }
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

    fn applies_from(&self, client: IpAddr) -> bool {
        match self.host {
            Host::Any => true,
            Host::Address(address) => address == client,
            Host::Nowhere => false,
        }
    }

    /// DENY does not extend to implied operations.
    const fn denies(&self, operation: Operation) -> bool {
        self.permission == permission::DENY && operation.is_named_by(self.operation)
    }

    const fn allows(&self, operation: Operation) -> bool {
        self.permission == permission::ALLOW && operation.is_implied_by(self.operation)
    }
}

/// The keys of an ACL in the index. A denial of a nested group has a second one, so that its bare name finds it in one
/// lookup.
fn principals(acl: &Acl) -> impl Iterator<Item = Principal> {
    let named = key_of(&acl.principal);
    let alias = named.under_any_parent().filter(|_| acl.permission == permission::DENY);
    alias.into_iter().chain([named])
}

/// A principal without a type matches no client.
fn key_of(principal: &str) -> Principal {
    Principal::parse(principal).unwrap_or_else(|| Principal::new("", principal))
}
