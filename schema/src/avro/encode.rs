//! From JSON to Avro's binary encoding. A union takes a plain value, or Avro's wrapper such as `{"int": 1}`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use indexmap::IndexMap;

use super::parse::floating;
use super::{Avro, Field, Kind, Logical, Type, TypeId};
use crate::error::misfit;
use crate::json::{Json, Members};
use crate::limits::Walk;
use crate::origin::{Branches, Pointer};
use crate::{Error, Result, decimal};

/// `named` comes with a value that was decoded. Its unions are then not guessed.
pub(crate) fn encode(avro: &Avro, value: &Json, named: Option<&Branches>, out: &mut Vec<u8>) -> Result<()> {
    encode_from(JsonDialect::Input, avro, value, named, out)
}

pub(crate) fn encode_standard(avro: &Avro, value: &Json, out: &mut Vec<u8>) -> Result<()> {
    encode_from(JsonDialect::Standard, avro, value, None, out)
}

fn encode_from(
    dialect: JsonDialect,
    avro: &Avro,
    value: &Json,
    named: Option<&Branches>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let root = &avro[avro.root];
    if matches!(root.kind, Kind::Bytes) {
        out.extend(binary(root, value, dialect)?);
        return Ok(());
    }
    Encoder { avro, named, out, walk: Walk::of_schema() }.value(avro.root, value, dialect, &Pointer::Root)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonDialect {
    Input,
    /// A schema's defaults spell bytes as Latin-1, and know no logical types.
    Default,
    /// The JSON of Avro's specification: as a default, with every field, and with each union's branch named.
    Standard,
}

struct Encoder<'a> {
    avro: &'a Avro,
    named: Option<&'a Branches>,
    out: &'a mut Vec<u8>,
    walk: Walk,
}

impl<'a> Encoder<'a> {
    fn long(&mut self, number: i64) {
        prost::encoding::encode_varint(((number << 1) ^ (number >> 63)) as u64, self.out);
    }

    fn sized(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.out.extend_from_slice(bytes);
    }

    fn value(&mut self, id: TypeId, value: &Json, dialect: JsonDialect, at: &Pointer<'_>) -> Result<()> {
        self.walk.enter()?;
        let one = &self.avro[id];
        let outcome = match (&one.kind, value) {
            (Kind::Union(branches), _) => self.union(branches, value, dialect, at),
            (Kind::Record { fields, .. }, Json::Object(members)) => match self.name_at(at) {
                Some(name) if !is_called(one, name) => Err(lacks(name)),
                _ => self.record(fields, members, dialect, at),
            },
            (Kind::Array(inner), Json::Array(items)) => {
                self.block(items.iter().enumerate(), |encoder, (index, item)| {
                    encoder
                        .value(*inner, item, dialect, &Pointer::Item(at, index))
                        .map_err(|error| error.within(&index.to_string()))
                })
            }
            (Kind::Map(inner), Json::Object(members)) => self.block(members.iter(), |encoder, (name, member)| {
                encoder.sized(name.as_bytes());
                encoder.value(*inner, member, dialect, &Pointer::Member(at, name)).map_err(|error| error.within(name))
            }),
            _ => self.leaf(one, value, dialect),
        };
        self.walk.leave();
        outcome
    }

    fn block<I: ExactSizeIterator>(
        &mut self,
        mut items: I,
        put: impl Fn(&mut Self, I::Item) -> Result<()>,
    ) -> Result<()> {
        if items.len() > 0 {
            self.long(items.len() as i64);
            items.try_for_each(|item| put(self, item))?;
        }
        self.long(0);
        Ok(())
    }

    fn record(
        &mut self,
        fields: &IndexMap<String, Field>,
        members: &Members,
        dialect: JsonDialect,
        at: &Pointer<'_>,
    ) -> Result<()> {
        if let Some(unknown) =
            members.keys().find(|name| dialect != JsonDialect::Default && !fields.contains_key(*name))
        {
            return Err(misfit!("the schema has no such field").within(unknown));
        }
        fields.iter().try_for_each(|(name, field)| {
            let is_nullable =
                || self.avro.branches(&field.kind).iter().any(|&id| matches!(self.avro[id].kind, Kind::Null));
            let at = &Pointer::Member(at, name);
            match (members.get(name), &field.default) {
                (Some(value), _) => self.value(field.kind, value, dialect, at),
                (None, _) if dialect == JsonDialect::Standard => Err(misfit!("the field is missing")),
                (None, Some(default)) => self.value(field.kind, default, JsonDialect::Default, at),
                (None, None) if is_nullable() => self.value(field.kind, &Json::Null, dialect, at),
                (None, None) => Err(misfit!("the field is missing, and has no default")),
            }
            .map_err(|error| error.within(name))
        })
    }

