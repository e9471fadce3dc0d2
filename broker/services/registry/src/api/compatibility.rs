//! The compatibility of a schema with earlier versions, at a subject's level.

use serde::Serialize;
use thalweg_model::security::acl::Operation;
use thalweg_schema::{Rigor, Roles, Schema};

use super::lookup::Submitted;
use super::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::limits::COMPARED_BYTES_MAX;
use crate::model::{Config, Contract, Deleted, Subject, Version, Wanted};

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
        schema: &Schema,
        contract: &Contract,
        earlier: &[&Version],
    ) -> Result<Vec<String>> {
        let config = self.state.config_in_scope(subject);
        let (level, validates_fields) = (config.level(), config.validate_fields == Some(true));
        let mut reasons = if validates_fields { reserved_fields(schema, contract, earlier.last()) } else { Vec::new() };
        let group = config.compatibility_group.as_deref();
        let is_peer =
            |old: &&&Version| group.is_none_or(|it| old.definition.contract.property(it) == contract.property(it));
        let count =
            if level.is_transitive() { usize::MAX } else { usize::from(level.is_backward() || level.is_forward()) };
        let mut bytes = 0;
        for old in earlier.iter().rev().filter(is_peer).take(count) {
            bytes += old.definition.text.len() + schema.text().len();
            if bytes > COMPARED_BYTES_MAX {
                refuse!(
                    NotPermitted,
                    "Subject {subject} is too large for {level}: delete versions, or choose another level."
                );
            }
            let against = self.against(subject, schema, old, &config)?;
            if !against.is_empty() {
                reasons.extend(against);
                reasons.push(format!("{{oldSchemaVersion: {}}}", old.number));
                reasons.push(format!("{{oldSchema: '{}'}}", old.definition.text));
                break;
            }
        }
        if !reasons.is_empty() {
            reasons.push(format!("{{validateFields: '{validates_fields}', compatibility: '{level}'}}"));
        }
        Ok(reasons)
    }

    fn against(&self, subject: &Subject, new: &Schema, old: &Version, config: &Config) -> Result<Vec<String>> {
        let unreadable =
            |error: Error| Error::invalid_schema(format_args!("version {} cannot be compared: {error}", old.number));
        let old = self.setting.parser.stored(&self.state, subject, &old.definition).map_err(unreadable)?;
        let mut reasons = Vec::new();
        if config.level().is_forward() {
            reasons.extend(old.cannot_read(new, config.policy(), Roles::FORWARD)?);
        }
        if config.level().is_backward() {
            reasons.extend(new.cannot_read(&old, config.policy(), Roles::BACKWARD)?);
        }
        Ok(reasons.iter().map(ToString::to_string).collect())
    }
}

fn reserved_fields(schema: &Schema, contract: &Contract, latest: Option<&&Version>) -> Vec<String> {
    let (reserved, before) =
        (contract.reserved(), latest.map(|old| old.definition.contract.reserved()).unwrap_or_default());
    let removed = before.difference(&reserved).map(|name| {
        format!("The new schema has reserved field {name} removed from its metadata which is present in the old schema's metadata.")
    });
    let used = schema.field_names().into_iter().filter(|name| reserved.contains(name));
    removed
        .chain(used.map(|name| format!("The new schema has field that conflicts with the reserved field {name}.")))
        .collect()
}
