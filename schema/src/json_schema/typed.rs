//! From JSON documents to typed values. Whatever has no single type stays JSON text, so nothing is left out.

use indexmap::IndexMap;

use super::{Additional, Criterion, JsonSchema, Kind, NodeId, Numeric, Object};
use crate::error::misfit;
use crate::json::{Json, Members, Number};
use crate::typed::{DataType, Extent, Member, PRECISION_MAX, Scalar, Value};
use crate::{Result, decimal};

/// The member with the properties that an open object's schema does not name.
const OTHERS: &str = "_others";

#[derive(PartialEq)]
pub(crate) enum Plan {
    /// Only null, which every other plan takes too.
    Null,
    Json,
    Scalar(Scalar),
    Array(Box<Plan>),
    Map(Box<Plan>),
    Object {
        properties: IndexMap<String, Plan>,
        is_open: bool,
    },
}

pub(crate) fn plan(schema: &JsonSchema) -> Plan {
    let mut extent = Extent::default();
    let plan = Planner { schema, outer: Vec::new() }.plan(schema.root, &mut extent);
    if extent.is_exceeded() { Plan::Json } else { plan }
}

struct Planner<'a> {
    schema: &'a JsonSchema,
    /// The nodes that enclose the present one.
    outer: Vec<NodeId>,
}

impl Planner<'_> {
    fn plan(&mut self, id: NodeId, extent: &mut Extent) -> Plan {
        let id = self.schema.resolved(id);
        if self.outer.contains(&id) {
            return Plan::Json;
        }
        self.outer.push(id);
        let plan = extent.within(|extent| self.of_kind(id, extent));
        self.outer.pop();
        plan.unwrap_or(Plan::Json)
    }

    fn of_kind(&mut self, id: NodeId, extent: &mut Extent) -> Plan {
        match &self.schema[id].kind {
            Kind::Null => Plan::Null,
            Kind::Boolean => Plan::Scalar(Scalar::Boolean),
            Kind::Number(rules) => Plan::Scalar(number_type(rules)),
            Kind::String(rules) => Plan::Scalar(match rules.format.as_deref() {
                Some("date-time") => Scalar::TimestampTz,
                Some("date") => Scalar::Date,
                _ => Scalar::String,
            }),
            Kind::Array(rules) => match rules.items {
                Some(items) => Plan::Array(self.plan(items, extent).into()),
                None => Plan::Json,
            },
            Kind::Object(rules) => self.object(rules, extent),
            Kind::Enum(values) => values.iter().map(of_constant).fold(Plan::Null, Plan::either),
            Kind::Const(value) => of_constant(value),
            Kind::Combined(Criterion::All, parts) => {
                parts.iter().map(|part| self.plan(*part, extent)).fold(Plan::Json, Plan::both)
            }
            Kind::Combined(_, parts) => {
                parts.iter().map(|part| self.plan(*part, extent)).fold(Plan::Null, Plan::either)
            }
            Kind::Anything | Kind::Nothing | Kind::Not(_) | Kind::Conditional | Kind::Reference(_) => Plan::Json,
        }
    }

    fn object(&mut self, rules: &Object, extent: &mut Extent) -> Plan {
        if !rules.properties.is_empty() {
            let properties = rules.properties.iter().map(|(name, id)| (name.clone(), self.plan(*id, extent))).collect();
            let is_open = rules.rest.additional != Additional::Forbidden || !rules.patterns.is_empty();
            return Plan::Object { properties, is_open };
        }
        match rules.rest.additional {
            Additional::Only(values) if rules.patterns.is_empty() => Plan::Map(self.plan(values, extent).into()),
            _ => Plan::Json,
        }
    }
}

/// A multiple of 0.01 is an amount, whose digits a double would round.
fn number_type(rules: &Numeric) -> Scalar {
    if rules.is_integer {
        return Scalar::Long;
    }
    let scale = rules.multiple_of.as_ref().and_then(Number::digits).map(|step| step.scale.max(0));
    scale.and_then(|scale| Scalar::decimal(PRECISION_MAX.into(), scale)).unwrap_or(Scalar::Double)
}

fn of_constant(value: &Json) -> Plan {
    match value {
        Json::Null => Plan::Null,
        Json::Bool(_) => Plan::Scalar(Scalar::Boolean),
        Json::String(_) => Plan::Scalar(Scalar::String),
        Json::Number(_) if value.as_i64().is_some() => Plan::Scalar(Scalar::Long),
        _ => Plan::Json,
    }
}

impl Plan {
    /// For a value that fits one of two plans.
    fn either(self, other: Self) -> Self {
        match (self, other) {
            (Self::Null, only) | (only, Self::Null) => only,
            (one, other) if one == other => one,
            _ => Self::Json,
        }
    }

