//! A schema in a request, and the search for it in a subject.

use serde::Deserialize;
use serde::de::IgnoredAny;
use thalweg_decoder::{SchemaSource, Serial};
use thalweg_model::security::acl::Operation;
use thalweg_schema::{Format, Rigor};

use super::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::jobs::{Fingerprint, Print};
use crate::limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX};
use crate::model::lenient::{or_default, scalar};
use crate::model::{Contract, Definition, Deleted, Reference, Subject, Version, Wanted};
use crate::sources;

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Submitted {
    #[serde(deserialize_with = "scalar")]
    pub(super) version: Option<i32>,
    #[serde(deserialize_with = "scalar")]
    pub(super) id: Option<i32>,
    pub(super) schema_type: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) references: Vec<Reference>,
    #[serde(flatten)]
    pub(super) contract: Contract,
    #[serde(deserialize_with = "or_default")]
    pub(super) schema: String,
    #[serde(deserialize_with = "or_default")]
    pub(super) schema_tags_to_add: Vec<IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    pub(super) schema_tags_to_remove: Vec<IgnoredAny>,
}

impl Submitted {
    pub(super) fn is_empty(&self) -> bool {
        self.schema.trim().is_empty()
    }

    /// Whether it asks for no other id, number or tags than the version has.
    fn may_be(&self, version: &Version) -> bool {
        self.id.is_none_or(|id| id < 0 || id == version.id)
            && self.version.is_none_or(|number| number == 0 || number == version.number)
            && self.schema_tags_to_add.is_empty()
            && self.schema_tags_to_remove.is_empty()
    }
}

/// A submitted schema as it would be stored.
pub(super) struct Candidate {
    pub(super) schema: SchemaSource,
    pub(super) references: Vec<Reference>,
}

