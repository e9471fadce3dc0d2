//! A schema in a request, and the search for it in a subject.

use serde::Deserialize;
use serde::de::IgnoredAny;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::lean::LeanSort as _;
use thalweg_schema::{Format, Rigor, Schema};

use super::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX};
use crate::model::lenient::{or_default, scalar};
use crate::model::{Contract, Deleted, Reference, Subject, Version, Wanted};
use crate::parser::{Source, fingerprint};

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
}

/// A submitted schema as it would be stored.
pub(super) struct Candidate {
    pub(super) schema: Schema,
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
        let source = Source { subject, format, text: &sent.schema, references: &references };
        let mut schema = source.parse(&self.state, rigor)?;
        if normalize {
            schema = Source { text: &schema.normalized()?, ..source }.parse(&self.state, Rigor::Stored)?;
            references.lean_sort();
            references.dedup();
        }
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
    ) -> Option<&'v Version> {
        let (text, format) = (candidate.schema.text(), candidate.schema.format());
        let is_alike = |version: &&Version| {
            let stored = &version.definition;
            stored.format == format
                && (candidate.references.is_empty() || candidate.references == *stored.references)
                && contract.finds(&stored.contract, version.number)
        };
        let alike: Vec<_> = versions.rev().filter(is_alike).collect();
        let same_text = alike.iter().find(|version| &*version.definition.text == text);
        let equivalent = || {
            let wanted = alike.first().and_then(|_| fingerprint(&candidate.schema))?;
            alike
                .iter()
                .find(|it| self.setting.parser.fingerprint(&self.state, subject, &it.definition) == Some(wanted))
        };
        same_text.or_else(equivalent).copied()
    }

    /// Finds a schema with the contract as it was sent, or as a registration would complete it.
    pub(super) fn look_up(
        &self,
        subject: &Subject,
        sent: &Submitted,
        normalize: bool,
        deleted: Deleted,
    ) -> Result<Option<&Version>> {
        let candidate = self.candidate(subject, sent, Rigor::Stored, normalize)?;
        let versions = || self.state.versions(subject).iter().filter(|version| deleted.admits(version.is_deleted));
        Ok(self.find(subject, versions(), &candidate, &sent.contract).or_else(|| {
            let latest = self.state.live_versions(subject).next_back()?;
            let completed = self.state.config_in_scope(subject).shape(sent.contract.or(&latest.definition.contract));
            self.find(subject, versions(), &candidate, &completed)
        }))
    }
}

pub(super) fn too_large() -> Error {
    Code::SchemaTooLarge.because(format_args!("The schema is too large: the limit is {} MiB.", SCHEMA_BYTES_MAX >> 20))
}

pub(super) fn answer(call: &mut Call<'_>) -> Result<Response> {
    let (subject, sent) = (call.subject(Operation::Describe)?, call.request.json::<Submitted>()?);
    let (normalize, deleted) = (call.normalizes(&subject), call.request.deleted());
    let worth_trying =
        |other: &Subject| !sent.is_empty() && (*other == subject || call.state.has_subject(other, deleted));
    for other in call.namesakes(&subject).filter(worth_trying) {
        match call.look_up(&other, &sent, normalize, deleted) {
            Ok(Some(version)) => return Response::json(&call.view(&other, version)?),
            Err(error) if other == subject => return Err(error),
            Ok(None) | Err(_) => {}
        }
    }
    Err(call.missing(&subject, deleted, Code::NoSchema.because("Schema not found")))
}
