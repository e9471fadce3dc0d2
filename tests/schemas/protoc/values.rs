//! Messages in Protobuf's text format.

use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};

use crate::choices::Choices;

/// The fields of a message. Only required ones are set at depth 0.
pub(super) fn message(of: &MessageDescriptor, depth: usize, choices: &mut Choices) -> String {
    // Only some values of these types pass through JSON.
    match of.full_name() {
        "google.protobuf.Timestamp" => return "seconds: -1 nanos: 999999000".to_owned(),
        "google.protobuf.Duration" => return "seconds: -3 nanos: -5".to_owned(),
        "google.protobuf.DoubleValue" | "google.protobuf.FloatValue" => return "value: 0.1".to_owned(),
        "google.protobuf.FieldMask" => return r#"paths: ["a_b.c", "d"]"#.to_owned(),
        "google.protobuf.Value" => return "list_value { values { number_value: 1.5 } }".to_owned(),
        "google.protobuf.Any" => return r#"type_url: "a/google.protobuf.BoolValue" value: "\010\001""#.to_owned(),
        _ => {}
    }
    let mut text = String::new();
    let chosen: Vec<_> = of.oneofs().map(|oneof| choices.pick(&Vec::from_iter(oneof.fields()))).collect();
    for field in of.fields().filter(|field| field.containing_oneof().is_none() || chosen.contains(field)) {
        let count = match field.cardinality() {
            Cardinality::Required => 1,
            _ if of.is_map_entry() => 1,
            _ if depth == 0 || choices.one_in(4) => 0,
            _ if field.is_list() => 3,
            _ => 1,
        };
        text.extend((0..count).map(|_| entry(&field, depth.saturating_sub(1), choices)));
    }
    for extension in of.extensions().filter(|extension| extension.kind() == Kind::Int32) {
        text += &format!("[{}]: 1\n", extension.full_name());
    }
    text
}

fn entry(field: &FieldDescriptor, depth: usize, choices: &mut Choices) -> String {
    let name = field.name();
    let values: &[&str] = match field.kind() {
        Kind::Message(inner) => {
            let name = if field.is_group() { inner.name() } else { name };
            return format!("{name} {{ {} }}\n", message(&inner, depth, choices));
        }
        Kind::Enum(one) => return format!("{name}: {}\n", choices.pick(&Vec::from_iter(one.values())).name()),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => &["0", "-1", "300", "-2147483648", "2147483647"],
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => &["0", "-1", "-9223372036854775808", "9007199254740993"],
        Kind::Uint32 | Kind::Fixed32 => &["0", "128", "4294967295"],
        Kind::Uint64 | Kind::Fixed64 => &["0", "128", "18446744073709551615"],
        Kind::Float => &["0", "0.1", "-1e-45", "3.4028234e38", "inf", "nan"],
        Kind::Double => &["0", "0.1", "5e-324", "-1.7976931348623157e308", "-inf", "nan"],
        Kind::Bool => &["true", "false"],
        Kind::String => &[r#""""#, r#""a""#, r#""é\n\"\000🌊""#],
        Kind::Bytes => &[r#""""#, r#""\377\000\376""#],
    };
    format!("{name}: {}\n", choices.pick(values))
}
