//! A core's direct appends to one drive start together, when those before them have ended. Their references share a
//! write, and the kernel merges their flushes. Sans-IO.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The longest time for which a round holds up the next one.
const ROUND_TIME_MAX: Duration = Duration::from_millis(2);

/// The writes that wait for their drives.
pub(super) struct Rounds<T> {
    /// By position in `log.dirs`.
    drives: Vec<Drive<T>>,
    /// The drive that is served first, so that none starves while the room is short.
    next_drive: usize,
}

struct Drive<T> {
    due: VecDeque<T>,
    round: u64,
    /// The unfinished writes of that round.
    in_flight: usize,
    /// `None` if the next round may begin.
    held_until: Option<Instant>,
}

/// A write's place in a round.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    drive: usize,
    round: u64,
}

impl<T> Default for Rounds<T> {
    fn default() -> Self {
        Self { drives: Vec::new(), next_drive: 0 }
    }
}

impl<T> Rounds<T> {
    /// A large write gains little from a round, so it begins the next one at once.
    pub(super) fn push(&mut self, drive: usize, write: T, is_large: bool) {
        let idle = || Drive { due: VecDeque::new(), round: 0, in_flight: 0, held_until: None };
        self.drives.resize_with(self.drives.len().max(drive + 1), idle);
        if let Some(drive) = self.drives.get_mut(drive) {
            drive.due.push_back(write);
            drive.held_until.take_if(|_| is_large);
        }
    }

    /// Begins a round on each free drive, with at most `room` writes in all.
    pub(super) fn begin(&mut self, now: Instant, room: usize) -> Vec<(T, Ticket)> {
        let mut begun = Vec::new();
        for position in (self.next_drive..self.drives.len()).chain(0..self.next_drive) {
            let Some(drive) = self.drives.get_mut(position) else { continue };
            drive.held_until.take_if(|until| *until <= now);
            let count = drive.due.len().min(room - begun.len());
            if count == 0 || drive.held_until.is_some() {
                continue;
            }

            drive.round += 1;
            drive.in_flight = count;
            drive.held_until = Some(now + ROUND_TIME_MAX);
            let ticket = Ticket { drive: position, round: drive.round };
            begun.extend(drive.due.drain(..count).map(|write| (write, ticket)));
            self.next_drive = position + 1;
        }
        begun
    }

    pub(super) fn end(&mut self, ticket: Ticket) {
        let Some(drive) = self.drives.get_mut(ticket.drive).filter(|drive| drive.round == ticket.round) else { return };
        drive.in_flight -= 1;
        if drive.in_flight == 0 {
            drive.held_until = None;
        }
    }

    pub(super) fn has_waiting(&self) -> bool {
        self.drives.iter().any(|drive| !drive.due.is_empty())
    }

    /// The time at which a write may begin even if none ends.
    pub(super) fn next_release(&self) -> Option<Instant> {
        self.drives.iter().filter(|drive| !drive.due.is_empty()).filter_map(|drive| drive.held_until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(rounds: &mut Rounds<char>, now: Instant, room: usize) -> (String, Vec<Ticket>) {
        rounds.begin(now, room).into_iter().unzip()
    }

    #[test]
    fn a_stuck_write_delays_only_the_next_round_of_its_drive() {
        let mut rounds = Rounds::default();
        let now = Instant::now();
        rounds.push(0, 'a', false);
        assert_eq!(begin(&mut rounds, now, 9).0, "a");

        for (drive, write) in [(0, 'b'), (1, 'x'), (0, 'c')] {
            rounds.push(drive, write, false);
        }
        assert_eq!(begin(&mut rounds, now, 9).0, "x");
        let later = now + ROUND_TIME_MAX;
        assert_eq!(rounds.next_release(), Some(later));
        let (writes, tickets) = begin(&mut rounds, later, 9);
        assert_eq!(writes, "bc");

        rounds.push(0, 'd', false);
        for (ticket, expected) in tickets.into_iter().zip(["", "d"]) {
            rounds.end(ticket);
            assert_eq!(begin(&mut rounds, later, 9).0, expected);
        }
        rounds.push(0, 'E', true);
        assert_eq!(begin(&mut rounds, later, 9).0, "E");
    }

    #[test]
    fn drives_take_turns_at_the_room() {
        let mut rounds = Rounds::default();
        for (drive, write) in [(0, 'a'), (0, 'b'), (1, 'x'), (1, 'y')] {
            rounds.push(drive, write, false);
        }
        let order: String =
            (0..4).map(|turn| begin(&mut rounds, Instant::now() + turn * ROUND_TIME_MAX, 1).0).collect();
        assert_eq!(order, "axby");
    }
}
