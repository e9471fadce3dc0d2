//! A rebalance round: all members of all groups join at once. The round ends when each has its assignment.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use thalweg_client::frame::decode;
use thalweg_protocol::messages::{HeartbeatRequest, JoinGroupRequest, SyncGroupRequest};

use crate::client::frame;
use crate::summary::Timings;

use super::member::{Member, Next};
use super::poll::{Arrived, Poll};

/// The time to wait for responses between two checks of the clock.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Heartbeats tell assigned members that a late member has started another rebalance.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The response that a member waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Waiting {
    Joined,
    Synced,
    Heartbeat,
    Nothing,
}

/// A member's index is also its connection's.
struct Round<'a> {
    poll: &'a mut Poll,
    members: &'a mut [Member],
    waiting: Vec<Waiting>,
    /// The number of requests in flight.
    in_flight: usize,
    /// The number of members without an assignment, per group.
    missing: Vec<usize>,
    /// Per group, the time until its last member was assigned.
    timings: Timings,
    began: Instant,
}

/// Runs one round. Returns each group's time until its last member was assigned.
pub(super) fn rebalance(
    poll: &mut Poll,
    members: &mut [Member],
    groups: usize,
    number: u32,
    patience: Duration,
) -> Result<Timings> {
    let (waiting, missing) = (vec![Waiting::Nothing; members.len()], vec![0; groups]);
    let mut round =
        Round { poll, members, waiting, in_flight: 0, missing, timings: Timings::new()?, began: Instant::now() };
    for line in 0..round.members.len() {
        round.begin(line, number)?;
    }
    round.run(patience)?;
    Ok(round.timings)
}

impl Round<'_> {
    fn begin(&mut self, line: usize, number: u32) -> Result<()> {
        let member = self.members.get_mut(line).context("a member")?;
        let next = member.begin(number);
        *self.missing.get_mut(member.group).context("a group")? += 1;
        self.send(line, &next)
    }

    fn run(&mut self, patience: Duration) -> Result<()> {
        let (mut asked, mut arrived) = (self.began, Vec::new());
        while self.in_flight > 0 {
            if self.began.elapsed() > patience {
                let left: usize = self.missing.iter().sum();
                bail!("{left} members have no assignment after {} s", patience.as_secs());
            }
            if asked.elapsed() >= HEARTBEAT_INTERVAL {
                asked = Instant::now();
                self.ask_for_rebalances()?;
            }
            self.poll.wait(POLL_TIMEOUT, &mut arrived)?;
            for answered in arrived.drain(..) {
                self.take(answered)?;
            }
        }
        Ok(())
    }

    /// A group can form before all its members have joined. It then rebalances, and the assigned members must rejoin.
    fn ask_for_rebalances(&mut self) -> Result<()> {
        for line in 0..self.members.len() {
            let member = self.members.get(line).context("a member")?;
            let is_incomplete = self.missing.get(member.group).is_some_and(|missing| *missing > 0);
            if is_incomplete && self.waiting.get(line) == Some(&Waiting::Nothing) {
                let heartbeat = member.heartbeat();
                self.send(line, &heartbeat)?;
            }
        }
        Ok(())
    }

    fn take(&mut self, Arrived { line, frame }: Arrived) -> Result<()> {
        let (Some(member), Some(waiting)) = (self.members.get_mut(line), self.waiting.get_mut(line)) else {
            bail!("received a response for an unknown member");
        };
        let state = std::mem::replace(waiting, Waiting::Nothing);
        let next = match state {
            Waiting::Joined => {
                member.joined(decode::<JoinGroupRequest>(frame, self.poll.versions.join, CORRELATION)?)?
            }
            Waiting::Synced => {
                member.synced(&decode::<SyncGroupRequest>(frame, self.poll.versions.sync, CORRELATION)?)?
            }
            Waiting::Heartbeat => member.heartbeat_answered(&decode::<HeartbeatRequest>(
                frame,
                self.poll.versions.heartbeat,
                CORRELATION,
            )?)?,
            Waiting::Nothing => bail!("a member received a response without a request"),
        };
        self.in_flight -= 1;
        let missing = self.missing.get_mut(member.group).context("a group")?;
        match (state, &next) {
            (Waiting::Heartbeat, Next::Done) => {}
            (Waiting::Heartbeat, _) => *missing += 1,
            (_, Next::Done) => {
                *missing -= 1;
                if *missing == 0 {
                    self.timings.record(self.began.elapsed());
                }
            }
            _ => {}
        }
        self.send(line, &next)
    }

    fn send(&mut self, line: usize, next: &Next) -> Result<()> {
        let (frame, waiting) = match next {
            Next::Join(request) => (frame(request.as_ref(), self.poll.versions.join, CORRELATION)?, Waiting::Joined),
            Next::Sync(request) => (frame(request.as_ref(), self.poll.versions.sync, CORRELATION)?, Waiting::Synced),
            Next::Heartbeat(request) => {
                (frame(request, self.poll.versions.heartbeat, CORRELATION)?, Waiting::Heartbeat)
            }
            Next::Done => return Ok(()),
        };
        *self.waiting.get_mut(line).context("a member")? = waiting;
        self.in_flight += 1;
        self.poll.send(line, &frame)
    }
}

/// A member has one request in flight, so one correlation id is enough.
const CORRELATION: i32 = 1;
