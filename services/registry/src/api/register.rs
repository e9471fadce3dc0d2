//! Registration: the version and the id of a schema.

use std::sync::Arc;

use thalweg_model::security::acl::Operation;
use thalweg_schema::Rigor;

use super::access::described;
use super::lookup::{Submitted, too_large};
use super::{Call, Response};
use crate::error::{Code, Result, refuse};
use crate::limits::{CHANGE_BYTES_MAX, CONTEXTS_MAX, SCHEMA_BYTES_MAX, VERSIONS_MAX};
use crate::model::{Config, Definition, Deleted, Record, Subject, Version, Wanted};

pub(super) fn answer(call: &mut Call<'_>) -> Result<Response> {
    let subject = call.state.unaliased(&call.request.subject());
    let version = match call.require(Operation::Write, &subject) {
        Ok(()) => call.register(&subject, call.request.json()?, call.normalizes(&subject))?,
        // Serializers register each import again, which changes nothing.
        Err(denied) => call.repeated_version(&subject, denied)?.clone(),
    };
    let mut view = call.view(&subject, &version)?;
    view.subject = None;
    Response::json(&view)
}

pub(super) fn refuse_tags(_: &mut Call<'_>) -> Result<Response> {
    refuse!(
        NotPermitted,
        "This registry does not edit tags: write them into the schema or its metadata, and register it."
    )
}

