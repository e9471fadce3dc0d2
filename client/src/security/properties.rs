//! A client's properties file, with overrides from a command line.

use std::collections::BTreeMap;
use std::path::Path;

use thalweg_messages::link::Login;
use thalweg_protocol::java_text;

use super::kerberos::Kerberos;
use super::msk_iam::{self, AwsKeys};
use crate::{Error, Result};

/// The value of `ssl.ca.location` that stands for the certificates which the host trusts.
pub(super) const SYSTEM_STORE: &str = "probe";

/// It holds passwords, so it has no `Debug`.
#[derive(Default)]
pub struct Properties {
    /// The file's name, for error messages.
    origin: String,
    values: BTreeMap<String, String>,
    overrides: BTreeMap<String, String>,
    /// The contents of the files that the properties name, by property. With them, no file of this host is read.
    files: Option<BTreeMap<String, Vec<u8>>>,
}

impl Properties {
    pub fn load(path: &Path) -> Result<Self> {
        let file = path.display().to_string();
        match std::fs::read(path) {
            Ok(bytes) => Self::parse(file, &java_text::decode(&bytes)),
            Err(error) => Err(Error::UnreadableFile { file, error: error.into() }),
        }
    }

    /// Parses Java's properties format. The last value of a repeated key wins.
    pub fn parse(origin: String, text: &str) -> Result<Self> {
        let properties = java_text::parse(text).map_err(|error| Error::InvalidProperty {
            origin: format!("{origin}:{}", error.line),
            problem: error.to_string(),
            hint: None,
        })?;
        let values = properties.into_iter().map(|property| (property.key, property.value.trim().to_owned()));
        Ok(Self { origin, values: values.collect(), ..Self::default() })
    }

    /// The TLS and SASL properties with their files, for a client on another host.
    pub fn export(&self) -> Result<Login> {
        let is_wanted = |key: &str| ["security.", "ssl.", "sasl."].iter().any(|it| key.starts_with(it));
        let all = self.values.iter().chain(&self.overrides).filter(|(key, _)| is_wanted(key));
        let mut values: BTreeMap<_, _> = all.map(|(key, value)| (key.clone(), value.clone())).collect();

        let mut files = BTreeMap::new();
        for (key, _) in values.iter().filter(|(key, value)| key.ends_with("location") && *value != SYSTEM_STORE) {
            files.extend(self.contents(&[key])?.map(|(_, bytes)| (key.clone(), bytes)));
        }
        match super::login::mechanism(self).as_deref() {
            Some("GSSAPI") if self.has_sasl() => files.extend(Kerberos::export(self)?),
            Some(msk_iam::MECHANISM) if self.has_sasl() => values.extend(AwsKeys::read(self)?.export()),
            _ => {}
        }
        Ok(Login { values, files })
    }

    /// The inverse of [`Self::export`].
    pub fn import(origin: String, Login { values, files }: Login) -> Self {
        Self { origin, values, overrides: BTreeMap::new(), files: Some(files) }
    }

    /// Overrides a property in all its spellings.
    pub fn set(&mut self, key: &str, value: &str) {
        self.overrides.insert(key.to_owned(), value.to_owned());
    }

    pub(super) const fn is_imported(&self) -> bool {
        self.files.is_some()
    }

    /// The contents of an imported file, which are empty if it was not sent. `None` if this host's files are used.
    pub(super) fn sent(&self, name: &str) -> Option<&[u8]> {
        self.files.as_ref().map(|files| files.get(name).map_or(&[][..], Vec::as_slice))
    }

    fn has_sasl(&self) -> bool {
        self.get(&["security.protocol"]).is_some_and(|protocol| protocol.to_ascii_uppercase().starts_with("SASL_"))
    }

    /// An option of the login module, or librdkafka's property `key`. The module's wins, unless `key` is overridden.
    pub(super) fn login_option(&self, option: &str, key: &str) -> Option<String> {
        let jaas = self.get(&["sasl.jaas.config"]).filter(|_| !self.is_overridden(key));
        jaas.and_then(|jaas| super::jaas_option(jaas, option)).or_else(|| self.get(&[key]).map(str::to_owned))
    }

    pub(super) fn is_overridden(&self, key: &str) -> bool {
        self.overrides.contains_key(key)
    }

    /// The value of a property that has no effect in a file.
    pub(super) fn overridden(&self, key: &str) -> Option<&str> {
        self.overrides.get(key).map(String::as_str)
    }

    /// The value of a property that has several spellings.
    pub(super) fn get(&self, names: &[&str]) -> Option<&str> {
        self.find(names).map(|(_, value)| value)
    }

    /// The name and contents of a property. A name that ends in `location` points to a file.
    pub(super) fn contents<'a>(&self, names: &[&'a str]) -> Result<Option<(&'a str, Vec<u8>)>> {
        let Some((name, value)) = self.find(names) else { return Ok(None) };
        if !name.ends_with("location") {
            return Ok(Some((name, value.as_bytes().to_vec())));
        }
        if let Some(files) = &self.files {
            let bytes = files.get(name).ok_or_else(|| self.invalid(&format!("{name}: the file was not sent")))?;
            return Ok(Some((name, bytes.clone())));
        }
        let read = std::fs::read(value).map_err(|error| self.invalid(&format!("{name}={value}: {error}")))?;
        // PEM may have been saved as UTF-16, or with a byte-order mark. PKCS12 must keep its bytes.
        let pem = Some(java_text::decode(&read)).filter(|text| text.contains("-----BEGIN"));
        Ok(Some((name, pem.map_or(read, String::into_bytes))))
    }

    /// Whether TLS verifies the broker's certificate. A file cannot turn that off.
    pub(super) fn checks_certificates(&self) -> bool {
        self.overridden("enable.ssl.certificate.verification") != Some("false")
    }

    /// Whether TLS verifies host names. Kafka's "" and librdkafka's "none" turn it off.
    pub(super) fn checks_names(&self) -> bool {
        const KEY: &str = "ssl.endpoint.identification.algorithm";
        let value = self.overrides.get(KEY).or(self.values.get(KEY));
        !value.is_some_and(|name| name.is_empty() || name.eq_ignore_ascii_case("none"))
    }

    /// Fails unless the value is one of `known`, in any case. A key in the plural takes a list.
    pub(super) fn check_words(&self, key: &str, known: &[&str]) -> Result<()> {
        let Some(value) = self.get(&[key]) else { return Ok(()) };
        let is_known = |word: &str| known.iter().any(|known| known.eq_ignore_ascii_case(word.trim()));
        let is_valid = if key.ends_with('s') { value.split(',').all(is_known) } else { is_known(value) };
        if is_valid {
            return Ok(());
        }
        let problem = format!("{key}={value} is unknown; expected {}", known.join(" or "));
        Err(self.invalid_with_hint(&problem, "quotes, and a comment on the same line, are part of a value"))
    }

    pub(super) fn invalid(&self, problem: &str) -> Error {
        Error::InvalidProperty { origin: self.origin.clone(), problem: problem.to_owned(), hint: None }
    }

    pub(super) fn invalid_with_hint(&self, problem: &str, hint: &'static str) -> Error {
        Error::InvalidProperty { origin: self.origin.clone(), problem: problem.to_owned(), hint: Some(hint) }
    }

    fn find<'a>(&self, names: &[&'a str]) -> Option<(&'a str, &str)> {
        [&self.overrides, &self.values].into_iter().find_map(|values| {
            names.iter().find_map(|name| Some((*name, values.get(*name).filter(|value| !value.is_empty())?.as_str())))
        })
    }
}
