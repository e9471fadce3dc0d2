//! One node's view of clocks that are wrong by whole hours.

use std::time::{Duration, Instant};

use thalweg_protocol::{NodeId, TimestampMs};

use self::Peer::{Ahead, Silent};
use super::{Answer, Comparison, NodeClock};

const HOUR_MS: i64 = 3_600_000;

#[derive(Clone, Copy, Debug)]
enum Peer {
    Ahead(i64),
    Silent,
}

/// Whether the node deletes by age, with the error of its dates in hours.
#[derive(PartialEq, Eq, Debug)]
enum Outcome {
    Deletes(i64),
    Waits(i64),
}

struct Node {
    clock: NodeClock,
    comparison: Comparison,
    instant: Instant,
    true_ms: i64,
}

impl Node {
    fn start() -> Self {
        let instant = Instant::now();
        Self { clock: NodeClock::new(instant), comparison: Comparison::default(), instant, true_ms: 1_800_000_000_000 }
    }

    fn pass(&mut self, seconds: u32) {
        self.instant += Duration::from_secs(seconds.into());
        self.true_ms += i64::from(seconds) * 1000;
    }

    fn date(&self, hours_ahead: i64) -> TimestampMs {
        TimestampMs(self.true_ms + hours_ahead * HOUR_MS)
    }

    fn compare(&mut self, hours_ahead: i64, peers: &[Peer]) -> Outcome {
        self.pass(1);
        let answers = peers.iter().map(|peer| match peer {
            Ahead(hours) => Answer::Date(self.date(*hours)),
            Silent => Answer::Silent,
        });
        let answers: Vec<_> = (2..).map(NodeId).zip(answers).collect();

        let host_date = self.date(hours_ahead);
        self.clock.conclude(&mut self.comparison, self.instant, host_date, &answers);
        self.read(hours_ahead)
    }

    fn read(&self, hours_ahead: i64) -> Outcome {
        let now = self.clock.judge(self.instant, self.date(hours_ahead));
        let error_hours = (now.date.0 - self.true_ms) / HOUR_MS;
        if now.is_agreed { Outcome::Deletes(error_hours) } else { Outcome::Waits(error_hours) }
    }
}

#[test]
fn a_deletion_needs_the_clocks_of_most_nodes() {
    assert_eq!(Node::start().read(0), Outcome::Waits(0), "before the first round");

    let table: [(i64, &[Peer], Outcome); 10] = [
        (8, &[], Outcome::Deletes(8)),
        (0, &[Ahead(0)], Outcome::Deletes(0)),
        (0, &[Ahead(8)], Outcome::Waits(0)),
        (0, &[Ahead(0), Ahead(8)], Outcome::Deletes(0)),
        (0, &[Ahead(0), Silent], Outcome::Deletes(0)),
        (8, &[Ahead(0), Ahead(0)], Outcome::Waits(0)),
        (-8, &[Ahead(0), Ahead(0)], Outcome::Waits(0)),
        (8, &[Silent, Silent], Outcome::Waits(8)),
        (0, &[Ahead(-8), Ahead(8)], Outcome::Waits(0)),
        (8, &[Ahead(8), Ahead(0), Ahead(0)], Outcome::Waits(8)),
    ];
    for (hours_ahead, peers, expected) in table {
        assert_eq!(Node::start().compare(hours_ahead, peers), expected, "{hours_ahead} among {peers:?}");
    }
}

#[test]
fn a_step_shows_at_once_and_one_peer_keeps_the_date() {
    let mut node = Node::start();
    node.compare(0, &[Ahead(0)]);

    assert_eq!(node.read(8), Outcome::Waits(0));
    assert_eq!(node.compare(-8, &[Ahead(0)]), Outcome::Waits(0));
    assert_eq!(node.compare(-8, &[Ahead(-8)]), Outcome::Deletes(-8));
}

#[test]
fn a_silent_peer_counts_only_if_it_was_with_the_majority() {
    let mut node = Node::start();
    node.compare(0, &[Ahead(0), Ahead(8)]);
    node.pass(86_400);

    assert_eq!(node.compare(8, &[Silent, Silent]), Outcome::Waits(8));
    assert_eq!(node.compare(0, &[Silent, Silent]), Outcome::Deletes(0));
}

#[test]
fn nodes_that_stay_dead_stop_counting_once_any_peer_is_heard() {
    for (peer, expected) in [(Ahead(0), Outcome::Deletes(0)), (Silent, Outcome::Waits(0))] {
        let mut node = Node::start();
        assert_eq!(node.compare(0, &[peer, Silent, Silent]), Outcome::Waits(0));

        node.pass(900);
        assert_eq!(node.compare(0, &[peer, Silent, Silent]), expected);
    }
}
