//! Manifests, which list files, and the list of a snapshot's manifests.
//!
//! A snapshot's id is its sequence number. A manifest has no entries for removed files, which no scan needs.

use serde::{Deserialize, Serialize};
use thalweg_columns::{ColumnSummary, Summary};

use super::avro::{Decoder, Encoder};
use crate::folder::Folder;

const ENTRY_SCHEMA: &str = include_str!("manifest_entry.avsc");
const LIST_SCHEMA: &str = include_str!("manifest_file.avsc");
/// The fields from `column_sizes` on.
const UNUSED_FIELDS: usize = 6;

/// With Iceberg's numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FileKind {
    Data = 0,
    Deletes = 1,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FileEntry {
    pub(crate) path: String,
    /// That of the first snapshot with the file.
    pub(crate) sequence: u64,
    pub(crate) size_bytes: u64,
    pub(crate) summary: Summary,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) path: String,
    pub(crate) kind: FileKind,
    pub(crate) size_bytes: u64,
    pub(crate) sequence: u64,
    min_sequence: u64,
    /// The files that are new in its first snapshot, and the others.
    added: Count,
    existing: Count,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Count {
    files: u64,
    rows: u64,
}

/// The fields that the manifests of one snapshot share.
pub(crate) struct ManifestHeader<'a> {
    pub(crate) folder: &'a Folder,
    pub(crate) sequence: u64,
    pub(crate) schema_id: u32,
    pub(crate) schema: String,
}

impl Manifest {
    pub(crate) const fn files(&self) -> u64 {
        self.added.files + self.existing.files
    }
}

impl ManifestHeader<'_> {
    pub(crate) fn write(&self, path: String, kind: FileKind, entries: &[&FileEntry]) -> (Manifest, Vec<u8>) {
        let (mut added, mut existing) = (Count::default(), Count::default());
        let mut out = Encoder::default();
        for entry in entries {
            let is_added = entry.sequence == self.sequence;
            let count = if is_added { &mut added } else { &mut existing };
            count.files += 1;
            count.rows += entry.summary.rows;

            out.long(is_added.into());
            self.encode(&mut out, kind, entry);
        }

        let properties = [
            ("schema", self.schema.as_str()),
            ("schema-id", &self.schema_id.to_string()),
            ("partition-spec", "[]"),
            ("partition-spec-id", "0"),
            ("format-version", "2"),
            ("content", if kind == FileKind::Data { "data" } else { "deletes" }),
        ];
        let file = out.into_file(entries.len(), ENTRY_SCHEMA, &properties);
        let (size_bytes, sequence) = (file.len() as u64, self.sequence);
        let min_sequence = entries.iter().map(|entry| entry.sequence).min().unwrap_or(sequence);
        (Manifest { path, kind, size_bytes, sequence, min_sequence, added, existing }, file)
    }

    fn encode(&self, out: &mut Encoder, kind: FileKind, entry: &FileEntry) {
        let Summary { rows, columns } = &entry.summary;
        // The snapshot's id, and both sequence numbers.
        for _ in 0..3 {
            out.presence(true);
            out.count(entry.sequence);
        }
        out.long(kind as i64);
        out.bytes(self.folder.url_of(&entry.path));
        out.bytes("PARQUET");
        out.count(*rows);
        out.count(entry.size_bytes);

        encode_map(out, columns.iter().map(|column| (column.id, *rows)), Encoder::count);
        encode_map(out, columns.iter().map(|column| (column.id, column.nulls)), Encoder::count);
        let bounded = || columns.iter().filter_map(|column| Some((column.id, column.bounds.as_ref()?)));
        encode_map(out, bounded().map(|(id, [lower, _])| (id, lower)), Encoder::bytes);
        encode_map(out, bounded().map(|(id, [_, upper])| (id, upper)), Encoder::bytes);
        (0..UNUSED_FIELDS).for_each(|_| out.presence(false));
    }
}

fn encode_map<T>(out: &mut Encoder, entries: impl Iterator<Item = (i32, T)>, encode: impl Fn(&mut Encoder, T)) {
    out.presence(true);
    out.array(entries, |out, (id, value)| {
        out.long(id.into());
        encode(out, value);
    });
}

/// `None` unless a writer of this table has made it.
pub(crate) fn read_manifest(folder: &Folder, file: &[u8]) -> Option<Vec<FileEntry>> {
    let (count, mut from) = Decoder::of_file(file)?;
    (0..count).map(|_| decode(folder, &mut from)).collect()
}

fn decode(folder: &Folder, from: &mut Decoder<'_>) -> Option<FileEntry> {
    let _status = from.long()?;
    let _snapshot_id = from.presence(true)?.long()?;
    let sequence = from.presence(true)?.count()?;
    let _file_sequence = from.presence(true)?.long()?;
    let _kind = from.long()?;
    let path = folder.path_of(str::from_utf8(from.bytes()?).ok()?)?.to_owned();
    let _format = from.bytes()?;
    let rows = from.count()?;
    let size_bytes = from.count()?;

    let _values = decode_map(from, Decoder::count)?;
    let nulls = decode_map(from, Decoder::count)?;
    let lower = decode_map(from, Decoder::bytes)?;
    let upper = decode_map(from, Decoder::bytes)?;
    (0..UNUSED_FIELDS).try_for_each(|_| from.presence(false).map(drop))?;

    let mut bounded = lower.into_iter().zip(upper).peekable();
    let columns = nulls.into_iter().map(|(id, nulls)| {
        let bounds = bounded.next_if(|((bounded_id, _), _)| *bounded_id == id);
        ColumnSummary { id, nulls, bounds: bounds.map(|((_, lower), (_, upper))| [lower.to_vec(), upper.to_vec()]) }
    });
    Some(FileEntry { path, sequence, size_bytes, summary: Summary { rows, columns: columns.collect() } })
}

fn decode_map<'a, T>(from: &mut Decoder<'a>, decode: impl Fn(&mut Decoder<'a>) -> Option<T>) -> Option<Vec<(i32, T)>> {
    from.presence(true)?.array(|from| Some((from.long()?.try_into().ok()?, decode(from)?)))
}

pub(crate) fn write_list(folder: &Folder, sequence: u64, manifests: &[Manifest]) -> Vec<u8> {
    let mut out = Encoder::default();
    for manifest in manifests {
        let (partition_spec_id, deleted) = (0, Count::default());
        out.bytes(folder.url_of(&manifest.path));
        out.count(manifest.size_bytes);
        out.long(partition_spec_id);
        out.long(manifest.kind as i64);
        out.count(manifest.sequence);
        out.count(manifest.min_sequence);
        out.count(manifest.sequence);
        for Count { files, rows } in [manifest.added, manifest.existing, deleted] {
            out.count(files);
            out.count(rows);
        }

        // The summaries of the partitions' fields, of which there are none.
        out.presence(true);
        out.count(0);
    }

    let sequence = sequence.to_string();
    let properties = [("snapshot-id", &*sequence), ("sequence-number", &sequence), ("format-version", "2")];
    out.into_file(manifests.len(), LIST_SCHEMA, &properties)
}
