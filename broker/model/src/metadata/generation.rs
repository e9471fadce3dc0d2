//! Generations: forced recoveries of the metadata after a lost majority.
//!
//! A recovery splits the metadata into two *lines*: the kept one, and the one that the lost nodes committed. Both give
//! out group ids and incarnations.

use serde::{Deserialize, Serialize};
use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_raft_types::{GroupId, Incarnation};

use super::{Broker, ClusterImage, ClusterLevel, ForkNumber, Outcome, PartitionInfo};

/// The default is the generation of a cluster without any forced recovery.
///
/// Any two generations are ordered, so all nodes adopt the same one. Of two recoveries that know nothing of each other,
/// the later one prevails.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
pub struct Generation {
    /// In seconds since 2020. Zero below cluster level 7, where some nodes would not pass it on.
    #[serde(default, skip_serializing_if = "is_undated")]
    pub date: u32,
    /// Counts the recoveries that have led to this one.
    pub number: u32,
    /// The node whose metadata was kept.
    pub node: i32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_undated(date: &u32) -> bool {
    *date == 0
}

impl Generation {
    /// Whether no recovery has happened.
    pub fn is_first(&self) -> bool {
        self.number == 0
    }

    /// Whether a correct node can report this value.
    pub fn is_possible(&self) -> bool {
        self.node >= 0 && self.date <= DATE_MAX && (self.number > 0 || *self == Self::default())
    }

    /// The next generation, which keeps the metadata of `node`. That metadata has this `level`.
    pub fn next(self, node: NodeId, level: ClusterLevel, now: TimestampMs) -> Self {
        let is_dated = level >= ClusterLevel::SAFEGUARDS || self.date > 0;
        let date = if is_dated { self.next_date(node, now) } else { 0 };
        Self { date, number: self.number.saturating_add(1), node: node.0 }
    }

    pub(super) fn date(self) -> Option<TimestampMs> {
        (self.date > 0).then(|| TimestampMs((DATES_BEGIN + i64::from(self.date)) * 1000))
    }

    /// Later than this generation's, whatever the clock says. Nodes that recover at the same moment take different seconds.
    fn next_date(self, node: NodeId, now: TimestampMs) -> u32 {
        let second = (now.0 / 1000 - DATES_BEGIN).max(i64::from(self.date) + 1);
        let date = second + (i64::from(node.0) - second).rem_euclid(DATE_MODULUS);
        u32::try_from(date).unwrap_or(DATE_MAX).min(DATE_MAX)
    }

    /// `2@4` or `2@4@221500803`, as [`Display`](std::fmt::Display) writes it.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, rest) = text.split_once('@')?;
        let (node, date) = rest.split_once('@').unwrap_or((rest, "0"));
        let parsed = Self { date: date.parse().ok()?, number: number.parse().ok()?, node: node.parse().ok()? };
        (parsed.number > 0 && parsed.is_possible()).then_some(parsed)
    }

    /// The start of this generation's versions and group ids. The ranges have the order of the generations, so two
    /// recoveries that know nothing of each other share no number.
    fn range_start(self) -> u64 {
        if self.date > 0 {
            return u64::from(self.date) << 32;
        }

        let number = u64::from(self.number).min(RANGED_NUMBER_MAX);
        let node = u16::try_from(self.node).unwrap_or(u16::MAX);
        number << 48 | u64::from(node) << 32
    }

    /// Separates the producer ids of such recoveries. They must stay below [`super::OWN_PRODUCER_IDS`].
    fn producer_ids_skipped(self) -> i64 {
        i64::from(self.node % 251) << 24
    }
}

impl std::fmt::Display for Generation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.number, self.node)?;
        if self.date > 0 { write!(f, "@{}", self.date) } else { Ok(()) }
    }
}

/// Upper bound on the versions, group ids and producer ids that only the lost nodes may have seen. A recovery skips
/// this many, so that none is reused.
const UNSEEN_MAX: u32 = u32::MAX;

/// Keeps the ranges of generations below 2^63.
const RANGED_NUMBER_MAX: u64 = 1 << 14;

/// The start of 2020, in seconds.
const DATES_BEGIN: i64 = 1_577_836_800;

