//! The content of `_schemas` up to some offset. Its maps are persistent, so a clone is a cheap snapshot.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use uuid::Uuid;

use super::{Association, AssociationKey, Config, Encoded, Mode, Record, Reference, Subject, Version};
use crate::limits::SCHEMA_BYTES_MAX;

/// The highest id of this context is where the ids of every new context begin. Only a fork sets it.
const LATER_CONTEXTS: &str = ":.__after_fork:";

/// The memory of an entry in the maps, besides its text.
const ENTRY_BYTES: usize = 400;

/// A subject and a version's number.
pub(crate) type VersionKey = (Subject, i32);

type RecordKey = Arc<[u8]>;

/// Whether soft-deleted versions count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Deleted {
    Hidden,
    Included,
    Only,
}

impl Deleted {
    pub(crate) const fn admits(self, is_deleted: bool) -> bool {
        match self {
            Self::Hidden => !is_deleted,
            Self::Included => true,
            Self::Only => is_deleted,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wanted {
    /// The newest version that is not deleted.
    Latest,
    Number(i32),
}

impl fmt::Display for Wanted {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => formatter.write_str("-1"),
            Self::Number(number) => number.fmt(formatter),
        }
    }
}

#[derive(Clone, Default)]
pub(crate) struct State {
    /// No list is empty, and each is in the order of its numbers.
    subjects: OrdMap<Subject, Arc<Vec<Version>>>,
    /// The context and id of each version.
    uses: OrdSet<(Subject, i32, VersionKey)>,
    /// The GUID of each context and id.
    guids: OrdSet<(Uuid, Subject, i32)>,
    /// Each referenced version, with a version that refers to it.
    referrers: OrdSet<(VersionKey, VersionKey)>,
    /// By context. Hard deletes do not lower them.
    highest_ids: OrdMap<Subject, i32>,
    /// Without the default context.
    contexts: OrdSet<Subject>,
    configs: OrdMap<Subject, Arc<Config>>,
    modes: OrdMap<Subject, Mode>,
    associations: OrdMap<AssociationKey, Arc<Association>>,
    /// Our spelling of a key, with another that the topic holds. Redpanda, for one, adds members.
    spellings: OrdSet<(RecordKey, RecordKey)>,
    size_bytes: usize,
}

impl State {
    /// Applies a record of the topic. An error leaves the state unchanged.
    pub(crate) fn read(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        written_ms: i64,
        offset: i64,
    ) -> Result<(), String> {
        let Some(mut record) = Record::decode(key, value, written_ms).map_err(|error| error.to_string())? else {
            return Ok(());
        };
        if let Record::Version(subject, version) = &mut record {
            version.offset = offset;
            // The state holds the name of the context once for each reference.
            let names_bytes = subject.context_name().len() * version.definition.references.len();
            if names_bytes > SCHEMA_BYTES_MAX {
                return Err("its context's name is too long for its references".to_owned());
            }
        }
        if let Record::Version(subject, version) = &record
            && self
                .owner_of_id(subject, version.id)
                .is_some_and(|(_, old)| old.definition.text != version.definition.text)
        {
            return Err(format!("id {} belongs to another schema", version.id));
        }
        let own_key = record.key();
        if own_key != key {
            let (size, spelling) = (own_key.len() + key.len() + ENTRY_BYTES / 4, (own_key.into(), key.into()));
            match value {
                Some(_) => self.size_bytes += self.spellings.insert(spelling).map_or(size, |_| 0),
                None => self.size_bytes -= self.spellings.remove(&spelling).map_or(0, |_| size),
            }
        }
        self.apply(record);
        Ok(())
    }

    /// The records for a change. A tombstone is repeated for each spelling of its key: otherwise compaction would drop
    /// the tombstone and keep the value.
    pub(crate) fn encode(&self, record: &Record) -> Vec<Encoded> {
        let encoded = record.encode();
        let key: RecordKey = encoded.key.as_slice().into();
        let others = self.spellings.range((Arc::clone(&key), Arc::default())..).take_while(|(own, _)| *own == key);
        let tombstones = others.filter(|_| encoded.value.is_none());
        let mut all: Vec<_> = tombstones.map(|(_, other)| Encoded { key: other.to_vec(), value: None }).collect();
        all.push(encoded);
        all
    }

