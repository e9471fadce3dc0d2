//! One node's accounts by topic and user, and its usage by day, space and user. Sans-IO.

mod answers;
mod budget;

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use thalweg_cluster::question::usage::Activity;
use thalweg_messages::usage::{Account, DAY_MS, Volume};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Topic};
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use super::tallies::Tally;

const HOUR_MS: i64 = 3_600_000;
/// A measurement counts for the time since the one before it, and for this long at most.
const MEASUREMENT_SPAN_MAX_MS: i64 = HOUR_MS / 2;
const GAPS_MAX: usize = 32;

/// The volumes of one day, by space and user.
type Day = BTreeMap<Box<str>, BTreeMap<Box<str>, Volume>>;

/// Owned by the keeper's thread. `docs/formats/accounts.md` describes its stored form.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    topics: BTreeMap<Uuid, TopicLedger>,
    /// By the number of days since the Unix epoch.
    days: BTreeMap<i64, Day>,
    /// The directory id of each node. With another one, a node has lost its ledger.
    nodes: BTreeMap<i32, Uuid>,
    /// The oldest first.
    gaps: VecDeque<Gap>,
    /// The last time at which the knowledge of some node's clients was lost. No topic counts as idle since before it.
    last_loss_ms: Option<i64>,
    /// Accounts that were last used until this time may have been dropped for the budget.
    evicted_until_ms: Option<i64>,
    #[serde(skip)]
    progress: Progress,
}

#[derive(Default, Serialize, Deserialize)]
struct TopicLedger {
    activity: Activity,
    /// By user.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    accounts: BTreeMap<Box<str>, Box<Account>>,
}

/// A time for which the usage is too low.
#[derive(Serialize, Deserialize)]
struct Gap {
    from_ms: i64,
    until_ms: i64,
    cause: String,
}

/// The state of this run.
#[derive(Default)]
struct Progress {
    /// That of the image whose topics the ledger has.
    topics_version: Option<u64>,
    measured_ms: Option<i64>,
    /// The accounts and volumes that were added since the budget was last enforced.
    additions: usize,
    unsaved: Unsaved,
}

/// How much a crash would lose.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Unsaved {
    #[default]
    Nothing,
    Figures,
    /// A topic would seem unused, although it was used within the last hour.
    Use,
}

impl Ledger {
    pub(super) const fn unsaved(&self) -> Unsaved {
        self.progress.unsaved
    }

    pub(super) const fn note_saved(&mut self) {
        self.progress.unsaved = Unsaved::Nothing;
    }

    fn note_unsaved(&mut self, unsaved: Unsaved) {
        self.progress.unsaved = self.progress.unsaved.max(unsaved);
    }

    /// Begins to watch new topics, forgets deleted ones, and notices the nodes that have lost their ledgers.
    pub(super) fn follow(&mut self, image: &ClusterImage, now_ms: i64) {
        // A node of release 0.4.0 keeps no accounts.
        if image.level < ClusterLevel::SAFEGUARDS {
            return;
        }
        self.follow_nodes(image, now_ms);
        if self.progress.topics_version.replace(image.topics_version) == Some(image.topics_version) {
            return;
        }

        self.topics.retain(|id, _| image.names.contains_key(id));
        for topic in image.topics.values().filter(|topic| !topic.internal) {
            if !self.topics.contains_key(&topic.id) {
                self.topic(topic.id, now_ms);
                self.note_unsaved(Unsaved::Figures);
            }
        }
    }

    fn follow_nodes(&mut self, image: &ClusterImage, now_ms: i64) {
        let nodes: BTreeMap<i32, Uuid> = image.brokers.values().map(|it| (it.node_id, it.directory_id)).collect();
        for (node, directory) in std::mem::replace(&mut self.nodes, nodes) {
            if self.nodes.get(&node) != Some(&directory) {
                self.note_loss(format!("node {node} has left the cluster or lost its data, with its accounts"), now_ms);
            }
        }
    }

    /// Records that what some clients did until now is unknown.
    pub(super) fn note_loss(&mut self, cause: String, now_ms: i64) {
        self.last_loss_ms = Some(now_ms);
        self.note_gap(0, now_ms, cause);
        self.note_unsaved(Unsaved::Use);
    }

    pub(super) fn note_gap(&mut self, from_ms: i64, until_ms: i64, cause: String) {
        if self.gaps.len() >= GAPS_MAX
            && let Some(oldest) = self.gaps.pop_front()
            && let Some(next) = self.gaps.front_mut()
        {
            next.from_ms = next.from_ms.min(oldest.from_ms);
        }
        self.gaps.push_back(Gap { from_ms, until_ms, cause });
        self.note_unsaved(Unsaved::Figures);
    }

    /// `images` are the present one and earlier ones, which know the topics that have just been deleted.
    pub(super) fn add(&mut self, tallies: Vec<Tally>, images: &[&ClusterImage], now_ms: i64) {
        let Some(image) = images.first() else { return };
        for tally in tallies {
            let Some(topic) = images.iter().find_map(|image| topic_of(image, tally.group)) else { continue };
            if tally.written_bytes > 0 || tally.read_bytes > 0 {
                let volume =
                    Volume { written_bytes: tally.written_bytes, read_bytes: tally.read_bytes, ..Volume::default() };
                self.add_volume(space_name(image, topic), &tally.client.user, volume, now_ms);
            }
            if image.level >= ClusterLevel::SAFEGUARDS && image.names.contains_key(&topic.id) {
                self.add_to_account(topic.id, tally, now_ms);
            }
        }
    }

