//! A request with its route, and its typed parameters.

use std::str::FromStr;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use thalweg_protocol::unicode;
use thalweg_service::http::json::check_values;

use super::Class;
use super::routes::{ROUTES, Route};
use crate::error::{Code, Result, refuse};
use crate::limits::JSON_VALUES_MAX;
use crate::model::{Deleted, Subject, Wanted};

/// A prefix of subjects that stands for all contexts.
pub(super) const ALL_CONTEXTS: &str = ":*:";

pub(crate) struct Request {
    pub(crate) route: &'static Route,
    pub(crate) body: Bytes,
    /// From the prefix `/contexts/NAME`.
    pub(super) context: Option<Subject>,
    parameters: Vec<String>,
    query: Vec<(String, String)>,
    /// Its caller may see this topic's subjects, whatever the rules say. No request over HTTP has one.
    pub(super) granted_topic: Option<String>,
}

impl Request {
    /// `path` and `query` are percent-encoded. The body is empty.
    pub(crate) fn new(method: &str, path: &str, query: &str) -> Result<Self> {
        let decode = |segment| percent_decode_str(segment).decode_utf8();
        let segments: Result<Vec<_>, _> = path.split('/').filter(|segment| !segment.is_empty()).map(decode).collect();
        let segments = segments.map_err(|_| Code::BadRequest.because("The path is not UTF-8."))?;
        let (context, segments) = match segments.as_slice() {
            [first, name, rest @ ..] if first == "contexts" && !rest.is_empty() => (Some(context_named(name)?), rest),
            all => (None, all),
        };
        let fits = |route: &&Route| {
            let mut pattern = route.path.split_terminator('/');
            segments.iter().all(|segment| pattern.next().is_some_and(|part| part == "*" || part == segment))
                && pattern.next().is_none()
        };
        let method = if method == "HEAD" { "GET" } else { method };
        let mut routes = ROUTES.iter().filter(fits).peekable();
        if routes.peek().is_none() {
            refuse!(NoRoute, "HTTP 404 Not Found");
        }
        let Some(route) = routes.find(|route| route.method == method) else {
            refuse!(WrongMethod, "HTTP 405 Method Not Allowed");
        };
        let parameters = route.path.split('/').zip(segments).filter(|(part, _)| *part == "*");
        Ok(Self {
            granted_topic: None,
            route,
            body: Bytes::new(),
            context,
            parameters: parameters.map(|(_, segment)| segment.to_string()).collect(),
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
        })
    }

    pub(crate) fn granting(self, topic: &str) -> Self {
        Self { granted_topic: Some(topic.to_owned()), ..self }
    }

    pub(crate) fn needs_worker(&self) -> bool {
        !matches!(self.route.class, Class::ById | Class::Light) || self.format().is_some()
    }

    pub(super) fn parameter(&self, index: usize) -> &str {
        self.parameters.get(index).map_or("", String::as_str)
    }

    /// The first parameter, in the request's context. Without one, it is the context itself.
    pub(super) fn subject(&self) -> Subject {
        self.qualified(self.parameter(0))
    }

    /// The type and the name of the resource, for the audit log.
    pub(crate) fn resource(&self) -> (&'static str, String) {
        match self.subject() {
            _ if self.route.path.starts_with("associations") => ("association", self.parameter(0).to_owned()),
            _ if self.route.path.starts_with("contexts") => ("context", self.parameter(0).to_owned()),
            scope if scope.is_context() => ("context", scope.context_name().to_owned()),
            subject => ("subject", subject.to_string()),
        }
    }

    pub(super) fn qualified(&self, subject: &str) -> Subject {
        self.context.as_ref().map_or_else(|| Subject::new(subject), |context| context.sibling(subject))
    }

    /// The second parameter.
    pub(super) fn version(&self) -> Result<Wanted> {
        let text = self.parameter(1).trim();
        match text.parse() {
            Ok(number @ 1..) => Ok(Wanted::Number(number)),
            Ok(-1) => Ok(Wanted::Latest),
            _ if text.eq_ignore_ascii_case("latest") => Ok(Wanted::Latest),
            _ => refuse!(
                InvalidVersion,
                "The specified version '{text}' is not a valid version id. \
                 Allowed values are between [1, 2^31-1] and the string \"latest\""
            ),
        }
    }

    pub(super) fn values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// An empty value counts as none.
    pub(super) fn value(&self, name: &'static str) -> Option<&str> {
        self.values(name).next().filter(|value| !value.is_empty())
    }

    pub(super) fn parsed<T: FromStr>(&self, name: &'static str) -> Result<Option<T>> {
        let invalid = |value| Code::BadRequest.because(format_args!("'{value}' is not a valid {name}."));
        self.value(name).map(|value| value.parse().map_err(|_| invalid(value))).transpose()
    }

    pub(super) fn flag(&self, name: &'static str) -> bool {
        self.value(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn deleted(&self) -> Deleted {
        if self.flag("deleted") { Deleted::Included } else { Deleted::Hidden }
    }

    pub(super) fn format(&self) -> Option<&str> {
        self.value("format").filter(|format| !format.trim().is_empty())
    }

    /// `subjectPrefix`, in the request's context.
    pub(super) fn prefix(&self) -> String {
        let prefix = self.value("subjectPrefix").unwrap_or_default();
        match &self.context {
            Some(context) if !prefix.starts_with(":.") && !prefix.starts_with(ALL_CONTEXTS) => {
                format!("{context}{prefix}")
            }
            _ => prefix.to_owned(),
        }
    }

    /// Applies `offset` and `limit`. A limit that is not within 1 and `entries_max` means `entries_max`.
    pub(super) fn page<T>(&self, entries: impl IntoIterator<Item = T>, entries_max: usize) -> Result<Vec<T>> {
        let limit = self.parsed::<i64>("limit")?.and_then(|limit| usize::try_from(limit).ok());
        let limit = limit.filter(|limit| (1..=entries_max).contains(limit)).unwrap_or(entries_max);
        Ok(entries.into_iter().skip(self.parsed("offset")?.unwrap_or(0)).take(limit).collect())
    }

    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T> {
        let Ok(text) = unicode::decode(&self.body) else {
            refuse!(BadRequest, "The request's body is not UTF-8.");
        };
        let body = text.as_bytes().trim_ascii();
        if body.is_empty() || body == b"null" {
            refuse!(NoBody, "The request needs a JSON object as its body.");
        }
        if !body.starts_with(b"{") {
            refuse!(BadRequest, "The request's body must be a JSON object.");
        }
        if let Err(error) = check_values(body, JSON_VALUES_MAX) {
            refuse!(SchemaTooLarge, "The request is too large: {error}.");
        }
        serde_json::from_slice(body)
            .map_err(|error| Code::BadRequest.because(format_args!("Invalid body: {error:.500}")))
    }
}

/// `name`, `.name` or `:.name:`.
pub(super) fn context_named(text: &str) -> Result<Subject> {
    let name = text.strip_prefix(':').unwrap_or(text);
    let name = name.strip_suffix(':').unwrap_or(name);
    if name.contains(':') {
        refuse!(BadRequest, "Context name '{name}' cannot contain a colon");
    }
    Ok(Subject::new(&format!(":.{}:", name.strip_prefix('.').unwrap_or(name))))
}
