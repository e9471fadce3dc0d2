//! Decoding a payload and encoding it again, as `consume --decode --json` and `produce --schema` do.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use thalweg_schema::Format::{Avro, Json, Protobuf};
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::{Framed, SchemaKey, Side};
use thalweg_schema::{Conversions, Encoder, Notation, Origin, Result, Schema};

use crate::payloads::{encode, samples};
use crate::{parse, proto};

const KEY: SchemaKey = SchemaKey::Id(7);
const ID_BYTES: usize = 5;

/// The value and its origin.
fn consume(schema: &Schema, body: &[u8]) -> (String, String) {
    let framed = Framed::from_body(KEY, body);
    let value = schema.decode(&framed).unwrap();
    (value.to_string(), schema.origin(&framed, &value, DecodeBudget::UNLIMITED).unwrap().to_string())
}

fn produce(schema: &Schema, value: &str, origin: &str) -> Result<Vec<u8>> {
    let encoder = Encoder { schema, side: Side::Value, key: KEY, message: None };
    Ok(encoder.encode(value.as_bytes(), Notation::Decoded { origin }, &mut Vec::new())?.split_off(ID_BYTES))
}

/// An Avro type other than a union, and a payload. Many kinds have the same JSON, and no two the same branch.
fn avro_of_kind(kind: u8, depth: u8, random: &mut StdRng) -> (String, Vec<u8>) {
    let name = format!("N{}", random.random::<u64>());
    let text = [&b"\0"[..], b"\x021", b"\x08AAAA", b"\x04{}"].choose(random).unwrap().to_vec();
    let quoted = |word: &str| format!("\"{word}\"");
    let (inner, payload) = if kind > 7 { avro(depth + 1, random) } else { Default::default() };
    match kind {
        0 => (quoted("null"), vec![]),
        1 => (quoted("int"), vec![random.random_range(0..128)]),
        2 => (r#"{"type":"long","logicalType":"timestamp-millis"}"#.to_owned(), vec![2]),
        3 => (quoted("float"), random.random::<f32>().to_le_bytes().into()),
        4 => (quoted("double"), [1.0, f64::INFINITY].choose(random).unwrap().to_le_bytes().into()),
        5 => (quoted("string"), text),
        6 => (quoted("bytes"), text),
        7 => (format!(r#"{{"type":"enum","name":"{name}","symbols":["AAAA"]}}"#), vec![0]),
        8 => (format!(r#"{{"type":"array","items":{inner}}}"#), [&[4][..], &payload, &payload, &[0]].concat()),
        9 => (format!(r#"{{"type":"map","values":{inner}}}"#), [&b"\x02\x06a/~"[..], &payload, &[0]].concat()),
        _ => (format!(r#"{{"type":"record","name":"{name}","fields":[{{"name":"int","type":{inner}}}]}}"#), payload),
    }
}

/// A union.
fn avro(depth: u8, random: &mut StdRng) -> (String, Vec<u8>) {
    let mut kinds: Vec<u8> = (0..if depth < 3 { 13 } else { 8 }).collect();
    kinds.shuffle(random);
    kinds.truncate(random.random_range(1..5));
    let (types, mut payloads): (Vec<_>, Vec<_>) = kinds.iter().map(|kind| avro_of_kind(*kind, depth, random)).unzip();
    let chosen = random.random_range(0..kinds.len());
    (format!("[{}]", types.join(",")), [vec![2 * chosen as u8], payloads.swap_remove(chosen)].concat())
}

#[test]
fn the_names_of_branches_suffice_for_any_avro_value() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..1000 {
        let (text, body) = avro(0, &mut random);
        let schema = parse(Avro, &text).unwrap();
        let (value, origin) = consume(&schema, &body);
        assert!(!origin.contains(r#""bytes":"#), "{text}: {value} with {origin}");
        assert_eq!(produce(&schema, &value, &origin), Ok(body), "{text}: {value} with {origin}");
    }
}

/// Damage gives unknown and repeated fields, other orders, long varints, and spaces.
#[test]
fn every_valid_payload_keeps_its_bytes() {
    let mut random = StdRng::seed_from_u64(1);
    for (format, text, value) in samples() {
        let schema = parse(format, &text).unwrap();
        let mut body = encode(&schema, value).unwrap().split_off(ID_BYTES);
        let mut valid = 0;
        for _ in 0..3000 {
            let mut damaged = body.clone();
            let at = random.random_range(0..body.len());
            let bytes = [random.random(), random.random_range(0..48)];
            damaged.splice(at..at + random.random_range(0..2), bytes.into_iter().take(random.random_range(1..3)));
            let framed = Framed::from_body(KEY, &damaged);
            if schema.check(&framed).is_ok() && schema.decode(&framed).is_ok() {
                let (value, origin) = consume(&schema, &damaged);
                assert_eq!(produce(&schema, &value, &origin).as_ref(), Ok(&damaged), "{value} with {origin}");
                body = damaged;
                valid += 1;
            }
        }
        assert!(valid > 50, "only {valid} payloads of {format} were valid");
    }
}

#[test]
fn the_entries_of_a_map_keep_their_order() {
    let schema = parse(Protobuf, &proto("message A {} message B { map<int32, int32> m = 1; }")).unwrap();
    let body = b"\x02\x02\x0a\x04\x08\x02\x10\x01\x0a\x04\x08\x01\x10\x01";
    for _ in 0..50 {
        let (value, origin) = consume(&schema, body);
        assert_eq!(produce(&schema, &value, &origin).unwrap(), body);
    }
}

#[test]
fn an_edited_value_goes_before_its_old_bytes() {
    let schema = parse(Json, "{}").unwrap();
    let (_, origin) = consume(&schema, b"[ 12345678901234567890.10 ]");
    assert_eq!(produce(&schema, "[12345678901234567890.11]", &origin).unwrap(), b"[12345678901234567890.11]");
}

#[test]
fn an_event_becomes_no_other_in_another_schema() {
    let union = |names: &[&str]| {
        let event =
            |name| format!(r#"{{"type":"record","name":"{name}","fields":[{{"name":"order","type":"long"}}]}}"#);
        parse(Avro, &format!("[{}]", names.iter().map(event).collect::<Vec<_>>().join(","))).unwrap()
    };
    // The second payload has a long varint, so its origin has its bytes.
    for body in [&b"\x02\x22"[..], b"\x02\xa2\0"] {
        let (value, origin) = consume(&union(&["Paid", "Cancelled"]), body);
        assert_eq!(produce(&union(&["v2.Cancelled", "Paid"]), &value, &origin).unwrap(), b"\0\x22");
        assert!(produce(&union(&["Paid"]), &value, &origin).unwrap_err().to_string().contains("it is a Cancelled"));
    }
    let unnamed = produce(&union(&["Paid", "Cancelled"]), r#"{"order":17}"#, r#"{"id":7}"#);
    assert!(unnamed.unwrap_err().to_string().contains("fits both Paid and Cancelled"));
}

#[test]
fn a_message_keeps_its_name_in_another_order_and_package() {
    let source = parse(Protobuf, "package v1; message Paid {} message Cancelled {}").unwrap();
    let target = parse(Protobuf, "package v2; message Cancelled {} message Paid {}").unwrap();
    for (before, after) in [(&b"\0"[..], &b"\x02\x02"[..]), (b"\x02\x02", b"\0")] {
        let (value, origin) = consume(&source, before);
        assert_eq!(produce(&target, &value, &origin).unwrap(), after);
        let origin: Origin = origin.parse().unwrap();
        assert!(origin.may_be_from(&source) && !origin.may_be_from(&target));
    }
}

#[test]
fn two_types_do_not_become_one() {
    let event = |name: &str| parse(Avro, &format!(r#"{{"type":"record","name":"{name}","fields":[]}}"#)).unwrap();
    let mut conversions = Conversions::default();
    let mut admit =
        |name| conversions.admit(Notation::Decoded { origin: &consume(&event(name), b"").1 }, &event("Payment"), None);
    assert_eq!(admit("Paid").unwrap().unwrap(), "the type Paid becomes Payment");
    assert_eq!(admit("v2.Paid"), Ok(None));
    assert!(admit("Cancelled").unwrap_err().to_string().contains("both Paid and Cancelled"));
}

#[test]
fn two_titles_do_not_become_one() {
    let event = |title: &str| parse(Json, &format!(r#"{{"title":"{title}"}}"#)).unwrap();
    for target in [event("order.created"), parse(Json, "{}").unwrap()] {
        let mut conversions = Conversions::default();
        let mut admit =
            |title| conversions.admit(Notation::Decoded { origin: &consume(&event(title), b"{}").1 }, &target, None);
        assert_eq!(admit("order.created"), Ok(None));
        assert!(admit("refund.created").unwrap_err().to_string().contains("both order.created and refund.created"));
    }
}

#[test]
fn without_a_title_the_id_tells_json_types_apart() {
    let target = parse(Json, r#"{"title":"Paid"}"#).unwrap();
    for (first, second, is_one_type) in [
        (r#"{"title":"Paid"}"#, "{}", false),
        ("{}", r#"{"title":"Paid"}"#, false),
        (r#"{"$id":"urn:paid"}"#, r#"{"$id":"urn:refunded"}"#, false),
        (r#"{"$id":"urn:paid"}"#, "{}", false),
        (r#"{"$id":"urn:paid"}"#, r#"{"$id":"urn:paid","type":"object"}"#, true),
        (r#"{"title":"Paid","$id":"urn:v1"}"#, r#"{"title":"Paid","$id":"urn:v2"}"#, true),
        ("{}", r#"{"type":"object"}"#, true),
    ] {
        let mut conversions = Conversions::default();
        let mut admit = |text| {
            let (_, origin) = consume(&parse(Json, text).unwrap(), b"{}");
            conversions.admit(Notation::Decoded { origin: &origin }, &target, None)
        };
        admit(first).unwrap();
        assert_eq!(admit(second).is_ok(), is_one_type, "{first} {second}");
    }
}

#[test]
fn an_undecoded_part_gets_no_second_id() {
    let schema = parse(Avro, r#""string""#).unwrap();
    let encoder = Encoder { schema: &schema, side: Side::Key, key: KEY, message: None };
    let encode = |text: &[u8]| encoder.encode(text, Notation::Text, &mut Vec::new());
    assert_eq!(encode(br#""\u0000\u0000\u0000\u0000\u0007\u0004DE""#).unwrap(), b"\0\0\0\0\x07\x04DE");
    assert!(encode(b"\0\0\0\0\x08\x04DE").is_err());
}

#[test]
fn a_string_in_latin_1_costs_only_its_field() {
    let avro = parse(Avro, r#"{"type":"array","items":"string"}"#).unwrap();
    assert_eq!(consume(&avro, b"\x04\x02\xe9\x02a\0").0, r#"[{"@bytes":"6Q=="},"a"]"#);

    let proto2 = parse(Protobuf, r#"syntax = "proto2"; message A { repeated string s = 1; }"#).unwrap();
    let body = b"\0\x0a\x01\xe9\x0a\x01a";
    let (value, origin) = consume(&proto2, body);
    assert_eq!(value, "{\"s\":[\"\u{fffd}\",\"a\"]}");
    assert_eq!(produce(&proto2, &value, &origin).unwrap(), body);
}
