//! Profiles: one client properties file for each cluster and login, with `bootstrap.servers`.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use crate::failure::Failure;
use crate::files::{self, Pairs};
use crate::global::{Global, OptionSource};
use crate::near::suggestion;

pub const BOOTSTRAP: &str = "bootstrap.servers";
const EXTENSION: &str = ".properties";
/// The file with the name of the profile in use.
const CURRENT: &str = "current";

pub struct Profiles {
    dir: PathBuf,
}

/// A name that is safe as a file's name.
pub fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_valid = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    is_valid.then(|| text.to_owned()).ok_or("expected a letter or digit, and then letters, digits, `.`, `_` or `-`")
}

/// Fills the global options from the chosen profile.
///
/// Any address or properties file disables the current profile, so that its password never goes to another cluster.
pub fn apply(global: &mut Global) -> Result<(), Failure> {
    let sources = global.sources;
    let rival = sources.bootstrap.max(sources.command_config);
    let name = match &global.profile {
        Some(name) if sources.profile >= rival => name.clone(),
        _ if rival > OptionSource::Default => return Ok(()),
        _ => match Profiles::find().ok().and_then(|profiles| profiles.current()) {
            Some(name) => name,
            None => return Ok(()),
        },
    };
    let profiles = Profiles::find()?;
    let pairs = profiles.read(&name)?;
    if let Some(bootstrap) = files::value_of(&pairs, BOOTSTRAP).filter(|_| sources.bootstrap < OptionSource::Flag) {
        bootstrap.clone_into(&mut global.bootstrap);
    }
    if sources.command_config < OptionSource::Flag {
        global.command_config = Some(profiles.path(&name));
    }
    Ok(())
}

impl Profiles {
    pub fn find() -> Result<Self, Failure> {
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let base = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
        let base = base.ok_or_else(|| Failure::new("profiles need a home directory").hint("set HOME"))?;
        Ok(Self { dir: base.join("thalweg/profiles") })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}{EXTENSION}"))
    }

    pub fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let mut names: Vec<_> =
            entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(EXTENSION)?.to_owned())).collect();
        names.sort();
        names
    }

    pub fn current(&self) -> Option<String> {
        parse_name(fs::read_to_string(self.dir.join(CURRENT)).ok()?.trim()).ok()
    }

    pub fn set_current(&self, name: Option<&str>) -> Result<(), Failure> {
        let file = self.dir.join(CURRENT);
        name.map_or_else(|| remove(&file), |name| files::replace_private(&file, &format!("{name}\n")))
    }

    pub fn read(&self, name: &str) -> Result<Pairs, Failure> {
        self.check_exists(name)?;
        files::read_properties(&self.path(name))
    }

    pub fn write(&self, name: &str, pairs: &Pairs) -> Result<(), Failure> {
        files::create_private_dir(&self.dir)?;
        files::replace_private(&self.path(name), &files::render_properties(pairs))
    }

    pub fn delete(&self, name: &str) -> Result<(), Failure> {
        self.check_exists(name)?;
        if self.current().as_deref() == Some(name) {
            self.set_current(None)?;
        }
        remove(&self.path(name))
    }

    pub fn check_exists(&self, name: &str) -> Result<(), Failure> {
        let names = self.names();
        if names.iter().any(|known| known == name) {
            return Ok(());
        }
        let hint = suggestion(name, names.iter().map(String::as_str)).unwrap_or_else(|| {
            "`thalweg profile list` shows all profiles, and `thalweg profile create` adds one".to_owned()
        });
        Err(Failure::usage(format!("there is no profile `{name}`")).hint(hint))
    }
}

fn remove(file: &Path) -> Result<(), Failure> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(files::unwritable(file, &error)),
        _ => Ok(()),
    }
}

/// The value of `sasl.jaas.config` for a mechanism with a name and a password.
pub fn jaas(mechanism: &str, options: &[(&str, &str)]) -> String {
    let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    let option =
        |(name, value): &(_, &str)| format!(" {name}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""));
    format!("org.apache.kafka.common.security.{module} required{};", options.iter().map(option).collect::<String>())
}
