//! Options to and from a descriptor. Only the standard ones and Confluent's pass, as in Confluent's registry.

use indexmap::IndexMap;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage as _, Value as Reflected};

use super::syntax::{Setting, Value};

/// The standard options, in the order in which they are printed.
const STANDARD: &str = "java_package java_outer_classname java_multiple_files java_generate_equals_and_hash \
    java_string_check_utf8 optimize_for go_package cc_generic_services java_generic_services py_generic_services ctype \
    packed jstype no_standard_descriptor_accessor allow_alias deprecated cc_enable_arenas objc_class_prefix \
    csharp_namespace swift_prefix php_class_prefix php_namespace php_metadata_namespace ruby_package map_entry \
    debug_redact retention targets idempotency_level";

fn descriptor(pool: &DescriptorPool, owner: &str) -> Option<MessageDescriptor> {
    pool.get_message_by_name(&format!("google.protobuf.{owner}Options"))
}

/// `owner` is the first word of the options' message, such as "Field".
pub(super) fn decode(pool: &DescriptorPool, owner: &str, bytes: &[u8]) -> Vec<Setting> {
    let message = descriptor(pool, owner).filter(|_| !bytes.is_empty()).map(|one| DynamicMessage::decode(one, bytes));
    let Some(Ok(message)) = message else { return Vec::new() };
    let mut options = Vec::new();
    for name in STANDARD.split(' ') {
        if let Some(field) = message.descriptor().get_field_by_name(name).filter(|field| message.has_field(field)) {
            let value = written(&message.get_field(&field), &field.kind());
            options.extend(value.items().iter().map(|item| Setting::plain(name, item.clone())));
        }
    }
    for (extension, value) in message.extensions() {
        let value = written(value, &extension.kind());
        if value != Value::Map(IndexMap::new()) {
            options.push(Setting { is_extension: true, ..Setting::plain(extension.full_name(), value) });
        }
    }
    options
}

fn written(value: &Reflected, kind: &Kind) -> Value {
    match value {
        Reflected::String(text) => Value::Text(text.clone()),
        Reflected::List(items) => Value::List(items.iter().map(|item| written(item, kind)).collect()),
        Reflected::EnumNumber(number) => {
            let constant = kind.as_enum().and_then(|one| one.get_value(*number));
            Value::Word(constant.map_or_else(|| number.to_string(), |constant| constant.name().to_owned()))
        }
        Reflected::Message(message) => {
            let entries =
                message.fields().map(|(field, value)| (field.name().to_owned(), written(value, &field.kind())));
            let mut entries: IndexMap<_, _> = entries.collect();
            // Confluent prints these two parameters with the value first.
            if matches!(entries.get("key").and_then(Value::as_str), Some("precision" | "scale")) {
                entries.reverse();
            }
            Value::Map(entries)
        }
        other => Value::Word(other.as_bool().unwrap_or_default().to_string()),
    }
}

pub(super) fn encode(pool: &DescriptorPool, owner: &str, options: &[Setting]) -> Vec<u8> {
    let Some(descriptor) = descriptor(pool, owner) else { return Vec::new() };
    // Concatenated messages merge, so each option is encoded on its own.
    let encode_one = |option: &Setting| {
        let value = option
            .path
            .iter()
            .rev()
            .fold(option.value.clone(), |value, part| Value::Map([(part.clone(), value)].into()));
        let mut message = DynamicMessage::new(descriptor.clone());
        if option.is_extension {
            let extension = descriptor.get_extension_by_full_name(option.name.trim_start_matches('.'))?;
            let value =
                reflected(&value, &extension.kind(), false).filter(|value| value.is_valid_for_extension(&extension));
            message.set_extension(&extension, value?);
        } else if STANDARD.split(' ').any(|name| name == option.name) {
            set(&mut message, &option.name, &value)?;
        }
        Some(message.encode_to_vec())
    };
    options.iter().filter_map(encode_one).flatten().collect()
}

fn set(message: &mut DynamicMessage, name: &str, value: &Value) -> Option<()> {
    let field = message.descriptor().get_field_by_name(name)?;
    message.try_set_field(&field, reflected(value, &field.kind(), field.is_list())?).ok()
}

fn reflected(value: &Value, kind: &Kind, is_list: bool) -> Option<Reflected> {
    Some(match (kind, value) {
        _ if is_list => Reflected::List(value.items().iter().filter_map(|item| reflected(item, kind, false)).collect()),
        (Kind::String, _) => Reflected::String(value.as_str()?.to_owned()),
        (Kind::Bool, _) => Reflected::Bool(value.as_str()?.parse().ok()?),
        (Kind::Enum(one), _) => Reflected::EnumNumber(one.get_value_by_name(value.as_str()?)?.number()),
        (Kind::Message(descriptor), Value::Map(entries)) => {
            let mut message = DynamicMessage::new(descriptor.clone());
            for (name, value) in entries {
                set(&mut message, name, value);
            }
            Reflected::Message(message)
        }
        _ => return None,
    })
}
