//! Loads a [`Config`] from the properties file, the environment and the command line's overrides.

mod environment;
pub(super) mod ignored;
mod image;
mod jaas_file;
mod kafka_images;
pub mod properties;
mod quorum;
mod settings;
mod shell_syntax;
mod volumes;

use std::borrow::Cow;
use std::fmt;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use thalweg_protocol::java_text;
use thalweg_protocol::unicode::TextError;

pub use self::environment::Environment;
pub use self::ignored::{Ignored, ignored_dynamic};
use self::properties::Origin;
use self::settings::{Setting, Settings};
pub use self::shell_syntax::ShellSyntax;
use super::broker::Config;
use super::layers::{BrokerLayers, Overrides};
use super::machine::Machine;
use super::nearest::nearest;
use super::schema::Use;
use super::scope::{Scope, find, is_kept_apart, why_not_apart};
use super::tables::{self, BrokerTable};

/// A larger file is assumed to be the wrong file.
const FILE_SIZE_MAX_BYTES: u64 = 4 * 1024 * 1024;

/// The part of Kafka's sample `server.properties` that differs from the defaults here: a new group gets its partitions
/// immediately.
const WITHOUT_A_FILE: &str = "group.initial.rebalance.delay.ms=0";
const WITHOUT_SETTINGS: &str = "thalweg.console.listener=127.0.0.1:8080\nthalweg.registry.listener=127.0.0.1:8081\n\
    thalweg.proxy.listener=127.0.0.1:8082\nthalweg.tables.listener=127.0.0.1:8181\nthalweg.tables.url=./thalweg-tables";

/// The loaded settings and the warnings about them.
#[derive(Debug)]
pub struct Loaded {
    pub config: Config,
    /// To be logged once each.
    pub warnings: Vec<Warning>,
    /// Those of the warnings that are about membership or identity.
    pub ignored: Vec<Ignored>,
}

/// A setting that is accepted, but has no effect or is probably misspelt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Warning {
    pub origin: Origin,
    pub key: String,
    /// Continues a sentence that begins with the key.
    pub problem: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.origin, self.key, self.problem)
    }
}

/// A failure to load the settings. It prints one line per mistake, with its location.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read {file}: {source}")]
    Unreadable { file: String, source: std::io::Error },
    #[error("{file} is larger than {FILE_SIZE_MAX_BYTES} bytes: it is not a properties file")]
    TooLarge { file: String },
    #[error("{file}: {error}")]
    NotText { file: String, error: TextError },
    #[error("{}", lines(.0))]
    Invalid(Vec<Mistake>),
}

