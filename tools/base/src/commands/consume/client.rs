//! The read loop of `thalweg consume`.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _, Write as _};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use regex::Regex;
use thalweg_admin::scope::check_partitions;
use thalweg_client::Error;
use thalweg_client::consumer::{Config, Consumer, Notice, Origin, Pattern, Selection, Start, Until};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::Record;

use crate::client::Overrides;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::global::Global;
use crate::progress::{self, Progress};
use crate::registry::Registry;

use super::Arguments;
use super::decode::Decoder;
use super::filter::RecordFilter;
use super::parquet::Export;
use super::show::{Message, Show};

/// The longest wait of one poll. The output is written after each poll.
const POLL: Duration = Duration::from_millis(100);
/// With a slow reader of stdout, a poll ends after this time, so that the group can commit and rebalance.
const POLL_TIME_MAX: Duration = Duration::from_secs(5);
/// The time until an added partition or a new topic is found.
const METADATA_AGE_MAX: Duration = Duration::from_secs(10);
/// Most transactions end sooner, so a shorter wait for one gets no note.
const QUIET_WAIT_MAX: Duration = Duration::from_secs(2);
/// The output is also written when it reaches this size.
const OUTPUT_SIZE_BYTES: usize = 64 << 10;

pub(super) fn consume(global: &Global, arguments: &Arguments, show: Show) -> Result<(), Failure> {
    let overrides = Overrides::parse(&arguments.property)?;
    let filter = arguments.filter.open(global, &arguments.schemas.address, &overrides, arguments.schemas.context())?;
    let export = arguments.parquet.as_deref().map(|path| export_to(path, global, arguments, &overrides)).transpose()?;
    let mut cluster = Cluster::connect_with(global, &overrides)?;
    let selection = select(&mut cluster, arguments)?;
    let partitions = selection.topics.iter().map(|topic| (topic.name.clone(), topic.partitions.len())).collect();
    let mut consumer = consumer(cluster, selection, arguments, &overrides)?;
    let decoder = Decoder::new(global, &arguments.schemas, &overrides, &show)?;
    let mut printer = Printer {
        arguments,
        show,
        filter,
        decoder,
        export,
        partitions,
        count: 0,
        size_bytes: 0,
        out: Vec::new(),
        unwritten: Vec::new(),
        written: Vec::new(),
        first_gap: None,
    };
    let read = printer.run(&mut consumer);
    consumer.close().map_err(|error| Failure::from(error).context("cannot commit the group's offsets"))?;
    read?;
    let whole = printer.check_whole();
    printer.export.map_or(Ok(()), |export| export.finish(global)).and(whole)?;
    printer.decoder.as_ref().map_or(Ok(()), Decoder::finish)
}

fn export_to(path: &Path, global: &Global, arguments: &Arguments, overrides: &Overrides) -> Result<Export, Failure> {
    let schemas = &arguments.schemas;
    let registry = (!arguments.filter.no_registry).then(|| Registry::open(global, &schemas.address, overrides));
    Export::open(path, registry.transpose()?.map(|registry| Decoder::with(registry, schemas.context())))
}

fn consumer(
    cluster: Cluster,
    selection: Selection,
    arguments: &Arguments,
    overrides: &Overrides,
) -> Result<Consumer, Failure> {
    let until = arguments.until.unwrap_or_default();
    let mut base = Config {
        reset: arguments.group.is_some().then_some(arguments.from),
        skips_deleted: true,
        until: Until { end: until.end || arguments.stops_at_end(), ..until },
        metadata_age_max: METADATA_AGE_MAX,
        ..Config::default()
    };
    base.limits.read_committed = !arguments.uncommitted;
    let config = overrides.consumer(&base);
    match (&arguments.group, arguments.from) {
        (Some(group), Start::Beginning | Start::End) => {
            let group = overrides.group(group, config.metadata_age_max)?;
            Ok(Consumer::subscribe(cluster.into_client(), selection, config, group))
        }
        (Some(_), _) => Err(Failure::usage("a group begins where it left off, or at --from start|end when it is new")
            .hint("leave out --group to begin at an offset or a time")),
        (None, start) => Ok(Consumer::assign(cluster.into_client(), selection, config, start)),
    }
}

fn select(cluster: &mut Cluster, arguments: &Arguments) -> Result<Selection, Failure> {
    let mut topics = BTreeMap::new();
    for name in &arguments.topics {
        let topic = cluster.topic(name)?;
        check_partitions(&topic, &arguments.partition)?;
        topics.insert(name.clone(), topic);
    }
    let matches = |regex: Regex| -> Pattern { Arc::new(move |topic| !topic.internal && regex.is_match(&topic.name)) };
    let pattern = arguments.regex.clone().map(matches);
    if let Some(matches) = &pattern {
        topics.extend(cluster.topics()?.into_iter().filter(|topic| matches(topic)).map(|it| (it.name.clone(), it)));
    }
    if topics.is_empty() {
        return Err(Failure::new("no topic matches").hint("the expression must match a whole name, such as 'orders.*'"));
    }
    Ok(Selection { topics: topics.into_values().collect(), partitions: arguments.partition.clone(), pattern })
}

