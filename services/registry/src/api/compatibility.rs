//! The compatibility of a schema with earlier versions, at a subject's level.

use serde::Serialize;
use thalweg_decoder::SchemaSource;
use thalweg_model::security::acl::Operation;
use thalweg_schema::Rigor;

use super::lookup::Submitted;
use super::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::jobs::{Compare, Conflict, ListFields};
use crate::limits::{COMPARED_BYTES_MAX, JOB_BYTES_MAX, REASONS_MAX};
use crate::model::{Config, Contract, Deleted, Subject, Version, Wanted};
use crate::sources;

#[derive(Serialize)]
struct Verdict {
    is_compatible: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<String>>,
}

pub(super) fn with_all(call: &mut Call<'_>) -> Result<Response> {
    let subject = call.subject(Operation::Describe)?;
    judge(call, &subject, &call.state.live_versions(&subject).collect::<Vec<_>>())
}

pub(super) fn with_one(call: &mut Call<'_>) -> Result<Response> {
    let (subject, wanted) = (call.subject(Operation::Describe)?, call.request.version()?);
    let version = call.state.version(&subject, wanted, Deleted::Hidden);
    if version.is_none() && wanted != Wanted::Latest {
        return Err(Error::no_version(wanted));
    }
    judge(call, &subject, version.as_slice())
}

fn judge(call: &Call<'_>, subject: &Subject, earlier: &[&Version]) -> Result<Response> {
    let (sent, is_verbose) = (call.request.json::<Submitted>()?, call.request.flag("verbose"));
    let is_lax = call.state.config_in_scope(subject).validate_new_schemas == Some(false);
    let candidate =
        call.candidate(subject, &sent, if is_lax { Rigor::Stored } else { Rigor::New }, call.normalizes(subject));
    let reasons = match candidate.and_then(|it| call.incompatibilities(subject, &it.schema, &sent.contract, earlier)) {
        Err(error) if is_verbose && error.code == Code::InvalidSchema => vec![error.message],
        other => other?,
    };
    Response::json(&Verdict { is_compatible: reasons.is_empty(), messages: is_verbose.then_some(reasons) })
}

impl Call<'_> {
    /// The reasons against a schema, in Confluent's words. `earlier` is oldest first.
    pub(super) fn incompatibilities(
        &self,
        subject: &Subject,
        schema: &SchemaSource,
        contract: &Contract,
        earlier: &[&Version],
    ) -> Result<Vec<String>> {
        let config = self.state.config_in_scope(subject);
        let (level, validates_fields) = (config.level(), config.validate_fields == Some(true));
        let mut reasons = Vec::new();
        if validates_fields {
            let fields = self.setting.decoders.run(&ListFields(schema.clone()), &[], &[])??;
            reasons = reserved_fields(&fields, contract, earlier.last());
        }

        let group = config.compatibility_group.as_deref();
        let is_peer =
            |old: &&&Version| group.is_none_or(|it| old.definition.contract.property(it) == contract.property(it));
        let count =
            if level.is_transitive() { usize::MAX } else { usize::from(level.is_backward() || level.is_forward()) };
        let compared = earlier.iter().rev().filter(is_peer).take(count).copied();
        if let Some(conflict) = self.first_conflict(subject, schema, compared, &config)? {
            let old = earlier.iter().find(|old| old.number == conflict.version);
            reasons.extend(conflict.reasons);
            reasons.push(format!("{{oldSchemaVersion: {}}}", conflict.version));
            reasons.extend(old.map(|old| format!("{{oldSchema: '{}'}}", old.definition.text)));
        }
        if !reasons.is_empty() {
            reasons.push(format!("{{validateFields: '{validates_fields}', compatibility: '{level}'}}"));
        }
        Ok(reasons)
    }

    /// Takes several jobs for a large subject, whose versions would not fit into one decoder.
    fn first_conflict<'v>(
        &self,
        subject: &Subject,
        schema: &SchemaSource,
        versions: impl Iterator<Item = &'v Version>,
        config: &Config,
    ) -> Result<Option<Conflict>> {
        let level = config.level();
        let mut job = Compare {
            submitted: schema.clone(),
            earlier: Vec::new(),
            policy: config.policy(),
            is_forward: level.is_forward(),
            is_backward: level.is_backward(),
        };
        let mut of_job = Vec::new();
        let mut job_bytes = 0;
        let mut compared_bytes = 0;

        let mut versions = versions.peekable();
        while let Some(old) = versions.next() {
            let unreadable =
                |error| Error::invalid_schema(format_args!("version {} cannot be compared: {error}", old.number));
            let source = sources::stored(&self.state, subject, &old.definition).map_err(unreadable)?;
            compared_bytes += source.size_bytes() + schema.text.len();
            if compared_bytes > COMPARED_BYTES_MAX {
                refuse!(
                    NotPermitted,
                    "Subject {subject} is too large for {level}: delete versions, or choose another level."
                );
            }
            job_bytes += source.size_bytes();
            job.earlier.push((old.number, source.serial));
            of_job.push(source);

            if job_bytes >= JOB_BYTES_MAX || versions.peek().is_none() {
                if let Some(conflict) = self.setting.decoders.run(&job, &[], &of_job)?? {
                    return Ok(Some(conflict));
                }
                job.earlier.clear();
                of_job.clear();
                job_bytes = 0;
            }
        }
        Ok(None)
    }
}

fn reserved_fields(fields: &[String], contract: &Contract, latest: Option<&&Version>) -> Vec<String> {
    let (reserved, before) =
        (contract.reserved(), latest.map(|old| old.definition.contract.reserved()).unwrap_or_default());
    let removed = before.difference(&reserved).map(|name| {
        format!("The new schema has reserved field {name} removed from its metadata which is present in the old schema's metadata.")
    });
    let used = fields.iter().map(String::as_str).filter(|name| reserved.contains(name));
    removed
        .chain(used.map(|name| format!("The new schema has field that conflicts with the reserved field {name}.")))
        .take(REASONS_MAX)
        .collect()
}
