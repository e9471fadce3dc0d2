//! A value with a message's fields.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::payload::{self, DECIMAL};
use super::unmapped::ANY;
use crate::json::{Json, Members};
use crate::limits::DecodeBudget;
use crate::sample::{Sampler, TEXT};

pub(super) fn message(of: &MessageDescriptor, sampler: &mut Sampler<MessageDescriptor>) -> Option<Json> {
    if of.full_name() == ANY {
        return None;
    }
    if of.package_name() == "google.protobuf" || of.full_name() == DECIMAL {
        return payload::decode(of.clone(), &[], DecodeBudget::UNLIMITED).ok();
    }

    let is_first_choice = |field: &FieldDescriptor| {
        field.containing_oneof().is_none_or(|oneof| oneof.fields().next().as_ref() == Some(field))
    };
    sampler.within(of.clone(), |sampler| {
        let fields = of.fields().filter(is_first_choice);
        let members = fields.filter_map(|one| Some((one.name().to_owned(), field(&one, sampler)?)));
        Some(Json::Object(members.collect::<Members>()))
    })
}

fn field(of: &FieldDescriptor, sampler: &mut Sampler<MessageDescriptor>) -> Option<Json> {
    let single = match of.kind() {
        Kind::Message(entry) if of.is_map() => {
            let key = match entry.map_entry_key_field().kind() {
                Kind::String => "key",
                Kind::Bool => "false",
                _ => "0",
            };
            Json::object([(key, field(&entry.map_entry_value_field(), sampler)?)])
        }
        Kind::Message(inner) => message(&inner, sampler)?,
        Kind::Enum(values) => values.default_value().name().into(),
        Kind::String => TEXT.into(),
        Kind::Bytes => "".into(),
        Kind::Bool => false.into(),
        Kind::Float | Kind::Double => Json::from_double(0.0),
        _ => 0.into(),
    };
    Some(if of.is_list() { Json::Array(vec![single]) } else { single })
}
