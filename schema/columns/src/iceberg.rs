//! A layout as the fields of an Iceberg schema.

use serde_json::{Value, json};
use thalweg_schema::typed::Scalar;

use crate::layout::{Column, Kind, Layout};

impl Layout {
    /// In the JSON of appendix C of Iceberg's specification.
    pub fn iceberg_fields(&self) -> Value {
        self.columns.iter().chain([&self.envelope]).map(field).collect()
    }
}

fn field(column: &Column) -> Value {
    json!({ "id": column.id, "name": column.name, "required": false, "type": type_of(column) })
}

fn type_of(column: &Column) -> Value {
    match &column.kind {
        Kind::Scalar(Scalar::Decimal { precision, scale }) => format!("decimal({precision}, {scale})").into(),
        Kind::Scalar(Scalar::Json) => json!(Scalar::String),
        // The others are stored under Iceberg's names.
        Kind::Scalar(scalar) => json!(scalar),
        Kind::Struct(columns) => json!({ "type": "struct", "fields": columns.iter().map(field).collect::<Value>() }),
        Kind::List(element) => {
            json!({ "type": "list", "element-id": element.id, "element": type_of(element), "element-required": false })
        }
        Kind::Map { key, value } => json!({
            "type": "map",
            "key-id": key.id,
            "key": type_of(key),
            "value-id": value.id,
            "value": type_of(value),
            "value-required": false,
        }),
    }
}
