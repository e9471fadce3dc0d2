//! A client's properties file, with overrides from a command line.
//!
//! **Invariant:** reading a line marks it as used, and `unused` names all other lines about security. So a reader asks
//! only for the values that it acts on, and looks at others with `peek`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use thalweg_messages::link::Login;
use thalweg_protocol::jaas::Entry;
use thalweg_protocol::{java_text, unicode};

use super::kerberos::Kerberos;
use super::msk_iam::{self, AwsKeys};
use crate::{Error, Result};

pub(super) const JAAS: &str = "sasl.jaas.config";
/// Precedes the name of a login module's option, where its file travels to another host.
const MODULE_FILE_PREFIX: &str = "login module ";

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
    used_keys: RefCell<BTreeSet<String>>,
    /// Of the login module in `sasl.jaas.config`.
    used_options: RefCell<BTreeSet<String>>,
}

impl Properties {
    pub fn load(path: &Path) -> Result<Self> {
        let file = path.display().to_string();
        let unreadable = |error: io::Error| Error::UnreadableFile { file: file.clone(), error: error.into() };
        let bytes = std::fs::read(path).map_err(unreadable)?;
        let text = java_text::decode_properties(&bytes).map_err(|error| unreadable(error.into()))?;
        Self::parse(file, &text)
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
        const PREFIXES: [&str; 5] = ["security.", "ssl.", "sasl.", "https.", "enable.sasl."];
        let is_wanted = |key: &str| PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        let all = self.values.iter().chain(&self.overrides).filter(|(key, _)| is_wanted(key));
        let mut values: BTreeMap<_, _> = all.map(|(key, value)| (key.clone(), value.clone())).collect();

        let mut files = self.named_files(&values)?;
        match super::login::mechanism(self).as_deref() {
            Some("GSSAPI") if self.has_sasl() => files.extend(Kerberos::export(self)?),
            Some(msk_iam::MECHANISM) if self.has_sasl() => values.extend(AwsKeys::read(self)?.export()),
            Some("OAUTHBEARER") if self.has_sasl() => {
                let module = self.module_properties();
                for (option, bytes) in module.named_files(&module.values)? {
                    files.insert(format!("{MODULE_FILE_PREFIX}{option}"), bytes);
                }
            }
            _ => {}
        }
        Ok(Login { values, files })
    }

    /// The contents of the files that `values` name, by key.
    fn named_files(&self, values: &BTreeMap<String, String>) -> Result<BTreeMap<String, Vec<u8>>> {
        let mut files = BTreeMap::new();
        for (key, _) in values.iter().filter(|(key, value)| key.ends_with("location") && *value != SYSTEM_STORE) {
            files.extend(self.contents(&[key])?.map(|(_, bytes)| (key.clone(), bytes)));
        }
        Ok(files)
    }

    /// The inverse of [`Self::export`].
    pub fn import(origin: String, Login { values, files }: Login) -> Self {
        Self { origin, values, files: Some(files), ..Self::default() }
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
        match self.module_option(option) {
            Some(value) if !self.is_overridden(key) => {
                self.accept(key, &[&value]);
                Some(value)
            }
            _ => self.get(&[key]).map(str::to_owned),
        }
    }

    /// The login module of `sasl.jaas.config`. None of its options counts as used.
    pub(super) fn module(&self) -> Entry {
        Entry::salvage(self.peek(&[JAAS]).unwrap_or_default()).0
    }

    pub(super) fn module_option(&self, option: &str) -> Option<String> {
        self.used_options.borrow_mut().insert(option.to_owned());
        self.module().options.remove(option)
    }

    /// Lets `read` use the login module's `ssl.*` options like properties. Java reaches a token provider with them.
    pub(super) fn with_module_properties<T>(&self, read: impl FnOnce(&Self) -> T) -> T {
        let module = self.module_properties();
        let outcome = read(&module);
        self.used_options.borrow_mut().extend(module.used_keys.into_inner());
        outcome
    }

    fn module_properties(&self) -> Self {
        let mut values = self.module().options;
        values.retain(|option, _| option.starts_with("ssl."));

        let mut files = None;
        if let Some(sent) = &self.files {
            let mut own = BTreeMap::new();
            for (name, bytes) in sent {
                own.extend(name.strip_prefix(MODULE_FILE_PREFIX).map(|option| (option.to_owned(), bytes.clone())));
            }
            // A stored login may lack these files. Its provider is then reached with the host's certificates.
            values.retain(|option, _| !option.ends_with("location") || own.contains_key(option));
            files = Some(own);
        }
        Self { origin: format!("{}: {JAAS}", self.origin), values, files, ..Self::default() }
    }

    /// Counts a property as used if it asks for one of `values`, which this client does anyway.
    pub(super) fn accept(&self, key: &str, values: &[&str]) {
        if self.peek(&[key]).is_some_and(|given| values.iter().any(|value| value.eq_ignore_ascii_case(given))) {
            self.mark_used(key);
        }
    }

