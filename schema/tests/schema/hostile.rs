//! Deep, cyclic and damaged input. A panic or an overflowing stack would end the broker.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use thalweg_schema::Format::{Avro, Json, Protobuf};
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::Framed;
use thalweg_schema::{Error, Format, Policy, Roles, Schema};

use crate::payloads::{encode, samples};
use crate::{parse, proto, record};

const DEPTH: usize = 20_000;
const MUTATIONS: usize = 5_000;
const BUDGET: DecodeBudget = DecodeBudget(1 << 20);

fn compare(schema: &Schema) -> Result<usize, Error> {
    schema.cannot_read(schema, Policy::Strict, Roles::BACKWARD).map(|reasons| reasons.len())
}

/// A JSON schema of `count` definitions. `NEXT` in `link` refers to the following one.
fn chain(count: usize, link: &str) -> Schema {
    let next = |index: usize| format!(r##"{{"$ref":"#/definitions/{}"}}"##, index + 1);
    let links = (0..count).map(|index| format!(r#""{index}":{},"#, link.replace("NEXT", &next(index))));
    let links: String = links.collect();
    parse(Json, &format!(r##"{{"$ref":"#/definitions/0","definitions":{{{links}"{count}":{{}}}}}}"##)).unwrap()
}

#[test]
fn deep_texts_are_refused() {
    let nested = |open: &str, core: &str, close: &str| open.repeat(DEPTH) + core + &close.repeat(DEPTH);
    let cases = [
        (Avro, nested(r#"{"type":"array","items":"#, r#""int""#, "}")),
        (Json, nested(r#"{"not":"#, "{}", "}")),
        (Protobuf, proto(&nested("message M {", "", "}"))),
        (Protobuf, proto(&format!("option a = {};", nested("{a:[", "1", "]}")))),
    ];
    for (format, text) in cases {
        assert!(matches!(parse(format, &text), Err(Error::TooDeep(_))), "{text:.80}");
    }
}

#[test]
fn depth_through_references_is_refused() {
    assert!(matches!(compare(&chain(2_000, r#"{"items":NEXT}"#)), Err(Error::TooDeep(_))));
    assert!(matches!(compare(&chain(2_000, r#"{"anyOf":[NEXT]}"#)), Err(Error::TooDeep(_))));
    assert_eq!(compare(&chain(2_000, "NEXT")), Ok(0));
}

#[test]
fn shared_definitions_are_compared_once() {
    assert_eq!(compare(&chain(60, r#"{"properties":{"a":NEXT,"b":NEXT}}"#)), Ok(0));
}

#[test]
fn cycles_end() {
    let endless_default = record(r#"{"name":"a","type":"Gauge","default":{}}"#);
    assert!(matches!(parse(Avro, &endless_default), Err(Error::TooDeep(_))));
    assert_eq!(compare(&parse(Json, r##"{"$ref":"#"}"##).unwrap()), Ok(0));
    assert_eq!(compare(&parse(Json, r##"{"allOf":[{"$ref":"#"}]}"##).unwrap()), Ok(0));
    let endless = parse(Avro, &record(r#"{"name":"a","type":"Gauge"}"#)).unwrap();
    assert_eq!(compare(&endless), Ok(0));
    assert!(matches!(endless.check(&Framed::of(b"\0\0\0\0\x011", None).unwrap()), Err(Error::TooDeep(_))));
}

#[test]
fn a_short_payload_cannot_claim_endless_items() {
    let schema = parse(Avro, r#"{"type":"array","items":"null"}"#).unwrap();
    let framed = Framed::of(b"\0\0\0\0\x01\xfe\xff\xff\xff\xff\xff\xff\x7f\0", None).unwrap();
    assert!(matches!(schema.decode(&framed), Err(Error::TooComplex(_))));
}

#[test]
fn a_payload_that_grows_beyond_its_room_is_not_decoded() {
    let name = "n".repeat(400);
    let items = format!(r#"{{"type":"record","name":"I","fields":[{{"name":"{name}","type":"int"}}]}}"#);
    let avro = record(&format!(r#"{{"name":"all","type":{{"type":"array","items":{items}}}}}"#));
    let protobuf = proto(&format!("message M {{ repeated M all = 1; int32 {name} = 2; }}"));
    for (format, text, item) in [(Avro, avro, format!(r#"{{"{name}":0}}"#)), (Protobuf, protobuf, "{}".to_owned())] {
        let schema = parse(format, &text).unwrap();
        for (count, fits) in [(10, true), (4000, false)] {
            let bytes = encode(&schema, &format!(r#"{{"all":[{}]}}"#, vec![item.as_str(); count].join(","))).unwrap();
            let framed = Framed::of(&bytes, None).unwrap();
            assert!(bytes.len() < 8192 && schema.decode(&framed).is_ok());
            assert_eq!(schema.decode_within(&framed, BUDGET).err(), (!fits).then_some(Error::TooLarge), "{format}");
            assert!(fits || schema.decode_member(&framed, "all", BUDGET).is_none(), "{format}");
        }
    }
}

/// Replaces a few short stretches, each with a random byte or with another stretch.
fn mutated(original: &[u8], random: &mut StdRng) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..random.random_range(1..3) {
        let start = random.random_range(0..=bytes.len());
        let end = bytes.len().min(start + random.random_range(0..4));
        let stretches: Vec<_> = original.windows(random.random_range(1..8)).collect();
        let stretch = stretches.choose(random).filter(|_| random.random()).map(|stretch| stretch.to_vec());
        bytes.splice(start..end, stretch.unwrap_or_else(|| vec![random.random()]));
    }
    bytes
}

/// Returns whether the text is valid. A valid one must be stored in a form that stays as it is.
fn exercise(format: Format, text: &str, original: &Schema, payload: &Framed<'_>) -> bool {
    let Ok(schema) = parse(format, text) else { return false };
    assert_eq!(parse(format, schema.text()).map(|again| again.text() == schema.text()), Ok(true), "{text}");
    assert_eq!(compare(&schema), Ok(0), "{text}");
    let _ = (schema.normalized(), schema.formatted("serialized"), schema.check(payload), schema.decode(payload));
    let _ = schema.cannot_read(original, Policy::Strict, Roles::BACKWARD);
    true
}

#[test]
fn damaged_schemas_and_payloads_cause_no_panic() {
    let mut random = StdRng::seed_from_u64(1);
    for (format, text, value) in samples() {
        let schema = parse(format, &text).unwrap();
        let bytes = encode(&schema, value).unwrap();
        let payload = Framed::of(&bytes, None).unwrap();
        let texts = [text.clone(), schema.formatted("serialized").unwrap().into_owned()];
        let mut valid = 0;
        for text in texts.iter().cycle().take(MUTATIONS) {
            let damaged = mutated(text.as_bytes(), &mut random);
            valid += usize::from(exercise(format, &String::from_utf8_lossy(&damaged), &schema, &payload));
            if let Some(framed) = Framed::of(&mutated(&bytes, &mut random), None) {
                let _ = (schema.check(&framed), schema.decode(&framed), schema.decode_member(&framed, "sum", BUDGET));
                let _ = schema.each_word(&framed, BUDGET, &mut |_| ());
            }
            let _ = encode(&schema, &String::from_utf8_lossy(&mutated(value.as_bytes(), &mut random)));
        }
        assert!(valid > MUTATIONS / 100, "only {valid} damaged {format} schemas got past the parser");
    }
}
