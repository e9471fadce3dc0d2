//! The image's own file, `packaging/container.properties`. Its lines are defaults, and give way where they do not fit.

use std::path::{Path, PathBuf};

use super::settings::{ADVERTISED, LISTENERS};
use super::volumes::Volumes;
use super::{ConfigError, Environment, Origin, Settings, read};
use crate::config::Listener;

const MARK: &str = "thalweg.image.defaults";
const REGISTRY: &str = "thalweg.registry.listener";
const REGISTRY_SECURITY: &str = "thalweg.registry.security.listener";
const LOG_DIRS: &str = "log.dirs";
const WAL_DIR: &str = "thalweg.wal.dir";

/// The places of a user's file in Apache's and Bitnami's images.
const MOUNTED_FILES: [&str; 3] = [
    "/mnt/shared/config/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
];

/// Empty unless the file is the image's.
#[derive(Default)]
pub(super) struct Defaults(Settings);

impl Defaults {
    /// Takes the lines of the image's file out of `settings`, and puts those of a mounted file in their place.
    pub(super) fn take(settings: &mut Settings, environment: &Environment) -> Result<Self, ConfigError> {
        if !settings.text(MARK).eq_ignore_ascii_case("true") {
            return Ok(Self::default());
        }
        let defaults = Self(std::mem::replace(settings, Settings::new(settings.table)));
        if let Some(path) = MOUNTED_FILES.iter().filter_map(|path| environment.path(path)).find(|path| path.exists()) {
            settings.add_file(&path.to_string_lossy(), &read(&path)?)?;
        }
        Ok(defaults)
    }

    pub(super) fn provides_registry(&self, settings: &Settings) -> bool {
        self.0.get(REGISTRY).is_some() && settings.get(REGISTRY).is_none()
    }

    pub(super) fn fill_in(mut self, settings: &mut Settings, environment: &Environment) {
        // Kafka then advertises the host's name. Beside an override, all releases advertise the default.
        if settings.get(LISTENERS).is_some_and(|listeners| listeners.origin != Origin::Override) {
            self.0.remove(ADVERTISED);
        }
        self.drop_ambiguous_registry(settings);
        let is_image = self.0.get(MARK).is_some();
        let volumes = if is_image { Volumes::of(environment) } else { Volumes::default() };
        self.place_data(settings, &volumes, environment);

        settings.warnings.append(&mut self.0.warnings);
        for default in self.0.values() {
            settings.set_if_absent(default.clone());
        }
        warn_of_transient_data(settings, &volumes);
    }

    /// A guess could give the registry the security of the weaker listener.
    fn drop_ambiguous_registry(&mut self, settings: &mut Settings) {
        let mut demands: Vec<_> = settings
            .client_listeners()
            .iter()
            .map(|listener| (listener.protocol, own_logins(listener, settings)))
            .collect();
        demands.dedup();
        let is_ambiguous = demands.len() > 1 && settings.text(REGISTRY_SECURITY).is_empty();
        if is_ambiguous
            && self.provides_registry(settings)
            && let Some(registry) = self.0.remove(REGISTRY)
        {
            let problem = format!(
                "has no effect: the listeners differ in their security. For a schema registry, name the one \
                 whose TLS and users apply in {REGISTRY_SECURITY}"
            );
            settings.warnings.push(registry.warn(problem));
        }
    }

    /// Existing data stays where it is. Otherwise a volume that was meant for Kafka's data may take it.
    fn place_data(&mut self, settings: &mut Settings, volumes: &Volumes, environment: &Environment) {
        let Some(default) = self.0.get(LOG_DIRS).cloned() else { return };
        let is_in_use = |dir: &str| environment.path(dir).is_some_and(has_data);
        let dir_in_kafkas_volume =
            volumes.dir_for_kafka(&default.value, is_in_use).and_then(|dir| environment.path(dir));
        let is_default_in_use = has_data(&default.value);
        let older_name = settings.get("log.dir").filter(|setting| setting.origin != Origin::Override);

        match settings.get(LOG_DIRS).or(older_name).cloned() {
            Some(chosen) if chosen.origin == Origin::Override => {}
            // Release 0.3.0 ignored the variable.
            Some(chosen) if is_default_in_use && !settings.list(&chosen.key).iter().any(has_data) => {
                settings.remove(&chosen.key);
                settings.warnings.push(chosen.warn(format!("has no effect: this node's data is in {}", default.value)));
            }
            Some(_) => drop(self.0.remove(LOG_DIRS)),
            None if is_default_in_use => {
                let unused = |dir: PathBuf| {
                    default.warn(format!("has this node's data, so the volume at {} stays empty", dir.display()))
                };
                settings.warnings.extend(dir_in_kafkas_volume.map(unused));
            }
            None => {
                if let Some(dir) = dir_in_kafkas_volume {
                    self.0.set(default.derive(LOG_DIRS, dir.to_string_lossy()));
                }
            }
        }
    }
}

fn warn_of_transient_data(settings: &mut Settings, volumes: &Volumes) {
    let mut warnings = Vec::new();
    let problem = |dir: &str, outcome: &str| {
        let place = volumes.transient_place(Path::new(dir))?;
        Some(format!(
            "has {dir} {place}, so the next container {outcome}. To keep them, mount a named volume \
             there"
        ))
    };

    if let Some(setting) = settings.get(LOG_DIRS).or_else(|| settings.get("log.dir")) {
        for dir in settings.list(&setting.key) {
            warnings.extend(problem(&dir, "starts without the records").map(|text| setting.warn(text)));
        }
    }
    if let Some(setting) = settings.get(WAL_DIR) {
        warnings.extend(problem(&setting.value, "lacks the newest records").map(|text| setting.warn(text)));
    }
    settings.warnings.append(&mut warnings);
}

/// The settings by which this listener alone admits clients.
fn own_logins(listener: &Listener, settings: &Settings) -> Vec<String> {
    let prefix = format!("listener.name.{}.", listener.name.to_ascii_lowercase());
    let own = settings.values().filter_map(|setting| Some((setting.key.strip_prefix(&prefix)?, &setting.value)));
    let logins =
        own.filter(|(key, _)| ["sasl.", "ssl.client.auth", "ssl.truststore."].iter().any(|part| key.contains(part)));
    logins.map(|(key, value)| format!("{key}={value}")).collect()
}

fn has_data(dir: impl AsRef<Path>) -> bool {
    dir.as_ref().join("meta.properties").exists()
}