impl Call<'_> {
    /// Returns the version that has this schema, and writes one if there is none.
    pub(super) fn register(&mut self, subject: &Subject, mut sent: Submitted, normalize: bool) -> Result<Version> {
        // The result can have an earlier version's schema and metadata.
        self.require(Operation::Describe, subject)?;
        subject.check()?;
        if subject.is_global() || subject.is_context() {
            refuse!(InvalidSubject, "The specified subject '{subject}' is not valid: it names a context.");
        }
        sent.contract.rule_set.iter().try_for_each(|rules| rules.check())?;
        if !sent.schema_tags_to_add.is_empty() || !sent.schema_tags_to_remove.is_empty() {
            refuse_tags(self)?;
        }
        sent.id = sent.id.filter(|id| *id >= 0);
        sent.version = sent.version.filter(|version| *version != 0);
        let config = self.state.config_in_scope(subject);
        // A producer that starts again finds its schema in any mode, and even if it would be refused today.
        if let Some(existing) = self.existing(subject, &sent, &config, normalize)? {
            return Ok(existing.clone());
        }
        self.check_mode(subject, &sent)?;
        if self.change.size_bytes.max(self.grown_bytes) > CHANGE_BYTES_MAX {
            refuse!(SchemaTooLarge, "The request's earlier schemas exceed {} MiB.", CHANGE_BYTES_MAX >> 20);
        }
        let next = self.next_number(subject)?;
        let imports = sent.id.is_some();
        if !imports {
            self.complete(subject, &mut sent, &config, next);
        }
        let rigor = if imports || config.validate_new_schemas == Some(false) { Rigor::Stored } else { Rigor::New };
        let candidate = self.candidate(subject, &sent, rigor, normalize)?;
        let has_id = |version: &&Version| sent.id.is_none_or(|id| id == version.id);
        if sent.version.is_none()
            && let Some(existing) =
                self.find(subject, self.state.live_versions(subject).filter(has_id), &candidate, &sent.contract)?
        {
            return Ok(existing.clone());
        }
        let number = sent.version.filter(|number| *number > 0).unwrap_or(next);
        if !imports {
            let earlier: Vec<_> = self.state.live_versions(subject).collect();
            let reasons = self.incompatibilities(subject, &candidate.schema, &sent.contract, &earlier)?;
            if !reasons.is_empty() {
                refuse!(
                    Incompatible,
                    "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", details: [{}]",
                    reasons.join(", ")
                );
            }
            if number != next {
                refuse!(InvalidSchema, "Version is not one more than previous version");
            }
        }
        let definition =
            Definition::new(candidate.schema.format, &candidate.schema.text, candidate.references, sent.contract);
        if definition.size_bytes() > SCHEMA_BYTES_MAX {
            return Err(too_large());
        }
        let id = self.id_for(subject, &definition, sent.id)?;
        let written_ms = self.setting.now_ms;
        self.add(
            subject,
            Version {
                number,
                id,
                is_deleted: false,
                written_ms,
                offset: Version::UNREAD,
                definition: Arc::new(definition),
            },
        )
    }

    /// The live version that the request repeats.
    fn existing(
        &self,
        subject: &Subject,
        sent: &Submitted,
        config: &Config,
        normalize: bool,
    ) -> Result<Option<&Version>> {
        if sent.is_empty() || config.shapes_contracts() {
            return Ok(None);
        }
        let candidate = self.candidate(subject, sent, Rigor::Stored, normalize)?;
        let live = self.state.live_versions(subject).filter(|version| sent.id.is_none_or(|id| id == version.id));
        let only = match sent.version {
            None => return self.find(subject, live, &candidate, &sent.contract),
            Some(-1) => Wanted::Latest,
            Some(number) if sent.id.is_some() => Wanted::Number(number),
            Some(_) => return Ok(None),
        };
        let only = self.state.version(subject, only, Deleted::Hidden).map(|version| version.number);
        self.find(subject, live.filter(|version| Some(version.number) == only), &candidate, &sent.contract)
    }

    fn check_mode(&self, subject: &Subject, sent: &Submitted) -> Result<()> {
        self.require_writable(subject)?;
        match (sent.id.is_some(), self.state.mode_in_scope(subject).takes_ids()) {
            (true, false) => refuse!(NotPermitted, "{} is not in import mode", described(subject)),
            (false, true) => refuse!(NotPermitted, "{} is not in read-write mode", described(subject)),
            (true, true) => self.require_operator(),
            (false, false) => Ok(()),
        }
    }

    /// A context never gives its place back, so half of the places are kept for operators.
    fn check_context(&self, subject: &Subject) -> Result<()> {
        let contexts = self.state.numbered_contexts();
        if self.state.has_numbered(subject) || contexts < CONTEXTS_MAX / 2 {
            return Ok(());
        }
        if contexts >= CONTEXTS_MAX {
            refuse!(NotPermitted, "The registry has had {CONTEXTS_MAX} contexts: register in one of them.");
        }
        self.require_operator()
    }

    fn next_number(&self, subject: &Subject) -> Result<i32> {
        let versions = self.state.versions(subject);
        let next = versions.last().map_or(Some(1), |last| last.number.checked_add(1));
        next.filter(|_| versions.len() < VERSIONS_MAX).ok_or_else(|| {
            let advice = format_args!(
                "Subject {subject} has reached the limit of {VERSIONS_MAX} versions: delete some permanently."
            );
            Code::NotPermitted.because(advice)
        })
    }

    /// Fills in what a new version inherits from the latest one and from the config.
    fn complete(&self, subject: &Subject, sent: &mut Submitted, config: &Config, number: i32) {
        if let Some(Version { definition: latest, .. }) = self.state.live_versions(subject).next_back() {
            if sent.is_empty() {
                sent.schema = latest.text.to_string();
                sent.schema_type = Some(latest.format.name().to_owned());
                sent.references = latest.references.to_vec();
            }
            sent.contract = sent.contract.or(&latest.contract);
        }
        sent.contract = config.shape(std::mem::take(&mut sent.contract));
        if sent.version.is_some() || sent.contract.version().is_some() {
            sent.contract.set_version(number);
        }
    }

    /// Equal schemas of one context share an id.
    fn id_for(&self, subject: &Subject, definition: &Definition, chosen: Option<i32>) -> Result<i32> {
        let is_its = |id| self.state.owner_of_id(subject, id).map(|(_, owner)| *owner.definition == *definition);
        if let Some(id) = chosen {
            if is_its(id) == Some(false) {
                refuse!(
                    NotPermitted,
                    "Overwrite new schema with id {id} in context {} is not permitted.",
                    subject.context_name()
                );
            }
            return Ok(id);
        }
        let context = subject.context();
        let known =
            self.state.ids_of_guid(definition.guid).filter(|(of, id)| **of == context && is_its(*id) == Some(true));
        let id = known.last().map(|(_, id)| id).or_else(|| self.state.highest_id(subject).checked_add(1));
        id.ok_or_else(|| {
            Code::NotPermitted.because("This context has used the highest id: register in another context.")
        })
    }

    fn add(&mut self, subject: &Subject, version: Version) -> Result<Version> {
        self.check_context(subject)?;
        // An import replaces the version with its number.
        if self
            .state
            .version(subject, Wanted::Number(version.number), Deleted::Included)
            .is_some_and(|old| old.id != version.id)
        {
            self.require_unreferenced(&(subject.clone(), version.number), Deleted::Included, None)?;
            self.write(Record::HardDelete((subject.clone(), version.number)));
        }
        if !subject.is_in_default_context() && !self.state.contexts().contains(&subject.context()) {
            self.write(Record::Context(subject.context(), true));
        }
        // A schema that returns after a soft delete leaves its old number. It is written first, so its id always resolves.
        let earlier =
            self.state.uses_in(subject, version.id).filter(|(_, old)| old.is_deleted && old.number < version.number);
        let earlier = earlier.map(|(_, old)| (subject.clone(), old.number));
        let superseded: Vec<_> =
            earlier.filter(|version_key| self.state.referrers(version_key).next().is_none()).collect();
        self.write(Record::Version(subject.clone(), version.clone()));
        superseded.into_iter().for_each(|version_key| self.write(Record::HardDelete(version_key)));
        self.note("version", version.number);
        self.note("id", version.id);
        Ok(version)
    }
}
