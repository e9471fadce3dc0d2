//! The targets of `$ref`: the schema and its references, by their names and by every `$id` and anchor in them.

use std::collections::{HashMap, HashSet, VecDeque};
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

/// A draft's own schema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct MetaSchema {
    pub(super) url: &'static str,
    pub(super) draft: Draft,
    /// `$schema` names an unknown meta-schema, for which this one stands in.
    pub(super) is_assumed: bool,
}

impl MetaSchema {
    const DEFAULT: Self = Self::new("http://json-schema.org/draft-07/schema", Draft::Seven);
    const ALL: [Self; 5] = [
        Self::new("http://json-schema.org/draft-04/schema", Draft::Four),
        Self::new("http://json-schema.org/draft-06/schema", Draft::Six),
        Self::DEFAULT,
        Self::new("https://json-schema.org/draft/2019-09/schema", Draft::Modern),
        Self::new("https://json-schema.org/draft/2020-12/schema", Draft::Modern),
    ];

    const fn new(url: &'static str, draft: Draft) -> Self {
        Self { url, draft, is_assumed: false }
    }

    /// With any scheme.
    pub(super) fn named(url: &str) -> Option<Self> {
        let (_, wanted) = url.trim_end_matches('#').split_once("://")?;
        Self::ALL.into_iter().find(|meta| meta.url.split_once("://").is_some_and(|(_, rest)| rest == wanted))
    }

    fn of(schema: &Json, inherited: Self) -> Self {
        let Some(url) = schema.get("$schema").and_then(Json::as_str) else { return inherited };
        Self::named(url).unwrap_or(Self { is_assumed: true, ..inherited })
    }
}

/// A subschema, with what it inherits from its document.
#[derive(Clone)]
pub(super) struct Located<'a> {
    pub(super) json: &'a Json,
    /// That of the document, by which schemas are compared.
    pub(super) draft: Draft,
    /// That of the nearest resource, by which payloads are checked.
    pub(super) meta: MetaSchema,
    base: Rc<str>,
    /// The subschema that has that base. Another may have the same.
    resource: &'a Json,
    /// Before 2019-09, an id beside `$ref` does not change that reference's base.
    outer_base: Option<Rc<str>>,
}

impl<'a> Located<'a> {
    fn document(json: &'a Json, url: &str, fallback: MetaSchema) -> Self {
        let meta = MetaSchema::of(json, fallback);
        let outside = Self { json, draft: meta.draft, meta, base: url.into(), resource: json, outer_base: None };
        Self { outer_base: None, ..outside.at(json) }
    }

    fn id(&self) -> Option<&'a str> {
        let id = self.json.get(if self.draft == Draft::Four { "id" } else { "$id" })?.as_str();
        id.filter(|id| id.len() + self.base.len() <= 4 * NAME_BYTES_MAX)
    }

    pub(super) fn at(&self, json: &'a Json) -> Self {
        let mut inner = Self { json, outer_base: None, ..self.clone() };
        if let Some(id) = inner.id() {
            inner.base = self.url_of(id.split('#').next().unwrap_or_default()).into();
            inner.resource = if inner.base == self.base { self.resource } else { json };
            inner.meta = MetaSchema::of(json, self.meta);
            inner.outer_base = (self.draft < Draft::Modern).then(|| Rc::clone(&self.base));
        }
        inner
    }

    /// Resolves a URL without a fragment against the base, as RFC 3986 does.
    fn url_of(&self, relative: &str) -> String {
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
        segments.extend(relative.ends_with('/').then_some(""));
        segments.join("/")
    }
}

#[derive(Default)]
pub(super) struct Documents<'a> {
    /// An anchor's key is its document's URL, `#` and its name.
    by_url: HashMap<String, Located<'a>>,
    /// The resources that have a `$dynamicAnchor` or a `$recursiveAnchor`.
    dynamic: HashSet<Rc<str>>,
}

/// The resources with dynamic anchors that a check has entered, the outermost first.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct DynamicScope(Vec<Rc<str>>);

