//! Tells whether the brokers' lists of groups or transactions are whole. Each broker lists only what it coordinates.

use std::fmt;

use thalweg_client::metadata::Partition;

/// The reason that the lists may omit what one partition of a coordinators' topic holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListGap {
    /// No broker lists it.
    Offline { partition: i32 },
    /// It may have gone from a broker that answered later to one that had answered.
    Moved { partition: i32 },
}

impl ListGap {
    /// Takes the topic's partitions from before the first list and from after the last.
    pub fn find(before: &[Partition], after: &[Partition]) -> Option<Self> {
        if let Some(offline) = before.iter().find(|partition| partition.leader.is_none()) {
            return Some(Self::Offline { partition: offline.index });
        }

        let mut pairs = before.iter().zip(after);
        let (moved, _) = pairs.find(|(old, new)| old.leader != new.leader || old.leader_epoch != new.leader_epoch)?;
        Some(Self::Moved { partition: moved.index })
    }

    pub fn in_topic(self, topic: &str) -> impl fmt::Display {
        fmt::from_fn(move |f| match self {
            Self::Offline { partition } => write!(f, "{topic}-{partition} has no leader"),
            Self::Moved { partition } => write!(f, "{topic}-{partition} has changed its leader"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn led(leader: Option<i32>, epoch: i32) -> [Partition; 1] {
        let (replicas, in_sync, offline) = Default::default();
        [Partition { index: 7, leader, leader_epoch: Some(epoch), replicas, in_sync, offline }]
    }

    #[test]
    fn lists_are_whole_only_while_each_coordinator_stays() {
        let before = led(Some(1), 3);
        assert_eq!(ListGap::find(&before, &before), None);
        assert_eq!(ListGap::find(&led(None, 3), &before), Some(ListGap::Offline { partition: 7 }));
        for after in [led(None, 3), led(Some(2), 4), led(Some(1), 5)] {
            assert_eq!(ListGap::find(&before, &after), Some(ListGap::Moved { partition: 7 }));
        }
    }
}
