//! `thalweg consume`

mod client;
mod decode;
pub mod filter;
mod format;
mod parquet;
mod show;
pub mod start;

use std::path::PathBuf;

use clap::Args;
use regex::Regex;
use thalweg_client::consumer::{Start, Until};

use crate::client::property;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::global::Global;

use format::Format;

/// Without --group, every partition is read from --from on, and no offset is committed. With --group, reading continues
/// at the group's committed offsets, and the printed records are committed, with those that --filter has left out.
#[derive(Debug, Args)]
pub struct Arguments {
    #[arg(value_name = "TOPIC", required_unless_present = "regex")]
    topics: Vec<String>,
    /// Also read the topics whose whole name matches, including those that are created later
    #[arg(short, long, value_name = "EXPRESSION", value_parser = whole_name)]
    regex: Option<Regex>,
    /// The first record: start, end, an offset, -N (the last N of each partition), or @TIME
    ///
    /// TIME is 2026-11-20, 2026-11-20T07:00:00Z, milliseconds since 1970, or how long ago: -90s, -10m, -2h, -7d
    #[arg(long, value_name = "WHERE", default_value = "start", allow_hyphen_values = true, value_parser = start::parse)]
    from: Start,
    /// Stop after N records
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    /// Stop each partition before this offset, or before its first record at or after @TIME
    #[arg(long, value_name = "WHERE", value_parser = start::parse_until)]
    until: Option<Until>,
    /// Stop at the ends that the partitions have now, instead of waiting for more. Open transactions before them are awaited
    #[arg(short = 'e', long)]
    until_end: bool,
    /// Only this partition; may be repeated
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..), conflicts_with = "group")]
    partition: Vec<i32>,
    /// Read as a member of this consumer group
    #[arg(short, long)]
    group: Option<String>,
    /// Show the key before the value, with a tab between
    #[arg(short, long, conflicts_with = "format")]
    key: bool,
    /// The output template: %s value, %k key, %t topic, %p partition, %o offset, %T timestamp, %h headers, %S %K sizes, \n
    #[arg(short, long, value_name = "TEMPLATE", value_parser = format::parse)]
    format: Option<Format>,
    /// Show keys and values in this encoding
    #[arg(long, value_enum, default_value_t)]
    bytes: Encoding,
    /// Write the records to a new Parquet file, with a column for each field of their schemas. It stops at the present ends, unless --until or --count is given
    #[arg(long, value_name = "FILE", conflicts_with_all = ["regex", "group", "key", "format", "bytes", "decode"])]
    parquet: Option<PathBuf>,
    /// Include the records of open and aborted transactions
    #[arg(long)]
    uncommitted: bool,
    /// A client property, with librdkafka's name; may be repeated
    #[arg(short = 'X', long, value_name = "KEY=VALUE", value_parser = property)]
    property: Vec<(String, String)>,
    #[command(flatten)]
    schemas: decode::Options,
    #[command(flatten)]
    filter: filter::Options,
}

impl Arguments {
    /// A file needs an end.
    const fn stops_at_end(&self) -> bool {
        self.until_end || self.parquet.is_some() && self.until.is_none() && self.count.is_none()
    }
}

fn whole_name(expression: &str) -> Result<Regex, Box<dyn std::error::Error + Send + Sync>> {
    crate::expression::parse(expression)?;
    Ok(Regex::new(expression).and_then(|_| Regex::new(&format!("^(?:{expression})$")))?)
}

pub fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    if global.json && (arguments.format.is_some() || arguments.key) {
        return Err(Failure::usage("--json has a format of its own").hint("leave out --format and --key"));
    }
    if arguments.parquet.is_some() && arguments.topics.len() > 1 {
        return Err(Failure::usage("a Parquet file has one topic").hint("run the command for each"));
    }
    let show = show::Show::new(global.json, arguments);
    client::consume(global, arguments, show)
}
