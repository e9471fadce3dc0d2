//! Parts of a message's JSON, for searches. Printing all of it takes several times as long.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, ReflectMessage as _, Value};

use super::payload;
use crate::Result;
use crate::json::{Json, Number};
use crate::limits::Room;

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
fn single(field: &FieldDescriptor, value: &Value, room: Room) -> Option<Json> {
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
        Value::Message(inner) => payload::to_json(inner, room).ok(),
        _ => None,
    }
}

pub(super) fn field(message: &DynamicMessage, name: &str, room: Room) -> Option<Json> {
    let descriptor = message.descriptor();
    let field = descriptor.get_field_by_name(name).filter(|it| is_plain(&descriptor) && is_printed(message, it))?;
    single(&field, &message.get_field(&field), room)
}

pub(super) fn each_word(message: &DynamicMessage, room: Room, listener: &mut dyn FnMut(&str)) -> Result<()> {
    if !is_plain(&message.descriptor()) || (Teller { listener, room }).fields(message).is_none() {
        payload::to_json(message, room)?.tell(listener);
    }
    Ok(())
}

/// The decoder has limited the depth.
struct Teller<'a> {
    listener: &'a mut dyn FnMut(&str),
    room: Room,
}

impl Teller<'_> {
    fn fields(&mut self, message: &DynamicMessage) -> Option<()> {
        for field in message.descriptor().fields() {
            self.room.take(Room::VALUE_BYTES).ok()?;
            if is_printed(message, &field) {
                (self.listener)(field.name());
                self.value(&field, &message.get_field(&field))?;
            }
        }
        Some(())
    }

    fn value(&mut self, field: &FieldDescriptor, value: &Value) -> Option<()> {
        match value {
            Value::String(text) => (self.listener)(text),
            Value::List(items) => items.iter().try_for_each(|item| self.value(field, item))?,
            Value::Map(entries) => {
                let of_values = field.kind().as_message()?.map_entry_value_field();
                for (key, entry) in entries {
                    self.value(field, &key.clone().into())?;
                    self.value(&of_values, entry)?;
                }
            }
            Value::Message(inner) if is_plain(&inner.descriptor()) => self.fields(inner)?,
            other => single(field, other, self.room)?.tell(self.listener),
        }
        Some(())
    }
}
