//! The differences between two texts, by lines.
//!
//! The results are those of `similar::TextDiff`. Its feature `text` compiles each algorithm for several types of input,
//! which is a megabyte of code. This module compiles only Myers' algorithm.

use std::ops::Range;
use std::time::Instant;

pub use similar::ChangeTag;
use similar::algorithms::{Capture, Compact, IdentifyDistinct, Replace, myers};
use similar::{Change, DiffOp, group_diff_ops};

const CONTEXT_LINES: usize = 3;

/// Changed lines, with up to three unchanged ones around them.
pub struct Hunk<'a> {
    /// The lines that it spans in each text, counted from 0.
    old: Range<usize>,
    new: Range<usize>,
    /// Each with its line ending.
    pub lines: Vec<Change<&'a str>>,
}

/// Equal texts have no hunks. After `deadline`, the search settles for more changes than necessary.
pub fn hunks<'a>(old: &'a str, new: &'a str, deadline: Option<Instant>) -> Vec<Hunk<'a>> {
    let old = lines(old);
    let new = lines(new);

    let mut hunks = Vec::new();
    for group in group_diff_ops(edits(&old, &new, deadline), CONTEXT_LINES) {
        let (Some(first), Some(last)) = (group.first(), group.last()) else { continue };
        hunks.push(Hunk {
            old: first.old_range().start..last.old_range().end,
            new: first.new_range().start..last.new_range().end,
            lines: group.iter().flat_map(|edit| edit.iter_changes(&old, &new)).collect(),
        });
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
        text += &format!("@@ -{} +{} @@\n", span(&hunk.old), span(&hunk.new));
        for line in &hunk.lines {
            text += &format!("{}{}", line.tag(), line.value());
            if !line.value().ends_with(['\r', '\n']) {
                text += "\n\\ No newline at end of file\n";
            }
        }
    }
    text
}

/// A hunk's lines as its header gives them. An empty span is named by the line before it.
fn span(lines: &Range<usize>) -> String {
    match lines.len() {
        0 => format!("{},0", lines.start),
        1 => format!("{}", lines.start + 1),
        count => format!("{},{count}", lines.start + 1),
    }
}

/// Each line keeps its ending: LF, CR LF or CR.
fn lines(mut text: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    while !text.is_empty() {
        let length = match text.find(['\r', '\n']) {
            Some(end) if text[end..].starts_with("\r\n") => end + 2,
            Some(end) => end + 1,
            None => text.len(),
        };

        let (line, rest) = text.split_at(length);
        lines.push(line);
        text = rest;
    }
    lines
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
        let texts = ["", "a", "a\n", "a\nb", "a\r\nb\r", "\r\rä\n\r\n", "b\na\na\nb\n", &long, &edited];

        for old in texts {
            for new in texts {
                let expected = TextDiff::from_lines(old, new).unified_diff().header("old", "new").to_string();
                assert_eq!(unified("old", "new", &hunks(old, new, None)), expected);
            }
        }
    }
}
