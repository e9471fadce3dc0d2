//! The counts and bounds of a file's columns, from its footer. Readers skip files by them.

use bytes::Bytes;
use parquet::basic::{LogicalType, Type as Physical};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, ParquetMetaDataReader};
use parquet::file::statistics::Statistics;
use parquet::schema::types::ColumnDescriptor;
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::row::OFFSET_ID;

/// Those with the lowest ids, which begin with the envelope's.
const SUMMARIZED_COLUMNS_MAX: usize = 100;
/// The writer shortens longer bounds where it can.
const BOUND_BYTES_MAX: usize = 64;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Summary {
    pub rows: u64,
    /// No column within a list or a map is among them.
    pub columns: Vec<ColumnSummary>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ColumnSummary {
    pub id: i32,
    pub nulls: u64,
    /// The lower and the upper one, as appendix D of Iceberg's specification serializes them.
    pub bounds: Option<[Vec<u8>; 2]>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Bound<'a> {
    Number(i128),
    Bytes(&'a [u8]),
}

impl Summary {
    pub fn of(file: &Bytes) -> Result<Self> {
        let footer = ParquetMetaDataReader::new().parse_and_finish(file)?;
        let described = footer.file_metadata().schema_descr().columns().iter().enumerate();
        let flat = described.filter(|(_, column)| column.max_rep_level() == 0);

        let mut columns: Vec<_> = flat.filter_map(|(index, column)| summarize(&footer, index, column)).collect();
        columns.sort_by_key(|column| column.id);
        columns.truncate(SUMMARIZED_COLUMNS_MAX);
        Ok(Self { rows: footer.file_metadata().num_rows().unsigned_abs(), columns })
    }

    /// The lowest and the highest offset among the rows of all partitions.
    pub fn offsets(&self) -> Option<[i64; 2]> {
        let [lower, upper] = self.columns.iter().find(|column| column.id == OFFSET_ID)?.bounds.as_ref()?;
        let number = |bound: &[u8]| Some(i64::from_le_bytes(bound.try_into().ok()?));
        Some([number(lower)?, number(upper)?])
    }
}

fn summarize(footer: &ParquetMetaData, index: usize, column: &ColumnDescriptor) -> Option<ColumnSummary> {
    let chunks = || footer.row_groups().iter().map(|group| group.column(index));
    let nulls_of = |chunk: &ColumnChunkMetaData| chunk.statistics()?.null_count_opt();
    let nulls = chunks().map(nulls_of).sum::<Option<u64>>()?;

    let filled = chunks().filter(|chunk| nulls_of(chunk) != Some(chunk.num_values().unsigned_abs()));
    let ranges: Option<Vec<_>> = filled.map(|chunk| range_of(chunk.statistics()?)).collect();
    let whole = ranges.into_iter().flatten().reduce(|[low, high], [lower, higher]| [low.min(lower), high.max(higher)]);
    let bounds = whole.map(|range| range.map(|bound| serialized(&bound, column)));
    let bounds = bounds.filter(|bounds| bounds.iter().all(|bound| bound.len() <= BOUND_BYTES_MAX));
    Some(ColumnSummary { id: column.self_type().get_basic_info().id(), nulls, bounds })
}

/// `None` for floats: their statistics leave NaN out, which engines take for the highest value.
fn range_of(statistics: &Statistics) -> Option<[Bound<'_>; 2]> {
    Some(match statistics {
        Statistics::Int32(of) => [of.min_opt()?, of.max_opt()?].map(|number| Bound::Number((*number).into())),
        Statistics::Int64(of) => [of.min_opt()?, of.max_opt()?].map(|number| Bound::Number((*number).into())),
        Statistics::FixedLenByteArray(of) => [of.min_opt()?, of.max_opt()?].map(|bytes| decimal(bytes.data())),
        Statistics::ByteArray(of) => [of.min_opt()?, of.max_opt()?].map(|bytes| Bound::Bytes(bytes.data())),
        _ => return None,
    })
}

/// From two's complement, with the highest byte first.
fn decimal(bytes: &[u8]) -> Bound<'_> {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
    Bound::Number(bytes.iter().fold(sign, |number, byte| number << 8 | i128::from(*byte)))
}

fn serialized(bound: &Bound<'_>, column: &ColumnDescriptor) -> Vec<u8> {
    match bound {
        Bound::Bytes(bytes) => bytes.to_vec(),
        Bound::Number(number) if matches!(column.logical_type_ref(), Some(LogicalType::Decimal { .. })) => {
            let sign_bits = number.leading_zeros().max(number.leading_ones());
            number.to_be_bytes().split_at((sign_bits as usize - 1) / 8).1.to_vec()
        }
        Bound::Number(number) => {
            let width = if column.physical_type() == Physical::INT32 { size_of::<i32>() } else { size_of::<i64>() };
            number.to_le_bytes().split_at(width).0.to_vec()
        }
    }
}
