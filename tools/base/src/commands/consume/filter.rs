//! The option `--filter`, which takes the language of the console's search.

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};

use clap::Args;
use thalweg_protocol::records::Record;
use thalweg_schema::json::Json;
use thalweg_schema::wire::Side;
use thalweg_text::filter::{Content, Filter, Searchable, as_integer};

use super::decode::Decoder;
use super::show::Message;
use crate::client::Overrides;
use crate::failure::Failure;
use crate::global::Global;
use crate::registry::{Address, Registry};
use crate::time;

#[derive(Debug, Args)]
#[command(next_help_heading = "Filter")]
#[group(id = "filtering")]
pub struct Options {
    /// Only the records that match, as in the console's search: 'key = k-17 and value.amount > 100', or plain text
    #[arg(long, value_name = "FILTER", allow_hyphen_values = true)]
    filter: Option<String>,
    /// Take keys and values as bytes, also if they name a schema
    #[arg(long)]
    pub(super) no_registry: bool,
}

/// It decodes only the parts that the filter names, whatever the output shows.
pub struct RecordFilter {
    filter: Filter,
    decoder: Option<RefCell<Decoder>>,
}

impl Options {
    /// `None` without `--filter`.
    pub fn open(
        &self,
        global: &Global,
        address: &Address,
        overrides: &Overrides,
        context: &str,
    ) -> Result<Option<RecordFilter>, Failure> {
        let Some(text) = &self.filter else { return Ok(None) };
        let filter = Filter::parse(text, time::now_ms())
            .map_err(|flaw| Failure::usage(flaw.problem).hint(flaw.hint.unwrap_or_default()))?;
        let registry = (!self.no_registry).then(|| Registry::open(global, address, overrides)).transpose()?;
        let decoder = registry.map(|registry| RefCell::new(Decoder::with(registry, context)));
        Ok(Some(RecordFilter { filter, decoder }))
    }
}

impl RecordFilter {
    /// Fails if the registry does. A part that its schema does not decode is searched as bytes.
    pub fn matches(&self, topic: &str, partition: i32, record: &Record) -> Result<bool, Failure> {
        let candidate = Candidate {
            message: Message { topic, partition, topic_partitions: None, record, decoded: None },
            decoder: self.decoder.as_ref(),
            key: OnceCell::new(),
            value: OnceCell::new(),
            failure: OnceCell::new(),
        };
        let is_match = self.filter.matches(&candidate);
        match candidate.failure.into_inner() {
            Some(failure) => Err(failure.and_hint("--no-registry applies the filter to the stored bytes")),
            None => Ok(is_match),
        }
    }
}

struct Candidate<'a> {
    message: Message<'a>,
    decoder: Option<&'a RefCell<Decoder>>,
    key: OnceCell<Option<Json>>,
    value: OnceCell<Option<Json>>,
    failure: OnceCell<Failure>,
}

impl Candidate<'_> {
    fn decode(&self, side: Side, bytes: &[u8]) -> Option<Json> {
        match self.decoder?.borrow_mut().part(&self.message, side, Some(bytes)) {
            Ok(part) => part.json,
            Err(failure) => {
                self.failure.get_or_init(|| failure);
                None
            }
        }
    }
}

impl Searchable for Candidate<'_> {
    fn key(&self) -> Content<'_> {
        let Some(bytes) = self.message.record.key.as_deref() else { return Content::Null };
        let decode = || self.decode(Side::Key, bytes).or_else(|| Some(as_integer(bytes)?.1));
        self.key.get_or_init(decode).as_ref().map_or(Content::Bytes(bytes), Content::Decoded)
    }

    fn value(&self) -> Content<'_> {
        let Some(bytes) = self.message.record.value.as_deref() else { return Content::Null };
        let decode = || self.decode(Side::Value, bytes);
        self.value.get_or_init(decode).as_ref().map_or(Content::Bytes(bytes), Content::Decoded)
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<Cow<'_, [u8]>>)> {
        self.message.record.headers.iter().map(|(name, value)| (&**name, value.as_deref().map(Cow::from)))
    }

    fn partition(&self) -> i32 {
        self.message.partition
    }

    fn offset(&self) -> i64 {
        self.message.record.offset.0
    }

    fn timestamp_ms(&self) -> i64 {
        self.message.record.timestamp.0
    }
}
