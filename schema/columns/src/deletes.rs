//! Iceberg's files of position deletes: each row names a data file, and a row in it.

use bytes::Bytes;
use parquet::basic::{LogicalType, Repetition, Type as Physical};
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;
use serde::{Deserialize, Serialize};

use crate::read::read_column;
use crate::writer::properties;
use crate::{Error, Result};

/// The field ids that Iceberg reserves for them.
const PATH_ID: i32 = 2_147_483_546;
const POSITION_ID: i32 = 2_147_483_545;
const ROWS_PER_WRITE: usize = 8192;

/// The deleted rows of one data file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Deletes {
    pub url: String,
    /// Ascending.
    pub positions: Vec<u32>,
}

pub fn write_deletes(mut all: Vec<Deletes>) -> Result<Vec<u8>> {
    all.sort_by(|one, other| one.url.cmp(&other.url));
    let required = |name, physical, id| {
        Type::primitive_type_builder(name, physical).with_id(Some(id)).with_repetition(Repetition::REQUIRED)
    };
    let path = required("file_path", Physical::BYTE_ARRAY, PATH_ID).with_logical_type(Some(LogicalType::String));
    let fields = vec![path.build()?.into(), required("pos", Physical::INT64, POSITION_ID).build()?.into()];
    let schema = Type::group_type_builder("table").with_fields(fields).build()?;
    let mut out = SerializedFileWriter::new(Vec::new(), schema.into(), properties())?;
    let mut group = out.next_row_group()?;

    let mut paths = group.next_column()?.expect("the file has two columns");
    for Deletes { url, positions } in &all {
        let repeated = vec![ByteArray::from(url.as_str()); positions.len().min(ROWS_PER_WRITE)];
        for some in positions.chunks(ROWS_PER_WRITE) {
            paths.typed::<ByteArrayType>().write_batch(repeated.split_at(some.len()).0, None, None)?;
        }
    }
    paths.close()?;

    let mut positions = group.next_column()?.expect("the file has two columns");
    for some in all.iter().flat_map(|deletes| deletes.positions.chunks(ROWS_PER_WRITE)) {
        let widened: Vec<i64> = some.iter().copied().map(i64::from).collect();
        positions.typed::<Int64Type>().write_batch(&widened, None, None)?;
    }
    positions.close()?;
    group.close()?;
    Ok(out.into_inner()?)
}

pub fn read_deletes(file: &Bytes) -> Result<Vec<Deletes>> {
    let mut runs: Vec<(ByteArray, usize)> = Vec::new();
    read_column::<ByteArrayType>(file, PATH_ID, |url| match runs.last_mut() {
        Some((last, count)) if *last == url => *count += 1,
        _ => runs.push((url, 1)),
    })?;
    let mut positions = Vec::new();
    read_column::<Int64Type>(file, POSITION_ID, |position| positions.push(u32::try_from(position).ok()))?;

    let mut positions = positions.into_iter();
    let mut deletes = Vec::with_capacity(runs.len());
    for (url, count) in runs {
        let positions = positions.by_ref().take(count).collect::<Option<_>>().ok_or(Error::OtherColumns)?;
        deletes.push(Deletes { url: url.as_utf8()?.to_owned(), positions });
    }
    Ok(deletes)
}
