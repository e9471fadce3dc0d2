//! `thalweg group retry`

mod write;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups::retry::{Choice, Letter, Origin, Queue, Receipt, State};
use thalweg_admin::scope::check_partitions;
use thalweg_client::consumer::{self, Consumer, Selection, Start, Until};
use thalweg_protocol::records::Record;
use thalweg_tools_base::commands::consume::filter::{self, RecordFilter};
use thalweg_tools_base::consent::Accept;

use self::write::{Outgoing, Writer};
use crate::cli::Global;
use crate::client::Overrides;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::{Table, count};
use crate::progress;
use crate::registry::Address;

/// The letters of one round are in memory. A crash repeats at most those.
const ROUND_LETTERS_MAX: usize = 10_000;
const ROUND_BYTES_MAX: usize = 32 << 20;
/// The output counts further letters.
const LISTED_MAX: usize = 1_000;
const POLL: Duration = Duration::from_millis(100);

/// Each letter becomes a new record of its topic, so every group that reads the topic gets it again. The offsets of the
/// group GROUP.retries remember which letters were sent.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    group: String,
    /// Only these letters of the queue; may be repeated
    #[arg(long = "letter", value_name = "PARTITION[:OFFSET[-LAST]]")]
    letters: Vec<Choice>,
    /// Also choose the letters that were sent before
    #[arg(long)]
    again: bool,
    /// Send each letter to the partition that it came from, for producers that do not hash keys as Kafka's Java client does
    #[arg(long)]
    keep_partition: bool,
    /// The queue, if it is not the group's present one
    #[arg(long, value_name = "TOPIC")]
    queue: Option<String>,
    /// Send the letters; the default only lists them
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    accept: Accept,
    #[command(flatten)]
    address: Address,
    #[command(flatten)]
    filter: filter::Options,
}

#[derive(Default, Serialize)]
struct Report {
    queue: String,
    executed: bool,
    /// The letters that were sent, or that `--execute` would send.
    chosen: u64,
    sent_before: u64,
    unsendable: u64,
    /// The first ones, without those that were sent before and stay.
    letters: Vec<Listed>,
}

#[derive(Serialize)]
struct Listed {
    #[serde(flatten)]
    letter: Letter,
    /// Before this command.
    state: State,
}

struct Retry<'a> {
    global: &'a Global,
    arguments: &'a Arguments,
    cluster: Cluster,
    queue: Queue,
    filter: Option<RecordFilter>,
    /// The choices of `--letter` for which no letter was seen yet.
    unmatched: Vec<Choice>,
    round: Vec<Outgoing>,
    round_bytes: usize,
    /// One for each letter that its topic has refused.
    refusals: Vec<Failure>,
    report: Report,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let filter = arguments.filter.open(global, &arguments.address, &Overrides::default(), "")?;
    let mut cluster = Cluster::connect(global)?;
    let queue = wait(Queue::open(cluster.brokers(), &arguments.group, arguments.queue.as_deref()))?;
    check_partitions(&queue.topic, arguments.letters.iter().map(|choice| &choice.partition))?;

    let report = Report { queue: queue.topic.name.clone(), executed: arguments.execute, ..Report::default() };
    let unmatched = arguments.letters.clone();
    let mut retry = Retry {
        global,
        arguments,
        cluster,
        queue,
        filter,
        unmatched,
        round: Vec::new(),
        round_bytes: 0,
        refusals: Vec::new(),
        report,
    };
    let outcome = retry.read_queue();
    let mut failures = outcome.err().into_iter().chain(retry.refusals);
    if let Some(failure) = failures.next() {
        failures.for_each(|refusal| progress::note(format!("warning: {refusal}")));
        let sent = if arguments.execute { retry.report.chosen } else { 0 };
        return Err(failure.also(format_args!("{} sent and remembered", were(sent))));
    }

    let report = retry.report;
    if !arguments.execute && report.chosen > 0 && !global.json {
        progress::note("nothing was sent: add --execute to send these letters");
    }
    global.output().emit(&report, Report::text)?;
    report.check(&arguments.group, &retry.unmatched)
}

fn were(letters: u64) -> String {
    format!("{} {}", count(letters, "letter"), if letters == 1 { "was" } else { "were" })
}

