//! The routes that store records. Each turns its request into [`Record`]s for a [`Destination`].

mod allowance;
mod destination;
mod drafts;
mod producers;
pub(crate) mod raw;
pub(crate) mod stream;
pub(crate) mod v2;
pub(crate) mod v3;

use serde::Deserialize;
use serde_json::value::RawValue;

use self::destination::Destination;
pub(crate) use self::producers::Producers;
use crate::error::Result;
use crate::formats::Format;
use crate::formats::json::List;

/// The memory of a record or a header on its way, beside its bytes.
const OVERHEAD_BYTES: usize = 256;

type Header = (String, Option<Vec<u8>>);

#[derive(Default)]
struct Record {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<Header>,
    partition: Option<i32>,
    /// `None` is the present.
    timestamp_ms: Option<i64>,
}

impl Record {
    fn memory_bytes(&self) -> usize {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(name, value)| OVERHEAD_BYTES + name.len() + length(value));
        OVERHEAD_BYTES + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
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

fn read_headers(given: List<GivenHeader<'_>>) -> Result<Vec<Header>> {
    let read = |GivenHeader { key, value }| match value.map(|text| Format::Binary.to_bytes(text)).transpose() {
        Ok(value) => Ok((key, value)),
        Err(error) => Err(error.within(format_args!("header {key}"))),
    };
    given.0.into_iter().map(read).collect()
}
