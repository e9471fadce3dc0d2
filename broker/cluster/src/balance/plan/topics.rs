//! Spreads each topic's replicas and leaders over the nodes, by count. A topic's partitions get busy together, so an even
//! load at one time says little about the next hour.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_messages::admin::MoveReason;

use super::{CANDIDATES_MAX, Exhausted, Placed, Planner, SOURCES_MAX, Scale};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Replica,
    Leader,
}

/// The topics with several partitions.
pub(super) struct Topics {
    all: BTreeMap<usize, Topic>,
    spread: f64,
}

struct Topic {
    /// Indexes into the situation's partitions.
    partitions: Range<usize>,
    replicas: Scale<i32>,
    leaders: Scale<i32>,
}

impl Topics {
    /// The partitions are sorted by topic, and the scales have no load yet.
    pub(super) fn new(partitions: &[Placed], replicas: &Scale<i32>, leaders: &Scale<i32>, spread: f64) -> Self {
        let mut all = BTreeMap::new();
        let mut end = 0;
        for of_topic in partitions.chunk_by(|a, b| a.topic == b.topic) {
            let start = end;
            end += of_topic.len();
            let [first, _, ..] = of_topic else { continue };

            let mut topic = Topic { partitions: start..end, replicas: replicas.clone(), leaders: leaders.clone() };
            for placed in of_topic {
                placed.replicas.iter().for_each(|node| topic.replicas.add(*node, 1.0));
                placed.replicas.iter().take(1).for_each(|node| topic.leaders.add(*node, 1.0));
            }
            all.insert(first.topic, topic);
        }
        Self { all, spread }
    }

    pub(super) fn shift(&mut self, role: Role, placed: &Placed, from: i32, to: i32) {
        if let Some(topic) = self.all.get_mut(&placed.topic) {
            if role == Role::Replica { &mut topic.replicas } else { &mut topic.leaders }.shift(1.0, from, to);
        }
    }

    /// The node's replicas of the partition's topic, relative to its capacity.
    pub(super) fn level(&self, placed: &Placed, node: i32) -> f64 {
        self.all.get(&placed.topic).map_or(0.0, |topic| topic.replicas.level(node))
    }

    /// Whether a move leaves the topic within the tolerated spread. A topic outside it must stay as even as it is.
    pub(super) fn allows(&self, role: Role, placed: &Placed, from: i32, to: i32) -> bool {
        self.all.get(&placed.topic).map(|topic| topic.counts(role)).is_none_or(|counts| {
            let gap = self.spread * counts.mean();
            let is_even_after = |moved| counts.stays_even(moved, from, to, gap);
            is_even_after(1.0) || (counts.evening(1.0, from, to) >= 0.0 && !is_even_after(0.0))
        })
    }
}

impl Topic {
    fn counts(&self, role: Role) -> &Scale<i32> {
        if role == Role::Replica { &self.replicas } else { &self.leaders }
    }
}

impl Role {
    fn reason(self) -> MoveReason {
        if self == Self::Replica { MoveReason::Space } else { MoveReason::Leader }
    }

    pub(super) fn weight(self, placed: &Placed) -> f64 {
        if self == Self::Replica { placed.weight() } else { placed.work as f64 }
    }
}

impl Planner {
    /// Plans moves until there are `end` in all.
    pub(super) fn spread_topics(&mut self, role: Role, end: usize) {
        let mut tidying_left = self.aims.tidying_moves_max;
        for number in self.topics.all.keys().copied().collect::<Vec<_>>() {
            let mut exhausted = Exhausted::default();
            while self.moves.len() < end
                && let Some((at, from, to)) = self.best_of_topic(role, number, tidying_left > 0, &mut exhausted)
            {
                if self.situation.partitions.get(at).is_some_and(|placed| self.only_tidies(role, placed, from, to)) {
                    tidying_left -= 1;
                }
                self.carry_out(at, from, to, role.reason());
            }
        }
    }

    fn only_tidies(&self, role: Role, placed: &Placed, from: i32, to: i32) -> bool {
        self.load(role).evening(role.weight(placed), from, to) <= 0.0
    }

