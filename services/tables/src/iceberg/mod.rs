//! The files of Iceberg's format version 2, for a table without partitions. Sans-IO.

mod avro;
mod history;
mod manifest;
mod metadata;

pub(crate) use self::history::{History, Operation, Snapshot, Tag, Totals};
pub(crate) use self::manifest::{FileEntry, FileKind, Manifest, ManifestHeader, read_manifest, write_list};
pub(crate) use self::metadata::{metadata_json, schema_json};
