//! Values as people give them: typed text, rows of a table, and the lines of decoded records.

use crate::error::misfit;
use crate::json::Json;
use crate::wire::{Framed, SchemaKey, Side};
use crate::{Error, Format, Origin, Parsed, Result, Schema};

/// The way in which a key or value is written down.
#[derive(Clone, Copy)]
pub enum Notation<'a> {
    /// JSON, or plain text for a schema without fields.
    Text,
    /// A row as an object of strings, or one cell as a string.
    Cells { may_group_digits: bool },
    /// The JSON of a decoded record. `origin` is the text of its [`Origin`].
    Decoded { origin: &'a str },
}

/// Encodes the keys or the values of records.
#[derive(Clone, Copy)]
pub struct Encoder<'a> {
    pub schema: &'a Schema,
    pub side: Side,
    /// An id goes before the payload, and a GUID into a header.
    pub key: SchemaKey,
    /// Picks a Protobuf message.
    pub message: Option<&'a str>,
}

type Header = (Vec<u8>, Option<Vec<u8>>);

impl Encoder<'_> {
    /// Returns the bytes of the key or value, and replaces the header that names its schema.
    pub fn encode(&self, text: &[u8], notation: Notation<'_>, headers: &mut Vec<Header>) -> Result<Vec<u8>> {
        let body = self.body(text, notation)?;
        let mut name = Vec::new();
        self.key.put(&mut name);
        headers.retain(|(other, _)| other != self.side.header().as_bytes());
        if matches!(self.key, SchemaKey::Id(_)) {
            return Ok([name, body].concat());
        }

        // Protobuf's path to the message goes into the header too.
        let payload = match self.schema.format() {
            Format::Protobuf => Framed::from_body(self.key, &body).message()?.1,
            Format::Avro | Format::Json => &body,
        };
        name.extend_from_slice(body.split_at(body.len() - payload.len()).0);
        headers.push((self.side.header().into(), Some(name)));
        Ok(payload.to_vec())
    }

    fn body(&self, text: &[u8], notation: Notation<'_>) -> Result<Vec<u8>> {
        let Self { schema, message, .. } = *self;
        if let Some(stored) = undecoded(text).filter(|_| matches!(notation, Notation::Text))
            && let Some(framed) = Framed::of(&stored, None)
        {
            return self.same_body(&framed);
        }

        let text = str::from_utf8(text).map_err(|_| misfit!("it is not UTF-8"))?;
        let value = match notation {
            Notation::Text => schema.read(text, message)?,
            Notation::Cells { may_group_digits } => self.typed_cells(text, may_group_digits)?,
            Notation::Decoded { origin } => {
                let origin: Origin = origin.parse()?;
                let exact = text.parse().and_then(|value| schema.encode_again(&value, &origin, message));
                return exact.or_else(|_| schema.encode_again(&schema.read(text, message)?, &origin, message));
            }
        };

        let mut body = Vec::new();
        schema.encode(&value, message, &mut body).map_err(|error| schema.locate(&value, message, &error))?;
        Ok(body)
    }

    fn same_body(&self, framed: &Framed<'_>) -> Result<Vec<u8>> {
        if framed.key != self.key {
            return Err(misfit!("it was not decoded, and has the schema with {}", framed.key));
        }
        self.schema.check(framed).map(|()| framed.payload().to_vec())
    }

    fn typed_cells(&self, text: &str, may_group_digits: bool) -> Result<Json> {
        let typed = match text.parse()? {
            row @ Json::Object(_) => self.schema.row(&row, self.message),
            _ => self.schema.read(text, self.message)?,
        };
        if may_group_digits {
            refuse_grouped_digits(&typed)?;
            for (name, cell) in typed.as_object().into_iter().flatten() {
                refuse_grouped_digits(cell).map_err(|error| error.within(name))?;
            }
        }
        Ok(typed)
    }
}

/// The bytes of a key or value that still begins with a schema's id. A line has them as a string if they are UTF-8.
fn undecoded(text: &[u8]) -> Option<Vec<u8>> {
    if text.starts_with(br#""\u0000\u0000"#) {
        return serde_json::from_slice::<String>(text).ok().map(String::into_bytes);
    }
    text.starts_with(&[0, 0]).then(|| text.to_vec())
}

/// Spreadsheets use semicolons where the comma is the decimal mark, and a point then groups thousands.
fn refuse_grouped_digits(cell: &Json) -> Result<()> {
    let Some((whole, rest)) = cell.as_number().and_then(|number| number.as_str().split_once('.')) else {
        return Ok(());
    };
    let first_group = whole.trim_start_matches('-');
    if first_group == "0" || first_group.len() > 3 || rest.len() != 3 || rest.contains(['e', 'E']) {
        return Ok(());
    }
    Err(misfit!("{cell} is ambiguous in a file with semicolons: write {whole}{rest}, or {cell}0 for the fraction"))
}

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
    fn read(&self, text: &str, message: Option<&str>) -> Result<Json> {
        let parsed = text.parse::<Json>();
        let inner = parsed.as_ref().ok().and_then(Json::as_str).and_then(|inner| inner.parse::<Json>().ok());
        if self.has_fields() {
            return inner.map_or(parsed, Ok).map_err(|error| misfit!("it is not JSON: {error}"));
        }
        let plain = (!text.trim_start().starts_with(['{', '[', '"'])).then(|| Json::from(text));
        let mut readings = [parsed.clone().ok(), inner, plain.clone()].into_iter().flatten();
        let fitting = readings.find(|value| self.encode(value, message, &mut Vec::new()).is_ok());
        fitting.map_or(parsed.or_else(|error| plain.ok_or(misfit!("it is not JSON: {error}"))), Ok)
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
                _ => cell.trim_start_matches('+').parse().unwrap_or_else(|_| cell.into()),
            };
            Some((name.to_owned(), value))
        });
        Json::Object(members.collect())
    }

    /// An error of [`Self::encode`], with its place. Protobuf's JSON mapping names no field in its errors, so the value
    /// is cut down to one that fails alike.
    pub(crate) fn locate(&self, value: &Json, message: Option<&str>, error: &Error) -> Error {
        let reason =
            |error: &Error| error.to_string().split(" at line 1 column ").next().unwrap_or_default().to_owned();
        let problem = reason(error);
        if problem == error.to_string() {
            return error.clone();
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
        if path.is_empty() { Error::Payload(problem) } else { misfit!("{path}: {problem}") }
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
