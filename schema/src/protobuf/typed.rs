//! From the messages of `prost-reflect` to typed values.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value as Dynamic};

use super::Protobuf;
use super::payload::{self, DECIMAL};
use crate::error::misfit;
use crate::json::{Json, Number};
use crate::limits::DecodeBudget;
use crate::typed::{DataType, Extent, Member, Scalar, Value};
use crate::wire::MessagePath;
use crate::{Result, decimal};

const UNSIGNED_LONG: Scalar = Scalar::Decimal { precision: 20, scale: 0 };

pub(crate) struct Plan {
    descriptor: MessageDescriptor,
    shape: Shape,
}

/// The way in which one value is read. A field's list or map has that of its elements.
enum Shape {
    Plain,
    Enum(prost_reflect::EnumDescriptor),
    /// A message that only wraps its first field.
    Wrapper,
    Timestamp,
    /// Without a precision and a scale in the field's options, it is text.
    Decimal(Option<Scalar>),
    Json,
    Message(Vec<(FieldDescriptor, Shape)>),
}

type Planned = (DataType, Shape);

pub(crate) fn plan(protobuf: &Protobuf, path: MessagePath<'_>) -> Result<(DataType, Plan)> {
    let descriptor = protobuf.descriptor(path.indexes())?;
    let mut extent = Extent::default();
    let planned = of_message(&descriptor, None, &mut Vec::new(), &mut extent);
    let (data_type, shape) = if extent.is_exceeded() { as_json() } else { planned };
    Ok((data_type, Plan { descriptor, shape }))
}

fn as_json() -> Planned {
    (Scalar::Json.into(), Shape::Json)
}

/// `outer` are the messages that enclose it.
fn of_message(
    message: &MessageDescriptor,
    field: Option<&FieldDescriptor>,
    outer: &mut Vec<MessageDescriptor>,
    extent: &mut Extent,
) -> Planned {
    if message.full_name() == DECIMAL {
        let declared = field.and_then(declared_decimal);
        return (declared.unwrap_or(Scalar::String).into(), Shape::Decimal(declared));
    }
    match message.full_name().strip_prefix("google.protobuf.") {
        Some("Timestamp") => return (Scalar::TimestampTz.into(), Shape::Timestamp),
        Some("Any" | "Struct" | "Value" | "ListValue") => return as_json(),
        Some(name) if name.ends_with("Value") && message.fields().len() == 1 => {
            if let Some(scalar) = message.get_field(1).and_then(|field| scalar_of(&field.kind())) {
                return (scalar.into(), Shape::Wrapper);
            }
        }
        _ => {}
    }
    if outer.contains(message) {
        return as_json();
    }

    outer.push(message.clone());
    let planned = extent.within(|extent| {
        let mut members = Vec::new();
        let mut shapes = Vec::new();
        for field in message.fields() {
            let (data_type, shape) = of_field(&field, outer, extent);
            members.push(Member::new(field.name(), data_type));
            shapes.push((field, shape));
        }
        (DataType::of_members(members), Shape::Message(shapes))
    });
    outer.pop();
    planned.unwrap_or_else(as_json)
}

fn of_field(field: &FieldDescriptor, outer: &mut Vec<MessageDescriptor>, extent: &mut Extent) -> Planned {
    extent.count();
    let kind = field.kind();
    if let Some(entry) = kind.as_message().filter(|_| field.is_map()) {
        let key = scalar_of(&entry.map_entry_key_field().kind()).unwrap_or(Scalar::String);
        let (value, shape) = of_field(&entry.map_entry_value_field(), outer, extent);
        return (DataType::Map(key, value.into()), shape);
    }

    let (element, shape) = match &kind {
        Kind::Message(inner) => of_message(inner, Some(field), outer, extent),
        Kind::Enum(symbols) => (Scalar::String.into(), Shape::Enum(symbols.clone())),
        plain => (scalar_of(plain).unwrap_or(Scalar::String).into(), Shape::Plain),
    };
    (if field.is_list() { DataType::List(element.into()) } else { element }, shape)
}

const fn scalar_of(kind: &Kind) -> Option<Scalar> {
    Some(match kind {
        Kind::Bool => Scalar::Boolean,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Scalar::Int,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => Scalar::Long,
        Kind::Uint64 | Kind::Fixed64 => UNSIGNED_LONG,
        Kind::Float => Scalar::Float,
        Kind::Double => Scalar::Double,
        Kind::String => Scalar::String,
        Kind::Bytes => Scalar::Binary,
        Kind::Message(_) | Kind::Enum(_) => return None,
    })
}

