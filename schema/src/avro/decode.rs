//! From Avro's binary encoding to JSON. A union's value stands without a wrapper, except in Avro's own JSON.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use indexmap::IndexSet;

use super::{Avro, Kind, Logical, Type, TypeId};
use crate::error::misfit;
use crate::json::{Json, Members};
use crate::limits::{DecodeBudget, Steps, Walk};
use crate::origin::{Branches, Pointer};
use crate::{Error, OPAQUE_MEMBER, Result, decimal};

pub(crate) fn decode(avro: &Avro, bytes: &[u8], budget: DecodeBudget) -> Result<Json> {
    Decoder::new(avro, bytes, budget, None).whole::<true>()
}

pub(crate) fn decode_standard(avro: &Avro, bytes: &[u8], budget: DecodeBudget) -> Result<Json> {
    Decoder { is_standard: true, ..Decoder::new(avro, bytes, budget, None) }.whole::<true>()
}

/// Allocates nothing for a valid payload.
pub(crate) fn check(avro: &Avro, bytes: &[u8], steps: &mut Steps) -> Result<()> {
    let walk = steps.grant(bytes.len(), avro.width());
    let mut decoder =
        Decoder { avro, bytes, walk, budget: DecodeBudget::UNLIMITED, listener: None, is_standard: false };
    let checked = decoder.whole::<false>();
    steps.charge(&decoder.walk);
    checked.map(drop)
}

/// The branches that a payload takes, in the unions that have several beside null.
pub(crate) fn branches(avro: &Avro, bytes: &[u8], budget: DecodeBudget) -> Result<Branches> {
    let mut taken = Branches::new();
    if !matches!(avro[avro.root].kind, Kind::Bytes) {
        Decoder::new(avro, bytes, budget, None).note_branches(avro.root, &Pointer::Root, &mut taken)?;
    }
    Ok(taken)
}

/// `None` if the root is no record with that field.
pub(crate) fn decode_field(avro: &Avro, bytes: &[u8], name: &str, budget: DecodeBudget) -> Option<Json> {
    let Kind::Record { fields, .. } = &avro[avro.root].kind else { return None };
    let (mut decoder, mut found) = (Decoder::new(avro, bytes, budget, None), None);
    decoder.walk.enter().ok()?;
    for (other, field) in fields {
        if other == name {
            found = Some(decoder.value::<true>(field.kind).ok()?);
        } else {
            decoder.value::<false>(field.kind).ok()?;
        }
    }
    found.filter(|_| decoder.bytes.is_empty())
}

pub(crate) fn each_word(avro: &Avro, bytes: &[u8], budget: DecodeBudget, listener: &mut dyn FnMut(&str)) -> Result<()> {
    Decoder::new(avro, bytes, budget, Some(listener)).whole::<false>().map(drop)
}

/// Its methods make empty values without `KEEP`.
pub(super) struct Decoder<'a> {
    pub(super) avro: &'a Avro,
    pub(super) bytes: &'a [u8],
    pub(super) walk: Walk,
    pub(super) budget: DecodeBudget,
    /// It makes the JSON of Avro's specification.
    is_standard: bool,
    /// Hears each name and each scalar.
    listener: Option<&'a mut dyn FnMut(&str)>,
}

fn keep<const KEEP: bool>(make: impl FnOnce() -> Json) -> Json {
    if KEEP { make() } else { Json::Null }
}

fn cut_short() -> Error {
    misfit!("the payload ends too early")
}

impl<'a> Decoder<'a> {
    pub(super) fn new(
        avro: &'a Avro,
        bytes: &'a [u8],
        budget: DecodeBudget,
        listener: Option<&'a mut dyn FnMut(&str)>,
    ) -> Self {
        Self {
            avro,
            bytes,
            walk: Steps::default().grant(bytes.len(), avro.width()),
            budget,
            listener,
            is_standard: false,
        }
    }

    pub(super) fn whole<const KEEP: bool>(&mut self) -> Result<Json> {
        let root = &self.avro[self.avro.root];
        // Confluent's serializers send a schema of just "bytes" without a length.
        if matches!(root.kind, Kind::Bytes) {
            let bytes = self.bytes;
            if let Some(listener) = &mut self.listener {
                binary(root, bytes).tell(listener);
            }
            return Ok(keep::<KEEP>(|| self.binary(root, bytes)));
        }
        let value = self.value::<KEEP>(self.avro.root)?;
        self.check_end().map(|()| value)
    }

    pub(super) fn check_end(&self) -> Result<()> {
        match self.bytes.len() {
            0 => Ok(()),
            rest => Err(misfit!("{rest} bytes follow the end of the value")),
        }
    }

