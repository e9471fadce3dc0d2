//! Checks a value against a schema, within a budget.
//!
//! `format` is not checked. `unevaluatedItems` and `unevaluatedProperties` are not either, since they need the results
//! of the other keywords. Both gaps only let values pass.

use std::collections::HashSet;

use super::{Additional, Array, Bounds, Criterion, JsonSchema, Kind, NodeId, Numeric, Object, Text};
use crate::error::misfit;
use crate::json::{Json, Members, Number};
use crate::limits::Walk;
use crate::{Error, Result};

/// `bytes` is the size of the value's text.
pub(crate) fn validate(schema: &JsonSchema, value: &Json, bytes: usize) -> Result<()> {
    let mut walk = Walk::of_payload(bytes);
    walk.allow(schema.nodes.len());
    Validator { schema, walk }.node(schema.root, value)
}

struct Validator<'a> {
    schema: &'a JsonSchema,
    walk: Walk,
}

fn require(holds: bool, value: &Json, expected: impl std::fmt::Display) -> Result<()> {
    if holds { Ok(()) } else { Err(value.is_not(expected)) }
}

fn count_within(bounds: &Bounds, count: usize, what: &str) -> Result<()> {
    match (&bounds.min, &bounds.max) {
        (Some(min), _) if (count as f64) < min.as_f64() => {
            Err(misfit!("{count} {what} are fewer than {}", min.as_str()))
        }
        (_, Some(max)) if count as f64 > max.as_f64() => Err(misfit!("{count} {what} are more than {}", max.as_str())),
        _ => Ok(()),
    }
}

