//! From Avro's binary encoding to typed values, with the decoder that also makes JSON.

use indexmap::IndexMap;

use super::decode::Decoder;
use super::{Avro, Kind, Logical, Type, TypeId};
use crate::error::misfit;
use crate::json::Json;
use crate::limits::DecodeBudget;
use crate::typed::{DataType, Extent, MICROS_PER_DAY, Member, Scalar, Value};
use crate::{Result, decimal};

/// Debezium's record for a number of any scale.
const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

pub(crate) enum Plan {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    /// `bytes`, a `fixed` or an enum.
    Leaf(TypeId),
    Decimal {
        id: TypeId,
        precision: u8,
    },
    /// Its digits as text.
    WideDecimal {
        id: TypeId,
        scale: i64,
    },
    VariableDecimal,
    Time {
        micros_per_unit: i64,
    },
    Timestamp {
        micros_per_unit: i64,
    },
    TimestampText,
    Json(TypeId),
    Record(Vec<(String, Plan)>),
    Array(Box<Plan>),
    Map(Box<Plan>),
    /// A union with at most one branch beside null.
    Optional(Vec<Plan>),
    /// Each branch but null has a position among so many members.
    Union {
        branches: Vec<(Option<usize>, Plan)>,
        members: usize,
    },
}

type Planned = (DataType, Plan);

pub(crate) fn plan(avro: &Avro) -> Planned {
    let mut extent = Extent::default();
    let planned = Planner { avro, records: Vec::new() }.plan(avro.root, &mut extent);
    if extent.is_exceeded() { as_json(avro.root) } else { planned }
}

fn as_json(id: TypeId) -> Planned {
    (Scalar::Json.into(), Plan::Json(id))
}

struct Planner<'a> {
    avro: &'a Avro,
    /// Those that enclose the present type.
    records: Vec<TypeId>,
}

impl Planner<'_> {
    fn plan(&mut self, id: TypeId, extent: &mut Extent) -> Planned {
        if let Some((scalar, plan)) = scalar(self.avro, id) {
            extent.count();
            return (scalar.into(), plan);
        }
        if self.records.contains(&id) {
            return as_json(id);
        }
        extent.within(|extent| self.container(id, extent)).unwrap_or_else(|| as_json(id))
    }

    fn container(&mut self, id: TypeId, extent: &mut Extent) -> Planned {
        match &self.avro[id].kind {
            Kind::Record { fields, .. } => {
                self.records.push(id);
                let mut members = Vec::new();
                let mut plans = Vec::new();
                for (name, field) in fields {
                    let (data_type, plan) = self.plan(field.kind, extent);
                    members.push(Member::new(name, data_type));
                    plans.push((name.clone(), plan));
                }
                self.records.pop();
                (DataType::of_members(members), Plan::Record(plans))
            }
            Kind::Array(item) => {
                let (data_type, plan) = self.plan(*item, extent);
                (DataType::List(data_type.into()), Plan::Array(plan.into()))
            }
            Kind::Map(value) => {
                let (data_type, plan) = self.plan(*value, extent);
                (DataType::Map(Scalar::String, data_type.into()), Plan::Map(plan.into()))
            }
            Kind::Union(branches) => self.union(branches, extent),
            _ => as_json(id),
        }
    }

    fn union(&mut self, branches: &[TypeId], extent: &mut Extent) -> Planned {
        let avro = self.avro;
        let mut members = Vec::new();
        let mut plans = Vec::new();
        for &branch in branches {
            if matches!(avro[branch].kind, Kind::Null) {
                plans.push((None, Plan::Null));
                continue;
            }
            let (data_type, plan) = self.plan(branch, extent);
            plans.push((Some(members.len()), plan));
            let is_unnamed_branch = avro[branch].name().is_none();
            members.push(Member { is_unnamed_branch, ..Member::new(branch_name(avro, branch, branches), data_type) });
        }

        if members.len() > 1 {
            let plan = Plan::Union { branches: plans, members: members.len() };
            return (DataType::Struct(members), plan);
        }
        let data_type = members.pop().map_or(Scalar::String.into(), |only| only.data_type);
        (data_type, Plan::Optional(plans.into_iter().map(|(_, plan)| plan).collect()))
    }
}