    /// For a value that fits both. The later one decides, because a schema's `type` follows its `enum`.
    fn both(self, other: Self) -> Self {
        match (self, other) {
            (Self::Object { mut properties, is_open }, Self::Object { properties: more, is_open: also_open }) => {
                for (name, plan) in more {
                    let known = properties.entry(name).or_insert(Self::Json);
                    *known = std::mem::replace(known, Self::Json).both(plan);
                }
                Self::Object { properties, is_open: is_open && also_open }
            }
            (only, Self::Json) | (only @ Self::Scalar(Scalar::Long), Self::Scalar(Scalar::Double)) | (_, only) => only,
        }
    }

    pub(crate) fn data_type(&self) -> DataType {
        match self {
            Self::Null => Scalar::String.into(),
            Self::Json => Scalar::Json.into(),
            Self::Scalar(scalar) => (*scalar).into(),
            Self::Array(item) => DataType::List(item.data_type().into()),
            Self::Map(value) => DataType::Map(Scalar::String, value.data_type().into()),
            Self::Object { properties, is_open } => {
                let mut members: Vec<Member> =
                    properties.iter().map(|(name, plan)| Member::new(name, plan.data_type())).collect();
                if *is_open {
                    let mut name = OTHERS.to_owned();
                    while properties.contains_key(&name) {
                        name.push('_');
                    }
                    members.push(Member::new(&name, Scalar::Json));
                }
                DataType::Struct(members)
            }
        }
    }

    /// It checks the document's types, and none of the schema's other rules.
    pub(crate) fn read<'a>(&self, json: Json) -> Result<Value<'a>> {
        match (self, json) {
            (_, Json::Null) => Ok(Value::Null),
            (Self::Null | Self::Json, json) => Ok(Value::text(json.to_string())),
            (Self::Scalar(scalar), json) => read_scalar(*scalar, json),
            (Self::Array(item), Json::Array(items)) => {
                items.into_iter().map(|one| item.read(one)).collect::<Result<_>>().map(Value::List)
            }
            (Self::Map(value), Json::Object(members)) => {
                let entries = members.into_iter().map(|(name, member)| Ok((Value::text(name), value.read(member)?)));
                entries.collect::<Result<_>>().map(Value::Map)
            }
            (Self::Object { properties, is_open }, Json::Object(members)) => read_object(properties, *is_open, members),
            (Self::Array(_), json) => Err(json.is_not("an array")),
            (Self::Map(_) | Self::Object { .. }, json) => Err(json.is_not("an object")),
        }
    }
}

fn read_object<'a>(properties: &IndexMap<String, Plan>, is_open: bool, members: Members) -> Result<Value<'a>> {
    let mut values = vec![Value::Null; properties.len()];
    let mut others = Members::new();
    for (name, member) in members {
        match properties.get_full(&name).and_then(|(index, _, plan)| Some((values.get_mut(index)?, plan))) {
            Some((value, plan)) => *value = plan.read(member).map_err(|error| error.within(&name))?,
            None if is_open => drop(others.insert(name, member)),
            None => return Err(misfit!("the schema has no such property").within(&name)),
        }
    }

    if is_open {
        values.push(if others.is_empty() { Value::Null } else { Value::text(Json::Object(others).to_string()) });
    }
    Ok(Value::Struct(values))
}

fn read_scalar<'a>(scalar: Scalar, json: Json) -> Result<Value<'a>> {
    match (scalar, json) {
        (Scalar::Boolean, Json::Bool(flag)) => Ok(Value::Boolean(flag)),
        (Scalar::String, Json::String(text)) => Ok(Value::text(text)),
        (Scalar::Date, Json::String(text)) => Value::date(&text),
        (Scalar::TimestampTz, Json::String(text)) => Value::instant(&text),
        (Scalar::Double, Json::Number(number)) => Ok(Value::Double(number.as_f64())),
        (Scalar::Long, json @ Json::Number(_)) => {
            let whole = json.as_i64().or_else(|| i64::try_from(json.as_number()?.to_i128()?).ok());
            whole.map(Value::Long).ok_or_else(|| json.is_not("an integer of 64 bits"))
        }
        (Scalar::Decimal { precision, scale }, json @ Json::Number(_)) => {
            Value::decimal(&decimal::unscaled(decimal::digits_of(&json)?, scale.into(), precision.into())?, precision)
        }
        (Scalar::Boolean, json) => Err(json.is_not("a boolean")),
        (Scalar::String | Scalar::Date | Scalar::TimestampTz, json) => Err(json.is_not("a string")),
        (_, json) => Err(json.is_not("a number")),
    }
}
