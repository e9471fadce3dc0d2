//! Open-loop offset commits at a given rate, round-robin over the members' connections.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use thalweg_client::error_name;
use thalweg_client::frame::decode;
use thalweg_protocol::messages::OffsetCommitRequest;

use crate::client::frame;
use crate::summary::{Summary, Timings};

use super::Args;
use super::member::Member;
use super::poll::{Arrived, Poll};

/// The time to wait for responses when no commit is due.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// The most commits sent between two reads of responses.
const BURST_MAX: u64 = 256;

/// The commits' send times.
#[derive(Clone, Copy, Debug)]
struct Schedule {
    rate: u64,
    count: u64,
}

impl Schedule {
    /// The time from the start until commit `at` is due.
    fn due(self, at: u64) -> Duration {
        Duration::from_nanos(u64::try_from(u128::from(at) * 1_000_000_000 / u128::from(self.rate)).unwrap_or(u64::MAX))
    }

    /// The number of commits due after `elapsed`.
    fn due_by(self, elapsed: Duration) -> u64 {
        let due = elapsed.as_nanos() * u128::from(self.rate) / 1_000_000_000;
        u64::try_from(due + 1).unwrap_or(u64::MAX).min(self.count)
    }
}

/// The numbers of each connection's unanswered commits, in order.
struct Sent {
    by_line: Vec<VecDeque<u64>>,
    in_flight: u64,
}

/// Sends the commits. Latency counts from a commit's due time.
pub(super) fn commit(poll: &mut Poll, members: &[Member], args: &Args) -> Result<Summary> {
    let schedule = Schedule { rate: args.commits, count: args.commits * args.duration };
    let mut sent = Sent { by_line: vec![VecDeque::new(); poll.len()], in_flight: 0 };
    let mut timings = Timings::new()?;
    let (began, mut next, mut arrived) = (Instant::now(), 0, Vec::new());
    let deadline = Duration::from_secs(args.duration) + args.patience();
    while next < schedule.count || sent.in_flight > 0 {
        let elapsed = began.elapsed();
        if elapsed > deadline {
            bail!("{} commits have no response {} s after the last was due", sent.in_flight, args.patience);
        }
        let burst_end = schedule.due_by(elapsed).min(next + BURST_MAX);
        while next < burst_end {
            send(poll, members, next, &mut sent)?;
            next += 1;
        }
        let due = if next < schedule.count { schedule.due(next).saturating_sub(began.elapsed()) } else { POLL_TIMEOUT };
        poll.wait(due.min(POLL_TIMEOUT), &mut arrived)?;
        for Arrived { line, frame } in arrived.drain(..) {
            let number = sent
                .by_line
                .get_mut(line)
                .and_then(VecDeque::pop_front)
                .context("received a response without a request")?;
            sent.in_flight -= 1;
            check(frame, poll.versions.commit, number)?;
            timings.record(began.elapsed().saturating_sub(schedule.due(number)));
        }
    }
    let rate = schedule.count as f64 / began.elapsed().as_secs_f64();
    Ok(timings.summary(format!("commits, {}/s offered, {rate:.0}/s answered", args.commits)))
}

fn send(poll: &mut Poll, members: &[Member], number: u64, sent: &mut Sent) -> Result<()> {
    let line = usize::try_from(number)? % members.len().max(1);
    let member = members.get(line).context("no member commits")?;
    let partition = i32::try_from(line)? % i32::try_from(member.members())?;
    let request = member.commit(partition, i64::try_from(number)?);
    poll.send(line, &frame(&request, poll.versions.commit, correlation(number))?)?;
    if let Some(queue) = sent.by_line.get_mut(line) {
        queue.push_back(number);
    }
    sent.in_flight += 1;
    Ok(())
}

/// A connection may have several commits in flight, so each has its own correlation id.
fn correlation(number: u64) -> i32 {
    (number & 0x7fff_ffff) as i32
}

fn check(frame: bytes::Bytes, version: i16, number: u64) -> Result<()> {
    let answer = decode::<OffsetCommitRequest>(frame, version, correlation(number))?;
    let partition = answer.topics.first().and_then(|topic| topic.partitions.first());
    let code = partition.context("a commit response has no partition")?.error_code;
    error_name(code).map_or(Ok(()), |error| bail!("a commit failed with {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_are_evenly_spaced_up_to_their_total() {
        let schedule = Schedule { rate: 1000, count: 3000 };
        assert_eq!(schedule.due(0), Duration::ZERO);
        assert_eq!(schedule.due(2500), Duration::from_millis(2500));
        assert_eq!(schedule.due_by(Duration::ZERO), 1);
        assert_eq!(schedule.due_by(Duration::from_micros(1999)), 2);
        assert_eq!(schedule.due_by(Duration::from_millis(2)), 3);
        assert_eq!(schedule.due_by(Duration::from_secs(60)), 3000);
    }
}
