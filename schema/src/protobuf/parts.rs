//! Parts of a message's JSON, for searches. Printing all of it takes several times as long.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, ReflectMessage as _, Value};

use super::payload;
use crate::Result;
use crate::json::{Json, Number};

/// Well-known types and decimals are no objects of their fields, and extensions add members.
fn is_plain(descriptor: &MessageDescriptor) -> bool {
    descriptor.package_name() != "google.protobuf"
        && descriptor.full_name() != payload::DECIMAL
        && descriptor.extension_ranges().len() == 0
}

fn is_printed(message: &DynamicMessage, field: &FieldDescriptor) -> bool {
    !field.supports_presence() || message.has_field(field)
}

/// `None` for lists, maps, and the rare values whose spelling only the whole printer knows.
fn single(field: &FieldDescriptor, value: &Value) -> Option<Json> {
    let number = |text: String| Some(Json::Number(Number::of(text)));
    match value {
        Value::Bool(flag) => Some((*flag).into()),
        Value::I32(whole) => number(whole.to_string()),
        Value::I64(whole) => number(whole.to_string()),
        Value::U32(whole) => number(whole.to_string()),
        Value::U64(whole) => number(whole.to_string()),
        Value::F32(float) if float.abs() < f32::MAX => number(serde_json::to_string(float).ok()?),
        Value::F64(float) if float.is_finite() => number(serde_json::to_string(float).ok()?),
        Value::String(text) => Some(text.as_str().into()),
        Value::Bytes(bytes) => Some(BASE64_STANDARD.encode(bytes).into()),
        Value::EnumNumber(index) => {
            let kind = field.kind();
            let values = kind.as_enum().filter(|values| values.package_name() != "google.protobuf")?;
            values.get_value(*index).map(|value| value.name().into())
        }
        Value::Message(inner) => payload::to_json(inner).ok(),
        _ => None,
    }
}

pub(super) fn field(descriptor: &MessageDescriptor, bytes: &[u8], name: &str) -> Option<Json> {
    let field = descriptor.get_field_by_name(name).filter(|_| is_plain(descriptor))?;
    let message = payload::message(descriptor, bytes).ok().filter(|message| is_printed(message, &field))?;
    single(&field, &message.get_field(&field))
}

pub(super) fn each_word(descriptor: &MessageDescriptor, bytes: &[u8], listener: &mut dyn FnMut(&str)) -> Result<()> {
    let message = payload::message(descriptor, bytes)?;
    if !is_plain(descriptor) || tell_fields(&message, listener).is_none() {
        payload::to_json(&message)?.tell(listener);
    }
    Ok(())
}

/// The decoder has limited the depth.
fn tell_fields(message: &DynamicMessage, listener: &mut dyn FnMut(&str)) -> Option<()> {
    message.descriptor().fields().filter(|field| is_printed(message, field)).try_for_each(|field| {
        listener(field.name());
        tell(&field, &message.get_field(&field), listener)
    })
}

fn tell(field: &FieldDescriptor, value: &Value, listener: &mut dyn FnMut(&str)) -> Option<()> {
    match value {
        Value::String(text) => listener(text),
        Value::List(items) => items.iter().try_for_each(|item| tell(field, item, listener))?,
        Value::Map(entries) => {
            let of_values = field.kind().as_message()?.map_entry_value_field();
            for (key, entry) in entries {
                tell(field, &key.clone().into(), listener)?;
                tell(&of_values, entry, listener)?;
            }
        }
        Value::Message(inner) if is_plain(&inner.descriptor()) => tell_fields(inner, listener)?,
        other => single(field, other)?.tell(listener),
    }
    Some(())
}
