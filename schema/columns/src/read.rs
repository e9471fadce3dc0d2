//! Reads single columns of a file that this crate has written.

use bytes::Bytes;
use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{ByteArray, ByteArrayType, DataType, Int32Type, Int64Type};
use parquet::file::reader::{FileReader as _, SerializedFileReader};

use crate::row::{KEY_ID, OFFSET_ID, PARTITION_ID};
use crate::{Error, Result};

const ROWS_PER_READ: usize = 8192;

/// Passes each row's key to `visit`. Fails if a row has none.
pub fn read_keys(file: &Bytes, mut visit: impl FnMut(&[u8])) -> Result<()> {
    read_column::<ByteArrayType>(file, KEY_ID, |key: ByteArray| visit(key.data()))
}

/// Each row's partition and offset.
pub fn read_offsets(file: &Bytes) -> Result<Vec<(i32, i64)>> {
    let (mut partitions, mut offsets) = (Vec::new(), Vec::new());
    read_column::<Int32Type>(file, PARTITION_ID, |partition| partitions.push(partition))?;
    read_column::<Int64Type>(file, OFFSET_ID, |offset| offsets.push(offset))?;
    Ok(partitions.into_iter().zip(offsets).collect())
}

/// For a column with one value in each row.
pub(crate) fn read_column<T: DataType>(file: &Bytes, id: i32, mut visit: impl FnMut(T::T)) -> Result<()> {
    let reader = SerializedFileReader::new(file.clone())?;
    let columns = reader.metadata().file_metadata().schema_descr().columns();
    let index = columns.iter().position(|column| column.self_type().get_basic_info().id() == id);
    let index = index.ok_or(Error::OtherColumns)?;

    let (mut definitions, mut values) = (Vec::new(), Vec::new());
    for group in 0..reader.num_row_groups() {
        let mut column = get_typed_column_reader::<T>(reader.get_row_group(group)?.get_column_reader(index)?);
        while let (rows @ 1.., _, _) = column.read_records(ROWS_PER_READ, Some(&mut definitions), None, &mut values)? {
            if values.len() != rows {
                return Err(Error::OtherColumns);
            }
            values.drain(..).for_each(&mut visit);
            definitions.clear();
        }
    }
    Ok(())
}
