//! Decides which peer a damaged replica asks for which range. Sans-IO.
//!
//! Any peer may have a range, also one that lags or is damaged elsewhere. A search ends when nothing is missing, or when
//! no peer had any of the missing ranges.

use thalweg_protocol::NodeId;

/// One search for a replica's missing ranges, each described by an `R`.
pub(super) struct Search<R> {
    /// The peer that helped last comes first, because compacted replicas differ.
    peers: Vec<NodeId>,
    ranges: Vec<R>,
    range_at: usize,
    peer_at: usize,
    /// A piece was repaired in this pass over the ranges.
    has_progressed: bool,
}

/// The search's next step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step<R> {
    /// Find the missing ranges, and report them to [`Search::surveyed`].
    Survey,
    /// Ask the peer, repair with its answer, and report the result to [`Search::fetched`].
    Fetch(NodeId, R),
    Repaired,
    /// No peer has what is missing.
    Exhausted,
}

impl<R: Clone> Search<R> {
    /// The first step is [`Step::Survey`].
    pub(super) fn new(peers: Vec<NodeId>) -> Self {
        Self { peers, ranges: Vec::new(), range_at: 0, peer_at: 0, has_progressed: false }
    }

    pub(super) fn surveyed(&mut self, ranges: Vec<R>) -> Step<R> {
        self.ranges = ranges;
        if self.ranges.is_empty() { Step::Repaired } else { self.next() }
    }

    pub(super) fn fetched(&mut self, has_helped: bool) -> Step<R> {
        if has_helped {
            self.peers.swap(0, std::mem::take(&mut self.peer_at));
            self.has_progressed = true;
            return Step::Survey;
        }
        self.peer_at += 1;
        if self.peer_at >= self.peers.len() {
            (self.range_at, self.peer_at) = (self.range_at + 1, 0);
        }
        self.next()
    }

    fn next(&mut self) -> Step<R> {
        // A repair can change the earlier ranges.
        if self.range_at >= self.ranges.len() && std::mem::take(&mut self.has_progressed) {
            self.range_at = 0;
        }
        match (self.peers.get(self.peer_at), self.ranges.get(self.range_at)) {
            (Some(peer), Some(range)) => Step::Fetch(*peer, range.clone()),
            _ => Step::Exhausted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranges that remain missing, if each peer has the listed ones.
    fn left_after_search(mut missing: Vec<u8>, peers: &[&[u8]]) -> Vec<u8> {
        let mut search = Search::new((0..).take(peers.len()).map(NodeId).collect());
        let mut step = Step::Survey;
        for _ in 0..100 {
            step = match step {
                Step::Survey => search.surveyed(missing.clone()),
                Step::Fetch(peer, range) => {
                    let has_it = (0..).zip(peers).any(|(node, has)| node == peer.0 && has.contains(&range));
                    missing.retain(|other| *other != range || !has_it);
                    search.fetched(has_it)
                }
                Step::Repaired | Step::Exhausted => {
                    assert_eq!(step == Step::Repaired, missing.is_empty());
                    return missing;
                }
            };
        }
        panic!("the search does not end");
    }

    #[test]
    fn each_range_comes_from_whichever_peer_has_it() {
        assert_eq!(left_after_search(vec![1, 2, 3], &[&[2], &[], &[1, 3]]), [0; 0]);
        assert_eq!(left_after_search(vec![1, 2, 3], &[&[2], &[3]]), [1], "a lost range holds no other up");
        assert_eq!(left_after_search(vec![1], &[]), [1]);
    }
}
