//! One producer on one thread: it takes due records from the schedule, sends ready batches and waits for the next
//! event.

mod answers;
mod backlog;
mod channel;
mod coordinator;
mod recover;
mod send;
mod transaction;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use thalweg_protocol::TimestampMs;

use self::backlog::Backlog;
use self::channel::LeaderChannel;
use self::transaction::Session;
use super::recorder::Meter;
use super::records::Records;
use super::scenario::{Acks, Produce};
use super::shared::Shared;
use super::topics::Cluster;
use crate::result::Role;

/// The most records generated between two polls. It bounds the delay of a response's timestamp.
const TAKEN_AT_ONCE: usize = 250;
/// The longest sleep between two checks for the run's end and for failures.
const SLEEP_MAX_NS: u64 = 20_000_000;
/// The time to wait for outstanding responses after the end.
const DRAIN_NS: u64 = 10_000_000_000;

pub(super) struct Producer {
    shared: Arc<Shared>,
    produce: Produce,
    cluster: Cluster,
    records: Records,
    backlog: Backlog,
    channels: Vec<LeaderChannel>,
    session: Option<Session>,
    meter: Arc<Meter>,
    /// The topic and partition of each backlog entry, and the index of each topic's first entry.
    partitions: Vec<(usize, i32)>,
    firsts: Vec<usize>,
    topics_by_name: HashMap<String, usize>,
    topics_by_id: HashMap<uuid::Uuid, usize>,
    requests: i32,
    /// The partitions' retry times, in order.
    retries: VecDeque<(u64, usize)>,
    /// The time since which a leader is unreachable or has changed.
    lost_ns: Option<u64>,
    last_loss: Option<anyhow::Error>,
    next_attempt_ns: u64,
}

impl Producer {
    /// Connects to the leaders, and gets a producer id if it needs one.
    pub(super) fn new(shared: &Arc<Shared>, index: u32, cluster: Cluster) -> Result<Self> {
        let produce = shared.scenario.produce.clone().context("the scenario has no producers")?;
        let session = Session::begin(shared, index)?;
        let counts: Vec<usize> = cluster.topics.iter().map(|topic| topic.leaders.len()).collect();
        let records = Records::new(shared, index, &counts).context("the scenario has no producers")?;
        let mut partitions = Vec::new();
        let mut firsts = Vec::new();
        for (topic, count) in counts.into_iter().enumerate() {
            firsts.push(partitions.len());
            partitions.extend((0..i32::try_from(count)?).map(|partition| (topic, partition)));
        }
        let linger_ns = produce.linger_ms * 1_000_000;
        let mut backlog = Backlog::new(partitions.len(), produce.compression, produce.batch_bytes as usize, linger_ns);
        backlog.identity = session.as_ref().map(|session| session.identity);
        let topics = cluster.topics.iter().enumerate();
        let mut producer = Self {
            meter: shared.recorder.meter(Role::Produce),
            shared: Arc::clone(shared),
            produce,
            topics_by_name: topics.clone().map(|(index, topic)| (topic.name.clone(), index)).collect(),
            topics_by_id: topics.map(|(index, topic)| (topic.id, index)).collect(),
            cluster,
            records,
            backlog,
            channels: Vec::new(),
            session,
            partitions,
            firsts,
            requests: 0,
            retries: VecDeque::new(),
            lost_ns: None,
            last_loss: None,
            next_attempt_ns: 0,
        };
        producer.connect()?;
        Ok(producer)
    }

    pub(super) fn run(mut self) -> Result<()> {
        self.shared.await_beginning();
        if self.produce.replay {
            while !self.is_full() {
                self.take_due(self.shared.now_ns())?;
            }
            self.backlog.stock_for_replay()?;
        }
        loop {
            let now_ns = self.shared.now_ns();
            if self.shared.has_failed() {
                return Ok(());
            }
            let over = now_ns >= self.shared.plan.ends_ns();
            if over && self.records.is_open_loop() {
                if now_ns >= self.shared.plan.ends_ns() + DRAIN_NS {
                    return self.give_up(now_ns);
                }
            } else if over {
                // A closed loop does not count unsent records. But a transaction without any cannot be committed.
                if !self.session.as_ref().is_some_and(Session::is_open) {
                    self.backlog.abandon();
                }
                if now_ns >= self.shared.plan.ends_ns() + DRAIN_NS {
                    return Ok(());
                }
            }
            let over = over || self.records.is_exhausted();
            let ending =
                self.session.as_ref().is_some_and(|session| session.is_due(now_ns) || over && session.is_open());
            let takes_none = ending || self.produce.replay || over && !self.records.is_open_loop();
            if !takes_none {
                self.take_due(now_ns)?;
            }
            self.backlog.note_due(now_ns, over || ending);
            self.retry(now_ns)?;
            self.send_ready()?;
            if self.backlog.is_empty() {
                if ending {
                    self.end_transaction()?;
                    continue;
                }
                if over && self.records.next_due_ns().is_none_or(|_| !self.records.is_open_loop()) {
                    return Ok(());
                }
            }
            self.sleep_until_next_event(now_ns, takes_none)?;
        }
    }

