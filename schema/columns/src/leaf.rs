//! One column of scalars: its type in Parquet, and its values in the row group that is being filled.

use bytes::Bytes;
use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, FloatType, Int32Type, Int64Type,
};
use parquet::file::writer::SerializedColumnWriter;
use parquet::schema::types::Type;
use thalweg_schema::typed::{Scalar, Value};

use crate::Result;
use crate::layout::Column;

/// A value's place, in the terms of Dremel's paper.
#[derive(Clone, Copy, Default)]
pub(crate) struct Levels {
    /// The number of optional and repeated parts above it that are present.
    pub(crate) definition: i16,
    /// The depth of the list in which it begins a further element, or 0 for the first value of a row.
    pub(crate) repetition: i16,
}

pub(crate) struct Leaf {
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    values: Values,
}

enum Values {
    Boolean(Vec<bool>),
    Int(Vec<i32>),
    Long(Vec<i64>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    /// Each ends at its entry of `ends`.
    Bytes {
        content: Vec<u8>,
        ends: Vec<usize>,
    },
    Fixed {
        content: Vec<u8>,
        width: usize,
    },
}

/// As Iceberg's specification demands it, in its appendix A.
pub(crate) fn parquet_type(column: &Column, scalar: Scalar, repetition: Repetition) -> Result<Type> {
    let logical = match scalar {
        Scalar::Decimal { precision, scale } => Some(LogicalType::decimal(scale.into(), precision.into())),
        Scalar::Date => Some(LogicalType::Date),
        Scalar::Time => Some(LogicalType::time(false, TimeUnit::MICROS)),
        Scalar::Timestamp => Some(LogicalType::timestamp(false, TimeUnit::MICROS)),
        Scalar::TimestampTz => Some(LogicalType::timestamp(true, TimeUnit::MICROS)),
        Scalar::String | Scalar::Json => Some(LogicalType::String),
        _ => None,
    };
    let physical = physical_type(scalar);
    let mut builder = Type::primitive_type_builder(&column.name, physical)
        .with_id(Some(column.id.0))
        .with_repetition(repetition)
        .with_logical_type(logical);
    if let Scalar::Decimal { precision, scale } = scalar {
        builder = builder.with_precision(precision.into()).with_scale(scale.into());
        if physical == Physical::FIXED_LEN_BYTE_ARRAY {
            builder = builder.with_length(decimal_width(precision).into());
        }
    }
    Ok(builder.build()?)
}

const fn physical_type(scalar: Scalar) -> Physical {
    match scalar {
        Scalar::Boolean => Physical::BOOLEAN,
        Scalar::Int | Scalar::Date | Scalar::Decimal { precision: ..=9, .. } => Physical::INT32,
        Scalar::Long
        | Scalar::Time
        | Scalar::Timestamp
        | Scalar::TimestampTz
        | Scalar::Decimal { precision: ..=18, .. } => Physical::INT64,
        Scalar::Float => Physical::FLOAT,
        Scalar::Double => Physical::DOUBLE,
        Scalar::Decimal { .. } => Physical::FIXED_LEN_BYTE_ARRAY,
        Scalar::String | Scalar::Json | Scalar::Binary => Physical::BYTE_ARRAY,
    }
}

/// The fewest bytes that hold so many digits and a sign.
fn decimal_width(precision: u8) -> u8 {
    let bits = (10_u128.pow(precision.into()) - 1).ilog2() + 2;
    u8::try_from(bits.div_ceil(8)).expect("a decimal has at most 16 bytes")
}

impl Leaf {
    pub(crate) fn new(scalar: Scalar) -> Self {
        let values = match (physical_type(scalar), scalar) {
            (Physical::BOOLEAN, _) => Values::Boolean(Vec::new()),
            (Physical::INT32, _) => Values::Int(Vec::new()),
            (Physical::INT64, _) => Values::Long(Vec::new()),
            (Physical::FLOAT, _) => Values::Float(Vec::new()),
            (Physical::DOUBLE, _) => Values::Double(Vec::new()),
            (_, Scalar::Decimal { precision, .. }) => {
                Values::Fixed { content: Vec::new(), width: decimal_width(precision).into() }
            }
            _ => Values::Bytes { content: Vec::new(), ends: Vec::new() },
        };
        Self { definitions: Vec::new(), repetitions: Vec::new(), values }
    }

