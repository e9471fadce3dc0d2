//! The targets of `$ref`: the schema and its references, by their names and by every `$id` and anchor in them.

use std::collections::HashMap;
use std::rc::Rc;

use crate::Result;
use crate::error::invalid;
use crate::json::Json;
use crate::limits::NAME_BYTES_MAX;

/// Stands for the drafts' own meta-schemas.
static ANYTHING: Json = Json::Bool(true);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    Four,
    Six,
    Seven,
    /// 2019-09 and 2020-12.
    Modern,
}

impl Draft {
    fn named(url: &str) -> Option<Self> {
        match url.split_once("://json-schema.org/")?.1.trim_end_matches('#') {
            "draft-04/schema" => Some(Self::Four),
            "draft-06/schema" => Some(Self::Six),
            "draft-07/schema" => Some(Self::Seven),
            "draft/2019-09/schema" | "draft/2020-12/schema" => Some(Self::Modern),
            _ => None,
        }
    }
}

/// A subschema, with what it inherits from its document.
#[derive(Clone)]
pub(super) struct Located<'a> {
    pub(super) json: &'a Json,
    pub(super) draft: Draft,
    base: Rc<str>,
}

impl<'a> Located<'a> {
    pub(super) fn document(json: &'a Json, url: &str, fallback: Draft) -> Self {
        let draft = json.get("$schema").and_then(Json::as_str).and_then(Draft::named).unwrap_or(fallback);
        Self { json, draft, base: url.into() }.at(json)
    }

    fn id(&self) -> Option<&'a str> {
        let id = self.json.get(if self.draft == Draft::Four { "id" } else { "$id" })?.as_str();
        id.filter(|id| id.len() + self.base.len() <= 4 * NAME_BYTES_MAX)
    }

    pub(super) fn at(&self, json: &'a Json) -> Self {
        let mut inner = Self { json, ..self.clone() };
        if let Some(id) = inner.id() {
            inner.base = self.url_of(id.split('#').next().unwrap_or_default()).into();
        }
        inner
    }

    /// Resolves a URL without a fragment against the base, as RFC 3986 does.
    pub(super) fn url_of(&self, relative: &str) -> String {
        if relative.is_empty() {
            return self.base.to_string();
        }
        if relative.split('/').next().is_some_and(|first| first.contains(':')) {
            return relative.to_owned();
        }
        let path_at = self.base.find("://").map_or(0, |at| {
            self.base.get(at + 3..).and_then(|rest| rest.find('/')).map_or(self.base.len(), |slash| at + 3 + slash)
        });
        let (origin, path) = self.base.split_at(path_at);
        let folder = path.rsplit_once('/').filter(|_| !relative.starts_with('/')).map_or("", |(folder, _)| folder);
        let mut segments = vec![origin];
        for segment in folder.split('/').chain(relative.split('/')) {
            match segment {
                "" | "." => {}
                ".." if segments.len() > 1 => drop(segments.pop()),
                other => segments.push(other),
            }
        }
        segments.join("/")
    }
}

#[derive(Default)]
pub(super) struct Documents<'a> {
    /// An anchor's key is its document's URL, `#` and its name.
    by_url: HashMap<String, Located<'a>>,
}

impl<'a> Documents<'a> {
    pub(super) fn add(&mut self, names: &[&str], document: &Located<'a>) {
        for name in names.iter().chain([&&*document.base]) {
            self.by_url.entry((*name).to_owned()).or_insert_with(|| document.clone());
        }
        self.index(document);
    }

    fn index(&mut self, place: &Located<'a>) {
        if place.id().is_some() {
            self.by_url.entry(place.base.to_string()).or_insert_with(|| place.clone());
        }
        let anchors = ["$anchor", "$dynamicAnchor"].map(|keyword| place.json.get(keyword).and_then(Json::as_str));
        let in_id = place.id().and_then(|id| id.split_once('#')).map(|(_, anchor)| anchor);
        for anchor in anchors.into_iter().chain([in_id]).flatten() {
            self.by_url.entry(format!("{}#{anchor}", place.base)).or_insert_with(|| place.clone());
        }
        match place.json {
            Json::Array(items) => items.iter().for_each(|item| self.index(&place.at(item))),
            Json::Object(members) => members.values().for_each(|member| self.index(&place.at(member))),
            _ => {}
        }
    }

    pub(super) fn resolve(&self, from: &Located<'a>, reference: &str) -> Result<Located<'a>> {
        let (relative, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let url = from.url_of(relative);
        let Some(document) = self.by_url.get(&url).or_else(|| self.by_url.get(relative)) else {
            let missing = || invalid!("$ref {reference:.200} is never fetched: add a reference named {relative:.200}");
            return Draft::named(&url).map(|_| from.at(&ANYTHING)).ok_or_else(missing);
        };
        let found = match fragment.strip_prefix('/') {
            Some(pointer) => follow(document, pointer),
            None if fragment.is_empty() => Some(document.clone()),
            None => self.by_url.get(&format!("{}#{fragment}", document.base)).cloned(),
        };
        found.ok_or_else(|| invalid!("$ref {reference:.200} points at nothing"))
    }
}

fn follow<'a>(document: &Located<'a>, pointer: &str) -> Option<Located<'a>> {
    pointer.split('/').enumerate().try_fold(document.clone(), |place, (depth, token)| {
        let token =
            percent_encoding::percent_decode_str(token).decode_utf8_lossy().replace("~1", "/").replace("~0", "~");
        let json = match place.json {
            Json::Array(items) => items.get(token.parse::<usize>().ok()?),
            other => other.get(&token),
        };
        // Confluent lets `#/$defs/NAME` find the entries of `definitions`.
        let is_in_defs = depth == 1 && pointer.starts_with("$defs/");
        let json = json.or_else(|| document.json.get("definitions").filter(|_| is_in_defs)?.get(&token));
        let json = json.or_else(|| (depth == 0 && token == "$defs").then_some(&ANYTHING))?;
        Some(place.at(json))
    })
}
