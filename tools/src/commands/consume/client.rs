//! The read loop of `thalweg consume`.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _, Write as _};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use thalweg_client::Error;
use thalweg_client::consumer::{Config, Consumer, Start};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::Record;

use crate::cli::Global;
use crate::client::Overrides;
use crate::cluster::{Cluster, check_partitions};
use crate::failure::Failure;
use crate::progress::{self, Progress};

use super::Arguments;
use super::show::{Message, Show};

/// The longest wait of one poll. The output is written after each poll.
const POLL: Duration = Duration::from_millis(100);
/// With a slow reader of stdout, a poll ends after this time, so that the group can commit and rebalance.
const POLL_TIME_MAX: Duration = Duration::from_secs(5);
/// The output is also written when it reaches this size.
const OUTPUT_SIZE_BYTES: usize = 64 << 10;

pub(super) fn consume(global: &Global, arguments: &Arguments, show: Show) -> Result<(), Failure> {
    let mut consumer = consumer(global, arguments)?;
    let mut printer = Printer {
        arguments,
        show,
        count: 0,
        size_bytes: 0,
        out: Vec::new(),
        unwritten: BTreeMap::new(),
        written: BTreeMap::new(),
    };
    let read = printer.run(&mut consumer);
    consumer.close().map_err(|error| Failure::from(error).context("cannot commit the group's offsets"))?;
    read
}

fn consumer(global: &Global, arguments: &Arguments) -> Result<Consumer, Failure> {
    let overrides = Overrides::parse(&arguments.property)?;
    let mut cluster = Cluster::connect_with(global, &overrides)?;
    let topic = cluster.topic(&arguments.topic)?;
    check_partitions(&topic, &arguments.partition)?;
    let mut base = Config { reset: arguments.group.is_some().then_some(arguments.from), ..Config::default() };
    base.limits.read_committed = !arguments.uncommitted;
    let config = overrides.consumer(&base);
    match (&arguments.group, arguments.from) {
        (Some(group), Start::Beginning | Start::End) => {
            Ok(Consumer::subscribe(cluster.into_client(), &topic, config, overrides.group(group)?))
        }
        (Some(_), _) => Err(Failure::usage("a group begins where it left off, or at --from start|end when it is new")
            .hint("leave out --group to begin at an offset or a time")),
        (None, start) => {
            let all: Vec<i32> = topic.partitions.iter().map(|partition| partition.index).collect();
            let partitions = if arguments.partition.is_empty() { &all } else { &arguments.partition };
            Ok(Consumer::assign(cluster.into_client(), &topic, config, partitions, start))
        }
    }
}

struct Printer<'a> {
    arguments: &'a Arguments,
    show: Show,
    count: u64,
    size_bytes: u64,
    out: Vec<u8>,
    /// The last offset of each partition in `out`.
    unwritten: BTreeMap<i32, i64>,
    /// The last offsets on stdout. Only these may be committed.
    written: BTreeMap<i32, i64>,
}

impl Printer<'_> {
    fn run(&mut self, consumer: &mut Consumer) -> Result<(), Failure> {
        let mut progress = Progress::new("records", None, !io::stdout().is_terminal());
        while !(self.has_enough() || self.arguments.until_end && consumer.is_at_end()) {
            let was_disconnected = consumer.is_disconnected();
            self.poll(consumer)?;
            if consumer.is_disconnected() && !was_disconnected {
                progress::note("warning: no broker answers; still trying (stop with Ctrl-C)");
            }
            progress.at(self.count, self.size_bytes);
        }
        Ok(())
    }

    fn has_enough(&self) -> bool {
        self.arguments.count.is_some_and(|count| self.count >= count)
    }

    fn poll(&mut self, consumer: &mut Consumer) -> Result<(), Failure> {
        let (started, mut written) = (Instant::now(), Ok(()));
        let polled = consumer.poll(POLL, |partition, record| {
            self.add(partition, record);
            let mut stops = self.has_enough();
            if self.out.len() >= OUTPUT_SIZE_BYTES {
                written = self.write();
                stops |= written.is_err() || started.elapsed() > POLL_TIME_MAX;
            }
            if stops { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let written = written.and_then(|()| self.write());
        for (partition, offset) in std::mem::take(&mut self.written) {
            consumer.mark_processed(partition, offset);
        }
        polled.map_err(|error| read_failure(error, &self.arguments.topic)).and(written)
    }

    fn add(&mut self, partition: i32, record: &Record) {
        self.unwritten.insert(partition, record.offset.0);
        self.count += 1;
        self.size_bytes += record.key.iter().chain(&record.value).map(|bytes| bytes.len() as u64).sum::<u64>();
        self.show.render(&Message { topic: &self.arguments.topic, partition, record }, &mut self.out);
    }

    fn write(&mut self) -> Result<(), Failure> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(&self.out).and_then(|()| stdout.flush()).map_err(|error| Failure::output(&error))?;
        self.out.clear();
        self.written.append(&mut self.unwritten);
        Ok(())
    }
}

fn read_failure(error: Error, topic: &str) -> Failure {
    match error {
        Error::NoOffset { .. } => Failure::new(format!("topic `{topic}` has no such offset"))
            .with_code(ErrorCode::OffsetOutOfRange)
            .hint(format!("`thalweg topic describe {topic}` shows where each partition starts and ends")),
        other => Failure::from(other).context("cannot read"),
    }
}
