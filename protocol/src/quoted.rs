//! Shortens a client's text for messages and logs.

use std::borrow::Cow;
use std::fmt;

/// Enough for the longest name of a topic.
const QUOTED_MAX_BYTES: usize = 256;

/// A client's text in a message. A message can repeat for each item of a request, so it must not grow with its input.
#[derive(Clone, Copy, Debug)]
pub struct Quoted<T>(pub T);

impl<T: AsRef<str>> fmt::Display for Quoted<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&shorten(self.0.as_ref(), QUOTED_MAX_BYTES))
    }
}

/// The first bytes of a text, and an ellipsis if there are more.
pub fn shorten(text: &str, size_max_bytes: usize) -> Cow<'_, str> {
    if text.len() <= size_max_bytes {
        return Cow::Borrowed(text);
    }
    let head = (0..=size_max_bytes).rev().find_map(|end| text.get(..end));
    Cow::Owned(format!("{}…", head.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_between_characters() {
        assert_eq!(["ab", "abc", "abcd", "abä"].map(|text| shorten(text, 3)), ["ab", "abc", "abc…", "ab…"]);
        assert_eq!(Quoted("!".repeat(30_000)).to_string(), format!("{}…", "!".repeat(256)));
    }
}
