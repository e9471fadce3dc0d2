//! Records as the rows of a table (ADR 0091). `docs/applications/parquet.md` gives the mapping, which is a format.
//!
//! ```text
//! schemas ─► Layout::adopt ─► columns with ids          records ─► typed values ─► Writer::push ─► Parquet
//!                                  └──────────► Writer::new, Writer::route ───────────┘
//! ```
//!
//! A file has one layout, so its writer begins after the layout has adopted every type of the file.
//! The other modules serve Iceberg tables: they summarize, merge and read such files, and write deletes.
//!
//! **Invariant:** nothing here opens a file or reads a clock.

mod deletes;
mod iceberg;
mod layout;
mod leaf;
mod merge;
mod read;
mod row;
mod summary;
#[cfg(test)]
mod tests;
mod writer;

pub use self::deletes::{Deletes, read_deletes, write_deletes};
pub use self::layout::Layout;
pub use self::merge::{MergeInput, merge};
pub use self::read::{read_keys, read_offsets};
pub use self::row::{Envelope, error_layout, error_type, error_value};
pub use self::summary::{ColumnSummary, Summary};
pub use self::writer::{Route, Writer};

pub type Result<T> = std::result::Result<T, Error>;

#[derive(thiserror::Error, Debug)]
pub enum Error {
    #[error("its schema would give the table more than {0} columns")]
    TooManyColumns(usize),
    #[error("it has other columns than its table")]
    OtherColumns,
    #[error(transparent)]
    Parquet(#[from] parquet::errors::ParquetError),
}