/// Without its namespace, unless another branch has that name too.
fn branch_name<'a>(avro: &'a Avro, branch: TypeId, all: &[TypeId]) -> &'a str {
    let short = |id: TypeId| avro[id].name().map_or(avro[id].label(), super::Name::simple);
    let is_shared = all.iter().any(|other| *other != branch && short(*other) == short(branch));
    if is_shared { avro[branch].label() } else { short(branch) }
}

fn scalar(avro: &Avro, id: TypeId) -> Option<(Scalar, Plan)> {
    let one = &avro[id];
    logical(one, id).or_else(|| of_debezium(avro, one)).or_else(|| {
        Some(match one.kind {
            Kind::Null => (Scalar::String, Plan::Null),
            Kind::Boolean => (Scalar::Boolean, Plan::Boolean),
            Kind::Int => (Scalar::Int, Plan::Int),
            Kind::Long => (Scalar::Long, Plan::Long),
            Kind::Float => (Scalar::Float, Plan::Float),
            Kind::Double => (Scalar::Double, Plan::Double),
            Kind::String => (Scalar::String, Plan::String),
            Kind::Enum { .. } => (Scalar::String, Plan::Leaf(id)),
            Kind::Bytes | Kind::Fixed(_) => (Scalar::Binary, Plan::Leaf(id)),
            _ => return None,
        })
    })
}

/// Nanoseconds stay a plain number, because a column's times would round them.
fn logical(one: &Type, id: TypeId) -> Option<(Scalar, Plan)> {
    let micros = |unit_ns: i128| i64::try_from(unit_ns / 1_000).ok().filter(|micros| *micros > 0);
    Some(match one.logical? {
        Logical::Decimal { precision, scale } => match Scalar::decimal(i64::try_from(precision).ok()?, scale) {
            Some(scalar @ Scalar::Decimal { precision, .. }) => (scalar, Plan::Decimal { id, precision }),
            _ => (Scalar::String, Plan::WideDecimal { id, scale }),
        },
        Logical::Date => (Scalar::Date, Plan::Int),
        Logical::Time(unit) => (Scalar::Time, Plan::Time { micros_per_unit: micros(unit)? }),
        Logical::Timestamp(unit) => (Scalar::TimestampTz, Plan::Timestamp { micros_per_unit: micros(unit)? }),
        Logical::LocalTimestamp(unit) => (Scalar::Timestamp, Plan::Timestamp { micros_per_unit: micros(unit)? }),
        Logical::Other => return None,
    })
}

/// Debezium names its times and numbers in a property of Kafka Connect.
fn of_debezium(avro: &Avro, one: &Type) -> Option<(Scalar, Plan)> {
    if let Kind::Record { fields, .. } = &one.kind
        && one.label() == VARIABLE_DECIMAL
    {
        let kinds: Vec<&Kind> = fields.values().map(|field| &avro[field.kind].kind).collect();
        return matches!(kinds[..], [Kind::Int, Kind::Bytes]).then_some((Scalar::String, Plan::VariableDecimal));
    }

    let name = one.properties.get("connect.name")?.as_str()?.strip_prefix("io.debezium.time.")?;
    Some(match (name, &one.kind) {
        ("Date", Kind::Int) => (Scalar::Date, Plan::Int),
        ("Time", Kind::Int) => (Scalar::Time, Plan::Time { micros_per_unit: 1_000 }),
        ("MicroTime", Kind::Long) => (Scalar::Time, Plan::Time { micros_per_unit: 1 }),
        ("Timestamp", Kind::Long) => (Scalar::Timestamp, Plan::Timestamp { micros_per_unit: 1_000 }),
        ("MicroTimestamp", Kind::Long) => (Scalar::Timestamp, Plan::Timestamp { micros_per_unit: 1 }),
        ("ZonedTimestamp", Kind::String) => (Scalar::TimestampTz, Plan::TimestampText),
        _ => return None,
    })
}

pub(crate) fn read<'a>(avro: &'a Avro, plan: &Plan, bytes: &'a [u8], budget: DecodeBudget) -> Result<Value<'a>> {
    // Confluent's serializers send a schema of just "bytes" without a length.
    if matches!(avro[avro.root].kind, Kind::Bytes) {
        return of_content(plan, bytes);
    }

    let mut decoder = Decoder::new(avro, bytes, budget, None);
    let value = decoder.typed(plan)?;
    decoder.check_end().map(|()| value)
}