    /// The same for an option of the login module.
    pub(super) fn accept_option(&self, option: &str, values: &[&str]) {
        let given = self.module().options.remove(option);
        if given.is_some_and(|given| values.iter().any(|value| value.eq_ignore_ascii_case(&given))) {
            self.used_options.borrow_mut().insert(option.to_owned());
        }
    }

    pub(super) fn mark_used(&self, key: &str) {
        self.used_keys.borrow_mut().insert(key.to_owned());
    }

    pub(super) fn unused_keys(&self) -> BTreeSet<&str> {
        let used = self.used_keys.borrow();
        let keys = self.values.keys().chain(self.overrides.keys());
        keys.filter(|key| !used.contains(*key)).map(String::as_str).collect()
    }

    pub(super) fn unused_options(&self) -> Vec<String> {
        let used = self.used_options.borrow();
        self.module().options.into_keys().filter(|option| !used.contains(option)).collect()
    }

    pub(super) fn is_overridden(&self, key: &str) -> bool {
        self.overrides.contains_key(key)
    }

    /// The value of a property that has no effect in a file.
    pub(super) fn overridden(&self, key: &str) -> Option<&str> {
        let value = self.overrides.get(key)?;
        self.mark_used(key);
        Some(value)
    }

    /// The value of a property that has several spellings.
    ///
    /// Reading marks the property as used, and a warning later names every unused line about security.
    pub(super) fn get(&self, names: &[&str]) -> Option<&str> {
        self.take(names).map(|(_, value)| value)
    }

    /// Like [`Self::get`], but the property does not count as used.
    pub(super) fn peek(&self, names: &[&str]) -> Option<&str> {
        self.find(names).map(|(_, value)| value)
    }

    /// A property that is `true` or `false`, in any case. It is false if it is not set.
    pub(super) fn flag(&self, key: &str) -> Result<bool> {
        self.check_words(key, &["true", "false"])?;
        Ok(self.get(&[key]).is_some_and(|value| value.eq_ignore_ascii_case("true")))
    }

    /// The name and contents of a property. A name that ends in `location` points to a file.
    pub(super) fn contents<'a>(&self, names: &[&'a str]) -> Result<Option<(&'a str, Vec<u8>)>> {
        let Some((name, value)) = self.take(names) else { return Ok(None) };
        if !name.ends_with("location") {
            return Ok(Some((name, value.as_bytes().to_vec())));
        }
        if let Some(files) = &self.files {
            let bytes = files.get(name).ok_or_else(|| self.invalid(&format!("{name}: the file was not sent")))?;
            return Ok(Some((name, bytes.clone())));
        }
        let read = std::fs::read(value).map_err(|error| self.invalid(&format!("{name}={value}: {error}")))?;
        // PEM may have been saved as UTF-16, or with a byte-order mark. PKCS12 must keep its bytes.
        let pem = Some(unicode::decode_lossy(&read).into_owned()).filter(|text| text.contains("-----BEGIN"));
        Ok(Some((name, pem.map_or(read, String::into_bytes))))
    }

    /// Whether TLS verifies the broker's certificate. A file cannot turn that off.
    pub(super) fn checks_certificates(&self) -> bool {
        const KEY: &str = "enable.ssl.certificate.verification";
        self.accept(KEY, &["true"]);
        self.overridden(KEY) != Some("false")
    }

    /// Whether TLS verifies host names. Kafka's "" and librdkafka's "none" turn it off.
    pub(super) fn checks_names(&self) -> bool {
        const KEY: &str = "ssl.endpoint.identification.algorithm";
        self.mark_used(KEY);
        let value = self.overrides.get(KEY).or(self.values.get(KEY));
        !value.is_some_and(|name| name.is_empty() || name.eq_ignore_ascii_case("none"))
    }

    /// Fails unless the value is one of `known`, in any case. A key in the plural takes a list.
    pub(super) fn check_words(&self, key: &str, known: &[&str]) -> Result<()> {
        let Some(value) = self.peek(&[key]) else { return Ok(()) };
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

    /// Marks the spelling that wins as used, and the others unless the file gives them a value that loses.
    fn take<'a>(&self, names: &[&'a str]) -> Option<(&'a str, &str)> {
        let found = self.find(names);
        for name in names {
            let loses = match (found, self.peek(&[name])) {
                (Some((winner, value)), Some(own)) => own != value && !self.is_overridden(winner),
                _ => false,
            };
            if !loses {
                self.mark_used(name);
            }
        }
        found
    }

    fn find<'a>(&self, names: &[&'a str]) -> Option<(&'a str, &str)> {
        [&self.overrides, &self.values].into_iter().find_map(|values| {
            names.iter().find_map(|name| Some((*name, values.get(*name).filter(|value| !value.is_empty())?.as_str())))
        })
    }
}
