//! One node's part of the accounts, and of the size of spaces.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_messages::usage::{Account, Total};
use uuid::Uuid;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UsageQuery {
    /// With `user`, only that user's accounts. The answer names the gaps after `since_ms`.
    Accounts {
        topics: Vec<Uuid>,
        user: Option<String>,
        since_ms: i64,
    },
    /// The answer also has the topics' activity and writers.
    Totals {
        since_ms: i64,
        until_ms: i64,
    },
    /// The last use and the size of every topic, and the gaps after `since_ms`.
    Activity {
        since_ms: i64,
    },
    Writers,
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub struct NodeUsage {
    /// Each with its topic and its user.
    pub accounts: Vec<(Uuid, String, Account)>,
    /// A space's name is followed by `/` and its prefix.
    pub totals: Vec<Total>,
    pub activity: BTreeMap<Uuid, Activity>,
    pub writers: Writers,
    /// The last time at which another node has left the cluster or lost its accounts.
    pub last_loss_ms: Option<i64>,
    /// A sentence for each reason why the figures may be too low.
    pub gaps: Vec<String>,
}

/// The written bytes, by topic and user.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Writers(pub BTreeMap<Uuid, BTreeMap<String, u64>>);

impl Writers {
    /// Those of all nodes, because a partition's records stay when its leader changes.
    pub fn sum<'a>(of_nodes: impl Iterator<Item = &'a NodeUsage>) -> Self {
        let mut sum = Self::default();
        for (topic, users) in of_nodes.flat_map(|usage| &usage.writers.0) {
            let sums = sum.0.entry(*topic).or_default();
            users.iter().for_each(|(user, bytes)| *sums.entry(user.clone()).or_default() += bytes);
        }
        sum
    }

    /// Divides a size by the bytes that each user has written. Without a known writer, the user is empty.
    pub fn shares(&self, topic: Uuid, stored_bytes: u64) -> Vec<(&str, u64)> {
        let writers = self.0.get(&topic).into_iter().flatten().filter(|(_, written)| **written > 0);
        let mut written_left: u128 = writers.clone().map(|(_, written)| u128::from(*written)).sum();
        let mut stored_left = stored_bytes;
        if written_left == 0 {
            return vec![("", stored_left)];
        }

        let mut shares = Vec::new();
        for (user, written) in writers {
            let share = u128::from(stored_left) * u128::from(*written) / written_left;
            let share = u64::try_from(share).expect("a share is at most the rest");
            shares.push((user.as_str(), share));
            stored_left -= share;
            written_left -= u128::from(*written);
        }
        shares
    }
}

/// What one node knows of a topic's use. Its file stores this form.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Activity {
    /// The node has watched the topic's clients since this time. A mirror's begins anew when it becomes writable.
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
