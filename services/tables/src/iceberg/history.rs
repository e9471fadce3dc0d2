//! The snapshots of one Iceberg table, and the files that only earlier ones need.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_columns::Layout;
use uuid::Uuid;

use super::Manifest;

/// Older ones expire early. Each is a line of the metadata, which every query loads.
const SNAPSHOTS_MAX: usize = 1_000;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct History {
    pub(crate) uuid: Uuid,
    /// By Iceberg's schema id. The last one is current.
    layouts: BTreeMap<u32, Layout>,
    /// Oldest first.
    pub(crate) snapshots: Vec<Snapshot>,
    /// Those of the current snapshot.
    pub(crate) manifests: Vec<Manifest>,
    obsolete: Vec<Obsolete>,
    /// For each data file with dead rows, the date of the first.
    pub(crate) dead_since_ms: BTreeMap<String, i64>,
    /// The date and the path of the latest files of metadata, oldest first.
    pub(crate) metadata_log: Vec<(i64, String)>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    /// Also its id.
    pub(crate) sequence: u64,
    /// That of its cut. Queries choose a snapshot by it.
    pub(crate) timestamp_ms: i64,
    /// The date at which a later one took its place.
    pub(crate) replaced_ms: Option<i64>,
    pub(crate) schema_id: u32,
    pub(crate) list: String,
    pub(crate) operation: Operation,
    pub(crate) totals: Totals,
    pub(crate) tag: Option<Tag>,
}

/// Keeps a snapshot beyond its usual time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Tag {
    pub(crate) name: String,
    pub(crate) until_ms: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Operation {
    Append,
    /// Other files have the same rows.
    Replace,
    Overwrite,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Totals {
    /// With the dead ones.
    pub(crate) rows: u64,
    pub(crate) deletes: u64,
    pub(crate) data_files: u64,
    pub(crate) delete_files: u64,
    pub(crate) size_bytes: u64,
}

/// A file of the snapshots from `first` to before `end`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Obsolete {
    path: String,
    first: u64,
    end: u64,
}

impl History {
    pub(crate) fn new(uuid: Uuid, layout: Layout) -> Self {
        Self {
            uuid,
            layouts: [(0, layout)].into(),
            snapshots: Vec::new(),
            manifests: Vec::new(),
            obsolete: Vec::new(),
            dead_since_ms: BTreeMap::new(),
            metadata_log: Vec::new(),
        }
    }

    pub(crate) fn layouts(&self) -> impl Iterator<Item = (u32, &Layout)> {
        self.layouts.iter().map(|(id, layout)| (*id, layout))
    }

    /// The current one, with its id.
    pub(crate) fn layout(&self) -> (u32, &Layout) {
        self.layouts.last_key_value().map(|(id, layout)| (*id, layout)).expect("the current layout stays")
    }

    pub(crate) fn set_layout(&mut self, layout: Layout) {
        let (id, current) = self.layout();
        if *current != layout {
            self.layouts.insert(id + 1, layout);
        }
    }

    pub(crate) fn next_sequence(&self) -> u64 {
        self.snapshots.last().map_or(1, |last| last.sequence + 1)
    }

    /// The next snapshot lacks this file, which has been there since snapshot `first`.
    pub(crate) fn retire(&mut self, path: String, first: u64) {
        self.obsolete.push(Obsolete { path, first, end: self.next_sequence() });
    }

    pub(crate) fn push(&mut self, mut snapshot: Snapshot, now_ms: i64) {
        assert_eq!(snapshot.sequence, self.next_sequence(), "snapshots follow each other");
        if let Some(last) = self.snapshots.last_mut() {
            last.replaced_ms = Some(now_ms);
            snapshot.timestamp_ms = snapshot.timestamp_ms.max(last.timestamp_ms);
        }
        self.snapshots.push(snapshot);
    }

    /// Notes the next file of metadata, and keeps so many.
    pub(crate) fn log_metadata(&mut self, path: String, now_ms: i64, kept: usize) {
        let earlier_ms = self.metadata_log.last().map(|(date_ms, _)| *date_ms);
        let cut_ms = self.snapshots.last().map(|snapshot| snapshot.timestamp_ms);
        self.metadata_log.push((now_ms.max(earlier_ms.max(cut_ms).unwrap_or(0)), path));
        self.metadata_log.drain(..self.metadata_log.len().saturating_sub(kept));
    }

    /// Returns whether any snapshot has expired.
    pub(crate) fn expire(&mut self, now_ms: i64, retention_ms: i64) -> bool {
        let count = self.snapshots.len();
        let next = self.next_sequence();
        self.snapshots.retain(|snapshot| {
            let is_recent = snapshot.replaced_ms.is_none_or(|date_ms| now_ms.saturating_sub(date_ms) < retention_ms);
            let is_tagged = snapshot.tag.as_ref().is_some_and(|tag| now_ms < tag.until_ms);
            is_tagged || (is_recent && next - snapshot.sequence <= SNAPSHOTS_MAX as u64)
        });
        assert_eq!(self.next_sequence(), next, "the current snapshot stays");

        let (snapshots, current) = (&self.snapshots, self.layout().0);
        self.obsolete.retain(|file| {
            let from = snapshots.partition_point(|snapshot| snapshot.sequence < file.first);
            snapshots.get(from).is_some_and(|snapshot| snapshot.sequence < file.end)
        });
        self.layouts.retain(|id, _| *id == current || snapshots.iter().any(|snapshot| snapshot.schema_id == *id));
        self.snapshots.len() < count
    }

    /// All files that a snapshot needs, except the current one's data and deletes.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        let lists = self.snapshots.iter().map(|snapshot| &snapshot.list);
        let manifests = self.manifests.iter().map(|manifest| &manifest.path);
        lists.chain(manifests).chain(self.obsolete.iter().map(|file| &file.path)).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_stays_exactly_while_a_snapshot_has_it() {
        let mut history = History::new(Uuid::nil(), Layout::default());
        for sequence in 1..=4 {
            if sequence > 1 {
                history.retire(format!("file {}", sequence - 1), sequence - 1);
            }
            let snapshot = Snapshot {
                sequence,
                timestamp_ms: 0,
                replaced_ms: None,
                schema_id: 0,
                list: format!("list {sequence}"),
                operation: Operation::Overwrite,
                totals: Totals::default(),
                tag: (sequence == 1).then(|| Tag { name: "kept".to_owned(), until_ms: 100 }),
            };
            history.push(snapshot, 10 * sequence.cast_signed());
        }

        assert!(!history.expire(44, 15));
        assert!(history.expire(45, 15));
        assert_eq!(history.paths().collect::<Vec<_>>(), ["list 1", "list 3", "list 4", "file 1", "file 3"]);
        assert!(history.expire(100, 0));
        assert_eq!(history.paths().collect::<Vec<_>>(), ["list 4"]);
    }
}
