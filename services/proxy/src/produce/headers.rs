//! The headers of a record in a request. A body has room for a million, so they are counted before they are built.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use thalweg_protocol::Quoted;

use super::Header;
use crate::error::Result;
use crate::formats::Format;
use crate::formats::json::List;

/// A well-formed list of headers, as text.
#[derive(Default)]
pub(super) struct GivenHeaders<'a> {
    text: &'a str,
    count: usize,
}

/// v2 has `key`, and v3 `name`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GivenHeader<'a> {
    #[serde(alias = "name")]
    key: String,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

impl<'de: 'a, 'a> Deserialize<'de> for GivenHeaders<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <&RawValue>::deserialize(deserializer)?.get();
        let list: List<GivenHeader<'_>> = serde_json::from_str(text).map_err(D::Error::custom)?;
        Ok(Self { text, count: list.0.len() })
    }
}

impl GivenHeaders<'_> {
    pub(super) const fn count(&self) -> usize {
        self.count
    }

    pub(super) fn read(&self) -> Result<Vec<Header>> {
        if self.count == 0 {
            return Ok(Vec::new());
        }
        let read = |GivenHeader { key, value }| match value.map(|text| Format::Binary.to_bytes(text)).transpose() {
            Ok(value) => Ok((key, value)),
            Err(error) => Err(error.within(format_args!("header {}", Quoted(key)))),
        };
        let list: List<GivenHeader<'_>> = serde_json::from_str(self.text)?;
        list.0.into_iter().map(read).collect()
    }
}
