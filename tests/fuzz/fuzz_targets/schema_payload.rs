//! Any bytes as a schema, as a value in JSON or a row of cells, as a record's header, and as its payload.
#![no_main]

mod schema_input;

use libfuzzer_sys::fuzz_target;
use thalweg_schema::json::Json;
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::{Framed, SchemaKey, Side};
use thalweg_schema::{Encoder, Error, Notation, Rigor, Schema};

fuzz_target!(|data: &[u8]| {
    let Some((&choice, data)) = data.split_first() else { return };
    let [text, value, header, payload] = schema_input::parts(data);
    let text = schema_input::text(choice, text);
    let Ok(schema) = Schema::parse(schema_input::format(choice), &text, &[], Rigor::Stored) else { return };

    let value = String::from_utf8_lossy(value);
    let cells = value.split(',').filter_map(|cell| cell.split_once('='));
    let row = Json::Object(cells.map(|(heading, cell)| (heading.to_owned(), cell.into())).collect());
    write(&schema, &value.parse().unwrap_or_else(|_| schema.row(&row, None)));

    let Some(framed) = Framed::of(payload, (!header.is_empty()).then_some(header)) else { return };
    let _ = (schema.record_names().of(&framed).is_ok(), schema.type_name(&framed), schema.check(&framed));
    let _ = schema.each_word(&framed, DecodeBudget(1 << 20), &mut |_| ());
    if let Ok(decoded) = schema.decode(&framed) {
        let mut heard = std::collections::HashSet::new();
        let told = schema.each_word(&framed, DecodeBudget::UNLIMITED, &mut |word| heard.extend([word.to_owned()]));
        for (name, member) in decoded.as_object().into_iter().flatten().take(8) {
            let alone = schema.decode_member(&framed, name, DecodeBudget::UNLIMITED);
            assert!(alone.as_ref().is_none_or(|alone| alone == member), "{name} is {member}, but alone {alone:?}");
            let is_heard = heard.contains(name) && member.as_str().is_none_or(|text| heard.contains(text));
            assert!(told.is_err() || is_heard, "{name} is {member}, but the words are {heard:?}");
        }
        let again = decoded.to_string().parse::<Json>();
        assert!(matches!(again, Ok(_) | Err(Error::TooDeep(_))), "{decoded} is no JSON: {again:?}");
        write(&schema, &decoded);
        if again.is_ok() && schema.check(&framed).is_ok() {
            copy(&schema, &framed, &decoded);
        }
    }
});

/// The broker must accept what the command line writes, unless it is beyond a limit.
fn write(schema: &Schema, value: &Json) {
    let mut bytes = Vec::new();
    SchemaKey::Id(1).put(&mut bytes);
    if schema.encode(value, None, &mut bytes).is_ok() {
        let framed = Framed::of(&bytes, None).expect("an id");
        let checked = schema.check(&framed);
        assert!(matches!(checked, Ok(()) | Err(Error::TooDeep(_) | Error::TooComplex(_))), "{value}: {checked:?}");
        let _ = schema.decode(&framed);
    }
}

/// A valid payload keeps its bytes through `consume --decode --json` and `produce --schema`.
fn copy(schema: &Schema, framed: &Framed<'_>, decoded: &Json) {
    let Ok(origin) = schema.origin(framed, decoded, DecodeBudget(1 << 24)).map(|origin| origin.to_string()) else {
        return;
    };
    let mut expected = Vec::new();
    SchemaKey::Id(1).put(&mut expected);
    framed.put_body(schema.format(), &mut expected);

    let encoder = Encoder { schema, side: Side::Value, key: SchemaKey::Id(1), message: None };
    let copied = encoder.encode(decoded.to_string().as_bytes(), Notation::Decoded { origin: &origin }, &mut Vec::new());
    assert_eq!(copied, Ok(expected), "{decoded} with {origin}");
}