    pub(crate) fn apply(&mut self, record: Record) {
        match record {
            Record::Version(subject, version) => self.insert(subject, version),
            Record::HardDelete(version_key) => self.remove(&version_key),
            Record::DeleteSubject((subject, last)) => {
                let versions = self.subjects.get_mut(&subject).into_iter().flat_map(Arc::make_mut);
                versions.filter(|version| version.number <= last).for_each(|version| version.is_deleted = true);
            }
            Record::ClearSubject(scope) => {
                let deleted: Vec<VersionKey> = self.version_keys_in(&scope, Deleted::Only).collect();
                deleted.iter().for_each(|version_key| self.remove(version_key));
            }
            Record::Config(subject, config) => {
                let size = |subject: &Subject, config: &Arc<Config>| subject.as_str().len() + config.size_bytes();
                set(&mut self.configs, subject, config.map(Arc::new), &mut self.size_bytes, size);
            }
            Record::Mode(subject, mode) => {
                set(&mut self.modes, subject, mode, &mut self.size_bytes, |subject, _| subject.as_str().len());
            }
            Record::Context(context, true) if !context.is_in_default_context() => {
                let size = context.as_str().len() + ENTRY_BYTES;
                self.size_bytes += self.contexts.insert(context).map_or(size, |_| 0);
            }
            Record::Context(context, _) => {
                self.size_bytes -= self.contexts.remove(&context).map_or(0, |old| old.as_str().len() + ENTRY_BYTES);
            }
            Record::Association(key, association) => {
                let created = self.associations.get(&key).and_then(|old| old.create_ts);
                let dated =
                    |it: Association| Association { create_ts: it.create_ts.or(created).or(it.update_ts), ..it };
                let association = association.map(dated).map(Arc::new);
                set(&mut self.associations, key, association, &mut self.size_bytes, |_, it| it.size_bytes());
            }
            Record::HighestIds(ids) => ids.into_iter().for_each(|(context, id)| self.raise_highest_id(context, id)),
        }
    }

    fn insert(&mut self, subject: Subject, mut version: Version) {
        // The stored name is shared by all entries.
        let subject = self.subjects.get_key_value(&subject).map_or(subject, |(stored, _)| stored.clone());
        let (context, version_key) = (self.stored_context(&subject), (subject.clone(), version.number));
        self.remove(&version_key);
        match self.owner_of_id(&subject, version.id) {
            Some((_, owner)) => version.definition = Arc::clone(&owner.definition),
            None => {
                self.size_bytes += version.definition.size_bytes();
                self.guids.insert((version.definition.guid, context.clone(), version.id));
            }
        }
        for reference in &version.definition.references {
            self.referrers.insert(((subject.sibling(&reference.subject), reference.version), version_key.clone()));
        }
        self.size_bytes += entry_bytes(&subject, &version);
        self.uses.insert((context.clone(), version.id, version_key));
        self.raise_highest_id(context, version.id);
        let versions = Arc::make_mut(self.subjects.entry(subject).or_insert_with(|| Vec::with_capacity(1).into()));
        versions.insert(versions.partition_point(|other| other.number < version.number), version);
    }

    fn remove(&mut self, version_key: &VersionKey) {
        let (subject, number) = version_key;
        let Ok(index) = self.versions(subject).binary_search_by_key(number, |version| version.number) else { return };
        let Some(versions) = self.subjects.get_mut(subject).map(Arc::make_mut) else { return };
        let version = versions.remove(index);
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        self.size_bytes -= entry_bytes(subject, &version);
        self.uses.remove(&(subject.context(), version.id, version_key.clone()));
        for reference in &version.definition.references {
            self.referrers.remove(&((subject.sibling(&reference.subject), reference.version), version_key.clone()));
        }
        if self.owner_of_id(subject, version.id).is_none() {
            self.size_bytes -= version.definition.size_bytes();
            self.guids.remove(&(version.definition.guid, subject.context(), version.id));
        }
    }

    fn stored_context(&self, subject: &Subject) -> Subject {
        let context = subject.context();
        self.highest_ids.get_key_value(&context).map_or(context, |(stored, _)| stored.clone())
    }

    fn raise_highest_id(&mut self, context: Subject, id: i32) {
        let highest = self.highest_id(&context).max(id);
        set(&mut self.highest_ids, context, Some(highest), &mut self.size_bytes, |context, _| context.as_str().len());
    }