    pub(crate) fn push_null(&mut self, levels: Levels) {
        self.definitions.push(levels.definition);
        self.repetitions.push(levels.repetition);
    }

    /// Returns the bytes that the value takes here.
    pub(crate) fn push(&mut self, value: &Value<'_>, levels: Levels) -> usize {
        const FITS: &str = "a decimal has no more digits than its column";
        self.push_null(levels);
        match (&mut self.values, value) {
            (Values::Boolean(all), Value::Boolean(flag)) => all.push(*flag),
            (Values::Int(all), Value::Int(number)) => all.push(*number),
            (Values::Int(all), Value::Decimal(number)) => all.push(i32::try_from(*number).expect(FITS)),
            (Values::Long(all), Value::Int(number)) => all.push((*number).into()),
            (Values::Long(all), Value::Long(number)) => all.push(*number),
            (Values::Long(all), Value::Decimal(number)) => all.push(i64::try_from(*number).expect(FITS)),
            (Values::Float(all), Value::Float(number)) => all.push(*number),
            (Values::Double(all), Value::Float(number)) => all.push((*number).into()),
            (Values::Double(all), Value::Double(number)) => all.push(*number),
            (Values::Fixed { content, width }, Value::Decimal(number)) => {
                content.extend_from_slice(number.to_be_bytes().split_at(size_of::<i128>() - *width).1);
            }
            (Values::Bytes { content, ends }, Value::Bytes(bytes)) => {
                content.extend_from_slice(bytes);
                ends.push(content.len());
                return size_of::<usize>() + bytes.len();
            }
            _ => unreachable!("a value has the type of its route"),
        }
        size_of::<i64>()
    }

    /// Afterwards it is empty.
    pub(crate) fn write(&mut self, column: &mut SerializedColumnWriter<'_>) -> Result<()> {
        let mut chunk = Chunk { column, definitions: &self.definitions, repetitions: &self.repetitions };
        match &mut self.values {
            Values::Boolean(all) => chunk.write::<BoolType>(all),
            Values::Int(all) => chunk.write::<Int32Type>(all),
            Values::Long(all) => chunk.write::<Int64Type>(all),
            Values::Float(all) => chunk.write::<FloatType>(all),
            Values::Double(all) => chunk.write::<DoubleType>(all),
            Values::Bytes { content, ends } => {
                let mut rest = Bytes::from(std::mem::take(content));
                let mut start = 0;
                let cut = |end: usize| ByteArray::from(rest.split_to(end - std::mem::replace(&mut start, end)));
                chunk.write::<ByteArrayType>(&mut ends.drain(..).map(cut).collect())
            }
            Values::Fixed { content, width } => {
                let mut rest = Bytes::from(std::mem::take(content));
                let count = rest.len() / *width;
                chunk.write::<FixedLenByteArrayType>(
                    &mut (0..count).map(|_| ByteArray::from(rest.split_to(*width)).into()).collect(),
                )
            }
        }?;
        self.definitions.clear();
        self.repetitions.clear();
        Ok(())
    }
}

struct Chunk<'a, 'b> {
    column: &'a mut SerializedColumnWriter<'b>,
    definitions: &'a [i16],
    repetitions: &'a [i16],
}

impl Chunk<'_, '_> {
    fn write<T: DataType>(&mut self, values: &mut Vec<T::T>) -> Result<()> {
        let written = self.column.typed::<T>().write_batch(values, Some(self.definitions), Some(self.repetitions))?;
        assert_eq!(written, values.len(), "the levels have a place for each value");
        values.clear();
        Ok(())
    }
}
