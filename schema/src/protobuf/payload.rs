//! Messages to and from Protobuf's JSON mapping, with the fields' own names, and decimals as numbers.

use std::io;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::Message as _;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{
    Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage as _, SerializeOptions, Value,
};
use serde_json::ser::{CompactFormatter, Formatter};

use super::{integers, strings, unmapped};
use crate::error::misfit;
use crate::json::{self, Json};
use crate::limits::{DIGITS_MAX, DecodeBudget, PAYLOAD_DEPTH_MAX, Steps, Walk};
use crate::{Error, Result, decimal};

pub(super) const DECIMAL: &str = "confluent.type.Decimal";

fn broken(error: impl std::fmt::Display) -> Error {
    misfit!("{:.300}", error.to_string())
}

pub(super) fn decode(descriptor: MessageDescriptor, bytes: &[u8], budget: DecodeBudget) -> Result<Json> {
    as_json(parse(descriptor, bytes, budget)?, budget)
}

pub(super) fn parse(descriptor: MessageDescriptor, bytes: &[u8], mut budget: DecodeBudget) -> Result<DynamicMessage> {
    budget.take(bytes.len() * DecodeBudget::MESSAGE_FACTOR)?;
    DynamicMessage::decode(descriptor.clone(), bytes).or_else(|error| {
        let readable = strings::made_readable(&descriptor, bytes, 0).ok_or_else(|| broken(error))?;
        DynamicMessage::decode(descriptor, readable.as_slice()).map_err(broken)
    })
}

pub(super) fn as_json(message: DynamicMessage, budget: DecodeBudget) -> Result<Json> {
    match to_json(&message, &mut { budget }) {
        Err(Error::Payload(_)) => unmapped::to_json(message, budget),
        mapped => mapped,
    }
}

/// Text that ends where its tree would not fit.
struct Printed {
    text: Vec<u8>,
    budget: DecodeBudget,
    is_full: bool,
}

impl io::Write for Printed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.is_full |= self.budget.take(bytes.len() * DecodeBudget::TEXT_FACTOR).is_err();
        if self.is_full { Err(io::ErrorKind::OutOfMemory.into()) } else { self.text.write(bytes) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn print(message: &DynamicMessage, options: &SerializeOptions, budget: &mut DecodeBudget) -> Result<Json> {
    let mut printed = Printed { text: Vec::new(), budget: *budget, is_full: false };
    let written =
        message.serialize_with_options(&mut serde_json::Serializer::with_formatter(&mut printed, Shallow(0)), options);
    written.map_err(|error| if printed.is_full { Error::TooLarge } else { broken(error) })?;
    *budget = printed.budget;
    json::parse(&String::from_utf8_lossy(&printed.text), json::Dialect::STANDARD)
}

/// The mapping as it is specified, with the fields that have their defaults.
pub(super) fn decode_standard(descriptor: MessageDescriptor, bytes: &[u8], mut budget: DecodeBudget) -> Result<Json> {
    { budget }.take(bytes.len() * DecodeBudget::MESSAGE_FACTOR)?;
    let message = DynamicMessage::decode(descriptor, bytes).map_err(broken)?;
    print(&message, &SerializeOptions::new().skip_default_fields(false), &mut budget)
}

pub(super) fn to_json(message: &DynamicMessage, budget: &mut DecodeBudget) -> Result<Json> {
    let options =
        SerializeOptions::new().stringify_64_bit_integers(false).use_proto_field_name(true).skip_default_fields(false);
    let mut value = print(message, &options, budget)?;
    each_decimal(&message.descriptor(), &mut value, &|parts| {
        let unscaled = parts.get("value").and_then(Json::as_str).and_then(|text| BASE64_STANDARD.decode(text).ok());
        Ok(unscaled.and_then(|unscaled| decimal::to_json(&unscaled, parts.get("scale")?.as_i64()?)))
    })?;
    Ok(value)
}

pub(super) fn encode(descriptor: &MessageDescriptor, value: &Json) -> Result<Vec<u8>> {
    Ok(from_json(descriptor, value)?.encode_to_vec())
}

/// Whether [`encode`] gives these bytes every time.
pub(super) fn always_encodes_as(descriptor: &MessageDescriptor, value: &Json, bytes: &[u8]) -> bool {
    from_json(descriptor, value).is_ok_and(|message| has_one_encoding(&message) && message.encode_to_vec() == bytes)
}

/// A map's entries are written in any order, also within an `Any`.
fn has_one_encoding(message: &DynamicMessage) -> bool {
    fn is_ordered(value: &Value) -> bool {
        match value {
            Value::Message(inner) => has_one_encoding(inner),
            Value::List(items) => items.iter().all(is_ordered),
            Value::Map(entries) => entries.len() < 2 && entries.values().all(is_ordered),
            _ => true,
        }
    }
    message.descriptor().full_name() != unmapped::ANY
        && message.fields().all(|(_, value)| is_ordered(value))
        && message.extensions().all(|(_, value)| is_ordered(value))
}

fn from_json(descriptor: &MessageDescriptor, value: &Json) -> Result<DynamicMessage> {
    let mut value = value.clone();
    each_decimal(descriptor, &mut value, &|number| {
        if matches!(number, Json::Object(_) | Json::Null) {
            return Ok(None);
        }
        let digits = decimal::digits_of(number)?;
        let (scale, precision) = (digits.scale, digits.digits.len() as i64);
        let unscaled = BASE64_STANDARD.encode(decimal::unscaled(digits, scale, DIGITS_MAX)?);
        let parts = [("value", unscaled.into()), ("precision", precision.into()), ("scale", scale.into())];
        Ok(Some(Json::Object(parts.into_iter().map(|(name, part)| (name.to_owned(), part)).collect())))
    })?;
    if value.has_number(|number| number.as_str().parse::<i64>().is_err()) {
        integers::spell_out(&Kind::Message(descriptor.clone()), &mut value)?;
    }
    let text = value.to_string();
    DynamicMessage::deserialize(descriptor.clone(), &mut serde_json::Deserializer::from_str(&text)).map_err(broken)
}

/// Replaces each `confluent.type.Decimal` for which `convert` has a value.
fn each_decimal(
    of: &MessageDescriptor,
    value: &mut Json,
    convert: &dyn Fn(&Json) -> Result<Option<Json>>,
) -> Result<()> {
    if of.full_name() == DECIMAL {
        return convert(value).map(|converted| converted.into_iter().for_each(|converted| *value = converted));
    }
    let Json::Object(members) = value else { return Ok(()) };
    for (name, member) in members {
        let Some(field) = of.get_field_by_name(name).or_else(|| of.get_field_by_json_name(name)) else { continue };
        let entry = field.kind().as_message().filter(|_| field.is_map()).map(MessageDescriptor::map_entry_value_field);
        let Kind::Message(inner) = entry.as_ref().unwrap_or(&field).kind() else { continue };
        let visit = |one: &mut Json| each_decimal(&inner, one, convert).map_err(|error| error.within(name));
        match member {
            Json::Array(items) => items.iter_mut().try_for_each(visit)?,
            Json::Object(entries) if field.is_map() => entries.values_mut().try_for_each(visit)?,
            single => visit(single)?,
        }
    }
    Ok(())
}

/// Limits the depth of the output. An `Any` is decoded while it is printed, and can hold another without end.
struct Shallow(usize);

impl Formatter for Shallow {
    fn begin_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0 += 1;
        if self.0 > PAYLOAD_DEPTH_MAX / 2 {
            return Err(io::Error::other(Error::TooDeep(PAYLOAD_DEPTH_MAX / 2)));
        }
        writer.write_all(b"{")
    }

    fn end_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0 -= 1;
        writer.write_all(b"}")
    }

    /// `prost-reflect` reads a float as a double, and refuses 3.4028235e38, the usual spelling of the greatest.
    fn write_f32<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        match value.abs() {
            f32::MAX => CompactFormatter.write_f64(writer, value.into()),
            _ => CompactFormatter.write_f32(writer, value),
        }
    }
}

