//! A client for Confluent's Schema Registry API.

mod address;
mod http;
mod model;
mod references;
mod tls;

use std::collections::BTreeMap;
use std::{panic, thread};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use thalweg_schema::wire::SchemaKey;
use ureq::http::Method;

pub use self::address::{Address, URL, check_urls};
pub use self::http::{Error, Optional, agent};
pub use self::model::{
    Config, Definition, Reference, Selector, Version, context_of, context_prefix, qualified, without_context,
};
pub use self::references::Imports;
use crate::client::Overrides;
use crate::failure::Failure;
use crate::global::Global;
use crate::near::suggestion;
use crate::progress;

/// The prefix that matches the subjects of all contexts.
pub const EVERYTHING: &str = ":*:";
/// A shorter page of a list is the last one. A registry's own limit is 1 000 or more.
const FULL_PAGE_MIN: usize = 100;
const DENIED: u32 = 40301;
const UNKNOWN_SUBJECT: u32 = 40401;

pub struct Registry(http::Client);

/// The versions that a request sees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Among {
    Live,
    /// Also the soft-deleted ones.
    All,
}

impl Among {
    pub const fn with_deleted(deleted: bool) -> Self {
        if deleted { Self::All } else { Self::Live }
    }

    const fn query(self) -> &'static str {
        if matches!(self, Self::All) { "deleted=true" } else { "deleted=false" }
    }
}

#[derive(Deserialize)]
pub struct Verdict {
    pub is_compatible: bool,
    pub messages: Option<Vec<String>>,
}

impl Registry {
    /// Sends nothing yet.
    pub fn open(global: &Global, address: &Address, overrides: &Overrides) -> Result<Self, Failure> {
        progress::show_by_default("waiting for the schema registry");
        Ok(Self(http::Client::new(address.resolve(global, overrides)?, global.timeout())))
    }

    /// Asks about each item on several connections at once, because the API takes no lists of subjects.
    pub fn each<I: Sync, T: Send, E: Send>(
        &self,
        items: &[I],
        ask: impl Fn(&Self, &I) -> Result<T, E> + Sync,
    ) -> Result<Vec<T>, E> {
        let ask_all = |some: &[I]| some.iter().map(|item| ask(self, item)).collect::<Result<Vec<T>, E>>();
        let shares = items.chunks(items.len().div_ceil(http::CONNECTIONS_MAX).max(1));
        thread::scope(|scope| {
            let askers: Vec<_> = shares.map(|some| scope.spawn(move || ask_all(some))).collect();
            let mut answers = Vec::with_capacity(items.len());
            for asker in askers {
                answers.extend(asker.join().unwrap_or_else(|cause| panic::resume_unwind(cause))?);
            }
            Ok(answers)
        })
    }

    /// The cluster that stores the schemas.
    pub fn cluster_id(&self) -> Result<String, Error> {
        let answer: serde_json::Value = self.0.get("/v1/metadata/id")?;
        Ok(answer.pointer("/scope/clusters/kafka-cluster").and_then(|id| id.as_str()).unwrap_or_default().to_owned())
    }

    pub fn contexts(&self) -> Result<Vec<String>, Error> {
        self.pages("/contexts?", String::clone)
    }

    pub fn subjects(&self, prefix: &str, among: Among) -> Result<Vec<String>, Error> {
        self.pages(&format!("/subjects?subjectPrefix={}&{}&", escaped(prefix), among.query()), String::clone)
    }

    /// The versions of all subjects with a prefix, by subject and number. `query` has further parameters.
    pub fn schemas(&self, prefix: &str, query: &str) -> Result<Vec<Version>, Error> {
        self.pages(&format!("/schemas?subjectPrefix={}&{query}&", escaped(prefix)), Version::key)
    }

    pub fn numbers(&self, subject: &str, among: Among) -> Result<Vec<i32>, Error> {
        self.pages(&format!("/subjects/{}/versions?{}&", escaped(subject), among.query()), i32::clone)
    }

    pub fn version(&self, selector: &Selector, among: Among) -> Result<Version, Error> {
        self.0.get(&format!("{}?{}", path_of(selector), among.query()))
    }

    /// Like [`Self::version`], with hints for a person's mistakes.
    pub fn named(&self, selector: &Selector, among: Among) -> Result<Version, Failure> {
        self.version(selector, among).map_err(|error| self.explain(error, selector))
    }