    /// Takes the records that are due; in a closed loop, as many as fit.
    fn take_due(&mut self, now_ns: u64) -> Result<()> {
        let at = TimestampMs(i64::try_from(self.shared.unix_ns(now_ns) / 1_000_000)?);
        for _ in 0..TAKEN_AT_ONCE {
            // A record that does not fit is taken later, and keeps its due time.
            if self.is_full() {
                return Ok(());
            }
            if let Some(session) = &mut self.session
                && session.is_due(now_ns)
            {
                return Ok(());
            }
            let Some(due) = self.records.take(now_ns) else { return Ok(()) };
            self.backlog.push(now_ns, at, &due)?;
            if let Some(session) = &mut self.session {
                session.add_record(now_ns, due.due_ns);
            }
        }
        Ok(())
    }

    const fn is_full(&self) -> bool {
        self.backlog.held_bytes >= (self.produce.buffer_mib as usize) << 20
    }

    /// Ends the transaction, after all its records are acknowledged.
    fn end_transaction(&mut self) -> Result<()> {
        let Some(session) = &mut self.session else { return Ok(()) };
        let asked_ns = self.shared.now_ns();
        let due_ns = session.end()?;
        self.backlog.identity = Some(session.identity);
        let now_ns = self.shared.now_ns();
        // The commit counts for the same step as its records, however late it is.
        let counts_ns = due_ns.filter(|_| self.records.is_open_loop()).unwrap_or(now_ns);
        self.meter.note(|tally| {
            tally.at(now_ns, counts_ns)?;
            tally.latency(2, now_ns - asked_ns, 1);
            Ok(())
        })
    }

    /// Sleeps until the next record, linger deadline or response.
    fn sleep_until_next_event(&mut self, now_ns: u64, takes_none: bool) -> Result<()> {
        let next = if takes_none || self.is_full() { None } else { self.records.next_due_ns() };
        let retry = self.retries.front().map(|(at_ns, _)| *at_ns);
        let attempt = self.lost_ns.map(|_| self.next_attempt_ns);
        let ends = self.session.as_ref().and_then(Session::ends_ns).filter(|_| !takes_none);
        let wakes = [next, self.backlog.next_due_ns(), retry, attempt, ends];
        let wake_ns = wakes.into_iter().flatten().min().unwrap_or(u64::MAX).min(now_ns + SLEEP_MAX_NS);
        self.wait(Duration::from_nanos(wake_ns.saturating_sub(self.shared.now_ns())))?;
        for channel in 0..self.channels.len() {
            self.settle_written(channel)?;
        }
        Ok(())
    }

    fn wait(&mut self, limit: Duration) -> Result<()> {
        let limit = Timespec { tv_sec: i64::try_from(limit.as_secs())?, tv_nsec: i64::from(limit.subsec_nanos()) };
        let streams =
            self.channels.iter().enumerate().filter_map(|(channel, it)| Some((channel, it.stream()?, it.interest())));
        let (channels, mut fds): (Vec<_>, Vec<_>) =
            streams.map(|(channel, stream, interest)| (channel, PollFd::new(stream, interest))).unzip();
        match poll(&mut fds, Some(&limit)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error).context("waiting for answers"),
        }
        let came: Vec<(usize, PollFlags)> = channels.into_iter().zip(fds.iter().map(PollFd::revents)).collect();
        for (channel, events) in came {
            if events.intersects(PollFlags::IN | PollFlags::HUP | PollFlags::ERR) {
                self.receive(channel)?;
            }
            if events.contains(PollFlags::OUT) {
                self.flush(channel)?;
            }
        }
        Ok(())
    }

    /// Ends an open loop. Records that are still unacknowledged count as refused.
    fn give_up(&mut self, now_ns: u64) -> Result<()> {
        let in_flight: Vec<_> = self.channels.iter_mut().flat_map(LeaderChannel::give_up).collect();
        let pending = in_flight.into_iter().flat_map(|batch| batch.records);
        let mut due: Vec<u64> = pending.chain(self.backlog.abandon()).map(|pending| pending.due_ns).collect();
        self.meter.note(|tally| {
            for due_ns in due.drain(..).chain(std::iter::from_fn(|| self.records.skip())) {
                tally.at(now_ns, due_ns)?;
                tally.refused("not acknowledged 10 s after the end", 1);
            }
            Ok(())
        })
    }

    fn awaits_answers(&self) -> bool {
        self.produce.acks != Acks::None
    }
}
