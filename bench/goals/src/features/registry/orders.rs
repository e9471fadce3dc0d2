//! Records with fields, in each format of the registry.

use anyhow::Result;
use serde_json::{Map, json};
use thalweg_client::wall_clock;
use thalweg_protocol::records::BatchBuilder;

const FIELDS: [(&str, &str); 5] =
    [("id", "long"), ("customer", "string"), ("status", "string"), ("note", "string"), ("total", "long")];
const NOTE: &str =
    "Leave the parcel with the neighbour on the second floor, and ring twice. The side door is open until six.";

#[derive(Clone, Copy)]
pub(crate) enum Format {
    Json,
    Avro,
    Protobuf,
}

impl Format {
    pub(crate) const ALL: [Self; 3] = [Self::Json, Self::Avro, Self::Protobuf];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::Avro => "Avro",
            Self::Protobuf => "Protobuf",
        }
    }

    /// Its `schemaType` and its text.
    pub(crate) fn schema(self) -> (&'static str, String) {
        match self {
            Self::Json => {
                let property =
                    |(name, kind): (&str, &str)| (name.to_owned(), json!({ "type": kind.replace("long", "integer") }));
                let properties: Map<_, _> = FIELDS.into_iter().map(property).collect();
                ("JSON", json!({ "type": "object", "properties": properties, "required": ["id"] }).to_string())
            }
            Self::Avro => {
                let fields = FIELDS.map(|(name, kind)| json!({ "name": name, "type": kind }));
                ("AVRO", json!({ "type": "record", "name": "Order", "fields": fields }).to_string())
            }
            Self::Protobuf => {
                let field = |(number, (name, kind)): (u8, (&str, &str))| {
                    format!("{} {name} = {number};", kind.replace("long", "int64"))
                };
                let fields: String = (1..).zip(FIELDS).map(field).collect();
                ("PROTOBUF", format!(r#"syntax = "proto3"; message Order {{ {fields} }}"#))
            }
        }
    }

    pub(crate) fn batch(self, schema_id: Option<i32>, numbers: impl Iterator<Item = u64>) -> Result<BatchBuilder> {
        let (mut batch, now) = (BatchBuilder::new(), wall_clock());
        let prefix = schema_id.map(|id| [&[0][..], &id.to_be_bytes()].concat()).unwrap_or_default();
        for number in numbers {
            let value = [prefix.as_slice(), &self.order(number)].concat();
            batch.push(now, Some(format!("order-{number}").as_bytes()), Some(&value), &[])?;
        }
        Ok(batch)
    }

    /// Five fields: about 200 bytes of JSON, or 140 of Avro or Protobuf.
    fn order(self, number: u64) -> Vec<u8> {
        let (customer, total) = (format!("customer-{}", number % 9973), number % 100_000);
        let varint = |number: u64| {
            let groups = std::iter::successors(Some(number), |rest| Some(rest >> 7).filter(|rest| *rest > 0));
            groups.map(|rest| rest as u8 & 0x7f | u8::from(rest > 0x7f) << 7).collect::<Vec<_>>()
        };
        let long = |number: u64| varint(2 * number);
        let string = |text: &str| [long(text.len() as u64), text.into()].concat();
        let whole = |field: u8, number: u64| [vec![field << 3], varint(number)].concat();
        let text = |field: u8, text: &str| [vec![field << 3 | 2], varint(text.len() as u64), text.into()].concat();
        match self {
            Self::Json => {
                format!(r#"{{"id":{number},"customer":"{customer}","status":"paid","note":"{NOTE}","total":{total}}}"#)
                    .into()
            }
            Self::Avro => [long(number), string(&customer), string("paid"), string(NOTE), long(total)].concat(),
            Self::Protobuf => {
                let fields = [whole(1, number), text(2, &customer), text(3, "paid"), text(4, NOTE), whole(5, total)];
                [vec![0], fields.concat()].concat()
            }
        }
    }
}