struct Printer<'a> {
    arguments: &'a Arguments,
    show: Show,
    filter: Option<RecordFilter>,
    decoder: Option<Decoder>,
    /// It takes the records in place of stdout.
    export: Option<Export>,
    /// Their number in each topic, at the start.
    partitions: BTreeMap<String, usize>,
    count: u64,
    size_bytes: u64,
    out: Vec<u8>,
    /// The last offset of each run of a partition's records in `out`.
    unwritten: Vec<(String, i32, i64)>,
    /// The same for the records on stdout. Only these may be committed.
    written: Vec<(String, i32, i64)>,
    first_gap: Option<Notice>,
}

impl Printer<'_> {
    fn run(&mut self, consumer: &mut Consumer) -> Result<(), Failure> {
        let mut progress = Progress::new("records", None, self.export.is_some() || !io::stdout().is_terminal());
        let mut note_due = Some(Instant::now() + QUIET_WAIT_MAX);
        while !(self.has_enough() || consumer.is_finished()) {
            let was_disconnected = consumer.is_disconnected();
            self.poll(consumer)?;
            if consumer.is_disconnected() && !was_disconnected {
                progress::note("warning: no broker answers; still trying (stop with Ctrl-C)");
            }
            if note_due.is_some_and(|due| due <= Instant::now())
                && let Some((partition, offset)) = consumer.awaited_transaction()
            {
                progress::note(format!(
                    "note: waiting for the open transaction at offset {offset} of {partition}; `thalweg txn list` shows it"
                ));
                note_due = None;
            }
            progress.at(self.count, self.size_bytes);
        }
        Ok(())
    }

    /// A read up to an end is a copy, and its original may be deleted next.
    fn check_whole(&self) -> Result<(), Failure> {
        let is_copy = self.export.is_some() || self.arguments.until_end || self.arguments.until.is_some();
        match self.first_gap.as_ref().filter(|_| is_copy) {
            Some(gap) => Err(Failure::new(format!("the output is not the whole range: {gap}"))),
            None => Ok(()),
        }
    }

    fn has_enough(&self) -> bool {
        self.arguments.count.is_some_and(|count| self.count >= count)
    }

    fn poll(&mut self, consumer: &mut Consumer) -> Result<(), Failure> {
        let (started, mut added, mut written) = (Instant::now(), Ok(()), Ok(()));
        let polled = consumer.poll(POLL, |origin, record| {
            added = self.add(origin, record);
            let mut stops = added.is_err() || self.has_enough();
            if self.out.len() >= OUTPUT_SIZE_BYTES {
                written = self.write();
                stops |= written.is_err() || started.elapsed() > POLL_TIME_MAX;
            }
            if stops { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let written = written.and_then(|()| self.write()).and(added);
        for (topic, partition, offset) in std::mem::take(&mut self.written) {
            consumer.mark_processed_up_to(Origin { topic: &topic, partition }, offset);
        }
        if written.is_ok() {
            consumer.mark_processed();
        }
        for notice in consumer.take_notices() {
            progress::note(format!("warning: {notice}"));
            self.first_gap.get_or_insert(notice);
        }
        polled.map_err(read_failure).and(written)
    }

    fn add(&mut self, Origin { topic, partition }: Origin<'_>, record: &Record) -> Result<(), Failure> {
        if let Some(filter) = &self.filter
            && !filter.matches(topic, partition, record)?
        {
            return Ok(());
        }

        if let Some(export) = &mut self.export {
            export.add(topic, partition, record)?;
        } else {
            self.render(topic, partition, record)?;
        }
        self.count += 1;
        self.size_bytes += record.key.iter().chain(&record.value).map(|bytes| bytes.len() as u64).sum::<u64>();
        Ok(())
    }

    fn render(&mut self, topic: &str, partition: i32, record: &Record) -> Result<(), Failure> {
        let topic_partitions = self.partitions.get(topic).copied();
        let mut message = Message { topic, partition, topic_partitions, record, decoded: None };
        message.decoded = self.decoder.as_mut().map(|decoder| decoder.decode(&message)).transpose()?;
        match self.unwritten.last_mut().filter(|last| last.0 == topic && last.1 == partition) {
            Some(last) => last.2 = record.offset.0,
            None => self.unwritten.push((topic.to_owned(), partition, record.offset.0)),
        }
        self.show.render(&message, &mut self.out);
        Ok(())
    }

    fn write(&mut self) -> Result<(), Failure> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(&self.out).and_then(|()| stdout.flush()).map_err(|error| Failure::output(&error))?;
        self.out.clear();
        self.written.append(&mut self.unwritten);
        Ok(())
    }
}

fn read_failure(error: Error) -> Failure {
    match error {
        Error::NoOffset { topic, .. } => Failure::new(format!("topic `{topic}` has no such offset"))
            .with_code(ErrorCode::OffsetOutOfRange)
            .hint(format!("`thalweg topic describe {topic}` shows where each partition starts and ends")),
        other => Failure::from(other).context("cannot read"),
    }
}
