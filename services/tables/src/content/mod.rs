//! One Iceberg table in its writer's memory: its files, their dead rows, and the changes since its last snapshot.
//!
//! Each data file has a range of row numbers. They last only as long as this memory, and no file has them.

mod load;
mod merge;
mod plan;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use thalweg_columns::Layout;

use crate::folder::parse_path;
use crate::iceberg::{FileEntry, History, Totals};
use crate::jobs::{NewFile, ReadOffsets};
use crate::writer::Attempt;
use crate::{Error, Result, Site};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(crate) struct RowNumber(pub(crate) u64);

impl RowNumber {
    pub(crate) const fn plus(self, rows: u64) -> Self {
        Self(self.0 + rows)
    }

    fn position_from(self, first: Self) -> u32 {
        u32::try_from(self.0 - first.0).expect("a file has a limit on its rows")
    }
}

pub(crate) struct Content {
    /// The subfolder with its `data` and `metadata`.
    pub(crate) name: &'static str,
    pub(crate) history: History,
    /// By their first rows.
    data: BTreeMap<RowNumber, DataFile>,
    deletes: Vec<DeleteFile>,
    /// The dead rows that no file of deletes has yet.
    unwritten: Vec<RowNumber>,
    next_row: RowNumber,
    changes: Changes,
    /// Files that were replaced before a snapshot had them.
    discarded: Vec<String>,
}

/// A row, and the place of its record.
pub(crate) struct LiveRow {
    number: RowNumber,
    pub(crate) partition: usize,
    pub(crate) offset: i64,
}

struct Listed {
    entry: FileEntry,
    /// The path of its manifest. `None` until a snapshot has it.
    manifest: Option<String>,
}

struct DataFile {
    listed: Listed,
    dead: u64,
}

struct DeleteFile {
    listed: Listed,
    /// Ascending, and only those of present data files.
    rows: Vec<RowNumber>,
}

/// Since the last snapshot.
#[derive(Default, PartialEq, Eq)]
struct Changes {
    adds_rows: bool,
    deletes_rows: bool,
    /// The manifests that list a removed file.
    stale: BTreeSet<String>,
}

impl DataFile {
    const fn rows(&self) -> u64 {
        self.listed.entry.summary.rows
    }

    /// The id of its layout, which its name has.
    fn schema_id(&self) -> Option<&str> {
        parse_path(&self.listed.entry.path).map(|(_, ending)| ending.trim_end_matches(".parquet"))
    }
}

impl Content {
    pub(crate) fn empty(name: &'static str, history: History) -> Self {
        Self {
            name,
            history,
            data: BTreeMap::new(),
            deletes: Vec::new(),
            unwritten: Vec::new(),
            next_row: RowNumber::default(),
            changes: Changes::default(),
            discarded: Vec::new(),
        }
    }

    pub(crate) fn live_rows(&self) -> u64 {
        self.data.values().map(|file| file.rows() - file.dead).sum()
    }

    pub(crate) fn totals(&self) -> Totals {
        let rows_of = |listed: &Listed| listed.entry.summary.rows;
        Totals {
            rows: self.data.values().map(DataFile::rows).sum(),
            deletes: self.deletes.iter().map(|file| rows_of(&file.listed)).sum(),
            data_files: self.data.len() as u64,
            delete_files: self.deletes.len() as u64,
            size_bytes: self.listed().map(|listed| listed.entry.size_bytes).sum(),
        }
    }

