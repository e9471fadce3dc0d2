//! Values as people give them: typed text, and rows of a table.

use crate::json::Json;
use crate::{Error, Format, Parsed, Schema};

/// How a cell of a CSV file becomes a field's value.
#[derive(Clone, Copy)]
pub(crate) struct Column {
    pub(crate) takes_text: bool,
    pub(crate) takes_null: bool,
}

impl Schema {
    /// Whether the values are objects with named fields.
    pub fn has_fields(&self) -> bool {
        self.format() == Format::Protobuf || !self.field_names().is_empty()
    }

    /// The input as JSON. A schema without fields also takes plain text, and any schema takes JSON in a string.
    pub fn read(&self, bytes: &[u8], message: Option<&str>) -> Result<Json, String> {
        let text = str::from_utf8(bytes).map_err(|_| "it is not UTF-8".to_owned())?;
        let parsed = text.parse::<Json>();
        let inner = parsed.as_ref().ok().and_then(Json::as_str).and_then(|inner| inner.parse::<Json>().ok());
        if self.has_fields() {
            return inner.map_or(parsed, Ok).map_err(|error| format!("it is not JSON: {error}"));
        }
        let plain = (!text.trim_start().starts_with(['{', '[', '"'])).then(|| Json::from(text));
        let mut readings = [parsed.clone().ok(), inner, plain.clone()].into_iter().flatten();
        let fitting = readings.find(|value| self.encode(value, message, &mut Vec::new()).is_ok());
        fitting.map_or(parsed.or_else(|error| plain.ok_or(format!("it is not JSON: {error}"))), Ok)
    }

    /// Gives the cells of a row, an object of strings, the types of their fields. An empty cell is null where the field
    /// allows that, and otherwise absent or "".
    pub fn row(&self, strings: &Json, message: Option<&str>) -> Json {
        let members = strings.as_object().into_iter().flatten().filter_map(|(heading, cell)| {
            let (name, cell) = (self.field_of(heading, strings, message), cell.as_str().unwrap_or_default());
            let value = match self.column(name, message).unwrap_or(Column { takes_text: true, takes_null: false }) {
                Column { takes_null: true, .. } if cell.is_empty() => Json::Null,
                Column { takes_text: true, .. } => cell.into(),
                _ if cell.is_empty() => return None,
                _ if cell.eq_ignore_ascii_case("true") => true.into(),
                _ if cell.eq_ignore_ascii_case("false") => false.into(),
                _ => cell.parse().unwrap_or_else(|_| cell.into()),
            };
            Some((name.to_owned(), value))
        });
        Json::Object(members.collect())
    }

    /// An error of [`Self::encode`], with its place. Protobuf's JSON mapping names no field in its errors, so the value
    /// is cut down to one that fails alike.
    pub fn locate(&self, value: &Json, message: Option<&str>, error: &Error) -> String {
        let reason =
            |error: &Error| error.to_string().split(" at line 1 column ").next().unwrap_or_default().to_owned();
        let problem = reason(error);
        if problem == error.to_string() {
            return problem;
        }
        let mut path: Vec<&String> = Vec::new();
        let mut place = value;
        while let Some((name, member)) = place.as_object().into_iter().flatten().find(|(name, member)| {
            let names = path.iter().chain([name]).rev();
            let alone = names.fold((*member).clone(), |inner, name| Json::Object([((*name).clone(), inner)].into()));
            self.encode(&alone, message, &mut Vec::new()).is_err_and(|error| reason(&error) == problem)
        }) {
            path.push(name);
            place = member;
        }
        let path: String = path.iter().map(|name| format!("/{name}")).collect();
        if path.is_empty() { problem } else { format!("{path}: {problem}") }
    }

    fn column(&self, name: &str, message: Option<&str>) -> Option<Column> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.column(name),
            Parsed::Protobuf(protobuf) => protobuf.column(message, name),
            Parsed::Json(schema) => schema.column(name),
        }
    }

    /// `Order ID` names the field `order_id`, unless another field or heading is spelt alike.
    fn field_of<'a>(&'a self, heading: &'a str, row: &Json, message: Option<&str>) -> &'a str {
        if self.column(heading, message).is_some() {
            return heading;
        }
        let is_alike = |name: &str| letters(name).eq(letters(heading));
        let mut fields = self.field_names();
        fields.retain(|name| is_alike(name) && self.column(name, message).is_some());
        fields.dedup();
        let headings = row.as_object().into_iter().flatten().filter(|(other, _)| is_alike(other)).count();
        if let ([field], 1) = (fields.as_slice(), headings) { field } else { heading }
    }
}

fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|it| !it.is_whitespace() && !matches!(it, '_' | '-')).flat_map(char::to_lowercase)
}
