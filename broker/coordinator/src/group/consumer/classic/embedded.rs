//! The subscriptions and assignments that the classic protocol embeds as bytes (Kafka's `ConsumerProtocolSubscription`
//! and `ConsumerProtocolAssignment`).

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use thalweg_protocol::StrBytes;
use uuid::Uuid;

use crate::codec::own;
use crate::group::consumer::member::Partitions;
use crate::group::consumer::topics::Cluster;
use crate::group::limits::SUBSCRIPTION_ENTRIES_MAX;

/// The newest known version. Newer versions are read as this one.
const VERSION_MAX: i16 = 3;

/// The subscription in a classic member's JoinGroup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Subscription {
    pub(crate) version: i16,
    pub(crate) topics: BTreeSet<StrBytes>,
    /// Owned partitions by topic name, from version 1 on.
    owned: Vec<(StrBytes, Vec<i32>)>,
    /// From version 3 on.
    pub(crate) rack_id: Option<StrBytes>,
}

impl Subscription {
    /// `None` if the bytes are malformed.
    pub(crate) fn decode(mut from: &[u8]) -> Option<Self> {
        let from = &mut from;
        let version = from.try_get_i16().ok().filter(|version| *version >= 0)?.min(VERSION_MAX);
        let topics = array(from, text)?.into_iter().collect();
        bytes(from)?;
        let owned = if version >= 1 { array(from, topic_partitions)? } else { Vec::new() };
        if version >= 2 {
            from.try_get_i32().ok()?;
        }
        let rack_id = if version >= 3 { nullable(from)? } else { None };
        Some(Self { version, topics, owned, rack_id })
    }

    /// The owned partitions, without unknown topics.
    pub(crate) fn owned(&self, cluster: &Cluster) -> Partitions {
        by_id(&self.owned, cluster)
    }
}

/// Decodes an assignment, without unknown topics. Empty bytes mean an empty assignment.
pub(crate) fn decode_assignment(mut from: &[u8], cluster: &Cluster) -> Option<Partitions> {
    if from.is_empty() {
        return Some(Partitions::new());
    }
    let from = &mut from;
    from.try_get_i16().ok().filter(|version| *version >= 0)?;
    let topics = array(from, topic_partitions)?;
    Some(by_id(&topics, cluster))
}

/// Encodes an assignment for a member that joined with `version`.
pub(crate) fn encode_assignment(version: i16, partitions: &Partitions, cluster: &Cluster) -> Bytes {
    let named: Vec<(&str, &BTreeSet<i32>)> =
        partitions.iter().filter_map(|(id, partitions)| Some((cluster.name_of(*id)?, partitions))).collect();
    let mut to = BytesMut::new();
    to.put_i16(version);
    put_count(&mut to, named.len());
    for (name, partitions) in named {
        to.put_i16(i16::try_from(name.len()).unwrap_or(i16::MAX));
        to.put_slice(name.as_bytes());
        put_count(&mut to, partitions.len());
        partitions.iter().for_each(|index| to.put_i32(*index));
    }
    // No user data.
    to.put_i32(-1);
    to.freeze()
}

fn put_count(to: &mut BytesMut, count: usize) {
    to.put_i32(i32::try_from(count).unwrap_or(i32::MAX));
}

fn by_id(topics: &[(StrBytes, Vec<i32>)], cluster: &Cluster) -> Partitions {
    let mut found = Partitions::new();
    for (name, partitions) in topics {
        if let Some(topic) = cluster.topic(name) {
            let id: Uuid = topic.id;
            found.entry(id).or_default().extend(partitions);
        }
    }
    found
}

/// The count is untrusted, so nothing is preallocated.
fn array<T>(from: &mut &[u8], element: fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    let count = usize::try_from(from.try_get_i32().ok()?).unwrap_or(0);
    if count > SUBSCRIPTION_ENTRIES_MAX {
        return None;
    }
    (0..count).map(|_| element(from)).collect()
}

fn topic_partitions(from: &mut &[u8]) -> Option<(StrBytes, Vec<i32>)> {
    let topic = text(from)?;
    let partitions = array(from, |from| from.try_get_i32().ok())?;
    Some((topic, partitions))
}

fn text(from: &mut &[u8]) -> Option<StrBytes> {
    nullable(from)?
}

fn nullable(from: &mut &[u8]) -> Option<Option<StrBytes>> {
    let length = from.try_get_i16().ok()?;
    if length < 0 {
        return Some(None);
    }
    let (text, rest) = from.split_at_checked(usize::try_from(length).ok()?)?;
    *from = rest;
    std::str::from_utf8(text).ok().map(|text| Some(own(text)))
}

fn bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(from.try_get_i32().ok()?).unwrap_or(0);
    let (bytes, rest) = from.split_at_checked(length)?;
    *from = rest;
    Some(bytes)
}