impl Retry<'_> {
    /// It stops at the queue's present ends, so a letter that fails again waits for the next command.
    fn read_queue(&mut self) -> Result<(), Failure> {
        let partitions = self.arguments.letters.iter().map(|choice| choice.partition).collect();
        let selection = Selection { topics: vec![self.queue.topic.clone()], partitions, pattern: None };
        let until = Until { end: true, ..Until::default() };
        let mut config = consumer::Config { skips_deleted: true, until, ..consumer::Config::default() };
        config.limits.read_committed = true;
        let mut consumer = Consumer::assign(self.cluster.fork(), selection, config, Start::Beginning);

        let mut deadline = Instant::now() + self.global.timeout();
        while !consumer.is_finished() {
            if Instant::now() > deadline {
                return Err(Failure::new(format!("cannot read topic `{}` to its end", self.report.queue))
                    .hint("`thalweg cluster health` shows the partitions without a leader"));
            }

            let mut outcome = Ok(());
            let mut has_read = false;
            consumer.poll(POLL, |origin, record| {
                has_read = true;
                outcome = self.consider(origin.partition, record);
                if outcome.is_err() || self.is_round_full() {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })?;
            outcome?;
            consumer.take_notices().iter().for_each(|notice| progress::note(format!("warning: {notice}")));

            if self.is_round_full() {
                self.send_round()?;
            }
            if has_read {
                deadline = Instant::now() + self.global.timeout();
            }
        }
        self.send_round()
    }

    fn consider(&mut self, partition: i32, record: &Record) -> Result<(), Failure> {
        let Some(origin) = Origin::of(record.headers.iter().map(|(name, value)| (&**name, value.as_deref()))) else {
            return Ok(());
        };
        let has_copy = record.key.is_some() || record.value.is_some();
        let letter = Letter { partition, offset: record.offset.0, origin, has_copy };
        let Some(state) = self.queue.state_of(&letter) else { return Ok(()) };

        self.unmatched.retain(|choice| !choice.has(&letter));
        if !self.is_wanted(&letter, record)? {
            self.queue.pass(&letter);
            return Ok(());
        }
        if state == State::Sent && !self.arguments.again {
            self.report.sent_before += 1;
            self.queue.pass(&letter);
            return Ok(());
        }

        if !self.queue.can_send(&letter) {
            self.report.unsendable += 1;
            self.queue.pass(&letter);
        } else if self.arguments.execute {
            self.round_bytes += size_bytes(record);
            let partition = match record.key.as_deref() {
                Some(key) if !self.arguments.keep_partition => self.queue.partition_of_key(&letter.origin, key),
                _ => self.queue.original_partition(&letter.origin),
            };
            let receipt = self.queue.take(&letter);
            self.round.push(Outgoing {
                letter: letter.clone(),
                record: record.clone(),
                partition: partition.unwrap_or(0),
                receipt,
            });
        } else {
            self.report.chosen += 1;
        }
        if self.report.letters.len() < LISTED_MAX {
            self.report.letters.push(Listed { letter, state });
        }
        Ok(())
    }

    fn is_wanted(&self, letter: &Letter, record: &Record) -> Result<bool, Failure> {
        let choices = &self.arguments.letters;
        if !choices.is_empty() && !choices.iter().any(|choice| choice.has(letter)) {
            return Ok(false);
        }
        self.filter.as_ref().map_or(Ok(true), |filter| filter.matches(&self.report.queue, letter.partition, record))
    }

    const fn is_round_full(&self) -> bool {
        self.round.len() >= ROUND_LETTERS_MAX || self.round_bytes >= ROUND_BYTES_MAX
    }

    fn send_round(&mut self) -> Result<(), Failure> {
        let round = std::mem::take(&mut self.round);
        self.round_bytes = 0;
        if round.is_empty() {
            return Ok(());
        }
        let mut by_topic = BTreeMap::<&str, Vec<&Outgoing>>::new();
        round.iter().for_each(|letter| by_topic.entry(&letter.letter.origin.topic).or_default().push(letter));
        let topics: Vec<&str> = by_topic.keys().copied().collect();
        let may_be_aborted = round.iter().any(|letter| letter.letter.origin.may_be_aborted);
        wait(self.queue.losses(self.cluster.brokers(), &topics, may_be_aborted))?
            .check(&self.arguments.accept.consent())?;

        let receipts: Vec<Receipt> = round.iter().map(|letter| letter.receipt.clone()).collect();
        wait(self.queue.prepare(self.cluster.brokers(), &receipts))?;

        let mut written = Vec::new();
        let mut outcome = Ok(());
        for (topic, letters) in by_topic {
            let mut writer = Writer::new(self.cluster.fork(), self.global.timeout(), &mut self.refusals);
            let result = self.cluster.topic(topic).and_then(|described| writer.write(&described, letters));
            written.extend(writer.written);
            outcome =
                outcome.and(result.map_err(|failure| failure.context(format_args!("cannot write to topic `{topic}`"))));
        }

        wait(self.queue.remember(self.cluster.brokers(), &written)).map_err(|failure| {
            failure.also(format_args!("{} written, and will be sent again", were(written.len() as u64)))
        })?;
        self.report.chosen += written.len() as u64;
        outcome
    }
}

fn size_bytes(record: &Record) -> usize {
    let headers = record.headers.iter().flat_map(|(name, value)| value.iter().chain([name]));
    record.key.iter().chain(&record.value).chain(headers).map(|bytes| bytes.len()).sum()
}

impl Report {
    fn text(&self) -> String {
        let mut table = Table::new(["letter", "topic", "partition", "offset", "state", "reason"]);
        for Listed { letter, state } in &self.letters {
            let is_sent_now = self.executed && *state == State::Unsent;
            table.row([
                format!("{}:{}", letter.partition, letter.offset),
                letter.origin.topic.clone(),
                letter.origin.partition.to_string(),
                letter.origin.offset.to_string(),
                if is_sent_now { State::Sent } else { *state }.name().to_owned(),
                letter.origin.reason.clone(),
            ]);
        }

        let mut text = if self.letters.is_empty() { String::new() } else { table.render() };
        let unlisted = self.chosen + self.unsendable - self.letters.len() as u64;
        if unlisted > 0 {
            text += &format!("and {unlisted} more\n");
        }
        let verb = if self.executed { "sent" } else { "would send" };
        text += &format!("{verb} {} from {}", count(self.chosen, "letter"), self.queue);
        if self.sent_before > 0 {
            text += &format!("; {} sent before", were(self.sent_before));
        }
        text
    }

    fn check(&self, group: &str, unmatched: &[Choice]) -> Result<(), Failure> {
        if self.unsendable > 0 && self.executed {
            return Err(Failure::new(format!("{} not sent, for the reasons in the output", were(self.unsendable)))
                .hint("a copy needs the group's errors.deadletterqueue.copy.record.enable=true, and must fit the queue's max.message.bytes uncompressed"));
        }
        if let Some(choice) = unmatched.first() {
            return Err(Failure::new(format!(
                "topic `{}` has no such letter of group `{group}`: {choice}",
                self.queue
            ))
            .hint("without --letter the command lists them"));
        }
        Ok(())
    }
}
