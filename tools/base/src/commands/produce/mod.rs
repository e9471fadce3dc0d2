//! `thalweg produce`

mod delivery;
mod input;
mod intake;
mod lines;
mod record;
mod schemas;

use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use thalweg_admin::scope::check_partitions;
use thalweg_client::producer::{Config, NewRecord, Producer};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_protocol::{TimestampMs, records};
use thalweg_text::files::intake::{Placement, Timestamps};
use thalweg_text::files::{Options, Record};

use crate::client::{Overrides, property};
use crate::cluster::Cluster;
use crate::consent::Accept;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::global::Global;
use crate::output::count;
use crate::progress::{self, Progress};
use crate::time;

use delivery::Summary;
use input::Input;
use intake::Gate;
use schemas::Schemas;

/// Each VALUE is one record. Without VALUEs, each line of stdin or of --file is one record.
#[derive(Debug, Clone, Args)]
#[command(group = clap::ArgGroup::new("objects").conflicts_with_all([
    "values", "whole", "json_lines", "key_separator", "bytes", "empty_is_null", "raw"
]))]
#[command(group = clap::ArgGroup::new("fields").args(["json_values", "csv", "schema", "schema_id"]).multiple(true))]
#[command(after_help = "Examples:
  thalweg produce orders first second
  thalweg produce orders -f orders.txt -K :
  thalweg produce orders -f spreadsheet.csv --csv --key-field id
  thalweg produce orders -f orders.json --schema orders-value
  thalweg consume orders -e --json | thalweg produce copy --json-lines")]
pub struct Arguments {
    topic: String,
    /// Values, one record each
    #[arg(value_name = "VALUE", conflicts_with_all = ["file", "json_lines", "whole"])]
    values: Vec<String>,
    /// Read records from this file instead of stdin (`-` is stdin)
    #[arg(short, long)]
    file: Option<PathBuf>,
    /// The whole input is one record
    #[arg(long, conflicts_with_all = ["json_lines", "key_separator"])]
    whole: bool,
    /// Each line is a record as `thalweg consume --json` writes it: key, value, headers, partition, timestamp
    #[arg(long, conflicts_with_all = ["key", "key_separator", "header", "bytes", "empty_is_null"])]
    json_lines: bool,
    /// With --json-lines: drop fields that are no part of a record
    #[arg(long, requires = "json_lines")]
    ignore_unknown_fields: bool,
    /// With --json-lines: write decoded keys and values as JSON text, without a schema
    #[arg(long, requires = "json_lines")]
    as_json: bool,
    /// Each JSON object, alone or in an array, is a record's value
    #[arg(long, group = "objects")]
    json_values: bool,
    /// The input is a spreadsheet's CSV file: each row after the headings becomes a JSON object
    #[arg(long, group = "objects")]
    csv: bool,
    /// With --csv: the character between cells, if not a comma, a semicolon or a tab
    #[arg(long, value_name = "CHARACTER", requires = "csv", value_parser = delimiter)]
    delimiter: Option<u8>,
    /// With --csv: leave out the first N lines, such as a title above the headings
    #[arg(long, value_name = "N", requires = "csv", default_value_t = 0)]
    skip_lines: usize,
    /// With --csv, --json-values or --schema: the column or field that is the key
    #[arg(long, value_name = "NAME", requires = "fields", conflicts_with_all = [
        "key", "values", "whole", "json_lines", "key_separator", "bytes", "empty_is_null", "raw"
    ])]
    key_field: Option<String>,
    /// Keep every byte of a line: carriage returns, a byte-order mark, UTF-16 and empty last lines
    #[arg(long, conflicts_with = "json_lines")]
    raw: bool,
    /// Leave out the first N records, to continue after a failure
    #[arg(long, value_name = "N", default_value_t = 0)]
    skip: u64,
    /// The timestamp of every record, such as `now`, 2026-11-20T07:00:00Z or Unix milliseconds
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = timestamp)]
    timestamp: Option<Timestamps>,
    /// The key of every record
    #[arg(short, long)]
    key: Option<String>,
    /// The separator between key and value on each line; \t is a tab
    #[arg(short = 'K', long, value_name = "TEXT", conflicts_with = "key", value_parser = separator)]
    key_separator: Option<String>,
    /// A header for every record; may be repeated
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = property)]
    header: Vec<(String, String)>,
    /// Write to this partition, regardless of the key
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// With --json-lines: `auto` keeps a record's partition, unless its topic had another number of them
    #[arg(long, value_name = "HOW", default_value = "auto", conflicts_with = "partition", value_parser = placement())]
    partitions: Placement,
    #[command(flatten)]
    accept: Accept,
    /// Keys and values are given in this encoding
    #[arg(long, value_enum, default_value_t)]
    bytes: Encoding,
    /// Write an empty value as null: a tombstone in a compacted topic
    #[arg(long)]
    empty_is_null: bool,
    /// The compression of batches
    #[arg(short = 'z', long, value_enum, default_value_t = Compression::None)]
    compression: Compression,
    /// The replicas that must acknowledge a record
    #[arg(short, long, value_enum, default_value_t = Acks::All)]
    acks: Acks,
    /// Print no summary
    #[arg(short, long)]
    quiet: bool,
    /// A client property, with librdkafka's name; may be repeated
    #[arg(short = 'X', long, value_name = "KEY=VALUE", value_parser = property)]
    property: Vec<(String, String)>,
    #[command(flatten)]
    schemas: schemas::Options,
}