impl Call<'_> {
    pub(super) fn normalizes(&self, subject: &Subject) -> bool {
        self.request.flag("normalize") || self.state.config_in_scope(subject).normalize == Some(true)
    }

    pub(super) fn candidate(
        &self,
        subject: &Subject,
        sent: &Submitted,
        rigor: Rigor,
        normalize: bool,
    ) -> Result<Candidate> {
        if sent.is_empty() {
            refuse!(InvalidSchema, "Empty schema");
        }
        if sent.schema.len() > SCHEMA_BYTES_MAX {
            return Err(too_large());
        }
        let format = sent.schema_type.as_deref().map_or(Ok(Format::Avro), str::parse)?;
        let mut references = self.pinned(subject, &sent.references)?;
        // The first reference of a name counts, so the schema is checked with the order that is stored.
        if normalize {
            references.sort();
            references.dedup();
        }
        // A new schema may not refer to a soft-deleted one.
        let deleted = if rigor == Rigor::New { Deleted::Hidden } else { Deleted::Included };
        let imports = sources::imports(&self.state, subject, &references, deleted)?;
        let source = SchemaSource { serial: Serial::next(), format, text: sent.schema.as_str().into(), imports };

        // Most requests repeat a stored text, and need no decoder.
        let is_same = |stored: &Definition| {
            stored.text == source.text && stored.format == format && *stored.references == references
        };
        if rigor == Rigor::Stored
            && !normalize
            && self.state.live_versions(subject).rev().any(|version| is_same(&version.definition))
        {
            return Ok(Candidate { schema: source, references });
        }

        let job = Print { source, rigor, normalizes: normalize };
        let schema = SchemaSource { text: self.setting.decoders.run(&job, &[], &[])??.into(), ..job.source };
        Ok(Candidate { schema, references })
    }

    /// Replaces version -1 with the latest one.
    fn pinned(&self, subject: &Subject, references: &[Reference]) -> Result<Vec<Reference>> {
        if references.len() > REFERENCES_MAX {
            refuse!(InvalidSchema, "The schema has {} references; the limit is {REFERENCES_MAX}.", references.len());
        }
        let pin = |reference: &Reference| {
            if reference.name.is_empty() || reference.subject.is_empty() {
                return Err(Error::invalid_schema("a reference needs a name, a subject and a version"));
            }
            let target = subject.sibling(&reference.subject);
            let latest =
                self.state.version(&target, Wanted::Latest, Deleted::Hidden).filter(|_| reference.version == -1);
            let version = latest.map_or(reference.version, |latest| latest.number);
            if !self.may_read(&target, version) {
                self.require(Operation::Describe, &target)?;
            }
            Ok(Reference { version, ..reference.clone() })
        };
        references.iter().map(pin).collect()
    }

    /// The newest of `versions` that equals the candidate. Stored texts are compared before any is parsed.
    pub(super) fn find<'v>(
        &self,
        subject: &Subject,
        versions: impl DoubleEndedIterator<Item = &'v Version>,
        candidate: &Candidate,
        contract: &Contract,
    ) -> Result<Option<&'v Version>> {
        let is_alike = |version: &&Version| {
            let stored = &version.definition;
            stored.format == candidate.schema.format
                && (candidate.references.is_empty() || candidate.references == *stored.references)
                && contract.finds(&stored.contract, version.number)
        };
        let alike: Vec<_> = versions.rev().filter(is_alike).collect();
        let same_text = alike.iter().find(|version| version.definition.text == candidate.schema.text);
        if same_text.is_some() || alike.is_empty() {
            return Ok(same_text.copied());
        }

        let Some(wanted) = self.setting.decoders.run(&Fingerprint(candidate.schema.clone()), &[], &[])? else {
            return Ok(None);
        };
        for version in alike {
            if self.fingerprint(subject, &version.definition)? == Some(wanted) {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }

    /// A passing failure is an error, or the request would register a stored schema once more.
    fn fingerprint(&self, subject: &Subject, definition: &Definition) -> Result<Option<[u8; 16]>> {
        if let Some(known) = definition.fingerprint.get() {
            return Ok(*known);
        }
        let Ok(source) = sources::stored(&self.state, subject, definition) else { return Ok(None) };
        match self.setting.decoders.run(&Fingerprint(source), &[], &[]) {
            Err(failure) if failure.is_passing() => Err(failure.into()),
            found => Ok(*definition.fingerprint.get_or_init(|| found.ok().flatten())),
        }
    }

    /// For a user without the right to a subject: the version that the request repeats, if the user may read it, also
    /// through a schema that refers to it. Any other outcome would tell something about the subject, and is `denied`.
    pub(super) fn repeated_version(&self, subject: &Subject, denied: Error) -> Result<&Version> {
        let live = self.state.live_versions(subject);
        let readable: Vec<_> = live.filter(|version| self.may_read(subject, version.number)).collect();
        let find = || {
            let sent: Submitted = self.request.json()?;
            let candidate = self.candidate(subject, &sent, Rigor::Stored, self.normalizes(subject))?;
            self.find_completed(
                subject,
                readable.iter().copied().filter(|version| sent.may_be(version)),
                &candidate,
                &sent,
            )
        };
        match (!readable.is_empty()).then(find) {
            Some(Ok(Some(version))) => Ok(version),
            Some(Err(error)) if error.code == Code::Busy => Err(error),
            _ => Err(denied),
        }
    }

    /// Finds a schema with the contract as it was sent, or as a registration would complete it.
    fn find_completed<'v>(
        &self,
        subject: &Subject,
        versions: impl DoubleEndedIterator<Item = &'v Version> + Clone,
        candidate: &Candidate,
        sent: &Submitted,
    ) -> Result<Option<&'v Version>> {
        let found = self.find(subject, versions.clone(), candidate, &sent.contract)?;
        let (None, Some(latest)) = (found, self.state.live_versions(subject).next_back()) else { return Ok(found) };
        let completed = self.state.config_in_scope(subject).shape(sent.contract.or(&latest.definition.contract));
        self.find(subject, versions, candidate, &completed)
    }

    pub(super) fn look_up(
        &self,
        subject: &Subject,
        sent: &Submitted,
        normalize: bool,
        deleted: Deleted,
    ) -> Result<Option<&Version>> {
        let candidate = self.candidate(subject, sent, Rigor::Stored, normalize)?;
        let versions = self.state.versions(subject).iter().filter(|version| deleted.admits(version.is_deleted));
        self.find_completed(subject, versions, &candidate, sent)
    }
}

pub(super) fn too_large() -> Error {
    Code::SchemaTooLarge.because(format_args!("The schema is too large: the limit is {} MiB.", SCHEMA_BYTES_MAX >> 20))
}

pub(super) fn answer(call: &mut Call<'_>) -> Result<Response> {
    let subject = call.state.unaliased(&call.request.subject());
    if let Err(denied) = call.require(Operation::Describe, &subject) {
        return Response::json(&call.view(&subject, call.repeated_version(&subject, denied)?)?);
    }

    let sent: Submitted = call.request.json()?;
    let (normalize, deleted) = (call.normalizes(&subject), call.request.deleted());
    let worth_trying =
        |other: &Subject| !sent.is_empty() && (*other == subject || call.state.has_subject(other, deleted));
    for other in call.namesakes(&subject).filter(worth_trying) {
        match call.look_up(&other, &sent, normalize, deleted) {
            Ok(Some(version)) => return Response::json(&call.view(&other, version)?),
            Err(error) if other == subject || error.code == Code::Busy => return Err(error),
            Ok(None) | Err(_) => {}
        }
    }
    Err(call.missing(&subject, deleted, Code::NoSchema.because("Schema not found")))
}
