//! AWS's access keys, and the shared files with its profiles. Logins at MSK and the remote store both use them.

mod profiles;

use std::io;
use std::path::{Path, PathBuf};

use thalweg_protocol::unicode::TextError;

pub use self::profiles::{Profile, Profiles};

/// A profile with one of these gets its keys from another service or program.
const INDIRECT: [&str; 4] = ["role_arn", "credential_process", "sso_session", "sso_start_url"];

/// It holds a secret, so it has no `Debug`.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    pub id: String,
    pub secret: String,
    pub session_token: Option<String>,
}

/// The reason why a profile gives no access key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NoKey {
    /// The profile has this key of `INDIRECT`.
    Indirect(&'static str),
    Missing,
}

/// A shared file that is no text. Taking it for an empty one could choose another identity or endpoint.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {error}", path.display())]
pub struct UndecodableFile {
    path: PathBuf,
    error: TextError,
}

/// A process's variables and files.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    pub variables: &'a dyn Fn(&str) -> Option<String>,
    pub files: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
}

impl AccessKey {
    pub fn of_profile(profile: &Profile) -> Result<Self, NoKey> {
        let get = |key: &str| profile.get(key).cloned();
        // Keys beside a role are those of another identity.
        if let Some(id) = get("aws_access_key_id")
            && let Some(secret) = get("aws_secret_access_key")
            && get("role_arn").is_none()
        {
            let session_token = get("aws_session_token").or_else(|| get("aws_security_token"));
            return Ok(Self { id, secret, session_token });
        }
        Err(INDIRECT.into_iter().find(|key| profile.contains_key(*key)).map_or(NoKey::Missing, NoKey::Indirect))
    }
}

impl Environment<'_> {
    pub const PROCESS: Environment<'static> =
        Environment { variables: &|name| std::env::var(name).ok(), files: &|path| std::fs::read(path) };

    /// The first of these variables that has a value.
    pub fn variable(&self, names: &[&str]) -> Option<String> {
        let values = names.iter().filter_map(|name| (self.variables)(name));
        values.map(|value| value.trim().to_owned()).find(|value| !value.is_empty())
    }

    /// The access key in the variables.
    pub fn access_key(&self) -> Option<AccessKey> {
        Some(AccessKey {
            id: self.variable(&["AWS_ACCESS_KEY_ID"])?,
            secret: self.variable(&["AWS_SECRET_ACCESS_KEY"])?,
            session_token: self.variable(&["AWS_SESSION_TOKEN"]),
        })
    }

    pub fn profile_name(&self) -> Option<String> {
        self.variable(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"])
    }

    /// A profile's values from both shared files. It is empty if they lack it.
    pub fn profile(&self, name: &str) -> Result<Profile, UndecodableFile> {
        let mut values = self.config()?.named(name).cloned().unwrap_or_default();
        let credentials = self.shared_file(&self.credentials_path())?.named(name).cloned().unwrap_or_default();
        if credentials.contains_key("aws_access_key_id") {
            // The parts of a key come from one file.
            values.retain(|key, _| !key.starts_with("aws_"));
        }
        values.extend(credentials);
        Ok(values)
    }

    /// The shared file `config`.
    pub fn config(&self) -> Result<Profiles, UndecodableFile> {
        self.shared_file(&self.shared_path("AWS_CONFIG_FILE", "config"))
    }

    pub fn credentials_path(&self) -> PathBuf {
        self.shared_path("AWS_SHARED_CREDENTIALS_FILE", "credentials")
    }

    /// AWS's tools take a shared file that they cannot read for an empty one.
    fn shared_file(&self, path: &Path) -> Result<Profiles, UndecodableFile> {
        let bytes = (self.files)(path).unwrap_or_default();
        Profiles::decode(&bytes).map_err(|error| UndecodableFile { path: path.to_owned(), error })
    }

    fn shared_path(&self, variable: &str, file: &str) -> PathBuf {
        let path = self.variable(&[variable]).unwrap_or_else(|| format!("~/.aws/{file}"));
        match (path.strip_prefix("~/"), self.variable(&["HOME"])) {
            (Some(rest), Some(home)) => Path::new(&home).join(rest),
            _ => path.into(),
        }
    }
}