    fn add_to_account(&mut self, topic: Uuid, tally: Tally, now_ms: i64) {
        let ledger = self.topic(topic, now_ms);
        let earlier_use_ms = ledger.activity.last_use_ms;
        ledger.activity.last_use_ms = earlier_use_ms.max(Some(now_ms));

        let is_new = !ledger.accounts.contains_key(&tally.client.user);
        let account = entry(&mut ledger.accounts, &tally.client.user);
        account.note_client(&tally.client.client_id, &tally.client.address_text(), now_ms);
        if tally.written_bytes > 0 {
            account.written_bytes += tally.written_bytes;
            account.last_write_ms = Some(now_ms);
        }
        if tally.read_bytes > 0 {
            account.read_bytes += tally.read_bytes;
            account.last_read_ms = Some(now_ms);
        }
        if let Some(id) = tally.producer_id {
            account.note_producer(id);
        }
        if let Some(mut refusal) = tally.refusal {
            refusal.at_ms = now_ms;
            account.note_refusal(refusal);
        }

        let was_idle = earlier_use_ms.is_none_or(|earlier_ms| now_ms - earlier_ms > HOUR_MS);
        self.note_unsaved(if was_idle { Unsaved::Use } else { Unsaved::Figures });
        self.progress.additions += usize::from(is_new);
    }

    /// Takes the sizes of the partitions that this node leads, and charges them for the time since the last ones.
    pub(super) fn add_sizes(&mut self, sizes: &[(GroupId, u64)], image: &ClusterImage, now_ms: i64) {
        self.topics.values_mut().for_each(|ledger| ledger.activity.stored_bytes = 0);
        for (group, size_bytes) in sizes {
            if let Some(ledger) = topic_of(image, *group).and_then(|topic| self.topics.get_mut(&topic.id)) {
                ledger.activity.stored_bytes += size_bytes;
            }
        }

        let Some(measured_ms) = self.progress.measured_ms.replace(now_ms) else { return };
        let hours = (now_ms - measured_ms).clamp(0, MEASUREMENT_SPAN_MAX_MS) as f64 / HOUR_MS as f64;
        for ((space, user), stored_bytes) in self.stored_by_writer(image) {
            let volume = Volume { stored_byte_hours: stored_bytes as f64 * hours, ..Volume::default() };
            self.add_volume(&space, &user, volume, now_ms);
        }
    }

    /// The measured sizes by space and user.
    fn stored_by_writer(&self, image: &ClusterImage) -> BTreeMap<(String, String), u64> {
        let mut stored = BTreeMap::new();
        for (id, ledger) in self.topics.iter().filter(|(_, ledger)| ledger.activity.stored_bytes > 0) {
            let Some(topic) = image.topic_by_id(*id) else { continue };
            for (user, size_bytes) in ledger.shares_of_writers() {
                *stored.entry((space_name(image, topic).to_owned(), user.to_owned())).or_default() += size_bytes;
            }
        }
        stored
    }

    fn add_volume(&mut self, space: &str, user: &str, volume: Volume, now_ms: i64) {
        let users = entry(self.days.entry(now_ms.div_euclid(DAY_MS)).or_default(), space);
        self.progress.additions += usize::from(!users.contains_key(user));
        *entry(users, user) += volume;
        self.note_unsaved(Unsaved::Figures);
    }

    fn topic(&mut self, id: Uuid, now_ms: i64) -> &mut TopicLedger {
        let activity = Activity { first_seen_ms: now_ms, ..Activity::default() };
        self.topics.entry(id).or_insert_with(|| TopicLedger { activity, ..TopicLedger::default() })
    }
}

impl TopicLedger {
    /// Divides the topic's size by the bytes that each user has written. Without a known writer, the user is empty.
    fn shares_of_writers(&self) -> Vec<(&str, u64)> {
        let writers = self.accounts.iter().filter(|(_, account)| account.written_bytes > 0);
        let mut written_left: u128 = writers.clone().map(|(_, account)| u128::from(account.written_bytes)).sum();
        let mut stored_left = self.activity.stored_bytes;
        if written_left == 0 {
            return vec![("", stored_left)];
        }

        let mut shares = Vec::new();
        for (user, account) in writers {
            let share = u128::from(stored_left) * u128::from(account.written_bytes) / written_left;
            let share = u64::try_from(share).expect("a share is at most the rest");
            shares.push((&**user, share));
            stored_left -= share;
            written_left -= u128::from(account.written_bytes);
        }
        shares
    }
}

/// `None` for the cluster's internal topics.
fn topic_of(image: &ClusterImage, group: GroupId) -> Option<&Topic> {
    let (name, _) = image.groups.get(&group)?;
    image.topic(name).map(|topic| &**topic).filter(|topic| !topic.internal)
}

/// Empty outside all spaces.
fn space_name<'a>(image: &'a ClusterImage, topic: &Topic) -> &'a str {
    image.spaces.of(&topic.name).map_or("", |info| &info.space.name)
}

/// Allocates the key only for a new entry.
fn entry<'a, V: Default>(map: &'a mut BTreeMap<Box<str>, V>, key: &str) -> &'a mut V {
    if !map.contains_key(key) {
        map.insert(key.into(), V::default());
    }
    map.get_mut(key).expect("the entry exists")
}