fn of_content<'a>(plan: &Plan, bytes: &'a [u8]) -> Result<Value<'a>> {
    match plan {
        Plan::Decimal { precision, .. } => Value::decimal(bytes, *precision),
        Plan::WideDecimal { scale, .. } => decimal::to_text(bytes, *scale),
        _ => Ok(Value::Bytes(bytes.into())),
    }
}

impl<'a> Decoder<'a> {
    /// The plan bounds the depth.
    fn typed(&mut self, plan: &Plan) -> Result<Value<'a>> {
        let avro = self.avro;
        Ok(match plan {
            Plan::Null => Value::Null,
            Plan::Boolean => Value::Boolean(self.boolean()?),
            Plan::Int => Value::Int(self.int()?),
            Plan::Long => Value::Long(self.long()?),
            Plan::Float => Value::Float(f32::from_le_bytes(self.array()?)),
            Plan::Double => Value::Double(f64::from_le_bytes(self.array()?)),
            Plan::String => Value::Bytes(self.string()?.as_bytes().into()),
            Plan::Leaf(id) if let Kind::Enum { symbols, .. } = &avro[*id].kind => {
                let symbol = self.symbol(symbols)?;
                self.budget.take(symbol.len())?;
                Value::Bytes(symbol.as_bytes().into())
            }
            Plan::Leaf(id) | Plan::Decimal { id, .. } | Plan::WideDecimal { id, .. } => {
                of_content(plan, self.content(&avro[*id])?)?
            }
            Plan::VariableDecimal => {
                let scale = self.int()?;
                decimal::to_text(self.sized()?, scale.into())?
            }
            Plan::Time { micros_per_unit } => match self.long()?.checked_mul(*micros_per_unit) {
                Some(micros @ 0..MICROS_PER_DAY) => Value::Long(micros),
                _ => return Err(misfit!("the time lies outside a day")),
            },
            Plan::Timestamp { micros_per_unit } => {
                let micros = self.long()?.checked_mul(*micros_per_unit);
                Value::Long(micros.ok_or_else(|| misfit!("the time lies more than 292 000 years from 1970"))?)
            }
            Plan::TimestampText => Value::instant(self.string()?)?,
            Plan::Json(id) => match self.value::<true>(*id)? {
                Json::Null => Value::Null,
                json => Value::text(json.to_string()),
            },
            Plan::Record(fields) => {
                self.pay_for(fields.len())?;
                let mut members = Vec::with_capacity(fields.len());
                for (name, field) in fields {
                    members.push(self.typed(field).map_err(|error| error.within(name))?);
                }
                Value::of_members(members)
            }
            Plan::Array(item) => {
                let mut items = Vec::new();
                self.blocks(|decoder| {
                    decoder.pay_for(1).and_then(|()| decoder.typed(item)).map(|item| items.push(item))
                })?;
                Value::List(items)
            }
            Plan::Map(value) => {
                // The last entry of a key counts, as in Java.
                let mut entries = IndexMap::new();
                self.blocks(|decoder| {
                    decoder.pay_for(2)?;
                    entries.insert(decoder.string()?, decoder.typed(value)?);
                    Ok(())
                })?;
                Value::Map(
                    entries.into_iter().map(|(key, value)| (Value::Bytes(key.as_bytes().into()), value)).collect(),
                )
            }
            Plan::Optional(branches) => {
                let branch = self.branch(branches)?;
                self.typed(branch)?
            }
            Plan::Union { branches, members } => {
                let (Some(position), branch) = self.branch(branches)? else { return Ok(Value::Null) };
                self.pay_for(*members)?;
                let mut values = vec![Value::Null; *members - 1];
                values.insert(*position, self.typed(branch)?);
                Value::Struct(values)
            }
        })
    }

    /// An array can have any number of items that take no bytes.
    fn pay_for(&mut self, values: usize) -> Result<()> {
        self.walk.spend(values)?;
        self.budget.take(values * size_of::<Value<'_>>())
    }
}