    /// Names the similar subjects, or the existing versions, if the registry has not found `selector`.
    pub fn explain(&self, error: Error, selector: &Selector) -> Failure {
        let subject = &selector.subject;
        if !error.is_missing() {
            return error.into();
        }
        if error.code() != Some(UNKNOWN_SUBJECT) {
            return Failure::new(format!("there is no version `{selector}`"))
                .hint(format!("`thalweg schema describe {subject} --deleted` lists the versions"));
        }
        let known = self.subjects(EVERYTHING, Among::All).unwrap_or_default();
        if known.contains(subject) {
            return Failure::new(format!("subject `{subject}` is deleted"))
                .hint(format!("`thalweg schema describe {subject} --deleted` lists its versions"));
        }
        let guess = suggestion(subject, known.iter().map(String::as_str));
        Failure::new(format!("there is no subject `{subject}`"))
            .hint(guess.unwrap_or_else(|| "`thalweg schema list` shows all subjects".to_owned()))
    }

    /// The schema with an id or GUID, and a subject in its context. Ids count within the context of `subject`.
    pub fn by_key(&self, key: SchemaKey, subject: &str) -> Result<Version, Error> {
        #[derive(Deserialize)]
        struct SchemaContext {
            context: String,
        }

        let by_id = |id, subject: &str| self.0.get(&format!("/schemas/ids/{id}?subject={}", escaped(subject)));
        let mut found: Version = match key {
            // A record's schema need not be registered under its topic's subject.
            SchemaKey::Id(id) => match by_id(id, subject) {
                Err(error) if error.is_missing() && subject != context_of(subject) => by_id(id, context_of(subject)),
                outcome => outcome,
            },
            SchemaKey::Guid(guid) => self.0.get(&format!("/schemas/guids/{guid}")),
        }?;
        match key {
            SchemaKey::Id(id) => found.id = id,
            SchemaKey::Guid(guid) if found.subject.is_empty() && !found.definition.references.is_empty() => {
                let places: Vec<SchemaContext> = self.0.get(&format!("/schemas/guids/{guid}/ids")).unwrap_or_default();
                let place = places.first().filter(|_| places.iter().all(|place| place.context != "."));
                found.subject = place.map(|place| format!(":{}:", place.context)).unwrap_or_default();
            }
            SchemaKey::Guid(_) => {}
        }
        if found.subject.is_empty() {
            context_of(subject).clone_into(&mut found.subject);
        }
        Ok(found)
    }

    /// The subjects that have an id, in the context of `subject`. An id that is unknown or hidden has none.
    pub fn subjects_of(&self, id: i32, subject: &str) -> Result<Vec<String>, Error> {
        match self.0.get(&format!("/schemas/ids/{id}/subjects?deleted=true&subject={}", escaped(context_of(subject)))) {
            Err(error) if error.is_missing() || error.code() == Some(DENIED) => Ok(Vec::new()),
            listed => listed,
        }
    }

    /// The subject's version with this schema.
    pub fn look_up(
        &self,
        subject: &str,
        definition: &Definition,
        normalize: bool,
        among: Among,
    ) -> Result<Option<Version>, Error> {
        let path = format!("/subjects/{}?normalize={normalize}&{}", escaped(subject), among.query());
        self.0.call(Method::POST, &path, Some(&definition.request())).optional()
    }

    pub fn register(&self, subject: &str, definition: &Definition, normalize: bool) -> Result<Version, Error> {
        let path = format!("/subjects/{}/versions?normalize={normalize}", escaped(subject));
        let answer: Value = self.0.call(Method::POST, &path, Some(&definition.request()))?;
        // Confluent's registry before 8.0 answers with the id alone.
        let whole = Version::deserialize(&answer).ok().filter(|version| version.version > 0);
        let found = match whole {
            Some(version) => Some(Version { subject: subject.to_owned(), ..version }),
            None => self.look_up(subject, definition, normalize, Among::Live)?,
        };
        found.map_or_else(|| self.version(&Selector::latest(subject), Among::Live), Ok)
    }