/// A second in 2087. It keeps the ranges of dated generations below 2^63.
const DATE_MAX: u32 = (1 << 31) - (1 << 20);

/// A generation's date equals its node's id modulo this prime.
const DATE_MODULUS: i64 = 61;

/// An incarnation equals its kept node's id modulo this prime. [`UNSEEN_MAX`] has room for a million recoveries.
const INCARNATION_MODULUS: u64 = 4093;

/// The point from which a recovery continued. Commands that the lost nodes committed after it are missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Branch {
    version: u64,
    group: u64,
    /// The kept log had the groups after this one only in its uncommitted end. Absent below cluster level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    agreed_group: Option<u64>,
    /// The start of the generation's range. Absent below cluster level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    range_start: Option<u64>,
}

impl Branch {
    /// The value from which a counter continues after this branch.
    fn resume(&self, counter: u64) -> u64 {
        (counter + u64::from(UNSEEN_MAX)).max(self.range_start.unwrap_or(0))
    }

    fn may_have_lost(&self, group: GroupId) -> bool {
        let agreed = self.agreed_group.unwrap_or(self.group);
        group.0 > agreed && group.0 <= self.resume(self.group)
    }
}

impl ClusterImage {
    /// The version at which the metadata was last recovered. It may have lost any topic then, also an internal one.
    pub fn last_recovery(&self) -> ForkNumber {
        self.branches.last().map_or(ForkNumber::NONE, |branch| ForkNumber(branch.version))
    }

    /// The highest group id that was given out or skipped.
    pub fn last_group(&self) -> GroupId {
        GroupId(self.next_group)
    }

    /// Whether a lost line may have given out this group id.
    pub fn may_be_lost_group(&self, group: GroupId) -> bool {
        let is_before = |branch: &Branch| group.0 <= branch.resume(branch.group);
        let may_be_of_unknown_branch = !self.has_all_branches() && self.branches.last().is_some_and(is_before);
        may_be_of_unknown_branch || self.branches.iter().any(|branch| branch.may_have_lost(group))
    }

    pub(super) fn last_branch_version(&self) -> u64 {
        self.branches.last().map_or(0, |branch| branch.version)
    }

    /// Whether a lost line has started this incarnation, after the last command that this line shares with it.
    pub fn is_lost_incarnation(&self, incarnation: Incarnation) -> bool {
        let is_skipped =
            |branch: &Branch| (branch.version + 1..=branch.resume(branch.version)).contains(&incarnation.0);
        self.branches.iter().any(is_skipped)
    }

    /// Whether this group id is older than the last recovery.
    pub(super) fn precedes_recovery(&self, group: GroupId) -> bool {
        self.branches.last().is_some_and(|branch| group.0 <= branch.group)
    }

    /// The kept log of a recovery lacks an earlier one if its node had missed that, or was still rejoining.
    fn has_all_branches(&self) -> bool {
        self.branches.len() as u64 == u64::from(self.generation.number)
    }

    /// Whether a lost line may have started this incarnation.
    pub fn may_be_lost_incarnation(&self, incarnation: Incarnation) -> bool {
        let precedes = |branch: &Branch| incarnation.0 <= branch.resume(branch.version);
        incarnation > Incarnation::ZERO && self.branches.last().is_some_and(precedes)
    }

    /// Whether an unassigned replica on `node` may result from commands that only the lost nodes had. It may then hold
    /// the only remaining copy of its records.
    pub fn may_be_lost_history(&self, group: GroupId, node: i32) -> bool {
        let is_moved = |info: &PartitionInfo| {
            let is_from_before = self.branches.last().is_some_and(|branch| info.assigned <= branch.version);
            !info.replicas.contains(&node) && (is_from_before || info.is_unconfirmed)
        };
        self.may_be_lost_group(group) || self.partition_of_group(group).is_some_and(is_moved)
    }

