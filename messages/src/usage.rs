//! The accounts of who writes and reads each topic, and the usage of spaces and users (ADR 0090).
//!
//! Each node keeps the accounts of its own clients. The node that is asked adds up those of all nodes.

use serde::{Deserialize, Serialize};

/// The clients that an account remembers, on each node and in a sum.
pub const RECENT_CLIENTS_MAX: usize = 8;
/// The producer ids that an account remembers on each node.
pub const RECENT_PRODUCERS_MAX: usize = 16;
/// The topics that one request may name.
pub const TOPICS_PER_REQUEST_MAX: usize = 1_000;

pub const DAY_MS: i64 = 86_400_000;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UsageRequest {
    Accounts {
        topics: Vec<String>,
    },
    /// The usage on the days, in UTC, that overlap `since_ms..until_ms`.
    Totals {
        since_ms: i64,
        until_ms: i64,
    },
    /// The topics that nobody has written or read for this time.
    Unused {
        for_ms: i64,
    },
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub struct UsageReply {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<TopicAccount>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub totals: Vec<Total>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused: Vec<UnusedTopic>,
    /// The nodes that have not answered. Their clients are missing, and no topic counts as unused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_nodes: Vec<i32>,
    /// A sentence for each other reason why the figures may be too low.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TopicAccount {
    pub topic: String,
    pub user: String,
    pub account: Account,
}

/// What one user has done with one topic. A node's file stores this form.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Account {
    pub written_bytes: u64,
    pub read_bytes: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_write_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_read_ms: Option<i64>,
    /// The latest first.
    pub clients: Vec<RecentClient>,
    /// The latest of each node first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub producer_ids: Vec<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_refusal: Option<Box<Refusal>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RecentClient {
    pub id: String,
    pub address: String,
    pub seen_ms: i64,
}

/// The refusal of a batch. It quotes no key, value or header.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Refusal {
    pub at_ms: i64,
    /// The name of Kafka's error.
    pub error: String,
    pub reason: String,
    /// The batch was stored, because the topic's validation only reports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_reported: bool,
}

impl Account {
    /// The time of the last write, read or refusal.
    pub fn last_use_ms(&self) -> Option<i64> {
        self.last_write_ms.max(self.last_read_ms).max(self.last_refusal.as_ref().map(|refusal| refusal.at_ms))
    }

    /// Adds another node's account of the same user and topic.
    pub fn add(&mut self, other: Self) {
        self.written_bytes = self.written_bytes.saturating_add(other.written_bytes);
        self.read_bytes = self.read_bytes.saturating_add(other.read_bytes);
        self.last_write_ms = self.last_write_ms.max(other.last_write_ms);
        self.last_read_ms = self.last_read_ms.max(other.last_read_ms);

        for client in other.clients {
            self.note_client(&client.id, &client.address, client.seen_ms);
        }
        for id in other.producer_ids {
            if !self.producer_ids.contains(&id) {
                self.producer_ids.push(id);
            }
        }
        if let Some(refusal) = other.last_refusal {
            self.note_refusal(refusal);
        }
    }

    pub fn note_client(&mut self, id: &str, address: &str, seen_ms: i64) {
        match self.clients.iter_mut().find(|known| known.id == id && known.address == address) {
            Some(known) => known.seen_ms = known.seen_ms.max(seen_ms),
            None => {
                self.clients.reserve_exact(1);
                self.clients.insert(0, RecentClient { id: id.to_owned(), address: address.to_owned(), seen_ms });
            }
        }
        self.clients.sort_by_key(|client| std::cmp::Reverse(client.seen_ms));
        self.clients.truncate(RECENT_CLIENTS_MAX);
    }

    pub fn note_producer(&mut self, id: i64) {
        self.producer_ids.retain(|known| *known != id);
        self.producer_ids.truncate(RECENT_PRODUCERS_MAX - 1);
        self.producer_ids.insert(0, id);
    }

    pub fn note_refusal(&mut self, refusal: Box<Refusal>) {
        if self.last_refusal.as_ref().is_none_or(|last| last.at_ms <= refusal.at_ms) {
            self.last_refusal = Some(refusal);
        }
    }
}

/// The usage of one user in one space.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Total {
    /// Empty for the topics outside all spaces.
    pub space: String,
    /// Empty for stored records whose writers are unknown.
    pub user: String,
    pub volume: Volume,
    /// The present size of one copy. A topic's size is divided among its writers by the bytes that they have written.
    pub stored_bytes: u64,
}

/// The figures that add up over time.
#[derive(Clone, Copy, Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    pub written_bytes: u64,
    pub read_bytes: u64,
    pub stored_byte_hours: f64,
}

impl std::ops::AddAssign for Volume {
    fn add_assign(&mut self, other: Self) {
        self.written_bytes = self.written_bytes.saturating_add(other.written_bytes);
        self.read_bytes = self.read_bytes.saturating_add(other.read_bytes);
        self.stored_byte_hours += other.stored_byte_hours;
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnusedTopic {
    pub topic: String,
    /// Empty outside all spaces.
    pub space: String,
    /// `None` if no use is known.
    pub last_use_ms: Option<i64>,
    /// Nobody has used it since this time. The cluster cannot tell for earlier times.
    pub idle_since_ms: i64,
    pub stored_bytes: u64,
}