impl<'a> Documents<'a> {
    /// Also returns the root's place.
    pub(super) fn of(root: &'a Json, imports: &'a [(String, Json)]) -> (Self, Located<'a>) {
        let root = Located::document(root, "", MetaSchema::DEFAULT);
        let mut documents = Self::default();
        documents.add(&[], &root);
        for (name, json) in imports {
            let url = root.url_of(name.trim_end_matches('#'));
            documents.add(&[&url, name], &Located::document(json, &url, root.meta));
        }
        (documents, root)
    }

    fn add(&mut self, names: &[&str], document: &Located<'a>) {
        for name in names.iter().chain([&&*document.base]) {
            self.by_url.entry((*name).to_owned()).or_insert_with(|| document.clone());
        }
        // The outermost place with a name keeps it, because an inner one may be data, such as an example.
        let mut unread = VecDeque::from([document.clone()]);
        while let Some(place) = unread.pop_front() {
            self.index(&place);
            let members = place.json.as_object().into_iter().flat_map(|members| members.values());
            let inner = members.chain(place.json.as_array().into_iter().flatten());
            unread.extend(
                inner.filter(|json| matches!(json, Json::Object(_) | Json::Array(_))).map(|json| place.at(json)),
            );
        }
    }

    fn index(&mut self, place: &Located<'a>) {
        if place.json.get("$dynamicAnchor").or(place.json.get("$recursiveAnchor")).is_some() {
            self.dynamic.insert(Rc::clone(&place.base));
        }
        if place.id().is_some() {
            self.by_url.entry(place.base.to_string()).or_insert_with(|| place.clone());
        }
        let anchors = ["$anchor", "$dynamicAnchor"].map(|keyword| place.json.get(keyword).and_then(Json::as_str));
        let in_id = place.id().and_then(|id| id.split_once('#')).map(|(_, anchor)| anchor);
        for anchor in anchors.into_iter().chain([in_id]).flatten() {
            self.by_url.entry(format!("{}#{anchor}", place.base)).or_insert_with(|| place.clone());
        }
    }

    pub(super) fn enter(&self, scope: &DynamicScope, place: &Located<'a>) -> DynamicScope {
        let is_further = self.dynamic.contains(&place.base) && !scope.0.contains(&place.base);
        DynamicScope(scope.0.iter().chain(is_further.then_some(&place.base)).cloned().collect())
    }

    /// The outermost place that has the same dynamic anchor as a reference's first target.
    pub(super) fn outermost(&self, scope: &DynamicScope, first: &Located<'a>, fragment: &str) -> Option<Located<'a>> {
        let (keyword, anchor, suffix) = match fragment {
            "" => ("$recursiveAnchor", Json::Bool(true), String::new()),
            name => ("$dynamicAnchor", name.into(), format!("#{name}")),
        };
        let has_anchor = |place: &&Located<'a>| place.json.get(keyword) == Some(&anchor);
        let mut candidates = scope.0.iter().filter_map(|base| self.by_url.get(&format!("{base}{suffix}")));
        candidates.find(has_anchor).filter(|_| has_anchor(&first)).cloned()
    }

    pub(super) fn resolve(&self, from: &Located<'a>, reference: &str) -> Result<Located<'a>> {
        if let Some(pointer) = reference.strip_prefix("#/")
            && let Some(found) = follow(&Located { json: from.resource, ..from.clone() }, pointer)
        {
            return Ok(found);
        }
        // A fragment alone stays within its resource, as bundlers mean it.
        if let Some(base) = from.outer_base.clone().filter(|_| !reference.starts_with('#'))
            && let Ok(found) = self.resolve(&Located { base, outer_base: None, ..from.clone() }, reference)
        {
            return Ok(found);
        }

        let (relative, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let url = from.url_of(relative);
        let Some(document) = self.by_url.get(&url).or_else(|| self.by_url.get(relative)) else {
            let missing = || invalid!("$ref {reference:.200} is never fetched: add a reference named {relative:.200}");
            return MetaSchema::named(&url).map(|_| from.at(&ANYTHING)).ok_or_else(missing);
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
