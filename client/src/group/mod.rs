//! Membership in a consumer group, with the classic protocol or that of KIP-848.
//!
//! Rebalances run inside the consumer's `poll`, so no record is being processed while partitions change hands. A
//! background thread sends heartbeats while the application is busy. An async caller drives a [`Participant`] itself.

mod assignor;
mod classic;
mod commits;
mod embedded;
mod incremental;
mod membership;
mod offsets;
mod participant;
mod round;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

pub use self::assignor::{Assignor, Partitions, Subscription};
pub use self::commits::Commit;
pub use self::embedded::{Names, decode_assignment, decode_subscribed_topics};
use self::membership::Membership;
pub use self::participant::{Joined, Participant};
use crate::consumer::PartitionKey;
use crate::fetch::{FetchedTopic, Position};
use crate::{Cluster, Result};

/// The background thread's interval, and the pause after an error.
const TICK: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub struct Config {
    pub id: String,
    /// Makes the member static (KIP-345).
    pub instance_id: Option<String>,
    pub protocol: Protocol,
    /// Classic protocol only.
    pub session_timeout: Duration,
    /// Classic protocol only.
    pub heartbeat_interval: Duration,
    /// Heartbeats stop after this long without a `poll`. It is also the rebalance timeout.
    pub poll_interval_max: Duration,
    /// `None` commits only at a rebalance and at the end.
    pub commit_interval: Option<Duration>,
    pub metadata_age_max: Duration,
}

#[derive(Clone, Debug)]
pub enum Protocol {
    /// The group's leader assigns partitions. The assignors are in order of preference.
    Classic { assignors: Vec<Assignor> },
    /// The coordinator assigns partitions (KIP-848).
    Consumer { assignor: Option<String> },
}

impl Config {
    /// librdkafka's defaults.
    pub fn new(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            instance_id: None,
            protocol: Protocol::Classic { assignors: vec![Assignor::Range, Assignor::RoundRobin] },
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            poll_interval_max: Duration::from_secs(300),
            commit_interval: Some(Duration::from_secs(5)),
            metadata_age_max: Duration::from_secs(300),
        }
    }
}

/// A member's partitions, each with the offset to continue at, if it has one.
pub(crate) type Assignment = BTreeMap<PartitionKey, Option<Position>>;

pub(crate) enum Change {
    Revoked,
    Assigned(Assignment),
}

pub(crate) struct Member(Arc<Mutex<Membership>>);

impl Member {
    pub(crate) fn start(cluster: Cluster, topics: Arc<[FetchedTopic]>, config: Config) -> Self {
        let member = Self(Arc::new(Mutex::new(Membership::new(cluster, topics, config))));
        let weak = Arc::downgrade(&member.0);
        thread::spawn(move || {
            while let Some(membership) = weak.upgrade() {
                Self(membership).lock().keep_alive();
                thread::sleep(TICK);
            }
        });
        member
    }

    /// Rebalances if necessary.
    pub(crate) fn poll(&self) -> Result<Option<Change>> {
        self.lock().poll()
    }

    /// Sets positions for the next commit.
    pub(crate) fn store(&self, positions: impl IntoIterator<Item = (PartitionKey, Position)>) {
        let mut positions = positions.into_iter().peekable();
        // The lock is held during heartbeats.
        if positions.peek().is_some() {
            self.lock().uncommitted.extend(positions);
        }
    }

    /// Changes the subscription. The former topics must keep their numbers.
    pub(crate) fn set_topics(&self, topics: Arc<[FetchedTopic]>) {
        let mut membership = self.lock();
        membership.topics = topics;
        membership.request_rebalance();
    }

    pub(crate) fn close(self) -> Result<()> {
        self.lock().close()
    }

    fn lock(&self) -> MutexGuard<'_, Membership> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
