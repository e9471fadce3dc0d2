//! One node's part of the accounts, and of the size of spaces.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_messages::usage::{Account, Total};
use uuid::Uuid;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UsageQuestion {
    /// With `user`, only that user's accounts.
    Accounts {
        topics: Vec<Uuid>,
        user: Option<String>,
    },
    Totals {
        since_ms: i64,
        until_ms: i64,
    },
    /// The last use and the size of every topic.
    Activity,
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub struct NodeUsage {
    /// Each with its topic and its user.
    pub accounts: Vec<(Uuid, String, Account)>,
    pub totals: Vec<Total>,
    pub activity: BTreeMap<Uuid, Activity>,
    /// The last time at which another node has left the cluster or lost its accounts.
    pub last_loss_ms: Option<i64>,
    /// A sentence for each reason why the figures may be too low.
    pub gaps: Vec<String>,
}

/// What one node knows of a topic's use. Its file stores this form.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Activity {
    /// The node has watched the topic since this time.
    pub first_seen_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_use_ms: Option<i64>,
    /// The size of the partitions that the node led at its last measurement.
    #[serde(default)]
    pub stored_bytes: u64,
}

/// The partitions of one space that a node leads.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Stored {
    pub partitions: usize,
    pub size_bytes: u64,
}

impl std::ops::AddAssign for Stored {
    fn add_assign(&mut self, other: Self) {
        self.partitions += other.partitions;
        self.size_bytes += other.size_bytes;
    }
}
