//! A message without its schema, by the numbers of its fields.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use indexmap::map::Entry;
use prost::encoding::{WireType, decode_key};

use super::parts::Raw;
use crate::json::{Json, Members};

const DEPTH_MAX: usize = 32;
/// Fixed bits that are a floating-point number of another size are more likely an integer.
const USUAL_SIZES: std::ops::Range<f64> = 1e-12..1e15;

/// `None` if the bytes are no message. The encoding has no types, so those of the values are guesses.
pub fn decode_without_schema(bytes: &[u8]) -> Option<Json> {
    message(bytes, 0)
}

fn message(mut bytes: &[u8], depth: usize) -> Option<Json> {
    if bytes.is_empty() || depth == DEPTH_MAX {
        return None;
    }

    let mut members = Members::new();
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let value = match Raw::read(wire_type, &mut bytes)? {
            Raw::Bits(bits) => scalar(wire_type, bits),
            Raw::Bytes(content) => delimited(content, depth),
        };
        match members.entry(number.to_string()) {
            Entry::Vacant(first) => drop(first.insert(value)),
            Entry::Occupied(mut earlier) => match earlier.get_mut() {
                Json::Array(items) => items.push(value),
                single => *single = Json::Array(vec![std::mem::take(single), value]),
            },
        }
    }
    Some(Json::Object(members))
}

fn scalar(wire_type: WireType, bits: u64) -> Json {
    let double = f64::from_bits(bits);
    let float = f32::from_bits(bits as u32);
    match wire_type {
        WireType::SixtyFourBit if USUAL_SIZES.contains(&double.abs()) => Json::from_double(double),
        WireType::ThirtyTwoBit if USUAL_SIZES.contains(&float.abs().into()) => Json::from_float(float),
        _ => bits.cast_signed().into(),
    }
}

fn delimited(content: &[u8], depth: usize) -> Json {
    match str::from_utf8(content) {
        Ok(text) if !text.contains(char::is_control) => text.into(),
        text => message(content, depth + 1)
            .unwrap_or_else(|| text.map_or_else(|_| BASE64_STANDARD.encode(content).into(), Json::from)),
    }
}
