//! From types to text, as Java's `Schema.toString` prints them.

use std::collections::HashSet;

use super::{Avro, Field, Kind, Logical, Name, Naming, Type, TypeId};
use crate::json::{Json, Members};
use crate::limits::{JSON_DEPTH_MAX, Walk};
use crate::{Error, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Stored,
    /// With properties and aliases sorted.
    Normal,
    /// With the referenced types defined in place.
    Resolved,
}

impl Avro {
    pub(crate) fn text(&self, form: Form) -> Result<String> {
        let known = self.imported.iter().filter(|_| form != Form::Resolved).filter_map(|&id| self[id].name()).collect();
        let mut printer = Printer { avro: self, is_normal: form == Form::Normal, known, walk: Walk::of_schema() };
        let json = printer.schema(self.root, None)?;
        // A name that was used before its definition is defined in place, which can nest deeper than the input did.
        if depth(&json) > JSON_DEPTH_MAX { Err(Error::TooDeep(JSON_DEPTH_MAX)) } else { Ok(json.to_string()) }
    }
}

fn depth(json: &Json) -> usize {
    match json {
        Json::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Json::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

struct Printer<'a> {
    avro: &'a Avro,
    is_normal: bool,
    /// The types that a name suffices for.
    known: HashSet<&'a Name>,
    walk: Walk,
}

/// Adds a member, if it has a value.
fn put(members: &mut Members, name: &str, value: impl Into<Option<Json>>) {
    members.extend(value.into().map(|value| (name.to_owned(), value)));
}

impl Printer<'_> {
    fn schema(&mut self, id: TypeId, namespace: Option<&str>) -> Result<Json> {
        let one = &self.avro[id];
        if let Some(name) = one.name().filter(|name| !self.known.insert(name)) {
            return Ok(name.seen_from(namespace).into());
        }
        self.walk.enter()?;
        let json = match &one.kind {
            Kind::Union(branches) => branches.iter().map(|&id| self.schema(id, namespace)).collect(),
            _ => self.definition(one, namespace),
        };
        self.walk.leave();
        json
    }

    fn definition(&mut self, one: &Type, namespace: Option<&str>) -> Result<Json> {
        let mut members = self.head(one, namespace);
        match &one.kind {
            Kind::Array(items) => put(&mut members, "items", self.schema(*items, namespace)?),
            Kind::Map(values) => put(&mut members, "values", self.schema(*values, namespace)?),
            Kind::Record { fields, .. } => {
                let namespace = one.naming.as_ref().and_then(|naming| naming.name.namespace());
                let fields = fields.iter().map(|(name, field)| self.field(name, field, namespace));
                put(&mut members, "fields", fields.collect::<Result<Json>>()?);
            }
            Kind::Enum { symbols, default } => {
                put(&mut members, "symbols", symbols.iter().cloned().collect::<Json>());
                put(&mut members, "default", default.clone().map(Json::from));
            }
            Kind::Fixed(size) => put(&mut members, "size", Json::from(*size as i64)),
            primitive if one.properties.is_empty() => return Ok(primitive.word().into()),
            _ => {}
        }
        self.tail(one, &mut members);
        Ok(Json::Object(members))
    }

    fn head(&self, one: &Type, enclosing: Option<&str>) -> Members {
        let mut members = Members::new();
        let is_error = matches!(one.kind, Kind::Record { is_error: true, .. }) && !self.is_normal;
        put(&mut members, "type", Json::from(if is_error { "error" } else { one.kind.word() }));
        if let Some(Naming { name, doc, .. }) = &one.naming {
            put(&mut members, "name", Json::from(name.simple()));
            if name.namespace() != enclosing {
                put(&mut members, "namespace", Json::from(name.namespace().unwrap_or_default()));
            }
            put(&mut members, "doc", doc.clone().filter(|doc| !(self.is_normal && doc.is_empty())).map(Json::from));
        }
        members
    }

    fn tail(&self, one: &Type, members: &mut Members) {
        if let Some(logical) = one.logical.filter(|_| self.is_normal) {
            let leading: &[&str] = match logical {
                Logical::Decimal { scale: 0, .. } => &["logicalType", "precision"],
                Logical::Decimal { .. } => &["logicalType", "precision", "scale"],
                _ => &["logicalType"],
            };
            leading.iter().for_each(|name| put(members, name, one.properties.get(*name).cloned()));
        }
        members.extend(self.properties(&one.properties));
        if let Some(Naming { name, aliases, .. }) = one.naming.as_ref().filter(|naming| !naming.aliases.is_empty()) {
            let mut aliases: Vec<_> = aliases.iter().collect();
            if self.is_normal {
                aliases.sort();
            }
            put(members, "aliases", aliases.iter().map(|alias| alias.seen_from(name.namespace())).collect::<Json>());
        }
    }

    fn properties(&self, properties: &Members) -> Members {
        let mut properties = properties.clone();
        if self.is_normal {
            properties.sort_keys();
            properties.values_mut().for_each(Json::sort);
        }
        properties
    }

    fn field(&mut self, name: &str, field: &Field, namespace: Option<&str>) -> Result<Json> {
        let kind = self.schema(field.kind, namespace)?;
        let (mut default, mut aliases) = (field.default.clone(), field.aliases.clone());
        if self.is_normal {
            aliases.sort();
            if let Some(default) = &mut default {
                self.normalize_default(field.kind, default);
                default.sort();
            }
        }
        let mut members = Members::new();
        put(&mut members, "name", Json::from(name));
        put(&mut members, "type", kind);
        put(&mut members, "doc", field.doc.clone().map(Json::from));
        put(&mut members, "default", default);
        put(&mut members, "order", field.order.map(Json::from));
        put(&mut members, "aliases", (!aliases.is_empty()).then(|| aliases.into_iter().collect()));
        members.extend(self.properties(&field.properties));
        Ok(Json::Object(members))
    }

    /// Spells each number as its type does, so that the defaults 1 and 1.0 of a double are one schema.
    fn normalize_default(&self, id: TypeId, value: &mut Json) {
        let Some(&first) = self.avro.branches(&id).first() else { return };
        match (&self.avro[first].kind, &mut *value) {
            (Kind::Double, Json::Number(number)) => *value = Json::from_double(number.as_f64()),
            (Kind::Float, Json::Number(number)) => *value = Json::from_float(number.as_f64() as f32),
            (Kind::Array(id), Json::Array(items)) => items.iter_mut().for_each(|one| self.normalize_default(*id, one)),
            (Kind::Map(id), Json::Object(all)) => all.values_mut().for_each(|one| self.normalize_default(*id, one)),
            (Kind::Record { fields, .. }, Json::Object(members)) => {
                for (name, member) in members {
                    fields.get(name).into_iter().for_each(|field| self.normalize_default(field.kind, member));
                }
            }
            _ => {}
        }
    }
}

impl Name {
    fn seen_from(&self, namespace: Option<&str>) -> &str {
        let simple = self.simple();
        let is_keyword = Kind::primitive(simple).is_some()
            || matches!(simple, "record" | "enum" | "array" | "map" | "union" | "fixed");
        if self.namespace() == namespace && !is_keyword { simple } else { &self.0 }
    }
}
