//! The errors of the work on a table. Each ends one attempt, and operators see its text.

use thalweg_service::files::FileError;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Cluster(#[from] thalweg_service::cluster::Error),
    #[error(transparent)]
    Files(#[from] FileError),
    #[error("cannot use {url} for tables: {reason}")]
    Place { url: String, reason: String },
    #[error("the file {path} cannot be used: {reason}")]
    Unreadable { path: String, reason: String },
    #[error("a decoder has failed: {0}")]
    Decoder(#[from] thalweg_decoder::Failure),
    #[error("cannot write Parquet: {0}")]
    Parquet(String),
    #[error("cannot read partition {partition} at offset {offset}: {reason}")]
    Partition { partition: i32, offset: i64, reason: String },
    #[error("the schema registry does not answer: {0}")]
    Registry(String),
    #[error("the keys and offsets of this node's tables need more than thalweg.tables.memory.bytes ({0})")]
    Memory(usize),
    #[error(
        "compaction has removed records that the table had not read, perhaps with tombstones: \
         `thalweg table drop {0}` lets a new one begin"
    )]
    Compacted(String),
    #[error(
        "a link or a restore has brought another cluster's records, and does not copy the schemas: set \
         thalweg.table.values=bytes, or let the link mirror `_schemas`; if this registry has the source's ids, set thalweg.table.trust.registry=true"
    )]
    ForeignSchemas,
    #[error(
        "the metadata has gone back to a version of the table that no longer exists; copy what you need from {0} \
         before you drop the table, because that deletes it"
    )]
    Outdated(String),
    /// It needs no report.
    #[error("another node has written the table, or it was dropped")]
    Overtaken,
}

impl Error {
    pub(crate) fn unreadable<E: ToString>(path: &str) -> impl Fn(E) -> Self + use<'_, E> {
        move |reason| Self::Unreadable { path: path.to_owned(), reason: reason.to_string() }
    }
}
