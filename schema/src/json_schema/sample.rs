//! A document with a schema's properties and types. It heeds no pattern and no condition.

use super::{Criterion, JsonSchema, Kind, NodeId, Numeric};
use crate::json::{Json, Members};
use crate::sample::{Sampler, TEXT};

const CHARACTERS_MAX: usize = 200;

impl JsonSchema {
    pub(crate) fn sample(&self) -> Option<Json> {
        let example = self.document.get("examples").and_then(Json::as_array).and_then(<[_]>::first);
        example.cloned().or_else(|| self.sample_of(self.root, &mut Sampler::default()))
    }

    fn sample_of(&self, id: NodeId, sampler: &mut Sampler<NodeId>) -> Option<Json> {
        let id = self.resolved(id);
        sampler.within(id, |sampler| match &self[id].kind {
            Kind::Anything | Kind::Null => Some(Json::Null),
            Kind::Boolean => Some(false.into()),
            Kind::Number(rules) => Some(number(rules)),
            Kind::String(rules) => {
                let least = rules.length.min.as_ref().map_or(0, |length| length.as_f64() as usize);
                let most = rules.length.max.as_ref().map_or(usize::MAX, |length| length.as_f64() as usize);
                let length = TEXT.len().max(least).min(most).min(CHARACTERS_MAX);
                Some(Json::String(TEXT.chars().cycle().take(length).collect()))
            }
            Kind::Enum(values) => values.first().cloned(),
            Kind::Const(value) => Some(value.clone()),
            Kind::Array(rules) => {
                Some(rules.tuple.iter().chain(&rules.items).filter_map(|item| self.sample_of(*item, sampler)).collect())
            }
            Kind::Object(rules) => {
                let member = |(name, id): (&String, &NodeId)| Some((name.clone(), self.sample_of(*id, sampler)?));
                Some(Json::Object(rules.properties.iter().filter_map(member).collect::<Members>()))
            }
            Kind::Combined(Criterion::All, parts) => {
                parts.iter().filter_map(|part| self.sample_of(*part, sampler)).reduce(merged)
            }
            Kind::Combined(_, parts) => {
                let mut samples = parts.iter().filter_map(|part| self.sample_of(*part, sampler));
                Some(samples.find(|sample| *sample != Json::Null).unwrap_or_default())
            }
            Kind::Nothing | Kind::Not(_) | Kind::Conditional | Kind::Reference(_) => None,
        })
    }
}

fn number(rules: &Numeric) -> Json {
    match (&rules.exclusive.min, &rules.inclusive.min) {
        (Some(bound), _) => (bound.as_f64().floor() as i64).saturating_add(1).into(),
        (None, Some(least)) => Json::Number(least.clone()),
        (None, None) => 0.into(),
    }
}

fn merged(first: Json, second: Json) -> Json {
    match (first, second) {
        (Json::Object(first), Json::Object(second)) => Json::Object(first.into_iter().chain(second).collect()),
        (Json::Null, second) => second,
        (first, _) => first,
    }
}
