#![expect(clippy::unwrap_used, reason = "tests")]

use super::*;

const NEVER_MS: u64 = 1 << 40;
const PEER: NodeId = NodeId(1);

fn report(sustained_ms: u64, worst_ms: u64) -> DriveReport {
    let delay = Delay { sustained: Duration::from_millis(sustained_ms), worst: Duration::from_millis(worst_ms) };
    DriveReport { delay, stands_back: false }
}

/// A node with one drive, beside a peer with a quick one.
struct Node {
    watch: DriveWatch,
    now: Instant,
    check_began: Option<Instant>,
}

impl Node {
    fn new() -> Self {
        Self { watch: DriveWatch::new(1), now: Instant::now(), check_began: None }
    }

    /// Returns whether the node stands back after one more look, while a check takes `check_ms`.
    fn look(&mut self, check_ms: u64) -> bool {
        let took = Duration::from_millis(check_ms);
        self.now += LOOK_INTERVAL;
        if self.check_began.take_if(|began| self.now - *began >= took).is_some() {
            self.watch.checked(0, took);
        }
        if !self.watch.look(self.now).is_empty() {
            self.check_began = Some(self.now);
        }
        self.watch.answer(PEER, report(0, 5), self.now).stands_back
    }
}

#[test]
fn a_drive_that_hangs_or_crawls_is_noticed_in_three_seconds() {
    for check_ms in [150, 300, 1000, 2500, NEVER_MS] {
        let mut node = Node::new();
        assert!((0..30).any(|_| node.look(check_ms)), "{check_ms} ms");
        assert!((0..300).all(|_| node.look(check_ms)), "{check_ms} ms");
    }
}

#[test]
fn modest_delays_short_stalls_and_pauses_of_the_process_do_not_count() {
    let mut node = Node::new();
    assert!(!(0..100).any(|_| node.look(140)));
    assert!(!(0..500).any(|look| node.look(if look % 50 < 15 { NEVER_MS } else { 1 })));

    for _ in 0..100 {
        node.now += Duration::from_secs(60);
        assert!(!node.look(60_000));
    }
}

#[test]
fn placement_avoids_a_slow_peer_from_its_first_report_and_a_slow_node_avoids_itself() {
    const OWN: NodeId = NodeId(2);
    let mut node = Node::new();
    node.watch.answer(PEER, report(0, 1000), node.now);
    assert!(node.watch.unfit_nodes(OWN, node.now).is_empty());

    node.watch.answer(PEER, report(2000, 2000), node.now);
    assert_eq!(node.watch.unfit_nodes(OWN, node.now), [PEER]);

    assert!((0..30).any(|_| node.look(NEVER_MS)));
    assert_eq!(node.watch.unfit_nodes(OWN, node.now), [OWN]);
}

#[test]
fn each_relapse_makes_the_probation_longer() {
    let mut node = Node::new();
    let probation_seconds = |healthy_seconds| {
        node.now += Duration::from_secs(healthy_seconds);
        assert!((0..30).any(|_| node.look(NEVER_MS)));
        (1..10_000).find(|_| !node.look(1)).unwrap() / 10
    };
    assert_eq!([0, 0, 0, 0, 0, 0, 600].map(probation_seconds), [5, 20, 80, 320, 600, 600, 5]);
}

#[test]
fn a_leader_hands_over_only_to_a_better_replica_that_can_be_elected() {
    let peer = |sustained_ms, worst_ms| Some(report(sustained_ms, worst_ms));
    let quick = peer(0, 5);
    let on_probation = Some(DriveReport { stands_back: true, ..report(0, 5) });
    let hands_over = |own_ms, peers: &[Option<DriveReport>]| {
        let mut outlook = Outlook { own: report(own_ms, own_ms), ..Outlook::default() };
        let mut voters = Vec::new();
        for (node, drives) in (1..).map(NodeId).zip(peers) {
            outlook.peers.extend(drives.map(|drives| (node, drives)));
            voters.push(Voter { node, is_up: true, is_eligible: true });
        }
        outlook.heir(GroupId(1), &voters, &[]).is_some()
    };

    assert!(hands_over(2000, &[quick, quick]));
    assert!(hands_over(2000, &[peer(300, 300); 2]), "crawling is better than hanging");
    assert!(!hands_over(100, &[quick, quick]));
    assert!(!hands_over(400, &[peer(0, 150); 2]), "all are slow");
    assert!(!hands_over(2000, &[peer(0, 700); 2]), "the peers notice a common stall later");
    assert!(!hands_over(2000, &[None, None]), "unknown is not quick");

    assert!(!hands_over(2000, &[]));
    assert!(!hands_over(2000, &[quick]), "the election needs this node's vote");
    assert!(hands_over(300, &[quick]));
    assert!(!hands_over(9000, &[quick, peer(2000, 2000)]), "a majority hangs");

    assert!(!hands_over(300, &[on_probation; 2]));
    assert!(hands_over(3000, &[on_probation; 2]));
}

#[test]
fn a_report_has_its_documented_form() {
    let text =
        r#"{"delay":{"sustained":{"secs":2,"nanos":0},"worst":{"secs":2,"nanos":500000000}},"stands_back":false}"#;
    assert_eq!(serde_json::to_string(&report(2000, 2500)).unwrap(), text);
}