    /// Of the moves that even out the topic most, the one that is best for the cores' and the nodes' load.
    fn best_of_topic(
        &self,
        role: Role,
        number: usize,
        may_tidy: bool,
        exhausted: &mut Exhausted,
    ) -> Option<(usize, i32, i32)> {
        let topic = self.topics.all.get(&number)?;
        let counts = topic.counts(role);
        let gap = self.aims.spread * counts.mean();
        exhausted.search(counts.fullest(1.0, gap), |from| {
            let targets = counts
                .emptier_than(from, gap)
                .into_iter()
                .filter_map(|to| Some((to, counts.gain(1.0, from, to, gap)?)));
            let candidates = targets.flat_map(|(to, gain)| {
                let is_allowed = move |placed| may_tidy || !self.only_tidies(role, placed, from, to);
                self.candidates(role, topic, from, to).filter(move |(_, placed)| is_allowed(placed)).map(
                    move |(at, placed)| {
                        // Clients do not notice the move of a follower.
                        let is_follower = placed.replicas.first() != Some(&from);
                        let strain = Reverse(self.core_strain(role, placed, from, to));
                        ((gain, is_follower, strain, self.load(role).evening(role.weight(placed), from, to)), at, to)
                    },
                )
            });
            candidates.reduce(|best, next| if next.0 > best.0 { next } else { best }).map(|(_, at, to)| (at, from, to))
        })
    }

    /// Exchanges a heavy and a light partition of one topic between two nodes, which keeps its counts. Returns false if
    /// no exchange helps, or if it would exceed `end` moves.
    pub(super) fn swap(&mut self, role: Role, end: usize) -> bool {
        let best = (self.moves.len() + 2 <= end).then(|| self.best_swap(role)).flatten();
        let Some(([heavy, light], from, to)) = best else { return false };
        self.carry_out(heavy, from, to, role.reason());
        self.carry_out(light, to, from, role.reason());
        true
    }

    fn best_swap(&self, role: Role) -> Option<([usize; 2], i32, i32)> {
        let load = self.load(role);
        let gap = self.aims.spread * load.mean();
        load.fullest(0.0, gap).take(SOURCES_MAX).find_map(|from| {
            let targets = load.emptier_than(from, gap).into_iter();
            let swaps = targets.flat_map(|to| self.topics.all.values().map(move |topic| (to, topic))).filter_map(
                |(to, topic)| {
                    let weighed =
                        |from, to| self.candidates(role, topic, from, to).map(|(at, placed)| (role.weight(placed), at));
                    let (least, light) = weighed(to, from).min_by(|a, b| a.0.total_cmp(&b.0))?;
                    // An exchange costs two moves, so the two must differ noticeably.
                    let heavier = weighed(from, to).filter(|(weight, _)| *weight > least * (1.0 + self.aims.spread));
                    let gains =
                        heavier.filter_map(|(weight, heavy)| Some((load.gain(weight - least, from, to, gap)?, heavy)));
                    gains.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(gain, heavy)| (gain, [heavy, light], to))
                },
            );
            swaps.take(CANDIDATES_MAX).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, pair, to)| (pair, from, to))
        })
    }

    fn load(&self, role: Role) -> &Scale<i32> {
        if role == Role::Replica { &self.fill } else { &self.lead }
    }

    /// The topic's partitions whose replica or leadership may move between these nodes.
    fn candidates<'a>(
        &'a self,
        role: Role,
        topic: &'a Topic,
        from: i32,
        to: i32,
    ) -> impl Iterator<Item = (usize, &'a Placed)> {
        let hosted = self.offered(role, from, &[to]).map_or(&[][..], |listed| &listed.by_topic);
        let first = hosted.partition_point(|at| *at < topic.partitions.start);
        let of_topic = hosted.iter().skip(first).take_while(|at| **at < topic.partitions.end);

        let partitions = of_topic.filter_map(|at| Some((*at, self.situation.partitions.get(*at)?)));
        partitions.filter(move |(at, placed)| match role {
            Role::Replica => self.movable(*at).is_some() && self.fits(placed, from, to),
            Role::Leader => {
                let is_free = !placed.is_moving && !placed.leader_rests && !placed.unpreferred.contains(&to);
                is_free && placed.replicas.first() == Some(&from) && placed.replicas.contains(&to)
            }
        })
    }
}
