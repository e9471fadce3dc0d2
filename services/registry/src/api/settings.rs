//! The routes of `/config` and `/mode`.

use serde::Deserialize;
use serde_json::{Map, Value, json};
use thalweg_model::security::acl::Operation;

use super::lookup::too_large;
use super::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::limits::{SCHEMA_BYTES_MAX, SUBJECT_BYTES_MAX};
use crate::model::{Config, Deleted, Level, Mode, Record, Subject, VersionKey};

/// The level has one name in a PUT and its response, and another everywhere else.
const LEVEL_IN_PUT: &str = "compatibility";
const LEVEL: &str = "compatibilityLevel";

impl Call<'_> {
    /// The path's subject or context. Every user may read a context's settings, because serializers do.
    fn readable_scope(&self) -> Result<Subject> {
        let scope = self.request.subject();
        if !scope.is_context() {
            self.require(Operation::Describe, &scope)?;
        }
        Ok(scope)
    }

    fn writable_scope(&self) -> Result<Subject> {
        let scope = self.request.subject();
        self.require_configurer(&scope)?;
        scope.check().map(|()| scope)
    }

    fn own_config(&self, scope: &Subject) -> Option<Config> {
        let own = self.state.configs().get(scope).map(|config| Config::clone(config));
        let own = own.or_else(|| is_top(scope).then(Config::default))?;
        Some(self.shown_config(scope, with_level(own)))
    }

    fn own_mode(&self, scope: &Subject) -> Option<Mode> {
        self.state.modes().get(scope).copied().or_else(|| is_top(scope).then(Mode::default))
    }
}

/// The top scopes have settings even if none was set.
fn is_top(scope: &Subject) -> bool {
    scope.as_str().is_empty() || scope.is_global()
}

fn with_level(config: Config) -> Config {
    Config { compatibility_level: Some(config.level()), ..config }
}

pub(super) fn config(call: &mut Call<'_>) -> Result<Response> {
    let scope = call.readable_scope()?;
    if call.request.flag("defaultToGlobal") {
        let nearest = with_level(Config::clone(&call.state.config_in_scope(&scope)));
        return Response::json(&call.shown_config(&scope, nearest));
    }
    let Some(config) = call.own_config(&scope) else {
        refuse!(NoConfig, "Subject '{scope}' does not have subject-level compatibility configured");
    };
    Response::json(&config)
}

/// A member that is absent stays as it is, and null removes it.
pub(super) fn set_config(call: &mut Call<'_>) -> Result<Response> {
    let (scope, mut sent) = (call.writable_scope()?, call.request.json::<Map<String, Value>>()?);
    sent.remove(LEVEL);
    if let Some(level) = sent.remove(LEVEL_IN_PUT) {
        if !level.is_null() {
            let invalid = |valid| Code::InvalidLevel.because(format_args!("Invalid compatibility level. {valid}"));
            level.as_str().unwrap_or_default().parse::<Level>().map_err(invalid)?;
        }
        sent.insert(LEVEL.to_owned(), level);
    }
    let mut members = call.state.configs().get(&scope).map(|old| members_of(old)).unwrap_or_default();
    let sends_alias = sent.contains_key("alias");
    members.extend(sent);
    let invalid = |error| Code::BadRequest.because(format_args!("Invalid config: {error:.500}"));
    let config = Config::deserialize(Value::Object(members)).map_err(invalid)?;
    config.default_rule_set.iter().chain(&config.override_rule_set).try_for_each(|rules| rules.check())?;
    if config.size_bytes() > SCHEMA_BYTES_MAX {
        return Err(too_large());
    }
    // An alias sends everybody's writes and deletes to its target.
    let old_alias = call.state.configs().get(&scope).and_then(|old| old.alias.as_ref());
    // A hidden alias that is sent again needs the right too, or the answer would confirm a guess.
    let is_kept = |alias: &String| Some(alias) == old_alias && !(sends_alias && call.hides_alias(&scope, alias));
    if let Some(alias) = config.alias.as_ref().filter(|alias| !alias.is_empty() && !is_kept(alias)) {
        if alias.len() > SUBJECT_BYTES_MAX {
            return Err(Code::InvalidSubject.because(format_args!("An alias has at most {SUBJECT_BYTES_MAX} bytes.")));
        }
        call.require(Operation::AlterConfigs, &scope.sibling(alias))?;
    }
    call.require_writable(&scope)?;
    let mut members = members_of(&config);
    // Metadata can be sensitive.
    let plain: Map<_, _> = members.clone().into_iter().filter(|(_, value)| !value.is_object()).collect();
    call.note("config", Value::Object(plain));
    if config.alias.as_ref().is_some_and(|alias| call.hides_alias(&scope, alias)) {
        members.remove("alias");
    }
    call.write(Record::Config(scope, Some(config)));
    if let Some(level) = members.remove(LEVEL) {
        members.insert(LEVEL_IN_PUT.to_owned(), level);
    }
    Response::json(&members)
}

