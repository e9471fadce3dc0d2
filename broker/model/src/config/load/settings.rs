//! The settings as text, each with its origin, while they are gathered.

use std::collections::BTreeMap;

use super::properties::{self, Origin};
use super::{ConfigError, Mistake, ShellSyntax, Warning};
use crate::config::BrokerTable;
use crate::config::listeners::{self, Listener};
use crate::config::schema::ValueKind;
use crate::config::scope::find;
use crate::config::value::split_list;
use crate::security::SecurityProtocol;

pub(super) const LISTENERS: &str = "listeners";
pub(super) const ADVERTISED: &str = "advertised.listeners";
pub(super) const CONTROLLER_LISTENERS: &str = "controller.listener.names";

/// One `key=value`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Setting {
    pub(super) origin: Origin,
    pub(super) key: String,
    pub(super) value: String,
}

/// The last setting of each key. The getters skip malformed values, which `Config::build` reports.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) table: BrokerTable,
    by_key: BTreeMap<String, Setting>,
    pub(super) warnings: Vec<Warning>,
    pub(super) mistakes: Vec<Mistake>,
}

impl Setting {
    /// A setting that follows from this one.
    pub(super) fn derive(&self, key: &str, value: impl Into<String>) -> Self {
        Self { origin: self.origin.clone(), key: key.to_owned(), value: value.into() }
    }

    pub(super) const fn is_variable(&self) -> bool {
        matches!(self.origin, Origin::Variable(_))
    }

    pub(super) const fn is_line(&self) -> bool {
        matches!(self.origin, Origin::Line { .. })
    }

    pub(super) fn warn(&self, problem: String) -> Warning {
        Warning { origin: self.origin.clone(), key: self.key.clone(), problem }
    }

    pub(super) fn shell_syntax(&self, table: BrokerTable) -> Option<ShellSyntax> {
        let is_list = find(table, &self.key).is_some_and(|(key, _)| key.kind == ValueKind::List);
        if is_list { self.value.split(',').find_map(ShellSyntax::find) } else { ShellSyntax::find(&self.value) }
    }
}

impl Settings {
    pub(super) fn new(table: BrokerTable) -> Self {
        Self { table, ..Self::default() }
    }

    /// A mistake in `setting`. Shell syntax in its value is named as a likely cause.
    pub(super) fn mistake(&self, setting: &Setting, message: String) -> Mistake {
        let cause = setting.shell_syntax(self.table).map(|syntax| format!("; {} {syntax}", setting.key));
        Mistake { origin: Some(setting.origin.clone()), message: message + &cause.unwrap_or_default() }
    }

    /// Records a mistake in `setting`.
    pub(super) fn refuse(&mut self, setting: &Setting, message: String) {
        self.mistakes.push(self.mistake(setting, message));
    }

    /// As in Java, the last line for a key wins. The lines before it get a warning.
    pub(super) fn add_file(&mut self, file: &str, text: &str) -> Result<(), ConfigError> {
        let at = |line| Origin::Line { file: file.to_owned(), line };
        let lines = properties::parse(text).map_err(|bad| {
            ConfigError::Invalid(vec![Mistake { origin: Some(at(bad.line)), message: bad.to_string() }])
        })?;

        for properties::Property { line, key, value } in lines {
            if let Some(earlier) = self.set(Setting { origin: at(line), key, value }) {
                self.warnings.push(earlier.warn(format!("has no effect: it is set again at {}", at(line))));
            }
        }
        Ok(())
    }

    pub(super) fn add_overrides(&mut self, overrides: &[String]) {
        for text in overrides {
            let origin = Origin::Override;
            match text.split_once('=') {
                Some((key, value)) if !key.trim().is_empty() => {
                    self.set(Setting { origin, key: key.trim().to_owned(), value: value.trim().to_owned() });
                }
                _ => self.mistakes.push(Mistake { origin: Some(origin), message: format!("{text} must be key=value") }),
            }
        }
    }

    /// Returns the setting that it replaces.
    pub(super) fn set(&mut self, setting: Setting) -> Option<Setting> {
        self.by_key.insert(setting.key.clone(), setting)
    }

    pub(super) fn set_if_absent(&mut self, setting: Setting) {
        self.by_key.entry(setting.key.clone()).or_insert(setting);
    }

    /// For a setting that a variable implies. Only the key's own variable and an override beat it.
    pub(super) fn set_over_file(&mut self, setting: Setting) {
        if self.get(&setting.key).is_none_or(Setting::is_line) {
            self.set(setting);
        }
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<Setting> {
        self.by_key.remove(key)
    }

    pub(super) fn get(&self, key: &str) -> Option<&Setting> {
        self.by_key.get(key)
    }

    /// The setting, if it comes from the environment.
    pub(super) fn variable(&self, key: &str) -> Option<Setting> {
        self.get(key).filter(|setting| setting.is_variable()).cloned()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &Setting> {
        self.by_key.values()
    }

    /// Empty if the key is not set.
    pub(super) fn text(&self, key: &str) -> &str {
        self.get(key).map_or("", |setting| setting.value.trim())
    }

    pub(super) fn list(&self, key: &str) -> Vec<String> {
        split_list(self.text(key))
    }

    pub(super) fn listeners(&self, key: &str) -> Vec<Listener> {
        listeners::parse_listeners(key, &self.list(key)).unwrap_or_default()
    }

    pub(super) fn is_for_controllers(&self, listener: &Listener) -> bool {
        self.list(CONTROLLER_LISTENERS).iter().any(|name| name.eq_ignore_ascii_case(&listener.name))
    }

    /// The bound listeners for clients, with their protocols.
    pub(super) fn client_listeners(&self) -> Vec<Listener> {
        let protocols = listeners::parse_protocol_map(self.text("listener.security.protocol.map")).unwrap_or_default();
        let mut bound = self.listeners(LISTENERS);
        bound.retain(|listener| !self.is_for_controllers(listener));
        for listener in &mut bound {
            let mapped = protocols.get(&listener.name).copied();
            listener.protocol = mapped.or_else(|| SecurityProtocol::parse(&listener.name)).unwrap_or_default();
        }
        bound
    }
}
