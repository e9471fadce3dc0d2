//! The parameters that select records: `q`, `from`, `at`, `partition` and `format`. `columns` adds to their list.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use thalweg_client::Brokers as _;
use thalweg_client::offsets::Moment;
use thalweg_text::time::format_ms;

use super::search::Search;
use super::topic_reader::{Extent, TopicReader};
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::ui::Command;

pub(super) const NAMES: [&str; 6] = ["q", "from", "at", "partition", "format", "columns"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Newest,
    Live,
    Oldest,
    Offset(i64),
    Time(i64),
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Appearance {
    /// With its schema, or else as JSON, text or bytes.
    Decoded,
    /// Like `Decoded`, and a value without a schema by the numbers of its fields.
    Protobuf,
    Text,
    Bytes,
}

pub(super) struct Query {
    pub(super) start: Start,
    /// Empty for all.
    pub(super) partitions: BTreeSet<i32>,
    pub(super) search: Option<Search>,
    pub(super) appearance: Appearance,
}

impl Query {
    /// A time such as `-15m` counts from `now_ms`.
    pub(super) fn parse(params: &Params, now_ms: i64) -> Result<Self> {
        let start = match params.get("from").unwrap_or("newest") {
            "newest" => Start::Newest,
            "live" => Start::Live,
            "oldest" => Start::Oldest,
            "offset" => Start::Offset(params.number("at")?.ok_or_else(|| Problem::invalid("The offset is missing."))?),
            "time" => Start::Time(params.time_ms("at", now_ms)?),
            other => return Err(Problem::invalid(format!("`{other}` is no place to start from."))),
        };
        Ok(Self {
            start,
            partitions: params.partitions("partition")?,
            search: params.get("q").map(|text| Search::new(text, now_ms)).transpose()?,
            appearance: match params.get("format") {
                Some("protobuf") => Appearance::Protobuf,
                Some("text") => Appearance::Text,
                Some("bytes") => Appearance::Bytes,
                _ => Appearance::Decoded,
            },
        })
    }

    /// The `thalweg consume` that reads the same range.
    pub(super) fn command(&self, topic: &str) -> Command {
        let from = match self.start {
            Start::Offset(offset) => Some(offset.to_string()),
            Start::Time(unix_ms) => Some(format!("@{}", format_ms(unix_ms))),
            Start::Newest | Start::Live | Start::Oldest => None,
        };
        Command::new("consume")
            .operand(topic)
            .option("--from", from)
            .option("-p", &self.partitions)
            .option("--filter", self.search.as_ref().map(Search::text))
            .flag(
                "--no-registry",
                self.search.is_some() && matches!(self.appearance, Appearance::Text | Appearance::Bytes),
            )
            .flag("-e", true)
            .flag("--json", true)
    }
}

impl Start {
    pub(super) const fn is_backward(self) -> bool {
        matches!(self, Self::Newest | Self::Live)
    }

    /// The offsets to read in each of the reader's partitions.
    pub(super) async fn ranges(self, reader: &TopicReader) -> Result<Vec<Range<i64>>> {
        let times = match self {
            Self::Time(unix_ms) => Some(
                reader.client.clone().offsets(&reader.topic, Moment::Time { unix_ms, read_committed: false }).await?,
            ),
            _ => None,
        };
        let range = |Extent { partition, start, stable, end, failure, .. }: &Extent| {
            Ok(match (self, &times) {
                _ if failure.is_some() => 0..0,
                // A live view shows a record once, so it waits for the outcome of its transaction.
                (Self::Live, _) => *start..*stable,
                (Self::Offset(offset), _) => offset.max(*start).min(*end)..*end,
                (_, Some(times)) => {
                    Some(times.get(*partition)?).filter(|offset| *offset >= 0).unwrap_or(*end).min(*end)..*end
                }
                _ => *start..*end,
            })
        };
        reader.extents.iter().map(range).collect()
    }
}