/// Walks the encoding without building the message, which could take a hundred times its size.
pub(super) fn check(descriptor: &MessageDescriptor, mut bytes: &[u8], width: usize, steps: &mut Steps) -> Result<()> {
    let mut walk = steps.grant(bytes.len(), width);
    let checked = check_fields(descriptor, &mut bytes, None, &mut walk);
    steps.charge(&walk);
    checked
}

/// Reads to the end of `bytes`, or of the group with the number `group`.
fn check_fields(of: &MessageDescriptor, bytes: &mut &[u8], group: Option<u32>, walk: &mut Walk) -> Result<()> {
    walk.enter()?;
    let mut missing = Vec::new();
    if of.parent_file().syntax() == prost_reflect::Syntax::Proto2 {
        walk.spend(of.fields().len() / 16)?;
        missing.extend(of.fields().filter(|field| field.cardinality() == Cardinality::Required));
    }
    while !bytes.is_empty() || group.is_some() {
        let (number, wire_type) = decode_key(bytes).map_err(broken)?;
        if wire_type == WireType::EndGroup && Some(number) == group {
            break;
        }
        walk.spend(missing.len())?;
        missing.retain(|field| field.number() != number);
        match of.get_field(number) {
            Some(field) => check_field(&field, wire_type, bytes, walk).map_err(|error| error.within(field.name()))?,
            None => skip_field(wire_type, number, bytes, DecodeContext::default()).map_err(broken)?,
        }
    }
    walk.leave();
    missing.first().map_or(Ok(()), |field| Err(misfit!("the required field is missing").within(field.name())))
}

fn check_field(field: &FieldDescriptor, wire_type: WireType, bytes: &mut &[u8], walk: &mut Walk) -> Result<()> {
    let kind = field.kind();
    let skip = |bytes: &mut &[u8]| skip_field(kind.wire_type(), 1, bytes, DecodeContext::default()).map_err(broken);
    match (wire_type, &kind) {
        (WireType::StartGroup, Kind::Message(inner)) if field.is_group() => {
            check_fields(inner, bytes, Some(field.number()), walk)
        }
        (WireType::LengthDelimited, _) if !field.is_group() && (field.is_list() || kind.wire_type() == wire_type) => {
            let length = decode_varint(bytes).map_err(broken)?;
            let mut content =
                bytes.split_off(..length as usize).ok_or_else(|| misfit!("the payload ends too early"))?;
            match &kind {
                Kind::Message(inner) => check_fields(inner, &mut content, None, walk),
                Kind::String if strings::takes_any_bytes(field) => Ok(()),
                Kind::String => std::str::from_utf8(content).map(drop).map_err(|_| misfit!("the string is not UTF-8")),
                Kind::Bytes => Ok(()),
                _ => std::iter::from_fn(|| (!content.is_empty()).then(|| skip(&mut content))).collect(),
            }
        }
        _ if wire_type == kind.wire_type() && !field.is_group() => skip(bytes),
        _ => Err(misfit!("the wire type {wire_type:?} does not fit the field")),
    }
}
