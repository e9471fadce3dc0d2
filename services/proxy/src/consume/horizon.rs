//! Tells the partitions that were created after an instance had asked for them (ADR 0075). All their records are later
//! than that request, so `latest` skips none of them.

use std::collections::BTreeSet;

use bytes::{Buf as _, Bytes};
use thalweg_model::metadata::ClusterImage;

use super::ConsumedPartition;

/// Partitions are known by the numbers of their Raft groups, which rise with their creation.
#[derive(Default)]
pub(super) struct Horizon {
    /// The last partition that existed at the request.
    last: u64,
    /// The partitions before it that were new to an earlier request.
    carried: BTreeSet<u64>,
}

impl Horizon {
    /// For a request that is made now. The partitions in `new` stay so.
    pub(super) fn new(image: &ClusterImage, new: &[ConsumedPartition]) -> Self {
        let carried =
            new.iter().filter_map(|topic_partition| topic_partition.find_in(image)).map(|partition| partition.group.0);
        Self { last: image.last_group().0, carried: carried.collect() }
    }

    pub(super) fn is_new(&self, topic_partition: &ConsumedPartition, image: &ClusterImage) -> bool {
        let number = topic_partition.find_in(image).map(|partition| partition.group.0);
        number.is_none_or(|number| number > self.last || self.carried.contains(&number))
    }

    /// A member joins with the digest of its subscription, and its horizon.
    pub(super) fn user_data(&self, digest: u64) -> Bytes {
        [digest.to_be_bytes(), self.last.to_be_bytes()].concat().into()
    }

    /// Takes over the earlier horizon of a member with the same subscription, whose partitions may come here.
    pub(super) fn merge(&mut self, digest: u64, mut user_data: &[u8]) {
        if user_data.try_get_u64().is_ok_and(|other| other == digest)
            && let Ok(last) = user_data.try_get_u64()
        {
            self.last = self.last.min(last);
        }
    }
}
