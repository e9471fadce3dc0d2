//! The strings of proto2, which may hold any bytes. `prost` takes only UTF-8.

use prost::encoding::{DecodeContext, WireType, bytes, decode_key, decode_varint, skip_field};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, Syntax};

use crate::limits::PAYLOAD_DEPTH_MAX;

pub(super) fn takes_any_bytes(field: &FieldDescriptor) -> bool {
    field.parent_file().syntax() == Syntax::Proto2
}

/// The message with U+FFFD for those bytes, as Java shows them. `None` if it is broken.
pub(super) fn made_readable(of: &MessageDescriptor, mut rest: &[u8], depth: usize) -> Option<Vec<u8>> {
    let mut readable = Vec::with_capacity(rest.len());
    while !rest.is_empty() {
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let Some(field) = of.get_field(number).filter(|_| wire_type == WireType::LengthDelimited) else {
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
            readable.extend_from_slice(start.split_at(start.len() - rest.len()).0);
            continue;
        };

        let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
        let content = rest.split_off(..length)?;
        let content = match field.kind() {
            Kind::String if takes_any_bytes(&field) => String::from_utf8_lossy(content).into_owned().into_bytes(),
            Kind::Message(inner) if depth < PAYLOAD_DEPTH_MAX => made_readable(&inner, content, depth + 1)?,
            _ => content.to_vec(),
        };
        bytes::encode(number, &content, &mut readable);
    }
    Some(readable)
}