    /// Whether commands that only the lost nodes had may have removed this assigned replica from `node`. Its group may
    /// then rely on votes and acknowledgements that the node has forgotten.
    pub fn may_have_been_removed(&self, info: &PartitionInfo, node: i32) -> bool {
        let is_before = |branch: &Branch| info.group.0 <= branch.group && info.recovery.incarnation.0 <= branch.version;
        // The kept node has seen no lost command of its own recovery, unless its log lacked an earlier one.
        let own_branches = usize::from(self.generation.node == node && self.has_all_branches());
        self.branches.iter().rev().skip(own_branches).any(is_before)
    }

    /// Skips to the next version that stands for `node`, and returns it. Two lines that recover a partition from
    /// different nodes thus start different incarnations.
    pub(super) fn advance_to_incarnation_of(&mut self, node: i32) -> u64 {
        if self.level >= ClusterLevel::IDENTITIES {
            let wanted = u64::from(node.unsigned_abs()) % INCARNATION_MODULUS;
            let found = self.version % INCARNATION_MODULUS;
            self.version += (wanted + INCARNATION_MODULUS - found) % INCARNATION_MODULUS;
        }
        self.version
    }

    /// Starts a new generation after the controller lost its majority.
    pub(super) fn go_on_alone(&mut self, generation: Generation, voted: &[i32], agreed_group: Option<u64>) -> Outcome {
        if generation > self.generation {
            let mut branch = Branch { version: self.version, group: self.next_group, agreed_group, range_start: None };
            let mut producer_ids_skipped = i64::from(UNSEEN_MAX);
            if self.level >= ClusterLevel::IDENTITIES {
                branch.range_start = Some(generation.range_start());
                producer_ids_skipped += generation.producer_ids_skipped();
            }

            self.generation = generation;
            self.branches.push(branch);
            self.version = branch.resume(self.version);
            self.next_group = branch.resume(self.next_group);
            self.next_producer_id = self.next_producer_id.saturating_add(producer_ids_skipped);

            for broker in self.brokers.clone().values().filter(|broker| voted.contains(&broker.node_id)) {
                let owed = Broker { is_owed_vote: true, ..Broker::clone(broker) };
                self.brokers.insert(broker.node_id, owed.into());
            }
        }
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Command;

    fn generation(number: u32, node: i32) -> Generation {
        Generation { date: 0, number, node }
    }

    #[test]
    fn any_two_generations_have_one_that_is_higher() {
        let dated = Generation { date: 7, ..generation(1, 1) };
        let sorted = [Generation::default(), generation(1, 0), generation(1, 7), generation(2, 3), dated];
        assert!(sorted.is_sorted());
        for one in &sorted[1..] {
            assert_eq!(Generation::parse(&one.to_string()), Some(*one));
        }
        for bad in ["", "1", "0@1", "1@-1", "a@1", "1@1@", "1@1@1@1", "1@1@4000000000"] {
            assert_eq!(Generation::parse(bad), None, "{bad}");
        }
        assert_eq!(generation(1, 7).next(NodeId(2), ClusterLevel::IDENTITIES, at_minute(0)), generation(2, 2));
    }

    fn at_minute(minute: i64) -> TimestampMs {
        TimestampMs(1_800_000_000_000 + minute * 60_000)
    }

    fn recover(from: Generation, node: i32, minute: i64) -> Generation {
        from.next(NodeId(node), ClusterLevel::SAFEGUARDS, at_minute(minute))
    }

    #[test]
    fn the_later_of_two_unrelated_recoveries_prevails_and_shares_no_numbers() {
        let first = Generation::default();
        let earlier = recover(recover(first, 9, 0), 9, 2);
        let later = recover(first, 1, 4);
        assert!(later > earlier && later > generation(3, 9));

        let [lost, kept] = [earlier, later].map(|generation| {
            let mut image = image_at(ClusterLevel::SAFEGUARDS);
            image.go_on_alone(generation, &[], Some(5));
            image
        });
        assert!(kept.may_be_lost_group(GroupId(lost.next_group + 1_000_000)));
        assert!(kept.is_lost_incarnation(Incarnation(lost.version + 1_000_000)));
        assert_ne!(recover(first, 1, 0).range_start(), recover(first, 2, 0).range_start());
    }

    #[test]
    fn a_recovery_follows_a_known_one_whatever_the_clock_says() {
        for minute in [-50_000_000, 0, 500_000_000] {
            let before = recover(Generation::default(), 9, minute);
            let after = before.next(NodeId(1), ClusterLevel::FIRST, at_minute(-10));
            assert!(after > before && after.is_possible(), "{before}, {after}");
            assert!(i64::try_from(after.range_start()).is_ok());
        }
    }

    fn image_at(level: ClusterLevel) -> ClusterImage {
        ClusterImage { level, version: 20, next_group: 7, ..ClusterImage::default() }
    }

    #[test]
    fn recoveries_from_different_nodes_start_different_incarnations() {
        let incarnations = |level| [1, 2, 20, 1001].map(|node| image_at(level).advance_to_incarnation_of(node));
        assert_eq!(incarnations(ClusterLevel::IDENTITIES), [4094, 4095, 20, 1001]);
        assert_eq!(incarnations(ClusterLevel::INCARNATIONS), [20; 4], "older logs replay as they were applied");
    }

    #[test]
    fn concurrent_recoveries_share_no_numbers() {
        let [lower, higher] = [1, 2].map(|node| {
            let mut image = image_at(ClusterLevel::IDENTITIES);
            image.go_on_alone(generation(1, node), &[], Some(5));
            image
        });

        assert!(higher.may_be_lost_group(GroupId(lower.next_group + 1_000_000)));
        assert!(higher.may_be_lost_incarnation(Incarnation(lower.version + 1_000_000)));
        assert!(higher.next_producer_id > lower.next_producer_id + 1_000_000 && !higher.has_had_links());

        let groups = [5, 6, higher.next_group + 1].map(GroupId);
        assert_eq!(groups.map(|group| higher.may_be_lost_group(group)), [false, true, false]);
    }

    #[test]
    fn any_earlier_group_may_be_lost_if_a_branch_is_missing() {
        let mut image = image_at(ClusterLevel::IDENTITIES);
        image.go_on_alone(generation(2, 1), &[], Some(5));

        let groups = [5, 6, image.next_group + 1].map(GroupId);
        assert_eq!(groups.map(|group| image.may_be_lost_group(group)), [true, true, false]);
    }

    #[test]
    fn a_branch_has_these_bytes() {
        let text = |level, agreed_group| {
            let mut image = image_at(level);
            image.go_on_alone(generation(1, 2), &[], agreed_group);
            serde_json::to_string(&image.branches).unwrap_or_default()
        };
        assert_eq!(text(ClusterLevel::INCARNATIONS, None), r#"[{"version":20,"group":7}]"#);
        assert_eq!(
            text(ClusterLevel::IDENTITIES, Some(5)),
            r#"[{"version":20,"group":7,"agreed_group":5,"range_start":281483566645248}]"#
        );
    }

    #[test]
    fn numbers_that_lost_nodes_may_have_given_out_are_not_used_again() {
        let mut image = ClusterImage::default();
        for node_id in 1..=3 {
            let register = Command::RegisterBroker {
                node_id,
                endpoints: Vec::new(),
                rack: None,
                rpc: None,
                directory_id: uuid::Uuid::nil(),
            };
            assert!(image.apply(register).is_ok());
        }
        let before = image.clone();
        let command = Command::GoOnAlone { generation: generation(1, 1), voted: vec![2, 3, 9], agreed_group: None };
        for _ in 0..2 {
            assert_eq!(image.apply(command.clone()), Ok(Outcome::Done), "also when it is said twice");
        }
        let owed: Vec<i32> = image.brokers.values().filter(|one| one.is_owed_vote).map(|one| one.node_id).collect();
        assert_eq!((owed, image.generation), (vec![2, 3], generation(1, 1)));
        assert!(
            image.version > before.version + 1_000_000 && image.next_group - before.next_group == u64::from(UNSEEN_MAX)
        );
        assert_eq!(image.next_producer_id, before.next_producer_id + i64::from(UNSEEN_MAX));
        assert!([1, 1000].iter().all(|group| image.may_be_lost_history(GroupId(*group), 1)));
        assert!(!image.may_be_lost_history(GroupId(image.next_group + 1), 1), "what comes after it");
    }
}