    /// Registers a version with its number and id, which needs the mode IMPORT.
    pub fn import(&self, version: &Version) -> Result<(), Error> {
        let mut request = version.definition.request();
        if let Some(members) = request.as_object_mut() {
            members.extend([("id".to_owned(), version.id.into()), ("version".to_owned(), version.version.into())]);
        }
        self.change(Method::POST, &format!("/subjects/{}/versions", escaped(&version.subject)), Some(&request))
    }

    /// Compares with one version, or without a number with those that the subject's level names.
    pub fn check(&self, against: &Selector, definition: &Definition, normalize: bool) -> Result<Verdict, Error> {
        let number = against.version.map(|number| format!("/{number}")).unwrap_or_default();
        let subject = escaped(&against.subject);
        let path = format!("/compatibility/subjects/{subject}/versions{number}?verbose=true&normalize={normalize}");
        self.0.call(Method::POST, &path, Some(&definition.request()))
    }

    /// Deletes one version, or without a number the subject.
    pub fn delete(&self, selector: &Selector, is_permanent: bool) -> Result<(), Error> {
        let whole = || format!("/subjects/{}", escaped(&selector.subject));
        let path = selector.version.map_or_else(whole, |_| path_of(selector));
        self.change(Method::DELETE, &format!("{path}?permanent={is_permanent}"), None)
    }

    /// The config that a scope has itself. A scope is a subject, a context, or "" for the registry.
    pub fn config(&self, scope: &str) -> Result<Option<Config>, Error> {
        self.0.get(&scoped("/config", scope)).optional()
    }

    pub fn effective_config(&self, scope: &str) -> Result<Config, Error> {
        self.0.get(&format!("{}?defaultToGlobal=true", scoped("/config", scope)))
    }

    /// Members that `config` lacks keep their values.
    pub fn set_config(&self, scope: &str, config: &Config) -> Result<(), Error> {
        self.change(Method::PUT, &scoped("/config", scope), Some(&config.request()))
    }

    pub fn unset_config(&self, scope: &str) -> Result<(), Error> {
        self.change(Method::DELETE, &scoped("/config", scope), None).optional().map(drop)
    }

    pub fn mode(&self, scope: &str) -> Result<Option<String>, Error> {
        self.get_mode(&scoped("/mode", scope)).optional()
    }

    pub fn effective_mode(&self, scope: &str) -> Result<String, Error> {
        self.get_mode(&format!("{}?defaultToGlobal=true", scoped("/mode", scope)))
    }

    /// Without `force`, IMPORT is refused if the scope has versions, and purges its soft-deleted ones.
    pub fn set_mode(&self, scope: &str, mode: Option<&str>, force: bool) -> Result<(), Error> {
        let path = scoped("/mode", scope);
        match mode {
            Some(mode) => self.change(Method::PUT, &format!("{path}?force={force}"), Some(&json!({ "mode": mode }))),
            None => self.change(Method::DELETE, &path, None).optional().map(drop),
        }
    }

    fn get_mode(&self, path: &str) -> Result<String, Error> {
        #[derive(Deserialize)]
        struct Answer {
            mode: String,
        }

        self.0.get(path).map(|answer: Answer| answer.mode)
    }

    fn change(&self, method: Method, path: &str, request: Option<&Value>) -> Result<(), Error> {
        self.0.call::<Value>(method, path, request).map(drop)
    }

    /// A whole list, ordered by `key`. A registry without paging repeats its first page.
    fn pages<T: DeserializeOwned, K: Ord>(&self, path: &str, key: impl Fn(&T) -> K) -> Result<Vec<T>, Error> {
        let (mut all, mut offset) = (BTreeMap::new(), 0);
        loop {
            let page: Vec<T> = self.0.get(&format!("{path}offset={offset}"))?;
            let (size, known) = (page.len(), all.len());
            offset += size;
            all.extend(page.into_iter().map(|item| (key(&item), item)));
            if size < FULL_PAGE_MIN || all.len() == known {
                return Ok(all.into_values().collect());
            }
        }
    }
}

fn escaped(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, RESERVED)
}

fn scoped(path: &str, scope: &str) -> String {
    if scope.is_empty() { path.to_owned() } else { format!("{path}/{}", escaped(scope)) }
}

fn path_of(selector: &Selector) -> String {
    format!("/subjects/{}/versions/{}", escaped(&selector.subject), selector.version.unwrap_or(Selector::LATEST))
}