fn members_of(config: &Config) -> Map<String, Value> {
    if let Value::Object(members) = json!(config) { members } else { Map::new() }
}

pub(super) fn delete_config(call: &mut Call<'_>) -> Result<Response> {
    let scope = call.writable_scope()?;
    let old = call.own_config(&scope).ok_or_else(|| Error::no_subject(&scope))?;
    call.require_writable(&scope)?;
    call.write(Record::Config(scope, None));
    Response::json(&old)
}

pub(super) fn mode(call: &mut Call<'_>) -> Result<Response> {
    let scope = call.readable_scope()?;
    let mode = if call.request.flag("defaultToGlobal") {
        Some(call.state.mode_in_scope(&scope))
    } else {
        call.own_mode(&scope)
    };
    if mode.is_none() {
        refuse!(NoMode, "Subject '{scope}' does not have subject-level mode configured");
    }
    mode_response(mode)
}

fn mode_response(mode: Option<Mode>) -> Result<Response> {
    Response::json(&mode.map_or_else(|| json!({}), |mode| json!({ "mode": mode })))
}

#[derive(Deserialize)]
struct ModeUpdate {
    mode: Option<String>,
}

pub(super) fn set_mode(call: &mut Call<'_>) -> Result<Response> {
    let (scope, sent) = (call.writable_scope()?, call.request.json::<ModeUpdate>()?);
    let invalid = |valid| Code::InvalidMode.because(format_args!("Invalid mode. {valid}"));
    let mode: Option<Mode> = sent.mode.map(|name| name.parse().map_err(invalid)).transpose()?;
    if mode == Some(Mode::Forward) && scope != Subject::global() {
        refuse!(InvalidMode, "Forward mode only supported on global level");
    }
    if mode == Some(Mode::Import) {
        call.require_operator()?;
        if call.state.mode_in_scope(&scope) != Mode::Import && !call.request.flag("force") {
            clear(call, &scope)?;
        }
    }
    call.note("mode", mode.map(|mode| mode.to_string()).unwrap_or_default());
    call.write(Record::Mode(scope, mode));
    mode_response(mode)
}

/// Makes room for an import: soft-deleted versions go, and live ones prevent it.
fn clear(call: &mut Call<'_>, scope: &Subject) -> Result<()> {
    // As in Confluent, the top level holds the subjects of all contexts.
    let scope = if is_top(scope) { &Subject::global() } else { scope };
    if call.state.version_keys_in(scope, Deleted::Hidden).next().is_some() {
        refuse!(NotPermitted, "Cannot import since found existing subjects");
    }
    let deleted: Vec<VersionKey> = call.state.version_keys_in(scope, Deleted::Only).collect();
    deleted.iter().try_for_each(|(subject, _)| call.require_unprotected(subject))?;
    deleted
        .iter()
        .try_for_each(|version_key| call.require_unreferenced(version_key, Deleted::Included, Some(scope)))?;
    call.write_all(deleted.into_iter().rev().map(Record::HardDelete))
}

pub(super) fn delete_mode(call: &mut Call<'_>) -> Result<Response> {
    let (scope, is_recursive) = (call.writable_scope()?, call.request.flag("recursive"));
    let old = call.own_mode(&scope);
    if old.is_none() && !is_recursive {
        return Err(Error::no_subject(&scope));
    }
    let goes = |subject: &&Subject| **subject == scope || is_recursive && subject.context() == scope;
    let subjects: Vec<Subject> = call.state.modes().keys().filter(goes).cloned().collect();
    call.write_all(subjects.into_iter().map(|subject| Record::Mode(subject, None)))?;
    mode_response(old)
}