impl Validator<'_> {
    fn passes(&mut self, id: NodeId, value: &Json) -> Result<bool> {
        match self.node(id, value) {
            Err(Error::Payload(_)) => Ok(false),
            outcome => outcome.map(|()| true),
        }
    }

    fn node(&mut self, id: NodeId, value: &Json) -> Result<()> {
        self.walk.enter()?;
        let outcome = self.kind(&self.schema[self.schema.resolved(id)].kind, value);
        self.walk.leave();
        outcome
    }

    fn kind(&mut self, kind: &Kind, value: &Json) -> Result<()> {
        match (kind, value) {
            (Kind::Anything | Kind::Reference(_), _) => Ok(()),
            (Kind::Nothing, _) => Err(value.is_not("allowed")),
            (Kind::Null, _) => require(*value == Json::Null, value, "null"),
            (Kind::Boolean, _) => require(value.as_bool().is_some(), value, "a boolean"),
            (Kind::String(rules), Json::String(text)) => self.string(rules, text, value),
            (Kind::String(rules), _) => require(!rules.is_typed, value, "a string"),
            (Kind::Number(rules), Json::Number(found)) => number(rules, found, value),
            (Kind::Number(rules), _) => require(!rules.is_typed, value, "a number"),
            (Kind::Array(rules), Json::Array(items)) => self.array(rules, items),
            (Kind::Array(rules), _) => require(!rules.is_typed, value, "an array"),
            (Kind::Object(rules), Json::Object(members)) => self.object(rules, members, value),
            (Kind::Object(rules), _) => require(!rules.is_typed, value, "an object"),
            (Kind::Enum(values), _) => {
                self.walk.spend(values.len() / 32)?;
                require(values.contains(value), value, "in the enum")
            }
            (Kind::Const(constant), _) => require(constant == value, value, "the constant"),
            (Kind::Combined(Criterion::All, parts), _) => parts.iter().try_for_each(|&part| self.node(part, value)),
            (Kind::Combined(criterion, parts), _) => {
                let mut passed = 0;
                for &part in parts {
                    passed += usize::from((passed == 0 || *criterion == Criterion::One) && self.passes(part, value)?);
                }
                let keyword = criterion.keyword();
                if passed == 1 { Ok(()) } else { Err(misfit!("{} fits {passed} schemas of {keyword}", value.brief())) }
            }
            (Kind::Not(excluded), _) => require(!self.passes(*excluded, value)?, value, "allowed"),
            (Kind::Conditional { condition, then, otherwise }, _) => {
                let Some(condition) = *condition else { return Ok(()) };
                let branch = if self.passes(condition, value)? { then } else { otherwise };
                branch.map_or(Ok(()), |branch| self.node(branch, value))
            }
        }
    }

    fn string(&mut self, rules: &Text, text: &str, value: &Json) -> Result<()> {
        self.walk.spend(text.len() / 16)?;
        count_within(&rules.length, text.chars().count(), "characters")?;
        let Some(pattern) = &rules.pattern else { return Ok(()) };
        require(pattern.matches(text) != Some(false), value, format_args!("like {:.200}", pattern.source))
    }

    fn array(&mut self, rules: &Array, items: &[Json]) -> Result<()> {
        self.walk.spend(items.len())?;
        count_within(&rules.count, items.len(), "items")?;
        for (index, item) in items.iter().enumerate() {
            let outcome = match (rules.items.or_else(|| rules.tuple.get(index).copied()), rules.rest.additional) {
                (Some(id), _) => self.node(id, item),
                (None, _) if rules.tuple.is_empty() => Ok(()),
                (None, additional) => self.additional(additional, item),
            };
            outcome.map_err(|error| error.within(&index.to_string()))?;
        }
        let mut seen = HashSet::new();
        for identity in items.iter().filter(|_| rules.is_unique).map(Json::identity) {
            self.walk.spend(identity.len())?;
            if !seen.insert(identity) {
                return Err(misfit!("the items are not unique"));
            }
        }
        let Some(contains) = rules.contains else { return Ok(()) };
        let count = items.iter().map(|item| self.passes(contains, item).map(usize::from)).sum::<Result<usize>>()?;
        if count == 0 && rules.contained.min.is_none() {
            return Err(misfit!("no item fits \"contains\""));
        }
        count_within(&rules.contained, count, "items that fit \"contains\"")
    }

    fn additional(&mut self, additional: Additional, value: &Json) -> Result<()> {
        match additional {
            Additional::Allowed => Ok(()),
            Additional::Forbidden => Err(misfit!("the schema has no place for it")),
            Additional::Only(id) => self.node(id, value),
        }
    }

    fn object(&mut self, rules: &Object, members: &Members, value: &Json) -> Result<()> {
        count_within(&rules.count, members.len(), "properties")?;
        let dependent = members.keys().filter_map(|name| rules.dependent_names.get(name)).flatten();
        for name in rules.required.iter().chain(dependent) {
            self.walk.spend(1)?;
            if !members.contains_key(name) {
                return Err(misfit!("the required property is missing").within(name));
            }
        }
        for (name, member) in members {
            self.member(rules, name, member).map_err(|error| error.within(name))?;
            rules.dependent_schemas.get(name).map_or(Ok(()), |&id| self.node(id, value))?;
        }
        Ok(())
    }

    fn member(&mut self, rules: &Object, name: &str, value: &Json) -> Result<()> {
        self.walk.spend((1 + rules.patterns.len()) * (1 + name.len() / 16))?;
        rules.names.map_or(Ok(()), |id| self.node(id, &name.into()))?;
        let own = rules.properties.get(name);
        own.map_or(Ok(()), |&id| self.node(id, value))?;
        let mut is_covered = own.is_some();
        for (pattern, id) in &rules.patterns {
            let matches = pattern.matches(name);
            is_covered |= matches != Some(false);
            if matches == Some(true) {
                self.node(*id, value)?;
            }
        }
        if is_covered { Ok(()) } else { self.additional(rules.rest.additional, value) }
    }
}

fn number(rules: &Numeric, number: &Number, value: &Json) -> Result<()> {
    require(!rules.is_integer || number.is_written_whole() || number.as_f64().fract() == 0.0, value, "an integer")?;
    let bounds = [
        (&rules.inclusive.min, "at least", 0..=1),
        (&rules.inclusive.max, "at most", -1..=0),
        (&rules.exclusive.min, "above", 1..=1),
        (&rules.exclusive.max, "below", -1..=-1),
    ];
    for (bound, relation, orders) in bounds {
        let Some(bound) = bound else { continue };
        require(orders.contains(&(number.compare(bound) as i8)), value, format_args!("{relation} {}", bound.as_str()))?;
    }
    let Some(divisor) = &rules.multiple_of else { return Ok(()) };
    require(number.is_multiple_of(divisor), value, format_args!("a multiple of {}", divisor.as_str()))
}
