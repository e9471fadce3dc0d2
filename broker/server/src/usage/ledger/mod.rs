//! One node's accounts by topic and user, and its usage by day, space and user. Sans-IO.

mod answers;
mod budget;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use thalweg_cluster::requests::usage::{Activity, Writers};
use thalweg_messages::space::Space;
use thalweg_messages::usage::{Account, DAY_MS, Volume};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Topic};
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use super::tallies::Tally;

const HOUR_MS: i64 = 3_600_000;
const GAPS_MAX: usize = 32;

/// The volumes of one day, by space and user.
type Day = BTreeMap<Box<str>, BTreeMap<Box<str>, Volume>>;

/// Owned by the keeper's thread. `docs/internals/formats/accounts.md` describes its stored form.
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
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_mirror: bool,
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
    version: Option<u64>,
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

    pub(super) fn note_unsaved(&mut self, unsaved: Unsaved) {
        self.progress.unsaved = self.progress.unsaved.max(unsaved);
    }

    /// Begins to watch new topics, forgets deleted ones, and notices the nodes that have lost their ledgers.
    pub(super) fn follow(&mut self, image: &ClusterImage, now_ms: i64) {
        // A node of release 0.4.0 keeps no accounts.
        if image.level < ClusterLevel::SAFEGUARDS {
            return;
        }
        self.follow_nodes(image, now_ms);
        if self.progress.version.replace(image.version) == Some(image.version) {
            return;
        }

        self.topics.retain(|id, _| image.names.contains_key(id));
        for topic in image.topics.values().filter(|topic| !topic.internal) {
            let is_new = !self.topics.contains_key(&topic.id);
            let is_mirror = topic.active_mirror().is_some();
            let ledger = self.topic(topic.id, now_ms);
            // A link has written it without a client, and its clients may not have arrived yet.
            if std::mem::replace(&mut ledger.is_mirror, is_mirror) != is_mirror {
                ledger.activity.first_seen_ms = now_ms;
                self.note_unsaved(Unsaved::Use);
            } else if is_new {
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
                self.add_volume(&space_key(image, topic), &tally.client.user, volume, now_ms);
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

    /// Takes the sizes of the partitions that this node leads.
    pub(super) fn set_sizes(&mut self, sizes: &[(GroupId, u64)], image: &ClusterImage) {
        self.topics.values_mut().for_each(|ledger| ledger.activity.stored_bytes = 0);
        for (group, size_bytes) in sizes {
            if let Some(ledger) = topic_of(image, *group).and_then(|topic| self.topics.get_mut(&topic.id)) {
                ledger.activity.stored_bytes += size_bytes;
            }
        }
    }

    /// Charges the topics' writers for the last sizes.
    pub(super) fn charge(&mut self, writers: &Writers, span: Duration, image: &ClusterImage, now_ms: i64) {
        let hours = span.div_duration_f64(Duration::from_hours(1));
        let sizes: Vec<(Uuid, u64)> =
            self.topics.iter().map(|(id, ledger)| (*id, ledger.activity.stored_bytes)).collect();
        for (id, stored_bytes) in sizes.into_iter().filter(|(_, stored_bytes)| *stored_bytes > 0) {
            let Some(topic) = image.topic_by_id(id) else { continue };
            for (user, share) in writers.shares(id, stored_bytes) {
                let volume = Volume { stored_byte_hours: share as f64 * hours, ..Volume::default() };
                self.add_volume(&space_key(image, topic), user, volume, now_ms);
            }
        }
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

/// `None` for the cluster's internal topics.
fn topic_of(image: &ClusterImage, group: GroupId) -> Option<&Topic> {
    let (name, _) = image.groups.get(&group)?;
    image.topic(name).map(|topic| &**topic).filter(|topic| !topic.internal)
}

/// The space's name and prefix, because a name can pass to another team. Empty outside all spaces.
pub(crate) fn space_key(image: &ClusterImage, topic: &Topic) -> String {
    image.spaces.of(&topic.name).map(|info| key_of(&info.space)).unwrap_or_default()
}

pub(crate) fn key_of(space: &Space) -> String {
    format!("{}/{}", space.name, space.prefix)
}

/// Allocates the key only for a new entry.
fn entry<'a, V: Default>(map: &'a mut BTreeMap<Box<str>, V>, key: &str) -> &'a mut V {
    if !map.contains_key(key) {
        map.insert(key.into(), V::default());
    }
    map.get_mut(key).expect("the entry exists")
}
