//! Parts of a message's JSON, for searches. They are read from the encoding, several times faster than a whole message.
//!
//! `None` stands for a broken payload, or a rare one that only the whole decoder gets right.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::Kind;

use super::layout::{Field, FieldSet, Layout, Layouts};
use super::payload;
use crate::json::{Json, Number};
use crate::limits::DecodeBudget;

/// Less than the 100 levels of `prost`.
const DEPTH_MAX: usize = 32;

/// A value whose type is not known yet.
#[derive(Clone, Copy)]
pub(super) enum Raw<'a> {
    Bits(u64),
    Bytes(&'a [u8]),
}

impl<'a> Raw<'a> {
    pub(super) fn read(wire_type: WireType, bytes: &mut &'a [u8]) -> Option<Self> {
        Some(match wire_type {
            WireType::Varint => Self::Bits(decode_varint(bytes).ok()?),
            WireType::ThirtyTwoBit => Self::Bits(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?).into()),
            WireType::SixtyFourBit => Self::Bits(u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?)),
            WireType::LengthDelimited => {
                let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
                Self::Bytes(bytes.split_off(..length)?)
            }
            WireType::StartGroup | WireType::EndGroup => return None,
        })
    }

    fn default_of(kind: &Kind) -> Self {
        match kind {
            Kind::String | Kind::Bytes | Kind::Message(_) => Self::Bytes(&[]),
            Kind::Enum(values) => Self::Bits(values.default_value().number() as u64),
            _ => Self::Bits(0),
        }
    }
}

/// Visits each value of a message, and returns the fields that have one.
fn each_value<'a>(
    layout: &Layout,
    mut bytes: &'a [u8],
    mut visit: impl FnMut(&Field, Raw<'a>) -> Option<()>,
) -> Option<FieldSet> {
    let mut seen = 0;
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let Some((field, bit)) = layout.numbered(number) else {
            skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
            continue;
        };
        // The decoder would replace or merge an earlier value.
        if seen & (field.rivals | if field.is_repeated { 0 } else { bit }) != 0 {
            return None;
        }
        seen |= bit;
        match Raw::read(wire_type, &mut bytes)? {
            raw if wire_type == field.kind.wire_type() => visit(field, raw)?,
            Raw::Bytes(mut packed) if field.is_repeated => {
                while !packed.is_empty() {
                    visit(field, Raw::read(field.kind.wire_type(), &mut packed)?)?;
                }
            }
            _ => return None,
        }
    }
    Some(seen)
}

fn to_json(kind: &Kind, raw: Raw<'_>, budget: DecodeBudget) -> Option<Json> {
    let number = |text: String| Some(Json::Number(Number::of(text)));
    let zigzag = |bits: u64| (bits >> 1) as i64 ^ -((bits & 1) as i64);
    match (kind, raw) {
        (Kind::Bool, Raw::Bits(bits)) => Some((bits != 0).into()),
        (Kind::Int32 | Kind::Sfixed32, Raw::Bits(bits)) => number((bits as i32).to_string()),
        (Kind::Int64 | Kind::Sfixed64, Raw::Bits(bits)) => number((bits as i64).to_string()),
        (Kind::Uint32 | Kind::Fixed32, Raw::Bits(bits)) => number((bits as u32).to_string()),
        (Kind::Uint64 | Kind::Fixed64, Raw::Bits(bits)) => number(bits.to_string()),
        (Kind::Sint32, Raw::Bits(bits)) => number(zigzag((bits as u32).into()).to_string()),
        (Kind::Sint64, Raw::Bits(bits)) => number(zigzag(bits).to_string()),
        (Kind::Float, Raw::Bits(bits)) => {
            let float = Some(f32::from_bits(bits as u32)).filter(|float| float.abs() < f32::MAX)?;
            number(serde_json::to_string(&float).ok()?)
        }
        (Kind::Double, Raw::Bits(bits)) => {
            let float = Some(f64::from_bits(bits)).filter(|float| float.is_finite())?;
            number(serde_json::to_string(&float).ok()?)
        }
        (Kind::Enum(values), Raw::Bits(bits)) if values.package_name() != "google.protobuf" => {
            values.get_value(bits as i32).map(|value| value.name().into())
        }
        (Kind::String, Raw::Bytes(bytes)) => Some(str::from_utf8(bytes).ok()?.into()),
        (Kind::Bytes, Raw::Bytes(bytes)) => Some(BASE64_STANDARD.encode(bytes).into()),
        (Kind::Message(inner), Raw::Bytes(bytes)) => payload::decode(inner.clone(), bytes, budget).ok(),
        _ => None,
    }
}

pub(super) fn field(layout: &Layout, bytes: &[u8], name: &str, budget: DecodeBudget) -> Option<Json> {
    let wanted = layout.fields.iter().find(|field| field.name == name).filter(|field| !field.is_repeated)?;
    let mut found = (!wanted.has_presence).then(|| Raw::default_of(&wanted.kind));
    each_value(layout, bytes, |field, raw| {
        if field.number == wanted.number {
            found = Some(raw);
        }
        Some(())
    })?;
    to_json(&wanted.kind, found?, budget)
}

pub(super) struct Teller<'a> {
    pub(super) layouts: &'a Layouts,
    pub(super) listener: &'a mut dyn FnMut(&str),
    pub(super) budget: DecodeBudget,
}

impl Teller<'_> {
    pub(super) fn message(&mut self, layout: &Layout, bytes: &[u8], depth: usize) -> Option<()> {
        self.budget.take(layout.fields.len() * DecodeBudget::VALUE_BYTES).ok().filter(|()| depth < DEPTH_MAX)?;
        let seen = each_value(layout, bytes, |field, raw| self.value(field, raw, depth))?;
        for (index, field) in layout.fields.iter().enumerate() {
            let is_seen = seen >> index & 1 == 1;
            let has_default = !field.has_presence || layout.is_map_entry;
            if !layout.is_map_entry && (is_seen || has_default) {
                (self.listener)(&field.name);
            }
            if has_default && !is_seen && !field.is_repeated {
                self.value(field, Raw::default_of(&field.kind), depth)?;
            }
        }
        Some(())
    }

    fn value(&mut self, field: &Field, raw: Raw<'_>, depth: usize) -> Option<()> {
        match (&field.kind, raw, self.layouts.inside(field)) {
            (Kind::String, Raw::Bytes(bytes), _) => (self.listener)(str::from_utf8(bytes).ok()?),
            (_, Raw::Bytes(bytes), Some(inner)) => self.message(inner, bytes, depth + 1)?,
            (kind, ..) => to_json(kind, raw, self.budget)?.tell(self.listener),
        }
        Some(())
    }
}
