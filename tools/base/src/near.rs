//! "Did you mean …?"

pub use thalweg_text::near::suggestion;

use crate::escape::printable;
use crate::progress;

/// Prints a note if `name` is not among the `known` ones. Commands that accept any name call it before they act.
pub fn note_unknown<'a>(kind: &str, name: &str, known: impl Iterator<Item = &'a str> + Clone, consequence: &str) {
    if !known.clone().any(|known| known == name) {
        let guess = suggestion(name, known).map(|guess| format!("; {}", printable(&guess))).unwrap_or_default();
        progress::note(format!("note: there is no {kind} `{}`; {consequence}{guess}", printable(name)));
    }
}
