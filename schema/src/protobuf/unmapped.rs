//! The JSON of a message with a well-known type for which Protobuf's mapping has no text, such as a time after the
//! year 9999 or an `Any` of an unknown type. Such a value is shown by its fields, and the others as usual.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost_reflect::{DynamicMessage, MapKey, ReflectMessage as _, Value};

use super::payload;
use crate::json::{Json, Members};
use crate::limits::{DecodeBudget, PAYLOAD_DEPTH_MAX};
use crate::{Error, OPAQUE_MEMBER, Result};

pub(super) const ANY: &str = "google.protobuf.Any";
/// A repeated message takes two levels of JSON.
const DEPTH_MAX: usize = PAYLOAD_DEPTH_MAX / 2;

pub(super) fn to_json(message: DynamicMessage, budget: DecodeBudget) -> Result<Json> {
    Printer { budget }.message(message, 0)
}

struct Printer {
    budget: DecodeBudget,
}

impl Printer {
    fn message(&mut self, message: DynamicMessage, depth: usize) -> Result<Json> {
        if depth == DEPTH_MAX {
            return Err(Error::TooDeep(DEPTH_MAX));
        }
        let descriptor = message.descriptor();
        if descriptor.package_name() != "google.protobuf" {
            return self.by_fields(message, depth);
        }
        match payload::to_json(&message, &mut self.budget) {
            Err(Error::Payload(_)) if descriptor.full_name() == ANY => self.any(&message, depth),
            Err(Error::Payload(_)) => self.well_known(message, depth),
            mapped => mapped,
        }
    }

    /// Prints the fields that hold messages apart from the others.
    fn by_fields(&mut self, mut message: DynamicMessage, depth: usize) -> Result<Json> {
        let descriptor = message.descriptor();
        let mut apart = Members::new();
        for field in descriptor.fields() {
            if message.has_field(&field)
                && holds_messages(&message.get_field(&field))
                && let Some(value) = message.take_field(&field)
            {
                apart.insert(field.name().to_owned(), self.value(value, depth)?);
            }
        }
        for extension in descriptor.extensions().filter(|extension| extension.kind().as_message().is_some()) {
            if let Some(value) = message.take_extension(&extension) {
                apart.insert(extension.json_name().to_owned(), self.value(value, depth)?);
            }
        }

        let mut json = payload::to_json(&message, &mut self.budget)?;
        if let Json::Object(members) = &mut json {
            members.extend(apart);
        }
        Ok(json)
    }

    fn any(&mut self, any: &DynamicMessage, depth: usize) -> Result<Json> {
        let url = any.get_field_by_name("type_url");
        let url = url.as_deref().and_then(Value::as_str).unwrap_or_default();
        let bytes = any.get_field_by_name("value");
        let bytes = bytes.as_deref().and_then(Value::as_bytes).cloned().unwrap_or_default();
        if url.is_empty() && bytes.is_empty() {
            return Ok(Json::object([]));
        }

        let mut members = Members::from([("@type".to_owned(), url.into())]);
        let known = any.descriptor().parent_pool().get_message_by_name(url.rsplit('/').next().unwrap_or(url));
        let content = known.and_then(|descriptor| DynamicMessage::decode(descriptor, bytes.clone()).ok());
        match content.map(|content| self.message(content, depth + 1)).transpose()? {
            Some(Json::Object(fields)) if !fields.contains_key("@type") => members.extend(fields),
            Some(other) => members.extend([("value".to_owned(), other)]),
            None => members.extend([(OPAQUE_MEMBER.to_owned(), BASE64_STANDARD.encode(bytes).into())]),
        }
        Ok(Json::Object(members))
    }

    fn well_known(&mut self, mut message: DynamicMessage, depth: usize) -> Result<Json> {
        let mut members = Members::new();
        for (field, value) in message.take_fields() {
            members.insert(field.name().to_owned(), self.value(value, depth)?);
        }

        let is_wrapper = matches!(message.descriptor().name(), "Struct" | "ListValue" | "Value");
        Ok(if is_wrapper { members.into_values().next().unwrap_or_default() } else { Json::Object(members) })
    }

    fn value(&mut self, value: Value, depth: usize) -> Result<Json> {
        self.budget.take(DecodeBudget::VALUE_BYTES)?;
        Ok(match value {
            Value::Message(inner) => self.message(inner, depth + 1)?,
            Value::List(items) => items.into_iter().map(|item| self.value(item, depth)).collect::<Result<_>>()?,
            Value::Map(entries) => {
                let members = entries.into_iter().map(|(key, value)| Ok((name_of(key), self.value(value, depth)?)));
                Json::Object(members.collect::<Result<_>>()?)
            }
            Value::Bool(flag) => flag.into(),
            Value::I32(number) | Value::EnumNumber(number) => i64::from(number).into(),
            Value::U32(number) => i64::from(number).into(),
            Value::I64(number) => number.into(),
            Value::U64(number) => number.to_string().parse()?,
            Value::F32(number) => Json::from_float(number),
            Value::F64(number) => Json::from_double(number),
            Value::String(text) => text.into(),
            Value::Bytes(bytes) => BASE64_STANDARD.encode(bytes).into(),
        })
    }
}

fn holds_messages(value: &Value) -> bool {
    match value {
        Value::List(items) => items.first().is_some_and(holds_messages),
        Value::Map(entries) => entries.values().next().is_some_and(holds_messages),
        single => single.as_message().is_some(),
    }
}

fn name_of(key: MapKey) -> String {
    match key {
        MapKey::Bool(flag) => flag.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text,
    }
}