impl Arguments {
    /// Whether no flag says how the input divides into records.
    fn leaves_format_open(&self) -> bool {
        let is_structured = self.csv || self.json_values || self.json_lines;
        let is_lines = self.raw || self.empty_is_null || self.key_separator.is_some() || self.bytes != Encoding::Text;
        self.values.is_empty() && !self.whole && !is_structured && !is_lines
    }

    fn file_options(&self) -> Options<'_> {
        Options {
            delimiter: self.delimiter,
            skip_lines: self.skip_lines,
            key_field: self.key_field.as_deref(),
            json_values: self.json_values,
            ignore_unknown_fields: self.ignore_unknown_fields,
            encodes_keys: self.schemas.encodes_keys(),
            keeps_stored_values: false,
            encodes_values: self.schemas.encodes_values(),
        }
    }

    fn named_file(&self) -> Option<&Path> {
        self.file.as_deref().filter(|path| path.as_os_str() != "-")
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Acks {
    /// Every in-sync replica
    All,
    /// The leader
    #[value(name = "1")]
    Leader,
    /// None: the broker sends no response
    #[value(name = "0")]
    Nobody,
}

fn separator(text: &str) -> Result<String, String> {
    let text = text.replace("\\t", "\t");
    if text.is_empty() { Err("a separator has at least one character".to_owned()) } else { Ok(text) }
}

fn delimiter(text: &str) -> Result<u8, String> {
    let [byte] = separator(text)?.into_bytes().try_into().map_err(|_| "expected one ASCII character")?;
    Ok(byte)
}

fn placement() -> impl TypedValueParser<Value = Placement> {
    let names = PossibleValuesParser::new(Placement::ALL.map(Placement::name));
    names.map(|name| Placement::named(&name).unwrap_or_default())
}

fn timestamp(text: &str) -> Result<Timestamps, &'static str> {
    if text == "now" {
        return Ok(Timestamps::Now);
    }
    let unix_ms = time::parse(text, time::now_ms()).filter(|ms| *ms >= 0);
    unix_ms.map(Timestamps::At).ok_or("expected a time such as 2026-11-20T07:00:00Z")
}