/// One mistake in the settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mistake {
    /// `None` if the key was not set, as when defaults do not fit this host.
    pub origin: Option<Origin>,
    /// The problem and the expected value.
    pub message: String,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Some(origin) => write!(f, "{origin}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

fn lines(mistakes: &[Mistake]) -> String {
    mistakes.iter().map(Mistake::to_string).collect::<Vec<_>>().join("\n")
}

impl Config {
    /// Reads `path`, if given, and then `overrides` (each `key=value`), which take precedence. It knows no service's keys.
    ///
    /// `Config::service` panics on the result, so a test of a service passes its table to [`Config::load_in`].
    pub fn load(path: Option<&Path>, overrides: &[String]) -> Result<Loaded, ConfigError> {
        Self::load_in(BrokerTable::default(), &Environment::default(), path, overrides)
    }

    /// Like [`Config::load`], for the keys of `table`. Variables take precedence over the file, and overrides over both.
    pub fn load_in(
        table: BrokerTable,
        environment: &Environment,
        path: Option<&Path>,
        overrides: &[String],
    ) -> Result<Loaded, ConfigError> {
        let is_bare = path.is_none() && overrides.is_empty() && environment.names_of_settings(table).is_empty();
        let (file, text) = match path {
            Some(path) => (path.display().to_string(), read(path)?),
            None if is_bare => (String::new(), [WITHOUT_A_FILE, WITHOUT_SETTINGS].join("\n")),
            None => (String::new(), WITHOUT_A_FILE.to_owned()),
        };
        let mut loaded = Self::from_sources(table, &file, &text, environment, overrides, Machine::this())?;
        loaded.config.http.registry.is_optional |= is_bare;
        loaded.config.http.console.is_optional = is_bare;
        loaded.config.http.proxy.is_optional = is_bare;
        loaded.config.http.tables.is_optional = is_bare;
        Ok(loaded)
    }

    /// Like [`Config::load`], from text in memory. `file` is the name used in errors.
    pub fn from_text(file: &str, text: &str, overrides: &[String], machine: Machine) -> Result<Loaded, ConfigError> {
        Self::from_sources(BrokerTable::default(), file, text, &Environment::default(), overrides, machine)
    }

    pub(super) fn from_sources(
        table: BrokerTable,
        file: &str,
        text: &str,
        environment: &Environment,
        overrides: &[String],
        machine: Machine,
    ) -> Result<Loaded, ConfigError> {
        let mut settings = Settings::new(table);
        settings.add_file(file, text)?;
        let defaults = image::Defaults::take(&mut settings, environment)?;
        environment.add_to(&mut settings);
        settings.add_overrides(overrides);

        kafka_images::translate(environment, &mut settings);
        let is_registry_optional = defaults.provides_registry(&settings);
        defaults.fill_in(&mut settings, environment);
        quorum::translate(&mut settings, &machine);

        let mut mistakes = std::mem::take(&mut settings.mistakes);
        let mut warnings = std::mem::take(&mut settings.warnings);
        for setting in settings.values() {
            match judge(table, setting) {
                Ok(None) => warnings.extend(setting.shell_syntax(table).map(|syntax| setting.warn(syntax.to_string()))),
                Ok(Some(reason)) => warnings.push(setting.warn(format!("has no effect: {reason}"))),
                Err(message) => mistakes.push(settings.mistake(setting, message)),
            }
        }
        if !mistakes.is_empty() {
            return Err(ConfigError::Invalid(in_order(mistakes)));
        }
        let mut config = build(&settings, machine)?;
        config.http.registry.is_optional = is_registry_optional;

        let mut ignored = ignored::find(&settings, &config);
        ignored.sort_by_key(|setting| order(&Some(setting.warning.origin.clone())));
        for Ignored { warning, .. } in &ignored {
            warnings.retain(|general| general.key != warning.key || general.origin != warning.origin);
            warnings.push(warning.clone());
        }
        warnings.sort_by_key(|warning| order(&Some(warning.origin.clone())));
        Ok(Loaded { config, warnings, ignored })
    }
}

/// Sorts by line number, with variables and overrides after the file.
fn order(origin: &Option<Origin>) -> usize {
    match origin {
        Some(Origin::Line { line, .. }) => *line,
        Some(Origin::Variable(_)) => usize::MAX - 2,
        Some(Origin::Override) => usize::MAX - 1,
        None => usize::MAX,
    }
}

fn in_order(mut mistakes: Vec<Mistake>) -> Vec<Mistake> {
    mistakes.sort_by_key(|mistake| order(&mistake.origin));
    mistakes
}

/// The text of a properties file.
fn read(path: &Path) -> Result<String, ConfigError> {
    read_as(path, java_text::decode_properties)
}

fn read_as(path: &Path, decode: fn(&[u8]) -> Result<Cow<'_, str>, TextError>) -> Result<String, ConfigError> {
    let file = path.display().to_string();
    let unreadable = |source| ConfigError::Unreadable { file: file.clone(), source };
    let opened = std::fs::File::open(path).map_err(unreadable)?;
    let mut bytes = Vec::new();
    opened.take(FILE_SIZE_MAX_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > FILE_SIZE_MAX_BYTES {
        return Err(ConfigError::TooLarge { file });
    }
    decode(&bytes).map(Cow::into_owned).map_err(|error| ConfigError::NotText { file, error })
}

/// Validates a setting. Returns a reason if it is accepted but has no effect.
fn judge(table: BrokerTable, setting: &Setting) -> Result<Option<String>, String> {
    let Some((key, scope)) = find(table, &setting.key) else {
        return foreign(table, setting);
    };
    if scope == Scope::Listener && !is_kept_apart(key.name) {
        return Ok(Some(why_not_apart(key).to_owned()));
    }
    key.parse(&setting.value).map_err(|invalid| {
        let mut message = invalid.to_string();
        let valid = key.check.describe();
        if !valid.is_empty() {
            message.push_str(&format!(" ({}, {valid})", key.kind.name()));
        }
        message
    })?;
    match key.usage {
        Use::Used => Ok(None),
        Use::NoEffect(reason) => Ok(Some(reason.to_owned())),
        Use::Refused(_) if key.is_harmless(&setting.value) => Ok(None),
        Use::Refused(reason) => Err(refusal(&setting.key, &setting.value, reason)),
    }
}

fn refusal(key: &str, value: &str, reason: &str) -> String {
    format!("{key}={value} cannot be honoured: {reason}; remove the setting to start without it")
}

/// Validates a key that is not in the tables.
fn foreign(table: BrokerTable, setting: &Setting) -> Result<Option<String>, String> {
    match tables::usage_of_foreign(&setting.key) {
        Some(Use::Used) => Ok(None),
        Some(Use::NoEffect(reason)) => Ok(Some(reason.to_owned())),
        Some(Use::Refused(reason)) => Err(refusal(&setting.key, &setting.value, reason)),
        None => Err(unknown(table, &setting.key)),
    }
}

/// The error message for an unknown key, with a suggestion if there is one.
pub(super) fn unknown(table: BrokerTable, name: &str) -> String {
    if let [synonym, ..] = tables::topic_synonyms(name) {
        return format!("{name} is a topic setting; its default for all topics is {}", synonym.name);
    }
    let foreign = tables::FOREIGN.iter().map(|(name, _)| *name);
    match nearest(name, table.keys().map(|key| key.name).chain(foreign)) {
        Some(known) => format!("unknown key {name}: did you mean {known}?"),
        None => {
            format!(
                "unknown key {name}: it is neither Kafka's nor Thalweg's \
                 (docs/reference/configuration.md lists them all)"
            )
        }
    }
}

/// Builds the settings and adds the location to any error.
fn build(settings: &Settings, machine: Machine) -> Result<Config, ConfigError> {
    let known = settings.values().filter(|setting| {
        find(settings.table, &setting.key).is_some_and(|(key, scope)| scope == Scope::Broker || is_kept_apart(key.name))
    });
    // Listener prefixes are stored in lower case, regardless of the spelling in `listeners`.
    let known = known.map(|setting| match setting.key.strip_prefix("listener.name.") {
        Some(rest) => (format!("listener.name.{}", rest.to_ascii_lowercase()), setting),
        None => (setting.key.clone(), setting),
    });
    let fixed: Overrides = known.map(|(key, setting)| (key, setting.value.trim().to_owned())).collect();
    let layers = BrokerLayers { fixed: Arc::new(fixed), table: settings.table, ..BrokerLayers::default() };
    let mistake = |name: &str, message: String| {
        ConfigError::Invalid(vec![match settings.get(name) {
            Some(setting) => settings.mistake(setting, message),
            None => Mistake { origin: None, message },
        }])
    };
    let config = Config::build(layers, machine).map_err(|invalid| mistake(&invalid.name, invalid.to_string()))?;
    let checked = super::relations::check(&config).and_then(|()| super::relations::peer_port::check(&config));
    checked.map_err(|invalid| mistake(&invalid.name, invalid.to_string()))?;
    Ok(config)
}