    fn name_at(&self, at: &Pointer<'_>) -> Option<&'a str> {
        self.named.filter(|named| !named.is_empty())?.get(&at.to_string()).map(String::as_str)
    }

    fn union(&mut self, branches: &[TypeId], value: &Json, dialect: JsonDialect, at: &Pointer<'_>) -> Result<()> {
        if self.named.is_none() || dialect == JsonDialect::Default || *value == Json::Null {
            return self.first_fitting(branches, value, dialect, at);
        }
        let Some(name) = self.name_at(at) else {
            self.require_one_record(branches, value, at)?;
            return self.first_fitting(branches, value, dialect, at);
        };

        let avro = self.avro;
        let numbered = || (0..).zip(branches.iter().copied());
        let exact = numbered().find(|(_, branch)| avro[*branch].label() == name);
        match exact.or_else(|| numbered().find(|(_, branch)| is_called(&avro[*branch], name))) {
            Some((index, branch)) => {
                self.long(index);
                self.value(branch, value, dialect, at)
            }
            // Another schema may have a long for an int.
            None if Kind::primitive(name).is_some() => self.first_fitting(branches, value, dialect, at),
            None => Err(lacks(name)),
        }
    }

    /// The records of two events can have the same fields.
    fn require_one_record(&mut self, branches: &[TypeId], value: &Json, at: &Pointer<'_>) -> Result<()> {
        let avro = self.avro;
        let records = || branches.iter().copied().filter(|branch| matches!(avro[*branch].kind, Kind::Record { .. }));
        if records().nth(1).is_none() {
            return Ok(());
        }

        let start = self.out.len();
        let fitting: Vec<_> =
            records().filter(|record| self.value(*record, value, JsonDialect::Input, at).is_ok()).take(2).collect();
        self.out.truncate(start);
        let [first, second] = fitting[..] else { return Ok(()) };
        Err(misfit!("it fits both {} and {}, and its line names neither", avro[first].label(), avro[second].label()))
    }

    fn first_fitting(
        &mut self,
        branches: &[TypeId],
        value: &Json,
        dialect: JsonDialect,
        at: &Pointer<'_>,
    ) -> Result<()> {
        let avro = self.avro;
        let wrapped = value.as_object().filter(|members| members.len() == 1).and_then(Members::first);
        let wrapped = wrapped.and_then(|(label, inner)| {
            branches.iter().enumerate().find(|(_, id)| avro[**id].label() == label).map(|branch| (branch, inner))
        });
        if dialect == JsonDialect::Standard && *value != Json::Null {
            let ((index, branch), inner) =
                wrapped.ok_or_else(|| value.is_not("a union's branch, such as {\"string\": \"text\"}"))?;
            self.long(index as i64);
            return self.value(*branch, inner, dialect, at);
        }
        let mut plain: Vec<_> = branches.iter().enumerate().map(|branch| (branch, value)).collect();
        plain.sort_by_key(|((_, id), _)| reluctance(&avro[**id], value));

        let start = self.out.len();
        let mut complaint = None;
        for ((index, &branch), value) in wrapped.into_iter().chain(plain) {
            self.long(index as i64);
            match self.value(branch, value, dialect, at) {
                Err(error @ Error::Payload(_)) if !matches!(avro[branch].kind, Kind::Null) => {
                    complaint.get_or_insert(error);
                }
                Err(Error::Payload(_)) => {}
                outcome => return outcome,
            }
            self.out.truncate(start);
        }
        Err(complaint.unwrap_or_else(|| value.is_not("null")))
    }

    fn leaf(&mut self, one: &Type, value: &Json, dialect: JsonDialect) -> Result<()> {
        let misfit = || value.is_not(one.logical.and_then(Logical::example).unwrap_or(one.label()));
        match (&one.kind, value) {
            (Kind::Null, Json::Null) => {}
            (Kind::Boolean, Json::Bool(flag)) => self.out.push(u8::from(*flag)),
            (Kind::Int | Kind::Long, Json::String(_)) if dialect == JsonDialect::Standard => {
                return Err(value.is_not(one.label()));
            }
            (Kind::Int | Kind::Long, _) => {
                // JavaScript's writers put 64-bit numbers in quotes.
                let digits = |text: &str| text.parse().ok().filter(|_| !matches!(one.logical, Some(Logical::Date)));
                let quoted = |text: &str| one.logical.and_then(|time| time.read(text)).or_else(|| digits(text));
                let number = value.as_str().map_or_else(|| integer(value, dialect), quoted);
                let fits = |number: &i64| matches!(one.kind, Kind::Long) || i32::try_from(*number).is_ok();
                self.long(number.filter(fits).ok_or_else(misfit)?);
            }
            (Kind::Float | Kind::Double, _) => {
                let number = value.as_number().map(|number| number.as_f64()).filter(|number| number.is_finite());
                let number = number.or_else(|| floating(value.as_str()?)).ok_or_else(misfit)?;
                match one.kind {
                    Kind::Float if number.is_finite() && (number as f32).is_infinite() => return Err(misfit()),
                    Kind::Float => self.out.extend((number as f32).to_le_bytes()),
                    _ => self.out.extend(number.to_le_bytes()),
                }
            }
            (Kind::String, Json::String(text)) => self.sized(text.as_bytes()),
            (Kind::Bytes, _) => self.sized(&binary(one, value, dialect)?),
            (Kind::Fixed(size), _) => {
                let bytes = binary(one, value, dialect)?;
                let is_decimal = matches!(one.logical, Some(Logical::Decimal { .. }));
                if bytes.len() > *size || (bytes.len() < *size && !is_decimal) {
                    return Err(misfit!("{} has {} bytes, not {size}", value.brief(), bytes.len()));
                }
                self.walk.spend(*size)?;
                let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { 0xFF } else { 0 };
                self.out.extend(std::iter::repeat_n(sign, size - bytes.len()).chain(bytes));
            }
            (Kind::Enum { symbols, .. }, Json::String(symbol)) => {
                let index = symbols.get_index_of(symbol);
                self.long(index.ok_or_else(|| value.is_not(format_args!("a symbol of {}", one.label())))? as i64);
            }
            _ => return Err(misfit()),
        }
        Ok(())
    }
}

/// Avro's own reader takes `3.0`. In other dialects, that spelling chooses a union's double.
fn integer(value: &Json, dialect: JsonDialect) -> Option<i64> {
    match value.as_i64() {
        None if dialect == JsonDialect::Standard => value.as_number()?.to_i128()?.try_into().ok(),
        written_whole => written_whole,
    }
}

/// As in Avro's resolution of schemas, aliases count and namespaces do not.
fn is_called(one: &Type, name: &str) -> bool {
    let simple = name.rsplit('.').next().unwrap_or(name);
    one.naming.iter().flat_map(|naming| naming.aliases.iter().chain([&naming.name])).any(|own| own.simple() == simple)
}

fn lacks(name: &str) -> Error {
    misfit!("it is a {name:.200}, which the schema does not have here")
}

/// Ranks a union's branches, so that "1" goes to a string before an int, and 0.1 to a double before a float.
const fn reluctance(branch: &Type, value: &Json) -> u8 {
    match (&branch.kind, value) {
        (Kind::Int | Kind::Long | Kind::Double, Json::String(_)) | (Kind::Float, _) => 2,
        (Kind::Bytes | Kind::Fixed(_) | Kind::Double, _) => 1,
        _ => 0,
    }
}

fn binary(one: &Type, value: &Json, dialect: JsonDialect) -> Result<Vec<u8>> {
    let bytes = match (dialect, one.logical) {
        (JsonDialect::Default | JsonDialect::Standard, _) => {
            value.as_str().and_then(|text| text.chars().map(|c| u8::try_from(c).ok()).collect())
        }
        (_, Some(Logical::Decimal { precision, scale })) => {
            Some(decimal::unscaled(decimal::digits_of(value)?, scale, precision)?)
        }
        _ => value.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok()),
    };
    bytes.ok_or_else(|| {
        value.is_not(if dialect == JsonDialect::Input { "bytes in base64" } else { "one character for each byte" })
    })
}