    fn binary(&self, one: &Type, bytes: &[u8]) -> Json {
        if self.is_standard {
            Json::String(bytes.iter().copied().map(char::from).collect())
        } else {
            binary(one, bytes)
        }
    }

    fn tell(&mut self, word: &str) {
        if let Some(listener) = &mut self.listener {
            listener(word);
        }
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        self.bytes.split_off(..count).ok_or_else(cut_short)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.take(N)?.try_into().map_err(|_| cut_short())
    }

    pub(super) fn long(&mut self) -> Result<i64> {
        let zigzag = prost::encoding::decode_varint(&mut self.bytes).map_err(|_| cut_short())?;
        Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
    }

    fn count(&mut self) -> Result<usize> {
        let number = self.long()?;
        usize::try_from(number).map_err(|_| misfit!("a length or an index is {number}"))
    }

    pub(super) fn sized(&mut self) -> Result<&'a [u8]> {
        let length = self.count()?;
        self.take(length)
    }

    pub(super) fn string(&mut self) -> Result<&'a str> {
        std::str::from_utf8(self.sized()?).map_err(|_| misfit!("a string is not UTF-8"))
    }

    /// The number of items in the next block of an array or a map. The last block has none.
    fn block(&mut self) -> Result<u64> {
        let count = self.long()?;
        if count < 0 {
            self.count()?;
        }
        Ok(count.unsigned_abs())
    }

    pub(super) fn blocks(&mut self, mut item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        while let count @ 1.. = self.block()? {
            (0..count).try_for_each(|_| item(self))?;
        }
        Ok(())
    }

    /// Items that take no bytes are all alike, so the first one stands for a short block.
    fn skip_items(&mut self, item: TypeId) -> Result<()> {
        const SHORT_BLOCK_ITEMS: u64 = 8192;
        while let count @ 1.. = self.block()? {
            let bytes_before = self.bytes.len();
            self.value::<false>(item)?;
            if self.bytes.len() < bytes_before || count > SHORT_BLOCK_ITEMS {
                (1..count).try_for_each(|_| self.value::<false>(item).map(drop))?;
            }
        }
        Ok(())
    }

    pub(super) fn value<const KEEP: bool>(&mut self, id: TypeId) -> Result<Json> {
        self.walk.enter()?;
        let one = &self.avro[id];
        let is_counted = KEEP || self.listener.is_some();
        if is_counted {
            self.budget.take(DecodeBudget::VALUE_BYTES)?;
        }
        let value = match &one.kind {
            Kind::Union(branches) => {
                let branch = *self.branch(branches)?;
                match self.value::<KEEP>(branch)? {
                    value if KEEP && self.is_standard && value != Json::Null => {
                        let label = self.avro[branch].label();
                        self.budget.take(label.len()).map(|()| Json::object([(label, value)]))?
                    }
                    value => value,
                }
            }
            Kind::Record { fields, .. } => {
                let mut members = KEEP.then(|| Members::with_capacity(fields.len()));
                for (name, field) in fields {
                    if is_counted {
                        self.budget.take(name.len())?;
                        self.tell(name);
                    }
                    let value = self.value::<KEEP>(field.kind).map_err(|error| error.within(name))?;
                    if let Some(members) = &mut members {
                        members.insert(name.clone(), value);
                    }
                }
                members.map_or(Json::Null, Json::Object)
            }
            Kind::Array(inner) if !is_counted => self.skip_items(*inner).map(|()| Json::Null)?,
            Kind::Array(inner) => {
                let mut items = Vec::new();
                self.blocks(|decoder| decoder.value::<KEEP>(*inner).map(|item| items.extend(KEEP.then_some(item))))?;
                Json::Array(items)
            }
            Kind::Map(inner) => {
                let mut members = Vec::new();
                self.blocks(|decoder| {
                    let (name, value) = (decoder.string()?, decoder.value::<KEEP>(*inner)?);
                    decoder.tell(name);
                    members.extend(KEEP.then(|| (name.to_owned(), value)));
                    Ok(())
                })?;
                keep::<KEEP>(|| Json::Object(members.into_iter().collect()))
            }
            Kind::String if self.listener.is_some() => {
                let bytes = self.sized()?;
                match str::from_utf8(bytes) {
                    Ok(text) => self.tell(text),
                    Err(_) => opaque(bytes).tell(&mut |word| self.tell(word)),
                }
                Json::Null
            }
            _ if self.listener.is_some() => {
                let scalar = self.leaf::<true>(one)?;
                scalar.tell(&mut |word| self.tell(word));
                scalar
            }
            _ => self.leaf::<KEEP>(one)?,
        };
        self.walk.leave();
        Ok(value)
    }

    fn note_branches(&mut self, id: TypeId, at: &Pointer<'_>, taken: &mut Branches) -> Result<()> {
        self.walk.enter()?;
        let avro = self.avro;
        match &avro[id].kind {
            Kind::Union(branches) => {
                let branch = *self.branch(branches)?;
                if !matches!(avro[branch].kind, Kind::Null) && avro.filled(branches).nth(1).is_some() {
                    let place = at.to_string();
                    self.budget.take(DecodeBudget::VALUE_BYTES + place.len() + avro[branch].label().len())?;
                    taken.insert(place, avro[branch].label().to_owned());
                }
                self.note_branches(branch, at, taken)?;
            }
            Kind::Record { fields, .. } => {
                for (name, field) in fields {
                    self.note_branches(field.kind, &Pointer::Member(at, name), taken)?;
                }
            }
            Kind::Array(item) => {
                let mut count = 0;
                self.blocks(|decoder| {
                    count += 1;
                    decoder.note_branches(*item, &Pointer::Item(at, count - 1), taken)
                })?;
            }
            Kind::Map(value) => self.blocks(|decoder| {
                let name = decoder.string()?;
                decoder.note_branches(*value, &Pointer::Member(at, name), taken)
            })?,
            Kind::String => drop(self.sized()?),
            _ => drop(self.leaf::<false>(&avro[id])?),
        }
        self.walk.leave();
        Ok(())
    }

    pub(super) fn branch<'b, T>(&mut self, branches: &'b [T]) -> Result<&'b T> {
        let index = self.count()?;
        branches.get(index).ok_or_else(|| misfit!("the union has no branch {index}"))
    }

    pub(super) fn boolean(&mut self) -> Result<bool> {
        match self.array()? {
            [flag @ (0 | 1)] => Ok(flag == 1),
            [other] => Err(misfit!("a boolean is {other}")),
        }
    }

    pub(super) fn int(&mut self) -> Result<i32> {
        let number = self.long()?;
        i32::try_from(number).map_err(|_| misfit!("{number} is no int"))
    }

    /// The content of `bytes` or of a `fixed`.
    pub(super) fn content(&mut self, one: &Type) -> Result<&'a [u8]> {
        if let Kind::Fixed(size) = one.kind { self.take(size) } else { self.sized() }
    }

    pub(super) fn symbol<'b>(&mut self, symbols: &'b IndexSet<String>) -> Result<&'b str> {
        let index = self.count()?;
        symbols.get_index(index).map(String::as_str).ok_or_else(|| misfit!("the enum has no symbol {index}"))
    }

    fn leaf<const KEEP: bool>(&mut self, one: &Type) -> Result<Json> {
        match &one.kind {
            Kind::Boolean => self.boolean().map(Json::Bool),
            Kind::Int | Kind::Long => {
                let number = if matches!(one.kind, Kind::Int) { self.int()?.into() } else { self.long()? };
                Ok(keep::<KEEP>(|| {
                    let time = one.logical.filter(|_| !self.is_standard);
                    time.and_then(|time| time.show(number)).map_or_else(|| number.into(), Json::String)
                }))
            }
            Kind::Float => self.array().map(|bytes| keep::<KEEP>(|| Json::from_float(f32::from_le_bytes(bytes)))),
            Kind::Double => self.array().map(|bytes| keep::<KEEP>(|| Json::from_double(f64::from_le_bytes(bytes)))),
            Kind::String if KEEP => {
                self.sized().map(|bytes| str::from_utf8(bytes).map_or_else(|_| opaque(bytes), Json::from))
            }
            Kind::String => self.string().map(|_| Json::Null),
            Kind::Bytes | Kind::Fixed(_) => {
                let bytes = self.content(one)?;
                let value = keep::<KEEP>(|| self.binary(one, bytes));
                // A decimal's scale adds zeros.
                self.budget.take(value.as_number().map_or(0, |number| number.as_str().len())).map(|()| value)
            }
            Kind::Enum { symbols, .. } => {
                let symbol = self.symbol(symbols)?;
                self.budget.take(if KEEP { symbol.len() } else { 0 })?;
                Ok(keep::<KEEP>(|| symbol.into()))
            }
            _ => Ok(Json::Null),
        }
    }
}

/// For a string that is not UTF-8.
fn opaque(bytes: &[u8]) -> Json {
    Json::object([(OPAQUE_MEMBER, BASE64_STANDARD.encode(bytes).into())])
}

fn binary(one: &Type, bytes: &[u8]) -> Json {
    let decimal = match one.logical {
        Some(Logical::Decimal { scale, .. }) => decimal::to_json(bytes, scale),
        _ => None,
    };
    decimal.unwrap_or_else(|| BASE64_STANDARD.encode(bytes).into())
}