    /// All files that a snapshot needs.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.history.paths().chain(self.listed().map(|listed| listed.entry.path.as_str()))
    }

    fn listed(&self) -> impl Iterator<Item = &Listed> {
        self.data.values().map(|file| &file.listed).chain(self.deletes.iter().map(|file| &file.listed))
    }

    /// The number of rows that have died since the last snapshot, and are still in their files.
    pub(crate) const fn unwritten_deletes(&self) -> usize {
        self.unwritten.len()
    }

    /// Stores a file with new rows. Returns the number of the first.
    pub(crate) async fn append(
        &mut self,
        attempt: &Attempt<impl Site>,
        layout: Layout,
        file: NewFile,
    ) -> Result<RowNumber> {
        self.history.set_layout(layout);
        self.changes.adds_rows = true;
        let listed = self.store(attempt, &format!("schema{}", self.history.layout().0), file).await?;
        Ok(self.insert(listed))
    }

    async fn store(&self, attempt: &Attempt<impl Site>, label: &str, file: NewFile) -> Result<Listed> {
        let path = attempt.new_path(&format!("{}/data", self.name), &format!("{label}.parquet"));
        let size_bytes = file.content.len() as u64;
        attempt.folder.put(&path, file.content.into_vec()).await?;

        let entry = FileEntry { path, sequence: self.history.next_sequence(), size_bytes, summary: file.summary };
        Ok(Listed { entry, manifest: None })
    }

    fn insert(&mut self, listed: Listed) -> RowNumber {
        let first = self.next_row;
        self.next_row = first.plus(listed.entry.summary.rows);
        assert!(self.next_row > first, "a data file has rows");
        self.data.insert(first, DataFile { listed, dead: 0 });
        first
    }

    /// The row must be alive.
    pub(crate) fn kill(&mut self, row: RowNumber, now_ms: i64) {
        let (first, file) = self.data.range_mut(..=row).next_back().expect("a live row has a file");
        assert!(row < first.plus(file.rows()) && file.dead < file.rows(), "a live row has a file");
        if file.dead == 0 {
            self.history.dead_since_ms.insert(file.listed.entry.path.clone(), now_ms);
        }
        file.dead += 1;
        self.unwritten.push(row);
        self.changes.deletes_rows = true;
    }

    /// Kills the rows from an offset of each partition on, and all rows of further partitions. Returns their number.
    pub(crate) async fn kill_from(&mut self, attempt: &Attempt<impl Site>, from: &[i64], lowest: i64) -> Result<u64> {
        let mut killed = 0;
        for first in self.files_within(&(lowest..i64::MAX)) {
            for row in self.read_live(attempt, first).await? {
                if from.get(row.partition).is_none_or(|from| row.offset >= *from) {
                    self.kill(row.number, attempt.began_ms);
                    killed += 1;
                }
            }
            if self.data.get(&first).is_some_and(|file| file.dead == file.rows()) {
                self.remove(first);
            }
        }
        Ok(killed)
    }

    /// The first rows of the data files that may have some of these offsets, in any partition.
    pub(crate) fn files_within(&self, offsets: &Range<i64>) -> Vec<RowNumber> {
        let overlaps = |[first, last]: [i64; 2]| first < offsets.end && last >= offsets.start;
        let files = self.data.iter().filter(|(_, file)| file.listed.entry.summary.offsets().is_none_or(overlaps));
        files.map(|(first, _)| *first).collect()
    }

    /// The live rows of the data file that begins with this row.
    pub(crate) async fn read_live(&mut self, attempt: &Attempt<impl Site>, first: RowNumber) -> Result<Vec<LiveRow>> {
        let file = self.data.get(&first).expect("the file is present");
        let offsets = attempt.read(&file.listed.entry.path, ReadOffsets).await?;
        if offsets.len() as u64 != file.rows() {
            return Err(Error::unreadable(&file.listed.entry.path)("it has other rows than its manifest says"));
        }

        let dead = self.dead_positions(first);
        let mut live = Vec::new();
        for (position, (partition, offset)) in (0_u32..).zip(offsets) {
            if dead.binary_search(&position).is_err() {
                live.push(LiveRow { number: first.plus(position.into()), partition: partition as usize, offset });
            }
        }
        Ok(live)
    }

    fn numbers_of(&self, first: RowNumber) -> Range<RowNumber> {
        first..first.plus(self.data.get(&first).expect("the file is present").rows())
    }

    /// Ascending.
    fn dead_positions(&mut self, first: RowNumber) -> Vec<u32> {
        self.unwritten.sort();
        let numbers = self.numbers_of(first);
        let lists = self.deletes.iter().map(|file| &file.rows).chain([&self.unwritten]);
        let dead = lists.flat_map(|rows| rows.get(span(rows, &numbers)).into_iter().flatten());

        let mut positions: Vec<u32> = dead.map(|row| row.position_from(first)).collect();
        positions.sort();
        positions
    }

    /// Its live rows must have gone to another file.
    fn remove(&mut self, first: RowNumber) {
        self.unwritten.sort();
        let numbers = self.numbers_of(first);
        for rows in self.deletes.iter_mut().map(|file| &mut file.rows).chain([&mut self.unwritten]) {
            rows.drain(span(rows, &numbers));
        }

        let file = self.data.remove(&first).expect("the file is present");
        self.history.dead_since_ms.remove(&file.listed.entry.path);
        self.retire(file.listed);
        let spent: Vec<_> = self.deletes.extract_if(.., |file| file.rows.is_empty()).collect();
        spent.into_iter().for_each(|file| self.retire(file.listed));
    }

    fn retire(&mut self, listed: Listed) {
        match listed.manifest {
            Some(manifest) => {
                self.changes.stale.insert(manifest);
                self.history.retire(listed.entry.path, listed.entry.sequence);
            }
            None => self.discarded.push(listed.entry.path),
        }
    }
}

/// The positions of these numbers in an ascending list.
fn span(rows: &[RowNumber], numbers: &Range<RowNumber>) -> Range<usize> {
    rows.partition_point(|row| *row < numbers.start)..rows.partition_point(|row| *row < numbers.end)
}
