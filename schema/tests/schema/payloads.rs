//! Payloads to and from JSON.

use thalweg_schema::Format::{Avro, Json, Protobuf};
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::{Framed, SchemaKey, Side};
use thalweg_schema::{Encoder, Format, Notation, Result, Schema};

use crate::{parse, proto, record};

/// For each format a schema, and a value that comes back as it is.
pub(crate) fn samples() -> [(Format, String, &'static str); 3] {
    let avro = record(
        r#"{"name":"id","type":"long"},{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}},
        {"name":"sum","type":{"type":"fixed","name":"Sum","size":12,"logicalType":"decimal","precision":25,"scale":2}},
        {"name":"tags","type":{"type":"map","values":{"type":"array","items":["int","string"]}}},
        {"name":"next","type":["null","Gauge"],"default":null}"#,
    );
    let protobuf = proto(
        r#"import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
        message Gauge { uint64 id = 1; google.protobuf.Timestamp at = 2; confluent.type.Decimal sum = 3;
        map<string, Trend> tags = 4; repeated sint32 marks = 5 [packed = true]; oneof o { Gauge next = 6; }
        enum Trend { UP = 0; DOWN = 1; } }"#,
    );
    let json = r##"{"type":"object","required":["id"],"additionalProperties":false,"properties":{"next":{"$ref":"#"},
        "id":{"type":"integer","minimum":1},"sum":{"oneOf":[{"multipleOf":0.01,"type":"number"},{"type":"null"}]},
        "tags":{"items":{"type":"string","pattern":"^\\w+$"},"uniqueItems":true}}}"##;
    let values = [
        concat!(
            r#"{"id":9007199254740993,"at":"1969-12-31T23:59:59.000001Z","sum":-12345678901234567890.10,"#,
            r#""tags":{"a":[1,"1"]},"next":null}"#
        ),
        concat!(
            r#"{"id":18446744073709551615,"at":"2026-01-31T13:45:00Z","sum":-12345678901234567890.10,"#,
            r#""tags":{"a":"DOWN"},"marks":[-1,300]}"#
        ),
        r#"{"id":9007199254740993,"sum":12345678901234567890.10,"tags":["a","b"],"next":{"id":1}}"#,
    ];
    let [in_avro, in_protobuf, in_json] = values;
    [(Avro, avro, in_avro), (Protobuf, protobuf, in_protobuf), (Json, json.to_owned(), in_json)]
}

pub(crate) fn encode(schema: &Schema, value: &str) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    SchemaKey::Id(7).put(&mut bytes);
    schema.encode(&value.parse()?, None, &mut bytes).map(|()| bytes)
}

#[test]
fn numbers_decimals_and_times_come_back_exactly() {
    for (format, text, value) in samples() {
        let schema = parse(format, &text).unwrap();
        let mut bytes = encode(&schema, value).unwrap();
        let framed = Framed::of(&bytes, None).unwrap();
        assert_eq!(schema.check(&framed), Ok(()));
        assert_eq!(schema.decode(&framed).unwrap().to_string(), value);
        bytes.pop();
        assert!(schema.check(&Framed::of(&bytes, None).unwrap()).is_err(), "{format} without its last byte");
    }
}

