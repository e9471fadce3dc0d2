//! The differences between two texts, by lines.
//!
//! The results are those of `similar::TextDiff`, which compiles each of its algorithms for several types of input: a
//! megabyte of code in each crate that calls it. This module compiles only Myers' algorithm.

use std::time::Instant;

pub use similar::ChangeTag;
use similar::algorithms::{Capture, Compact, IdentifyDistinct, Replace, myers};
use similar::udiff::UnifiedHunkHeader;
use similar::{Change, DiffOp, DiffableStr as _, group_diff_ops};

const CONTEXT_LINES: usize = 3;

/// Changed lines, with up to three unchanged ones around them.
pub struct Hunk<'a> {
    header: UnifiedHunkHeader,
    /// Each with its line ending.
    pub lines: Vec<Change<&'a str>>,
}

/// Equal texts have no hunks. After `deadline`, the search settles for more changes than necessary.
pub fn hunks<'a>(old: &'a str, new: &'a str, deadline: Option<Instant>) -> Vec<Hunk<'a>> {
    let old = old.tokenize_lines();
    let new = new.tokenize_lines();

    let mut hunks = Vec::new();
    for group in group_diff_ops(edits(&old, &new, deadline), CONTEXT_LINES) {
        let lines = group.iter().flat_map(|edit| edit.iter_changes(&old, &new)).collect();
        hunks.push(Hunk { header: UnifiedHunkHeader::new(&group), lines });
    }
    hunks
}

/// The format of `diff -u`, which is empty without hunks.
pub fn unified(old_name: &str, new_name: &str, hunks: &[Hunk<'_>]) -> String {
    if hunks.is_empty() {
        return String::new();
    }

    let mut text = format!("--- {old_name}\n+++ {new_name}\n");
    for hunk in hunks {
        text += &format!("{}\n", hunk.header);
        for line in &hunk.lines {
            text += &format!("{}{}", line.tag(), line.value());
            if line.missing_newline() {
                text += "\n\\ No newline at end of file\n";
            }
        }
    }
    text
}

fn edits(old: &[&str], new: &[&str], deadline: Option<Instant>) -> Vec<DiffOp> {
    // Numbers compare faster than the lines that they stand for.
    let numbered = IdentifyDistinct::<u32>::new(old, 0..old.len(), new, 0..new.len());
    let old = numbered.old_lookup();
    let new = numbered.new_lookup();

    let mut edits = Compact::new(Replace::new(Capture::new()), old, new);
    let Ok(()) = myers::diff_deadline(&mut edits, old, numbered.old_range(), new, numbered.new_range(), deadline);
    edits.into_inner().into_inner().into_ops()
}

#[cfg(test)]
mod tests {
    use similar::TextDiff;

    use super::{hunks, unified};

    #[test]
    fn the_unified_format_is_that_of_the_library() {
        let long: String = (0..300).map(|number| format!("{}\n", number % 70)).collect();
        let edited = long.replace("13\n", "").replace("40\n", "a\nb\n");
        let texts = ["", "a", "a\n", "a\nb", "a\r\nb\r", "b\na\na\nb\n", &long, &edited];

        for old in texts {
            for new in texts {
                let expected = TextDiff::from_lines(old, new).unified_diff().header("old", "new").to_string();
                assert_eq!(unified("old", "new", &hunks(old, new, None)), expected);
            }
        }
    }
}
