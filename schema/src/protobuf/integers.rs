//! Integers that are written with a fraction or an exponent. `prost-reflect` would read them through a double.

use prost_reflect::{Kind, MessageDescriptor};

use super::unmapped::ANY;
use crate::Result;
use crate::json::{Json, Members, Number};

/// Rewrites each number of an integer field with digits only, or refuses it.
pub(super) fn spell_out(kind: &Kind, value: &mut Json) -> Result<()> {
    match (kind, &mut *value) {
        (_, Json::Array(items)) => items.iter_mut().try_for_each(|item| spell_out(kind, item)),
        (Kind::Message(message), Json::Object(members)) => {
            spell_out_fields(packed_type(message, members).as_ref().unwrap_or(message), members)
        }
        // A wrapper such as `Int64Value` is written as its only field.
        (Kind::Message(wrapper), Json::Number(_)) if wrapper.package_name() == "google.protobuf" => {
            wrapper.get_field_by_name("value").map_or(Ok(()), |field| spell_out(&field.kind(), value))
        }
        (_, Json::Number(number)) if is_integer(kind) => {
            let range = i128::from(i64::MIN)..=i128::from(u64::MAX);
            let Some(integer) = number.to_i128().filter(|integer| range.contains(integer)) else {
                return Err(value.is_not("an integer of at most 64 bits"));
            };
            *number = Number::of(integer.to_string());
            Ok(())
        }
        _ => Ok(()),
    }
}

fn spell_out_fields(message: &MessageDescriptor, members: &mut Members) -> Result<()> {
    for (name, member) in members {
        let field = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name));
        let kind = field.map(|field| field.kind()).or_else(|| Some(message.get_extension_by_json_name(name)?.kind()));
        let spelt = match (kind, member) {
            (Some(Kind::Message(entry)), Json::Object(entries)) if entry.is_map_entry() => {
                let kind = entry.map_entry_value_field().kind();
                entries.values_mut().try_for_each(|value| spell_out(&kind, value))
            }
            (Some(kind), member) => spell_out(&kind, member),
            (None, _) => Ok(()),
        };
        spelt.map_err(|error| error.within(name))?;
    }
    Ok(())
}

/// An `Any` has the fields of the message that it names.
fn packed_type(message: &MessageDescriptor, members: &Members) -> Option<MessageDescriptor> {
    if message.full_name() != ANY {
        return None;
    }
    let (_, name) = members.get("@type")?.as_str()?.rsplit_once('/')?;
    message.parent_pool().get_message_by_name(name)
}

const fn is_integer(kind: &Kind) -> bool {
    !matches!(
        kind,
        Kind::Double | Kind::Float | Kind::Bool | Kind::String | Kind::Bytes | Kind::Message(_) | Kind::Enum(_)
    )
}