#[test]
fn the_encodings_are_those_of_the_specifications() {
    let avro = parse(Avro, &record(r#"{"name":"a","type":"long"},{"name":"b","type":"string"}"#)).unwrap();
    assert_eq!(encode(&avro, r#"{"b":"foo","a":27}"#).unwrap(), b"\0\0\0\0\x07\x36\x06foo");
    let protobuf = parse(Protobuf, &proto("message Gauge { int32 a = 1; }")).unwrap();
    assert_eq!(encode(&protobuf, r#"{"a":150}"#).unwrap(), b"\0\0\0\0\x07\0\x08\x96\x01");
}

#[test]
fn a_normal_form_with_a_negative_constant_has_payloads() {
    let sent = parse(Protobuf, &proto("message A { E e = 1; } enum E { ZERO = 0; UNKNOWN = -1; }")).unwrap();
    let schema = parse(Protobuf, &sent.normalized().unwrap()).unwrap();
    assert_eq!(schema.decode(&Framed::of(b"\0\0\0\0\x07\0", None).unwrap()).unwrap().to_string(), r#"{"e":"ZERO"}"#);
}

#[test]
fn fields_may_have_one_name_in_camel_case() {
    let schema = parse(Protobuf, "message A { optional int32 a_b = 1; optional int32 aB = 2; }").unwrap();
    assert_eq!(encode(&schema, r#"{"aB":4,"a_b":3}"#).unwrap(), b"\0\0\0\0\x07\0\x08\x03\x10\x04");
}

#[test]
fn a_header_carries_the_guid_and_the_path_of_the_message() {
    let schema = parse(Protobuf, &proto("message A {} message B { message C { int32 a = 1; } }")).unwrap();
    let header = [&[1][..], &[9; 16], &[4, 2, 0]].concat();
    let framed = Framed::of(b"\x08\x05", Some(&header)).unwrap();
    assert!(matches!(framed.key, SchemaKey::Guid(guid) if guid.into_bytes() == [9; 16]));
    assert_eq!(schema.record_names().of(&framed).unwrap().unwrap(), "river.B.C");
    assert_eq!(schema.decode(&framed).unwrap().to_string(), r#"{"a":5}"#);
}

#[test]
fn a_value_that_does_not_fit_is_refused_with_its_field() {
    let [avro, _, json] = samples().map(|(format, text, _)| parse(format, &text).unwrap());
    let cases = [
        (&avro, r#"{"id":1,"at":0,"sum":0.001,"tags":{}}"#, "/sum: 0.001 has more than 2 digits after the point"),
        (&avro, r#"{"id":1,"at":0,"sum":0}"#, "/tags: the field is missing, and has no default"),
        (&avro, r#"{"idd":1}"#, "/idd: the schema has no such field"),
        (&json, r#"{"id":1,"next":{"id":0}}"#, "/next/id: 0 is less than the minimum of 1"),
        (&json, r#"{"id":1,"tags":["é"]}"#, r#"/tags/0: "é" does not match "^\w+$""#),
    ];
    for (schema, value, expected) in cases {
        assert_eq!(encode(schema, value).unwrap_err().to_string(), expected);
    }
}

#[test]
fn a_spreadsheets_number_is_no_date() {
    let schema = parse(Avro, &record(r#"{"name":"day","type":{"type":"int","logicalType":"date"}}"#)).unwrap();
    let encode = |cell| {
        let row = format!(r#"{{"day":"{cell}"}}"#).parse().unwrap();
        schema.encode(&schema.row(&row, None), None, &mut Vec::new())
    };
    encode("2026-01-31").unwrap();
    assert!(encode("46053").unwrap_err().to_string().contains("a date such as"));
}

#[test]
fn cells_take_the_types_of_their_fields() {
    let fields = r#"{"name":"a","type":"string"},{"name":"b","type":"int"},{"name":"c","type":["null","string"]}"#;
    let row = parse(Avro, &record(fields)).unwrap().row(&r#"{"a":"1","b":"1","c":""}"#.parse().unwrap(), None);
    assert_eq!(row.to_string(), r#"{"a":"1","b":1,"c":null}"#);
}

#[test]
fn a_heading_names_the_one_field_that_is_spelt_alike() {
    let fields = r#"{"name":"order_id","type":"int"},{"name":"ab","type":"int"},{"name":"a_b","type":"int"}"#;
    let schema = parse(Avro, &record(fields)).unwrap();
    for (row, typed) in [
        (r#"{" Order ID":"1"}"#, r#"{"order_id":1}"#),
        (r#"{"Order ID":"1","order_id":"2"}"#, r#"{"Order ID":"1","order_id":2}"#),
        (r#"{"A B":"1","other":"2"}"#, r#"{"A B":"1","other":"2"}"#),
    ] {
        assert_eq!(schema.row(&row.parse().unwrap(), None).to_string(), typed);
    }
}

/// The names and scalars of a value.
fn words(value: &thalweg_schema::json::Json) -> Vec<String> {
    match (value.as_object(), value.as_array()) {
        (Some(members), _) => members.iter().flat_map(|(name, it)| [vec![name.clone()], words(it)].concat()).collect(),
        (_, Some(items)) => items.iter().flat_map(words).collect(),
        _ => vec![value.as_str().map_or_else(|| value.to_string(), str::to_owned)],
    }
}

#[test]
fn the_members_and_words_of_a_payload_are_those_of_its_json() {
    let scalars = proto(
        r#"import "google/protobuf/struct.proto";
        message All { float f = 1; double d = 2; bytes b = 3; bool on = 4; optional string unset = 5; E e = 6;
        map<int32, All> more = 7; repeated string notes = 8; google.protobuf.Value any = 9; enum E { A = 0; }
        sint32 s = 10; sint64 z = 11; int32 i = 12; sfixed32 x = 13; fixed64 y = 14; repeated sint32 packed = 15;
        oneof choice { uint32 left = 16; All right = 17; } map<string, int64> counts = 18; }"#,
    );
    let values = [
        r#"{"f":0.1,"d":1e300,"b":"/w==","more":{"7":{"on":true}},"notes":["a\nb"],"any":[null]}"#,
        r#"{"d":"NaN","e":9}"#,
        r#"{"s":-2147483648,"z":-3,"i":-4,"x":-5,"y":18446744073709551615,"packed":[-6,7],"left":8,"counts":{"":0}}"#,
    ];
    let samples = samples().into_iter().chain([(Avro, r#""bytes""#.to_owned(), r#""/w==""#)]);
    let mut shortcuts = 0;
    for (format, text, value) in samples.chain(values.map(|value| (Protobuf, scalars.clone(), value))) {
        let schema = parse(format, &text).unwrap();
        let bytes = encode(&schema, value).unwrap();
        let framed = Framed::of(&bytes, None).unwrap();
        let (whole, mut heard) = (schema.decode(&framed).unwrap(), std::collections::BTreeSet::new());
        schema.each_word(&framed, DecodeBudget::UNLIMITED, &mut |word| heard.extend([word.to_owned()])).unwrap();
        assert_eq!(heard, words(&whole).into_iter().collect(), "{value}");
        for name in words(&whole).into_iter().chain(["unset".to_owned()]) {
            let Some(member) = schema.decode_member(&framed, &name, DecodeBudget::UNLIMITED) else { continue };
            assert_eq!(Some(member.to_string()), whole.get(&name).map(ToString::to_string), "{name} of {value}");
            shortcuts += 1;
        }
    }
    assert!(shortcuts >= 18, "{shortcuts}");
}

/// Joined encodings are one message, in which the later values count.
#[test]
fn the_members_and_words_of_a_merged_message_are_those_of_its_json() {
    let text = r#"import "google/protobuf/duration.proto";
        message M { int32 n = 1; oneof choice { string left = 2; string right = 3; } google.protobuf.Duration d = 4; }"#;
    let schema = parse(Protobuf, &proto(text)).unwrap();
    for (first, second, name, word) in [
        (r#"{"n":1}"#, r#"{"n":2}"#, "n", "2"),
        (r#"{"left":"l"}"#, r#"{"right":"r"}"#, "left", "r"),
        (r#"{"d":"3s"}"#, r#"{"d":"0.5s"}"#, "d", "3.500s"),
    ] {
        let bytes = [encode(&schema, first).unwrap(), encode(&schema, second).unwrap().split_off(6)].concat();
        let framed = Framed::of(&bytes, None).unwrap();
        let member = schema.decode_member(&framed, name, DecodeBudget::UNLIMITED);
        assert!(member.is_none() || member.as_ref() == schema.decode(&framed).unwrap().get(name), "{name}");
        let mut is_heard = false;
        schema.each_word(&framed, DecodeBudget::UNLIMITED, &mut |heard| is_heard |= heard == word).unwrap();
        assert!(is_heard, "{word}");
    }
}

#[test]
fn a_point_before_three_digits_is_ambiguous_beside_semicolons() {
    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":4}"#;
    let schema =
        parse(Avro, &record(&format!(r#"{{"name":"sum","type":{decimal}}},{{"name":"code","type":"string"}}"#)))
            .unwrap();
    let encoder = Encoder { schema: &schema, side: Side::Value, key: SchemaKey::Id(1), message: None };
    let encode = |cell, may_group_digits| {
        let row = format!(r#"{{"sum":"{cell}","code":"1.500"}}"#);
        encoder.encode(row.as_bytes(), Notation::Cells { may_group_digits }, &mut Vec::new())
    };
    for cell in ["1.500", "-12.345"] {
        assert!(encode(cell, true).unwrap_err().to_string().contains("ambiguous") && encode(cell, false).is_ok());
    }
    assert!(["1.50", "0.500", "1234.500", "1.5000"].into_iter().all(|cell| encode(cell, true).is_ok()));
}

#[test]
fn a_field_that_the_mapping_cannot_print_costs_only_itself() {
    let text = r#"import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/field_mask.proto";
        message E { int32 n = 1; google.protobuf.Any any = 2; google.protobuf.Timestamp at = 3; google.protobuf.FieldMask mask = 4; E next = 5; }"#;
    let schema = parse(Protobuf, &proto(text)).unwrap();
    for (field, expected) in [
        (&b"\x12\0"[..], r#""any":{}"#),
        (b"\x12\x09\x0a\x03a/B\x12\x02\x08\x05", r#""any":{"@type":"a/B","@bytes":"CAU="}"#),
        (b"\x1a\x07\x08\x80\x80\x80\x80\x80\x20", r#""at":{"seconds":1099511627776}"#),
        (
            b"\x1a\0\x2a\x07\x22\x05\x0a\x03a_1",
            r#""at":"1970-01-01T00:00:00Z","next":{"n":0,"mask":{"paths":["a_1"]}}"#,
        ),
    ] {
        let decoded = schema.decode(&Framed::from_body(SchemaKey::Id(1), &[b"\0\x08\x07", field].concat()));
        assert_eq!(decoded.unwrap().to_string(), format!(r#"{{"n":7,{expected}}}"#));
    }
}

#[test]
fn a_file_with_cr_line_ends_keeps_its_messages() {
    let text = proto("// The first.\nmessage A {} // The second.\nmessage B {}\n");
    assert_eq!(parse(Protobuf, &text.replace('\n', "\r")).unwrap().text(), parse(Protobuf, &text).unwrap().text());
}

#[test]
fn the_steps_for_a_payload_follow_its_schema() {
    let nulls: Vec<_> = (0..500).map(|number| format!(r#"{{"name":"n{number}","type":"null"}},"#)).collect();
    let item = record(&(nulls.concat() + r#"{"name":"b","type":"boolean"}"#));
    let schema = parse(Avro, &format!(r#"{{"type":"array","items":{item}}}"#)).unwrap();
    let items = [&b"\x80\x40"[..], &[0; 4097]].concat();
    assert_eq!(schema.check(&Framed::from_body(SchemaKey::Id(1), &items)), Ok(()));
}

#[test]
fn a_sample_has_the_fields_of_its_schema_and_fits() {
    for (format, text, _) in samples() {
        let schema = parse(format, &text).unwrap();
        let sample = schema.sample(None).unwrap();
        assert!(["id", "sum", "tags"].iter().all(|name| sample.get(name).is_some()), "{sample}");
        encode(&schema, &sample.to_string()).unwrap();
    }
}

#[test]
fn an_integer_of_protobuf_is_never_rounded() {
    let text = proto(
        r#"import "google/protobuf/wrappers.proto"; import "google/protobuf/any.proto";
        message A { int64 n = 1; repeated fixed64 list = 2; map<string, sint64> map = 3;
        google.protobuf.Int64Value wrapped = 4; google.protobuf.Any any = 5; double real = 6; }"#,
    );
    let schema = parse(Protobuf, &text).unwrap();
    for place in [
        r#"{"n":N}"#,
        r#"{"list":[N]}"#,
        r#"{"map":{"a":N}}"#,
        r#"{"wrapped":N}"#,
        r#"{"any":{"@type":"type.googleapis.com/river.A","n":N}}"#,
    ] {
        let encoded = |number| encode(&schema, &place.replace('N', number));
        for spelling in ["9007199254740993.0", "9.007199254740993e15"] {
            assert_eq!(encoded(spelling).unwrap(), encoded("9007199254740993").unwrap(), "{place}");
        }
        for unfit in ["9007199254740993.5", "1.00000000000000000001", "18446744073709551616", "-9223372036854775809"] {
            assert!(encoded(unfit).is_err(), "{place}: {unfit}");
        }
    }
    encode(&schema, r#"{"real":1e300}"#).unwrap();
}

#[test]
fn a_pasted_file_may_have_its_byte_order_mark() {
    let text = proto("message A {}");
    assert_eq!(parse(Protobuf, &format!("\u{feff}{text}")).unwrap().text(), parse(Protobuf, &text).unwrap().text());
}

#[test]
fn avros_own_json_takes_any_spelling_of_a_whole_number_and_rounds_none() {
    let encoded = |kind: &str, number: &str| {
        let mut bytes = Vec::new();
        parse(Avro, kind).unwrap().encode_standard(&number.parse().unwrap(), &mut bytes).ok().map(|()| bytes)
    };
    for (kind, spelling, digits) in [
        (r#""int""#, "3.0", "3"),
        (r#""int""#, "-2.147483648E9", "-2147483648"),
        (r#""long""#, "9007199254740993.0", "9007199254740993"),
        (r#""long""#, "-0.0", "0"),
    ] {
        assert_eq!(encoded(kind, spelling).unwrap(), encoded(kind, digits).unwrap(), "{spelling}");
    }
    assert_eq!(encoded(r#""int""#, "2147483648.0"), None);
    for unfit in ["3.5", "1.00000000000000000001", "9223372036854775808.0", "1e400", "1e-400"] {
        assert_eq!(encoded(r#""long""#, unfit), None, "{unfit}");
    }
}