pub fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.topic == SCHEMAS_TOPIC {
        let problem = format!("{SCHEMAS_TOPIC} holds the registry's schemas, so only a registry writes to it");
        return Err(Failure::new(problem).hint("`thalweg schema import` adds schemas with their ids"));
    }
    let overrides = Overrides::parse(&arguments.property)?;
    let mut cluster = Cluster::connect_with(global, &overrides)?;
    let topic = cluster.topic(&arguments.topic)?;
    check_partitions(&topic, arguments.partition.as_slice())?;
    let schemas = Schemas::fetch(global, &arguments.schemas, &overrides)?;
    let arguments = &schemas.complete(arguments);
    let input = Input::open(arguments, &schemas)?;
    if input.is_terminal() && !arguments.quiet {
        progress::note("one record per line; Ctrl-D ends");
    }
    let config = overrides.producer(&config(global, arguments))?;
    let gate = Gate::look_up(&mut cluster, &topic, arguments, &config, input.is_repeatable());
    let records_max = check_all(&input, &gate, arguments).map_err(|failure| failure.also("nothing was written"))?;
    let mut producer = Producer::start(cluster.into_client(), &topic, config);
    let sent = send_all(&mut producer, &input, &gate, arguments, records_max);
    let deliveries = producer.finish();
    // A refused batch comes before a mistake that was read after it.
    let outcome = delivery::check(&deliveries, &arguments.topic, global).and(sent);
    let summary = Summary::new(&deliveries, &arguments.topic);
    if !arguments.quiet && (summary.records > 0 || outcome.is_ok()) {
        global.output().emit(&summary, Summary::text)?;
    }
    outcome.map_err(|failure| delivery::with_way_on(failure, &deliveries, arguments.skip))
}

/// Reads a file once without sending, so that a mistake in it writes nothing. Returns the number of records to send.
fn check_all(input: &Input<'_>, gate: &Gate, arguments: &Arguments) -> Result<u64, Failure> {
    if !input.is_repeatable() || arguments.whole {
        return Ok(u64::MAX);
    }
    let mut progress = Progress::new("records checked", input.size_bytes(), !arguments.quiet);
    let (mut all, mut until_last_value, mut size_bytes) = (0, 0, 0);
    for record in input.records(gate)? {
        let record = record?;
        all += 1;
        size_bytes += record.size_bytes();
        if record.value.is_none_or(|value| !value.is_empty()) {
            until_last_value = all;
        }
        progress.at(all, size_bytes);
    }
    let keeps_empty_lines =
        arguments.named_file().is_none() || arguments.raw || arguments.json_lines || arguments.key_separator.is_some();
    // An encoded value may be empty too.
    if keeps_empty_lines || arguments.schemas.encodes_values() || [0, all].contains(&until_last_value) {
        return Ok(all);
    }
    if !arguments.quiet {
        progress::note(format!("ignoring {} at the end; --raw sends all", count(all - until_last_value, "empty line")));
    }
    Ok(until_last_value)
}

fn config(global: &Global, arguments: &Arguments) -> Config {
    let compression = match arguments.compression {
        Compression::None => records::Compression::None,
        Compression::Gzip => records::Compression::Gzip,
        Compression::Snappy => records::Compression::Snappy,
        Compression::Lz4 => records::Compression::Lz4,
        Compression::Zstd => records::Compression::Zstd,
    };
    Config {
        acks: match arguments.acks {
            Acks::All => -1,
            Acks::Leader => 1,
            Acks::Nobody => 0,
        },
        is_idempotent: arguments.acks == Acks::All,
        codec: compression.into(),
        request_timeout: global.timeout(),
        delivery_timeout: global.timeout(),
        ..Config::default()
    }
}

fn send_all(
    producer: &mut Producer,
    input: &Input<'_>,
    gate: &Gate,
    arguments: &Arguments,
    records_max: u64,
) -> Result<(), Failure> {
    let mut progress = Progress::new("records", input.size_bytes(), !arguments.quiet && !input.is_terminal());
    let mut size_bytes = 0;
    for (number, record) in (1..=records_max).zip(input.records(gate)?) {
        let record = record?;
        size_bytes += record.size_bytes();
        if number > arguments.skip {
            send(producer, &record).map_err(|error| delivery::refusal(&arguments.topic, &error))?;
        }
        if producer.has_failed() {
            break;
        }
        progress.at(number, size_bytes);
    }
    Ok(())
}

fn send(producer: &mut Producer, record: &Record) -> thalweg_client::Result<()> {
    let headers: Vec<_> = record.headers.iter().map(|(key, value)| (key.as_slice(), value.as_deref())).collect();
    producer.send(&NewRecord {
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
        partition: record.partition,
        timestamp: record.timestamp.map(TimestampMs),
    })
}
