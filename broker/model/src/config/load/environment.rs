//! Settings in environment variables, under the names that Apache's, Confluent's and Bitnami's images take.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use thalweg_protocol::unicode::has_undecodable;

use super::properties::{self, Origin};
use super::{Setting, Settings, kafka_images, unknown};
use crate::config::{BrokerTable, scope, tables};

const PREFIX: &str = "KAFKA_";
pub(super) const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
const CLUSTER_IDS: [&str; 3] = ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];

/// The starts of names, after `KAFKA_`, that Java's start scripts and the images use for themselves.
const OF_SCRIPTS: [&str; 11] = [
    "ENABLE_KRAFT",
    "GC_LOG_OPTS",
    "HEAP_OPTS",
    "HOME",
    "INITIAL_CONTROLLERS",
    "JMX_",
    "JVM_",
    "LOG4J_",
    "OPTS",
    "TOOLS_LOG4J_",
    "VERSION",
];

/// The variables that concern Kafka. The default has none. Values may be passwords, so it has no `Debug`.
#[derive(Default)]
pub struct Environment {
    variables: BTreeMap<String, String>,
    /// The root of the paths that the images fix. Without one, no such path is read.
    root: Option<PathBuf>,
}

impl Environment {
    pub fn of_process() -> Self {
        let variables = std::env::vars_os()
            .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()));
        Self::new(variables, Path::new("/"))
    }

    pub(in crate::config) fn new(variables: impl Iterator<Item = (String, String)>, root: &Path) -> Self {
        let variables = variables.filter(|(name, _)| name.starts_with(PREFIX) || CLUSTER_IDS.contains(&name.as_str()));
        Self { variables: variables.collect(), root: Some(root.to_owned()) }
    }

    /// The variables that would change a broker's settings.
    pub fn names_of_settings(&self, table: BrokerTable) -> Vec<String> {
        self.settings(table)
            .filter(|setting| is_known(table, &setting.key))
            .map(|setting| setting.origin.to_string())
            .collect()
    }

    /// An unknown variable is only a warning, because platforms and shells have their own with this prefix.
    pub(super) fn add_to(&self, settings: &mut Settings) {
        let table = settings.table;
        self.refuse_undecodable(settings);
        for setting in self.settings(table) {
            if !is_known(table, &setting.key) {
                settings.warnings.push(setting.warn(format!("is ignored: {}", unknown(table, &setting.key))));
                continue;
            }
            if let Some(other) = settings.variable(&setting.key)
                && other.value != setting.value
            {
                let message = format!("{} gives {} another value: remove one of the two", other.origin, other.key);
                settings.refuse(&setting, message);
            }
            // Compose makes an empty variable of an unset `${NAME}`.
            if let Some(line) = settings.get(&setting.key).filter(|other| other.is_line() && !other.value.is_empty())
                && setting.value.is_empty()
            {
                let message =
                    format!("it is empty, and would undo {} at {}: remove one of the two", line.key, line.origin);
                settings.refuse(&setting, message);
            }
            settings.set(setting);
        }
    }

    fn refuse_undecodable(&self, settings: &mut Settings) {
        for name in self.variables.keys() {
            if let Some(setting) = self.get(name).filter(|setting| has_undecodable(&setting.value))
                && (is_known(settings.table, &setting.key) || kafka_images::reads(name))
            {
                settings.refuse(&setting, "the value is not UTF-8: save the file that sets it as UTF-8".to_owned());
            }
        }
    }

    /// A variable with its text as it is, unless that is empty.
    pub(super) fn get(&self, name: &str) -> Option<Setting> {
        let value = self.variables.get(name).filter(|value| !value.is_empty())?;
        Some(Setting { origin: Origin::Variable(name.to_owned()), key: key_of(name), value: value.clone() })
    }

    pub(super) fn path(&self, absolute: &str) -> Option<PathBuf> {
        Some(self.root.as_ref()?.join(absolute.trim_start_matches('/')))
    }

    fn settings(&self, table: BrokerTable) -> impl Iterator<Item = Setting> {
        let meant = self.variables.iter().filter(|(name, _)| !is_no_setting(name));
        meant.map(move |(name, value)| Setting {
            origin: Origin::Variable(name.clone()),
            key: with_listener_mended(table, key_of(name)),
            value: unescape(value),
        })
    }
}

fn is_known(table: BrokerTable, key: &str) -> bool {
    scope::find(table, key).is_some() || tables::usage_of_foreign(key).is_some()
}

fn is_no_setting(name: &str) -> bool {
    let rest = name.strip_prefix(PREFIX).unwrap_or(name);
    OF_SCRIPTS.iter().any(|start| rest.starts_with(start)) || kafka_images::reads(name) || is_service_link(name)
}

/// Kubernetes sets these for each Service whose name begins with `kafka`.
fn is_service_link(name: &str) -> bool {
    name == "KAFKA_PORT" || ["_SERVICE_HOST", "_SERVICE_PORT", "_PORT_"].iter().any(|part| name.contains(part))
}

/// One underscore is a dot, two are an underscore, and three are a dash.
fn key_of(name: &str) -> String {
    if CLUSTER_IDS.contains(&name) {
        return "thalweg.cluster.id".to_owned();
    }
    let rest = name.strip_prefix(BITNAMI_PREFIX).or_else(|| name.strip_prefix(PREFIX)).unwrap_or(name);
    rest.to_ascii_lowercase().replace('_', ".").replace("...", "-").replace("..", "_")
}

/// Compose files often have one underscore in the names of these two listeners.
fn with_listener_mended(table: BrokerTable, key: String) -> String {
    if is_known(table, &key) {
        return key;
    }
    key.replace(".name.sasl.plaintext.", ".name.sasl_plaintext.").replace(".name.sasl.ssl.", ".name.sasl_ssl.")
}

/// The images write the value into a properties file, so backslashes escape and continue lines.
fn unescape(value: &str) -> String {
    match properties::parse(&format!("key={value}")).as_deref() {
        Ok([only]) => only.value.clone(),
        _ => value.to_owned(),
    }
}
