//! A visitor's filter, and the record that it sees.

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use thalweg_text::filter::{Content, Encoded, Filter, Searchable};

use super::lens::Seen;
use crate::limits::DECODED_BUDGET;
use crate::problem::Result;

/// The text of a valid filter, for a decoder.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Search {
    text: String,
    now_ms: i64,
}

impl Search {
    pub(super) fn new(text: &str, now_ms: i64) -> Result<Self> {
        Filter::parse(text, now_ms)?;
        Ok(Self { text: text.to_owned(), now_ms })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// The comparison that text such as `total > 100` probably means. It is searched for as it is.
    pub(super) fn as_comparison(&self) -> Option<String> {
        let comparison = format!("value.{}", self.text);
        let is_filter = Filter::parse(&comparison, self.now_ms).is_ok_and(|it| !matches!(it, Filter::Anywhere(_)));
        (self.is_text() && is_filter).then_some(comparison)
    }

    pub(super) fn is_text(&self) -> bool {
        matches!(self.filter(), Filter::Anywhere(_))
    }

    pub(super) fn filter(&self) -> Filter {
        Filter::parse(&self.text, self.now_ms).expect("it was parsed before")
    }
}

impl Searchable for Seen<'_> {
    fn key(&self) -> Content<'_> {
        Seen::key(self).content()
    }

    fn value(&self) -> Content<'_> {
        Seen::value(self).content()
    }

    fn encoded_value(&self) -> Option<Encoded<'_>> {
        let (schema, framed) = Seen::encoded_value(self)?;
        Some(Encoded { schema, framed, budget: DECODED_BUDGET })
    }

    #[expect(clippy::map_identity, reason = "it shortens the items' lifetime")]
    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<Cow<'_, [u8]>>)> {
        Seen::headers(self).map(|(name, value)| (name, value))
    }

    fn partition(&self) -> i32 {
        self.partition
    }

    fn offset(&self) -> i64 {
        Seen::offset(self)
    }

    fn timestamp_ms(&self) -> i64 {
        self.timestamp_ms
    }
}