/// Confluent's converter gives both in the `params` of `confluent.field_meta`.
fn declared_decimal(field: &FieldDescriptor) -> Option<Scalar> {
    let extension = field.parent_pool().get_extension_by_name("confluent.field_meta")?;
    let options = field.options();
    let meta = options.get_extension(&extension);
    let params = meta.as_message()?.get_field_by_name("params")?;

    let number = |name: &str| {
        let mut all = params.as_list()?.iter().filter_map(Dynamic::as_message);
        let found = all.find(|param| param.get_field_by_name("key").is_some_and(|key| key.as_str() == Some(name)))?;
        found.get_field_by_name("value")?.as_str()?.parse().ok()
    };
    Scalar::decimal(number("precision")?, number("scale")?)
}

impl Plan {
    pub(crate) fn read<'a>(&self, bytes: &[u8], mut budget: DecodeBudget) -> Result<Value<'a>> {
        let message = payload::parse(self.descriptor.clone(), bytes, budget)?;
        self.shape.message(message, &mut budget)
    }
}

impl Shape {
    fn value<'a>(&self, dynamic: Dynamic, budget: &mut DecodeBudget) -> Result<Value<'a>> {
        budget.take(size_of::<Value<'_>>())?;
        Ok(match dynamic {
            Dynamic::Bool(flag) => Value::Boolean(flag),
            Dynamic::I32(number) => Value::Int(number),
            Dynamic::I64(number) => Value::Long(number),
            Dynamic::U32(number) => Value::Long(number.into()),
            Dynamic::U64(number) => Value::Decimal(number.into()),
            Dynamic::F32(number) => Value::Float(number),
            Dynamic::F64(number) => Value::Double(number),
            Dynamic::String(text) => Value::text(text),
            Dynamic::Bytes(bytes) => Value::Bytes(Vec::from(bytes).into()),
            Dynamic::EnumNumber(number) => {
                let known = if let Self::Enum(symbols) = self { symbols.get_value(number) } else { None };
                let name = known.map_or_else(|| number.to_string(), |symbol| symbol.name().to_owned());
                budget.take(name.len())?;
                Value::text(name)
            }
            Dynamic::Message(message) => self.message(message, budget)?,
            Dynamic::List(items) => {
                Value::List(items.into_iter().map(|item| self.value(item, budget)).collect::<Result<_>>()?)
            }
            Dynamic::Map(entries) => {
                let mut entries: Vec<(MapKey, Dynamic)> = entries.into_iter().collect();
                entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));

                let mut map = Vec::with_capacity(entries.len());
                for (key, value) in entries {
                    let key = Self::Plain.value(key.into(), budget)?;
                    map.push((key, self.value(value, budget)?));
                }
                Value::Map(map)
            }
        })
    }

    fn message<'a>(&self, mut message: DynamicMessage, budget: &mut DecodeBudget) -> Result<Value<'a>> {
        match self {
            Self::Message(fields) => {
                budget.take(fields.len() * size_of::<Value<'_>>())?;
                let mut members = Vec::with_capacity(fields.len());
                for (field, shape) in fields {
                    let default = || (!field.supports_presence()).then(|| Dynamic::default_value_for_field(field));
                    let value = message.take_field(field).or_else(default).map(|value| shape.value(value, budget));
                    members.push(value.transpose().map_err(|error| error.within(field.name()))?.unwrap_or(Value::Null));
                }
                Ok(Value::of_members(members))
            }
            Self::Wrapper => message
                .get_field_by_number(1)
                .map_or(Ok(Value::Null), |value| Self::Plain.value(value.into_owned(), budget)),
            Self::Timestamp => timestamp(&message).map(Value::Long).ok_or_else(|| misfit!("the time is out of range")),
            Self::Decimal(declared) => decimal_of(&message, *declared),
            Self::Plain | Self::Enum(_) | Self::Json => {
                let text = payload::as_json(message, *budget)?.to_string();
                budget.take(text.len())?;
                Ok(Value::text(text))
            }
        }
    }
}

fn timestamp(message: &DynamicMessage) -> Option<i64> {
    let seconds = message.get_field_by_number(1)?.as_i64()?;
    let nanos = message.get_field_by_number(2)?.as_i32()?;
    seconds.checked_mul(1_000_000)?.checked_add(nanos.div_euclid(1_000).into())
}

/// Each value has a scale of its own.
fn decimal_of<'a>(message: &DynamicMessage, declared: Option<Scalar>) -> Result<Value<'a>> {
    let unscaled = message.get_field_by_number(1).and_then(|value| value.as_bytes().cloned()).unwrap_or_default();
    let own_scale = message.get_field_by_number(3).and_then(|scale| scale.as_i32()).unwrap_or_default();
    let Some(Scalar::Decimal { precision, scale }) = declared else {
        return decimal::to_text(&unscaled, own_scale.into());
    };
    if own_scale == i32::from(scale) {
        return Value::decimal(&unscaled, precision);
    }

    let number = decimal::to_json(&unscaled, own_scale.into());
    let digits = number.as_ref().and_then(Json::as_number).and_then(Number::digits);
    let digits = digits.ok_or_else(|| misfit!("the decimal has more than {precision} digits"))?;
    Value::decimal(&decimal::unscaled(digits, scale.into(), precision.into())?, precision)
}