    /// An estimate of its memory.
    pub(crate) const fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The numbers of subjects, versions and schemas, with the soft-deleted ones.
    pub(crate) fn counts(&self) -> (usize, usize, usize) {
        (self.subjects.len(), self.uses.len(), self.guids.len())
    }

    /// With the soft-deleted ones, oldest first.
    pub(crate) fn versions(&self, subject: &Subject) -> &[Version] {
        self.subjects.get(subject).map_or(&[], |versions| versions)
    }

    pub(crate) fn live_versions(&self, subject: &Subject) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions(subject).iter().filter(|version| !version.is_deleted)
    }

    pub(crate) fn version(&self, subject: &Subject, wanted: Wanted, deleted: Deleted) -> Option<&Version> {
        let Wanted::Number(number) = wanted else { return self.live_versions(subject).next_back() };
        let versions = self.versions(subject);
        let found = versions.get(versions.binary_search_by_key(&number, |version| version.number).ok()?)?;
        deleted.admits(found.is_deleted).then_some(found)
    }

    pub(crate) fn has_subject(&self, subject: &Subject, deleted: Deleted) -> bool {
        self.versions(subject).iter().any(|version| deleted.admits(version.is_deleted))
    }

    /// The subjects whose whole name begins with `prefix`, in order.
    pub(crate) fn subjects<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a Subject, &'a [Version])> {
        // A context's name is complete only with its colon.
        let is_whole = Subject::new(prefix).as_str() == prefix;
        let start = if is_whole { Subject::new(prefix) } else { Subject::default() };
        let from_prefix = self.subjects.range(start..).skip_while(move |(subject, _)| subject.as_str() < prefix);
        let matching = from_prefix.take_while(move |(subject, _)| subject.as_str().starts_with(prefix));
        matching.map(|(subject, versions)| (subject, versions.as_slice()))
    }

    /// The versions of a subject, or of all subjects in a context.
    pub(crate) fn version_keys_in<'a>(
        &'a self,
        scope: &'a Subject,
        deleted: Deleted,
    ) -> impl Iterator<Item = VersionKey> + 'a {
        let prefix = if scope.is_global() { "" } else { scope.as_str() };
        self.subjects(prefix).filter(|(subject, _)| scope.covers(subject)).flat_map(move |(subject, versions)| {
            let admitted = versions.iter().filter(move |version| deleted.admits(version.is_deleted));
            admitted.map(|version| (subject.clone(), version.number))
        })
    }

    /// The versions with this id in the context of `near`, by subject and number.
    pub(crate) fn uses_of_id(&self, near: &Subject, id: i32) -> impl Iterator<Item = (&Subject, &Version)> + use<'_> {
        self.uses_from(near.context(), id, Subject::default())
    }

    /// The versions of one subject with this id.
    pub(crate) fn uses_in(&self, subject: &Subject, id: i32) -> impl Iterator<Item = (&Subject, &Version)> + use<'_> {
        let subject = subject.clone();
        self.uses_from(subject.context(), id, subject.clone()).take_while(move |(user, _)| **user == subject)
    }

    fn uses_from(&self, context: Subject, id: i32, first: Subject) -> impl Iterator<Item = (&Subject, &Version)> {
        let uses = self.uses.range((context.clone(), id, (first, 0))..);
        uses.take_while(move |(of, used, _)| (of, *used) == (&context, id))
            .filter_map(|(_, _, version_key)| self.at(version_key))
    }

    pub(crate) fn owner_of_id(&self, near: &Subject, id: i32) -> Option<(&Subject, &Version)> {
        self.uses_of_id(near, id).next()
    }

    fn at<'a>(&'a self, (subject, number): &'a VersionKey) -> Option<(&'a Subject, &'a Version)> {
        Some((subject, self.version(subject, Wanted::Number(*number), Deleted::Included)?))
    }

    /// The contexts and ids with this GUID, the default context first.
    pub(crate) fn ids_of_guid(&self, guid: Uuid) -> impl Iterator<Item = (&Subject, i32)> {
        let ids = self.guids.range((guid, Subject::default(), i32::MIN)..);
        ids.take_while(move |(found, ..)| *found == guid).map(|(_, context, id)| (context, *id))
    }

    /// The versions that refer to this one.
    pub(crate) fn referrers(&self, version_key: &VersionKey) -> impl Iterator<Item = (&Subject, &Version)> + use<'_> {
        let version_key = version_key.clone();
        let referrers = self.referrers.range((version_key.clone(), VersionKey::default())..);
        referrers
            .take_while(move |(referenced, _)| *referenced == version_key)
            .filter_map(|(_, referrer)| self.at(referrer))
    }

    pub(crate) fn highest_id(&self, near: &Subject) -> i32 {
        let highest = self.highest_ids.get(&near.context());
        highest.or_else(|| self.highest_ids.get(&Subject::new(LATER_CONTEXTS))).copied().unwrap_or(0)
    }

    /// The highest id of each context after a gap, also of those that only the other history has.
    pub(crate) fn highest_ids_after(&self, gap: super::IdGap) -> BTreeMap<Subject, i32> {
        let mut ids = BTreeMap::new();
        for context in self.highest_ids.keys().cloned().chain([Subject::default(), Subject::new(LATER_CONTEXTS)]) {
            let end = gap.end_after(self.highest_id(&context));
            ids.insert(context, end);
        }
        ids
    }

    /// Whether the subject's context has ever given out an id. The default context counts as having done so.
    pub(crate) fn has_numbered(&self, near: &Subject) -> bool {
        near.is_in_default_context() || self.highest_ids.contains_key(&near.context())
    }

    pub(crate) fn numbered_contexts(&self) -> usize {
        self.highest_ids.len()
    }

    /// The highest ids that no version has.
    pub(crate) fn unused_highest_ids(&self) -> BTreeMap<Subject, i32> {
        let unused = self.highest_ids.iter().filter(|(context, id)| self.owner_of_id(context, **id).is_none());
        unused.map(|(context, id)| (context.clone(), *id)).collect()
    }

    pub(crate) const fn contexts(&self) -> &OrdSet<Subject> {
        &self.contexts
    }

    pub(crate) const fn configs(&self) -> &OrdMap<Subject, Arc<Config>> {
        &self.configs
    }

    pub(crate) const fn modes(&self) -> &OrdMap<Subject, Mode> {
        &self.modes
    }

    pub(crate) const fn associations(&self) -> &OrdMap<AssociationKey, Arc<Association>> {
        &self.associations
    }

    /// The nearest config. Configs are not merged.
    pub(crate) fn config_in_scope(&self, subject: &Subject) -> Arc<Config> {
        nearest(&self.configs, subject).unwrap_or_default()
    }

    pub(crate) fn mode_in_scope(&self, subject: &Subject) -> Mode {
        nearest(&self.modes, subject).unwrap_or_default()
    }

    /// The subject that this one is an alias of, or itself.
    pub(crate) fn unaliased(&self, subject: &Subject) -> Subject {
        let alias = self.configs.get(subject).and_then(|config| config.alias.as_deref());
        alias
            .filter(|alias| !alias.is_empty() && !subject.is_context())
            .map_or_else(|| subject.clone(), |alias| subject.sibling(alias))
    }
}

fn entry_bytes(subject: &Subject, version: &Version) -> usize {
    // The index of referrers has each target's name with its context.
    let reference_bytes =
        |reference: &Reference| ENTRY_BYTES / 2 + subject.context_name().len() + reference.subject.len();
    subject.as_str().len() + ENTRY_BYTES + version.definition.references.iter().map(reference_bytes).sum::<usize>()
}

fn nearest<T: Clone>(settings: &OrdMap<Subject, T>, subject: &Subject) -> Option<T> {
    let above = || settings.get(&subject.context()).or_else(|| settings.get(&Subject::global()));
    settings.get(subject).or_else(above).cloned()
}

/// Replaces or removes an entry, and keeps `total` up to date.
fn set<K: Ord + Clone, V: Clone>(
    map: &mut OrdMap<K, V>,
    key: K,
    value: Option<V>,
    total: &mut usize,
    size: impl Fn(&K, &V) -> usize,
) {
    *total -= map.get(&key).map_or(0, |old| size(&key, old) + ENTRY_BYTES);
    match value {
        Some(value) => {
            *total += size(&key, &value) + ENTRY_BYTES;
            map.insert(key, value);
        }
        None => drop(map.remove(&key)),
    }
}
