//! Payloads as typed values, for the columns of a table. `docs/applications/parquet.md` gives the mapping.

use std::borrow::Cow;

use jiff::civil::{Date, DateTime};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::error::misfit;
use crate::limits::{COLUMN_DEPTH_MAX, COLUMNS_MAX, DecodeBudget};
use crate::wire::Framed;
use crate::{Parsed, Result, Schema, avro, json_schema, protobuf};

/// The most digits that Iceberg's decimals have.
pub const PRECISION_MAX: u8 = 38;
pub(crate) const MICROS_PER_DAY: i64 = 86_400_000_000;
const EPOCH: DateTime = jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0);

/// Iceberg's primitive types. Times count microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scalar {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Date,
    Time,
    Timestamp,
    TimestampTz,
    String,
    /// A string with JSON text. It shares no column with plain text, which has no quotes.
    Json,
    Binary,
}

/// Every value but a map's key can be null.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DataType {
    Scalar(Scalar),
    /// It has at least one member, and no two with one name.
    Struct(Vec<Member>),
    List(Box<DataType>),
    Map(Scalar, Box<DataType>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub name: String,
    pub data_type: DataType,
    /// It is a union's branch, and `name` is only its kind of type, such as `long`.
    pub is_unnamed_branch: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Value<'a> {
    Null,
    Boolean(bool),
    /// Also a date, in days since 1970.
    Int(i32),
    /// Also a time.
    Long(i64),
    Float(f32),
    Double(f64),
    /// Without its scale.
    Decimal(i128),
    /// Also a string, which is valid UTF-8.
    Bytes(Cow<'a, [u8]>),
    /// In the order of its type's members.
    Struct(Vec<Value<'a>>),
    List(Vec<Value<'a>>),
    /// No two keys are equal.
    Map(Vec<(Value<'a>, Value<'a>)>),
}

/// Reads the payloads of one schema, and for Protobuf those of one of its messages.
pub struct Reader {
    data_type: DataType,
    /// That of the schema.
    checksum: u32,
    plan: Plan,
}

enum Plan {
    Avro(avro::typed::Plan),
    Protobuf(protobuf::typed::Plan),
    Json(json_schema::typed::Plan),
}

/// The limits of one type. Beyond them a part of it, or all of it, becomes JSON text.
#[derive(Default)]
pub(crate) struct Extent {
    columns: usize,
    depth: usize,
}

impl Extent {
    pub(crate) const fn count(&mut self) {
        self.columns += 1;
    }

    /// Plans a part that has further ones. `None` if it has to be text.
    pub(crate) fn within<T>(&mut self, plan: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.count();
        if self.depth >= COLUMN_DEPTH_MAX || self.is_exceeded() {
            return None;
        }
        self.depth += 1;
        let planned = plan(self);
        self.depth -= 1;
        Some(planned)
    }

    pub(crate) const fn is_exceeded(&self) -> bool {
        self.columns > COLUMNS_MAX
    }
}

impl From<Scalar> for DataType {
    fn from(scalar: Scalar) -> Self {
        Self::Scalar(scalar)
    }
}

impl Scalar {
    /// `None` beyond [`PRECISION_MAX`].
    pub(crate) fn decimal(precision: i64, scale: i64) -> Option<Self> {
        let precision = u8::try_from(precision).ok().filter(|precision| (1..=PRECISION_MAX).contains(precision))?;
        let scale = u8::try_from(scale).ok().filter(|scale| *scale <= precision)?;
        Some(Self::Decimal { precision, scale })
    }
}

impl DataType {
    /// Parquet has no empty struct, so one without members is a flag.
    pub(crate) fn of_members(members: Vec<Member>) -> Self {
        if members.is_empty() { Scalar::Boolean.into() } else { Self::Struct(members) }
    }
}

impl Member {
    pub fn new(name: &str, data_type: impl Into<DataType>) -> Self {
        Self { name: name.to_owned(), data_type: data_type.into(), is_unnamed_branch: false }
    }
}

impl Value<'_> {
    pub(crate) fn of_members(members: Vec<Self>) -> Self {
        if members.is_empty() { Self::Boolean(true) } else { Self::Struct(members) }
    }

    pub(crate) fn text(text: String) -> Self {
        Self::Bytes(text.into_bytes().into())
    }

    /// `unscaled` is in two's complement, with its highest byte first.
    pub(crate) fn decimal(unscaled: &[u8], precision: u8) -> Result<Self> {
        let sign = if unscaled.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
        let number =
            unscaled.iter().try_fold(sign, |number: i128, byte| number.checked_mul(256)?.checked_add((*byte).into()));
        match number {
            Some(number) if number.unsigned_abs() < 10_u128.pow(precision.into()) => Ok(Self::Decimal(number)),
            _ => Err(misfit!("the decimal has more than {precision} digits")),
        }
    }

    pub(crate) fn date(text: &str) -> Result<Self> {
        let date: Date = text.parse().map_err(|_| misfit!("it is no date such as 2026-01-31"))?;
        let days = micros_of(date.at(0, 0, 0, 0).duration_since(EPOCH)) / MICROS_PER_DAY;
        Ok(Self::Int(i32::try_from(days).expect("the calendar has 20 000 years")))
    }

    /// RFC 3339.
    pub(crate) fn instant(text: &str) -> Result<Self> {
        let elapsed = match text.strip_suffix(['Z', 'z']) {
            // `Timestamp` ends a day before the calendar does, and 9999-12-31 is a common sentinel.
            Some(in_utc) => in_utc.parse::<DateTime>().map(|moment| moment.duration_since(EPOCH)),
            None => text.parse::<Timestamp>().map(Timestamp::as_duration),
        };
        let elapsed = elapsed.map_err(|_| misfit!("it is no time such as 2026-01-31T13:45:00Z"))?;
        Ok(Self::Long(micros_of(elapsed)))
    }
}

fn micros_of(elapsed: SignedDuration) -> i64 {
    i64::try_from(elapsed.as_nanos().div_euclid(1_000)).expect("the calendar has 20 000 years")
}

impl Reader {
    pub const fn data_type(&self) -> &DataType {
        &self.data_type
    }
}

impl Schema {
    /// The bytes that tell this payload's [`Reader`] from the schema's others: the path of a Protobuf message.
    pub fn reader_key<'a>(&self, framed: &Framed<'a>) -> Result<&'a [u8]> {
        match self.parsed {
            Parsed::Protobuf(_) => Ok(framed.message()?.0.as_bytes()),
            Parsed::Avro(_) | Parsed::Json(_) => Ok(&[]),
        }
    }

    /// The reader for all payloads with this one's [`Self::reader_key`].
    pub fn reader(&self, framed: &Framed<'_>) -> Result<Reader> {
        let (data_type, plan) = match &self.parsed {
            Parsed::Avro(avro) => {
                let (data_type, plan) = avro::typed::plan(avro);
                (data_type, Plan::Avro(plan))
            }
            Parsed::Protobuf(protobuf) => {
                let (data_type, plan) = protobuf::typed::plan(protobuf, framed.message()?.0)?;
                (data_type, Plan::Protobuf(plan))
            }
            Parsed::Json(schema) => {
                let plan = json_schema::typed::plan(schema);
                (plan.data_type(), Plan::Json(plan))
            }
        };
        Ok(Reader { data_type, checksum: self.checksum, plan })
    }

    /// A payload as a value of the reader's type.
    pub fn decode_typed<'a>(&'a self, reader: &Reader, framed: &Framed<'a>, budget: DecodeBudget) -> Result<Value<'a>> {
        assert_eq!(reader.checksum, self.checksum, "a reader belongs to its schema");
        match (&self.parsed, &reader.plan) {
            (Parsed::Avro(avro), Plan::Avro(plan)) => avro::typed::read(avro, plan, framed.payload(), budget),
            (_, Plan::Protobuf(plan)) => plan.read(framed.message()?.1, budget),
            (_, Plan::Json(plan)) => plan.read(self.decode_within(framed, budget)?),
            (_, Plan::Avro(_)) => unreachable!("a reader belongs to its schema"),
        }
    }
}
