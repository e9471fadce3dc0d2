#![expect(clippy::unwrap_used, reason = "tests")]

use bytes::Bytes;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::{Framed, SchemaKey};
use thalweg_schema::{Format, Rigor, Schema};

use super::*;

/// Each record is a schema and a value as JSON. Returns the rows as the `parquet` crate prints them, without envelopes.
fn rows(format: Format, records: &[(&str, &str)]) -> Vec<String> {
    let mut layout = Layout::default();
    let mut encoded = Vec::new();
    for (text, value) in records {
        let schema = Schema::parse(format, text, &[], Rigor::New).unwrap();
        let mut body = Vec::new();
        schema.encode(&value.parse().unwrap(), None, &mut body).unwrap();
        let reader = schema.reader(&Framed::from_body(SchemaKey::Id(1), &body)).unwrap();
        layout.adopt(reader.data_type()).unwrap();
        encoded.push((schema, reader, body));
    }

    let mut writer = Writer::new(Vec::new(), layout).unwrap();
    let envelope = Envelope { partition: 0, offset: 0, timestamp_ms: 0, key: None, headers: &[], is_tombstone: false };
    for (schema, reader, body) in &encoded {
        let value =
            schema.decode_typed(reader, &Framed::from_body(SchemaKey::Id(1), body), DecodeBudget::UNLIMITED).unwrap();
        let route = writer.route(reader.data_type());
        writer.push(&envelope, Some((&route, &value))).unwrap();
    }

    let file = SerializedFileReader::new(Bytes::from(writer.finish().unwrap())).unwrap();
    let text = |row: parquet::record::Row| {
        let columns = row.get_column_iter().filter(|(name, _)| *name != "kafka");
        columns.map(|(name, field)| format!("{name}={field}")).collect::<Vec<_>>().join(" ")
    };
    file.get_row_iter(None).unwrap().map(|row| text(row.unwrap())).collect()
}

fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#)
}

#[test]
fn a_column_widens_if_iceberg_allows_it_and_otherwise_gets_a_sibling() {
    let with = |kind: &str| record(&format!(r#"{{"name":"total","type":"{kind}"}}"#));
    let [int, long, double] = ["int", "long", "double"].map(with);
    let records = [(&*int, r#"{"total":1}"#), (&double, r#"{"total":2.5}"#), (&long, r#"{"total":5000000000}"#)];
    assert_eq!(
        rows(Format::Avro, &records),
        ["total=1 total_double=null", "total=null total_double=2.5", "total=5000000000 total_double=null"]
    );
}

#[test]
fn json_text_shares_no_column_with_plain_text() {
    let with = |kind: &str| {
        format!(r#"{{"type":"object","properties":{{"id":{{"type":{kind}}}}},"additionalProperties":false}}"#)
    };
    let [text, choice] = [r#""string""#, r#"["string","integer"]"#].map(with);
    let records = [(&*text, r#"{"id":"5"}"#), (&choice, r#"{"id":5}"#)];
    assert_eq!(rows(Format::Json, &records), [r#"id="5" id_json=null"#, r#"id=null id_json="5""#]);
}

#[test]
fn a_recursive_type_becomes_text_where_it_returns() {
    let schema = record(r#"{"name":"id","type":"int"},{"name":"next","type":["null","R"]}"#);
    let value = r#"{"id":1,"next":{"id":2,"next":null}}"#;
    assert_eq!(rows(Format::Avro, &[(&schema, value)]), [r#"id=1 next="{"id":2,"next":null}""#]);
}

#[test]
fn a_type_with_too_many_parts_is_text_as_a_whole() {
    let mut schema = r#"{"type":"record","name":"T0","fields":[]}"#.to_owned();
    for level in 1..20 {
        let fields =
            format!(r#"{{"name":"a","type":["null",{schema}]}},{{"name":"b","type":["null","T{}"]}}"#, level - 1);
        schema = format!(r#"{{"type":"record","name":"T{level}","fields":[{fields}]}}"#);
    }
    assert_eq!(rows(Format::Avro, &[(&schema, r#"{"a":null,"b":null}"#)]), [r#"value="{"a":null,"b":null}""#]);
}

#[test]
fn debeziums_times_and_numbers_keep_their_meaning() {
    let schema = record(
        r#"{"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}},
           {"name":"at","type":{"type":"string","connect.name":"io.debezium.time.ZonedTimestamp"}},
           {"name":"sum","type":{"type":"record","name":"io.debezium.data.VariableScaleDecimal",
               "fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}}"#,
    );
    let value = r#"{"day":365,"at":"1970-01-01T01:00:01+01:00","sum":{"scale":2,"value":"/w=="}}"#;
    let [row] = rows(Format::Avro, &[(&schema, value)]).try_into().unwrap();
    assert_eq!(row, r#"day=1971-01-01 at=1970-01-01 00:00:01.000000 +00:00 sum="-0.01""#);
}

#[test]
fn protobuf_keeps_presence_large_numbers_and_decimals() {
    let schema = r#"syntax = "proto3";
        import "confluent/meta.proto"; import "confluent/type/decimal.proto"; import "google/protobuf/wrappers.proto";
        message M {
          uint64 large = 1; int32 plain = 2; optional int32 absent = 3; google.protobuf.StringValue note = 4;
          map<int32, Color> colors = 5;
          confluent.type.Decimal price = 6 [(confluent.field_meta) = {params: [{key: "precision", value: "9"}, {key: "scale", value: "2"}]}];
          confluent.type.Decimal any = 7;
          enum Color { RED = 0; BLUE = 1; }
        }"#;
    let value = r#"{"large":18446744073709551615,"note":"n","colors":{"2":"BLUE","1":7},"price":1.5,"any":0.125}"#;
    let [row] = rows(Format::Protobuf, &[(schema, value)]).try_into().unwrap();
    assert!(row.starts_with("large=18446744073709551615"), "{row}");
    assert!(
        row.ends_with(r#"plain=0 absent=null note="n" colors={1 -> "7", 2 -> "BLUE"} price=1.50 any="0.125""#),
        "{row}"
    );
}

#[test]
fn json_leaves_nothing_out_and_names_stay_apart() {
    let schema = r#"{"type":"object","properties":{
        "a.b":{"type":["integer","null"]}, "A_b":{"type":"number","multipleOf":0.01}, "kafka":{"enum":["x"]},
        "mixed":{"type":["string","integer"]}, "tags":{"type":"array","items":{"type":"array","items":{"type":"boolean"}}}}}"#;
    let value =
        r#"{"a.b":2.0,"A_b":12345678901234567890.1,"kafka":"x","mixed":"7","tags":[[],[true,false]],"more":[1]}"#;
    assert_eq!(
        rows(Format::Json, &[(schema, value)]),
        [
            r#"a_b=2 A_b_decimal=12345678901234567890.10 kafka_string="x" mixed=""7"" tags=[[], [true, false]] _others="{"more":[1]}""#
        ]
    );
}
