//! Chooses the files that are written again. Sans-IO.
//!
//! Files of a similar size are merged when there are enough of them, so a row is rewritten a few times in all.

use std::collections::BTreeMap;

/// The files of one class that are merged, and the factor between the sizes of two classes.
const FAN_IN: u64 = 8;
/// Data files below this size are in the lowest class.
const SMALLEST_CLASS_BYTES: u64 = 64 << 10;
/// Likewise for files of deletes.
const SMALLEST_CLASS_DELETES: u64 = 8192;
const DEAD_PERCENT_MAX: u64 = 30;
/// A file of deletes gets no more rows.
pub(super) const DELETES_PER_FILE_MAX: usize = 2_000_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate<'a, Id> {
    pub(super) id: Id,
    /// Only files with the same one can be merged.
    pub(super) schema_id: Option<&'a str>,
    pub(super) size: FileSize,
    pub(super) dead: u64,
    /// Its dead rows must leave it now.
    pub(super) is_overdue: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FileSize {
    pub(super) bytes: u64,
    pub(super) rows: u64,
}

/// The inputs of the next merge, in their order. It is empty if none is due.
pub(super) fn next_merge<Id: Copy>(files: &[Candidate<'_, Id>], largest: FileSize) -> Vec<Id> {
    let is_due = |file: &&Candidate<'_, Id>| {
        file.dead > 0 && (file.is_overdue || file.dead * 100 >= file.size.rows * DEAD_PERCENT_MAX)
    };
    if let Some(first) = files.iter().find(is_due) {
        return within(files.iter().filter(is_due).filter(|file| file.schema_id == first.schema_id), largest);
    }

    let mut classes = BTreeMap::<_, Vec<_>>::new();
    for file in files.iter().filter(|file| file.size.bytes * 2 <= largest.bytes && file.size.rows * 2 <= largest.rows) {
        classes.entry((class_of(file.size.bytes, SMALLEST_CLASS_BYTES), file.schema_id)).or_default().push(file);
    }
    let full = classes.into_values().find(|class| class.len() as u64 >= FAN_IN);
    within(full.into_iter().flatten(), largest)
}

/// The positions of the files of deletes that are joined with the next one, from their numbers of rows.
pub(super) fn deletes_to_join(rows: impl Iterator<Item = usize>) -> Vec<usize> {
    let mut classes = BTreeMap::<_, Vec<_>>::new();
    for (position, rows) in rows.enumerate().filter(|(_, rows)| rows * 2 <= DELETES_PER_FILE_MAX) {
        classes.entry(class_of(rows as u64, SMALLEST_CLASS_DELETES)).or_default().push(position);
    }
    classes.into_values().filter(|class| class.len() as u64 >= FAN_IN).flatten().collect()
}

fn class_of(size: u64, smallest: u64) -> Option<u32> {
    (size / smallest).checked_ilog(FAN_IN)
}

/// The first file, and as many further ones as fit.
fn within<'a, Id: Copy + 'a>(files: impl Iterator<Item = &'a Candidate<'a, Id>>, largest: FileSize) -> Vec<Id> {
    let mut sum = FileSize { bytes: 0, rows: 0 };
    let fitting = files.enumerate().take_while(|(position, file)| {
        sum.bytes += file.size.bytes;
        sum.rows += file.size.rows;
        *position == 0 || (sum.bytes <= largest.bytes && sum.rows <= largest.rows)
    });
    fitting.map(|(_, file)| file.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGEST: FileSize = FileSize { bytes: 64 << 20, rows: 2 << 20 };

    fn file(id: usize, bytes: u64) -> Candidate<'static, usize> {
        Candidate { id, schema_id: None, size: FileSize { bytes, rows: bytes / 100 }, dead: 0, is_overdue: false }
    }

    #[test]
    fn small_commits_leave_few_files_and_rewrite_each_byte_a_few_times() {
        let (commits, commit_bytes) = (20_000, 50_000);
        let (mut files, mut rewritten_bytes) = (Vec::new(), 0);
        for id in 0..commits {
            files.push(file(id, commit_bytes));
            while let merged @ [first, ..] = &next_merge(&files, LARGEST)[..] {
                let bytes = files.extract_if(.., |file| merged.contains(&file.id)).map(|file| file.size.bytes).sum();
                files.push(file(*first, bytes));
                rewritten_bytes += bytes;
            }
        }

        let total_bytes = commits as u64 * commit_bytes;
        assert!(files.len() as u64 <= 2 * total_bytes / LARGEST.bytes + 4 * FAN_IN, "{} files", files.len());
        assert!(rewritten_bytes <= 4 * total_bytes, "{rewritten_bytes} bytes");
    }

    #[test]
    fn dead_rows_leave_when_they_are_many_or_old_and_layouts_stay_apart() {
        let with = |id, dead, is_overdue| Candidate { dead, is_overdue, ..file(id, 10_000) };
        let other = Candidate { schema_id: Some("other"), ..with(4, 50, false) };
        let files = [with(0, 29, false), with(1, 30, false), with(2, 0, true), other, with(3, 1, true)];
        assert_eq!(next_merge(&files, LARGEST), [1, 3]);
    }
}
