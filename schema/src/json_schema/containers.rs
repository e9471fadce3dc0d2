//! Confluent's rules for arrays and objects. They turn on whether a container is open to members without a schema.

use std::fmt::Display;

use super::compatibility::{Comparison, Limits, limits};
use super::{Additional, Array, JsonSchema, Kind, NodeId, Object, Rest};
use crate::Result;

/// A container's rule for one member that has no schema of its own.
#[derive(Clone, Copy)]
enum Openness {
    Open,
    Covered(NodeId),
    Closed,
}

/// The reasons that differ between items and properties.
struct Kinds {
    noun: &'static str,
    /// The keyword, then the reasons for forbidding and for narrowing.
    additional: [&'static str; 3],
    unevaluated: [&'static str; 3],
    removed_from_closed: &'static str,
    removed_not_covered: &'static str,
    added_not_covered: &'static str,
}

const ITEMS: Kinds = Kinds {
    noun: "item",
    additional: ["additionalItems", "ADDITIONAL_ITEMS_REMOVED", "ADDITIONAL_ITEMS_NARROWED"],
    unevaluated: ["unevaluatedItems", "UNEVALUATED_ITEMS_REMOVED", "UNEVALUATED_ITEMS_NARROWED"],
    removed_from_closed: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    added_not_covered: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

const PROPERTIES: Kinds = Kinds {
    noun: "property",
    additional: ["additionalProperties", "ADDITIONAL_PROPERTIES_REMOVED", "ADDITIONAL_PROPERTIES_NARROWED"],
    unevaluated: ["unevaluatedProperties", "UNEVALUATED_PROPERTIES_REMOVED", "UNEVALUATED_PROPERTIES_NARROWED"],
    removed_from_closed: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    added_not_covered: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

impl Rest {
    fn unevaluated(&self, schema: &JsonSchema) -> Additional {
        match self.unevaluated.map(|id| (id, &schema[id].kind)) {
            None | Some((_, Kind::Anything)) => Additional::Allowed,
            Some((_, Kind::Nothing)) => Additional::Forbidden,
            Some((id, _)) => Additional::Only(id),
        }
    }

    fn openness(&self, schema: &JsonSchema) -> Openness {
        match if self.additional == Additional::Allowed { self.unevaluated(schema) } else { self.additional } {
            Additional::Allowed => Openness::Open,
            Additional::Forbidden => Openness::Closed,
            Additional::Only(id) => Openness::Covered(id),
        }
    }
}

impl Object {
    /// With patterns, an object never counts as open.
    fn openness(&self, schema: &JsonSchema, name: &str) -> Result<Openness> {
        for (pattern, id) in &self.patterns {
            if pattern.matches(name)? {
                return Ok(Openness::Covered(*id));
            }
        }
        Ok(match self.rest.openness(schema) {
            Openness::Open if !self.patterns.is_empty() => Openness::Closed,
            other => other,
        })
    }
}

impl Comparison<'_> {
    /// Adds a reason, unless the lenient policy waives it. It waives none for items.
    fn strictly(&mut self, kinds: &Kinds, kind: &'static str, problem: impl Display) {
        if !self.is_lenient || kinds.noun == ITEMS.noun {
            self.reasons.add(kind, problem);
        }
    }

    fn rests(&mut self, kinds: &Kinds, reader: &Rest, writer: &Rest) -> Result<()> {
        let pairs = [
            (kinds.additional, reader.additional, writer.additional),
            (kinds.unevaluated, reader.unevaluated(self.reader), writer.unevaluated(self.writer)),
        ];
        for ([keyword, forbidden, narrowed], read, written) in pairs {
            self.reasons.descend(keyword);
            match (read, written) {
                (Additional::Allowed, _) | (_, Additional::Forbidden) => {}
                (Additional::Forbidden, _) => self.strictly(kinds, forbidden, "forbids what is allowed in"),
                (Additional::Only(_), Additional::Allowed) => self.strictly(kinds, narrowed, "limits what is free in"),
                (Additional::Only(read), Additional::Only(written)) => self.nodes(read, written)?,
            }
            self.reasons.ascend();
        }
        Ok(())
    }

    /// For a member that only the writer has a schema for.
    fn removed(&mut self, kinds: &Kinds, reader: Openness, writer: NodeId) -> Result<()> {
        let mark = self.reasons.count();
        match reader {
            Openness::Covered(reader) => self.nodes(reader, writer)?,
            Openness::Closed if !matches!(self.writer[writer].kind, Kind::Nothing) => {
                self.strictly(
                    kinds,
                    kinds.removed_from_closed,
                    format_args!("is closed, and lacks this {} of", kinds.noun),
                );
                return Ok(());
            }
            Openness::Open | Openness::Closed => {}
        }
        if self.reasons.count() > mark {
            self.strictly(kinds, kinds.removed_not_covered, format_args!("does not cover this {} of", kinds.noun));
        }
        Ok(())
    }

    /// For a member that only the reader has a schema for, while the writer has one for all others.
    fn added(&mut self, kinds: &Kinds, reader: NodeId, writer: NodeId) -> Result<()> {
        let mark = self.reasons.count();
        self.nodes(reader, writer)?;
        if self.reasons.count() > mark {
            let problem = format_args!("allows less for this {} than the rule for all others in", kinds.noun);
            self.strictly(kinds, kinds.added_not_covered, problem);
        }
        Ok(())
    }

    pub(super) fn arrays(&mut self, reader: &Array, writer: &Array) -> Result<()> {
        match (reader.items, writer.items) {
            (Some(read), Some(written)) => self.below("items", read, written)?,
            (Some(_), None) => self.reasons.add_at("items", "SCHEMA_ADDED", "has a schema for items that are free in"),
            (None, _) => {}
        }
        for index in 0..reader.tuple.len().max(writer.tuple.len()) {
            self.walk.spend(1)?;
            self.reasons.descend(format_args!("items/{index}"));
            match (reader.tuple.get(index), writer.tuple.get(index), writer.rest.openness(self.writer)) {
                (Some(&read), Some(&written), _) => self.nodes(read, written)?,
                (None, Some(&written), _) => self.removed(&ITEMS, reader.rest.openness(self.reader), written)?,
                (Some(&read), None, Openness::Covered(written)) => self.added(&ITEMS, read, written)?,
                (Some(&read), None, Openness::Open) if !matches!(self.reader[read].kind, Kind::Anything) => {
                    self.reasons.add("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "has a schema for an item that is free in");
                }
                _ => {}
            }
            self.reasons.ascend();
        }
        self.rests(&ITEMS, &reader.rest, &writer.rest)?;
        self.bounds(limits!("minItems" "MIN_ITEMS", "maxItems" "MAX_ITEMS"), &reader.count, &writer.count);
        let contained = limits!("minContains" "MIN_CONTAINS", "maxContains" "MAX_CONTAINS");
        self.bounds(contained, &reader.contained, &writer.contained);
        if reader.is_unique && !writer.is_unique {
            self.reasons.add_at("uniqueItems", "UNIQUE_ITEMS_ADDED", "needs unique items, unlike");
        }
        Ok(())
    }

    pub(super) fn objects(&mut self, reader: &Object, writer: &Object) -> Result<()> {
        let patterns = 1 + reader.patterns.len() + writer.patterns.len();
        self.walk.spend((reader.properties.len() + writer.properties.len()) * patterns)?;
        for (name, &read) in &reader.properties {
            self.reasons.descend(format_args!("properties/{name}"));
            self.property(name, read, reader, writer)?;
            self.reasons.ascend();
        }
        for (name, &written) in writer.properties.iter().filter(|(name, _)| !reader.properties.contains_key(*name)) {
            self.reasons.descend(format_args!("properties/{name}"));
            self.removed(&PROPERTIES, reader.openness(self.reader, name)?, written)?;
            self.reasons.ascend();
        }
        self.dependencies(reader, writer)?;
        self.rests(&PROPERTIES, &reader.rest, &writer.rest)?;
        let counts = limits!("minProperties" "MIN_PROPERTIES", "maxProperties" "MAX_PROPERTIES");
        self.bounds(counts, &reader.count, &writer.count);
        Ok(())
    }

    fn property(&mut self, name: &str, read: NodeId, reader: &Object, writer: &Object) -> Result<()> {
        let is_required = reader.required.contains(name);
        let must_be_sent = is_required && !self.reader[read].has_default;
        if let Some(&written) = writer.properties.get(name) {
            if must_be_sent && !writer.required.contains(name) {
                self.reasons.add("REQUIRED_ATTRIBUTE_ADDED", "requires a property that is optional in");
            }
            return self.nodes(read, written);
        }
        let (missing, free) = ("requires a property that is missing in", "has a schema for a property that is free in");
        match writer.openness(self.writer, name)? {
            Openness::Open if matches!(self.reader[read].kind, Kind::Anything) => {}
            Openness::Open if must_be_sent => {
                self.reasons.add("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", missing)
            }
            Openness::Open if is_required => {
                self.strictly(&PROPERTIES, "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL", free);
            }
            Openness::Open => self.strictly(&PROPERTIES, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", free),
            unopen => {
                if let Openness::Covered(written) = unopen {
                    self.added(&PROPERTIES, read, written)?;
                }
                if must_be_sent {
                    self.reasons.add("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", missing);
                }
            }
        }
        Ok(())
    }

    fn dependencies(&mut self, reader: &Object, writer: &Object) -> Result<()> {
        let problem = "has a dependency that is missing in";
        for (name, read) in reader.dependent_names.iter().filter(|(_, needed)| !needed.is_empty()) {
            self.walk.spend(read.len())?;
            let kind = match writer.dependent_names.get(name) {
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(written) if read.is_subset(written) => continue,
                Some(written) if written.is_subset(read) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            self.reasons.add_at(format_args!("dependencies/{name}"), kind, problem);
        }
        for (name, &read) in &reader.dependent_schemas {
            self.walk.spend(1)?;
            match writer.dependent_schemas.get(name) {
                Some(&written) => self.below(format_args!("dependencies/{name}"), read, written)?,
                None => self.reasons.add_at(format_args!("dependencies/{name}"), "DEPENDENCY_SCHEMA_ADDED", problem),
            }
        }
        Ok(())
    }
}
