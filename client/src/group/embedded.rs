//! Subscriptions and assignments inside the classic protocol's messages (Kafka's `ConsumerProtocol`). Sans-IO.
//!
//! The bytes come from other members, unchecked by the broker. They are decoded here because the message crate allocates
//! any array length that it reads.

use std::cell::Cell;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_protocol::Encodable;
use thalweg_protocol::messages::consumer_protocol_assignment::TopicPartition;
use thalweg_protocol::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName};

use super::{Partitions, Subscription};
use crate::{Error, Result, topic_name};

/// The first version with owned partitions. Later versions only append fields.
const VERSION: i16 = 1;

/// The topic names that a member decodes in one response. A name takes 2 bytes on the wire, and about 100 in memory.
pub(super) const NAMES_MAX: usize = 200_000;

/// Counts the topic names that are decoded together. Beyond its limit, decoding fails as for damaged bytes.
pub struct Names {
    count: Cell<usize>,
    count_max: usize,
}

impl Default for Names {
    fn default() -> Self {
        Self::up_to(NAMES_MAX)
    }
}

impl Names {
    pub const fn up_to(count_max: usize) -> Self {
        Self { count: Cell::new(0), count_max }
    }

    pub const fn are_too_many(&self) -> bool {
        self.count.get() > self.count_max
    }

    fn decode(&self, bytes: &mut &[u8]) -> Option<String> {
        self.count.update(|count| count + 1);
        if self.are_too_many() { None } else { string(bytes) }
    }
}

pub(super) fn encode_subscription(topics: &[TopicName], user_data: Option<Bytes>) -> Result<Bytes> {
    let topics = topics.iter().map(|topic| topic.0.clone()).collect();
    encode(&ConsumerProtocolSubscription::default().with_topics(topics).with_user_data(user_data))
}

pub(super) fn encode_assignment(partitions: Partitions) -> Result<Bytes> {
    let topics = partitions
        .into_iter()
        .map(|(topic, indexes)| TopicPartition::default().with_topic(topic_name(&topic)).with_partitions(indexes));
    encode(&ConsumerProtocolAssignment::default().with_assigned_partitions(topics.collect()))
}

pub(super) fn decode_subscription(mut bytes: &[u8], names: &Names) -> Option<Subscription> {
    let version = bytes.try_get_i16().ok()?;
    let topics = array(&mut bytes, |bytes| names.decode(bytes))?;
    if version < VERSION {
        return Some(Subscription { topics, owned: Partitions::new() });
    }
    let user_data_bytes = usize::try_from(bytes.try_get_i32().ok()?).unwrap_or(0);
    Some(Subscription { topics, owned: partitions(bytes.get(user_data_bytes..)?, names)? })
}

/// `None` if the subscription has none, or is damaged.
pub(super) fn decode_user_data(bytes: &[u8]) -> Option<&[u8]> {
    let mut rest = bytes.get(size_of::<i16>()..)?;
    let () = array(&mut rest, |bytes| string_bytes(bytes).map(drop))?;
    let length = usize::try_from(rest.try_get_i32().ok()?).ok()?;
    rest.get(..length)
}

/// The topics of a subscription. `None` if the bytes are damaged.
pub fn decode_subscribed_topics(bytes: &[u8], names: &Names) -> Option<Vec<String>> {
    array(&mut bytes.get(size_of::<i16>()..)?, |bytes| names.decode(bytes))
}

/// `None` if the bytes are damaged. A member that the leader has left out receives no bytes.
pub fn decode_assignment(bytes: &[u8], names: &Names) -> Option<Partitions> {
    if bytes.is_empty() { Some(Partitions::new()) } else { partitions(bytes.get(size_of::<i16>()..)?, names) }
}

fn encode(message: &impl Encodable) -> Result<Bytes> {
    let mut bytes = BytesMut::new();
    bytes.put_i16(VERSION);
    let failed = |problem| Error::Encode { request: "ConsumerProtocol".to_owned(), version: VERSION, problem };
    message.encode(&mut bytes, VERSION).map_err(|error| failed(error.to_string()))?;
    Ok(bytes.freeze())
}

fn partitions(mut bytes: &[u8], names: &Names) -> Option<Partitions> {
    array(&mut bytes, |bytes| Some((names.decode(bytes)?, array(bytes, |bytes| bytes.try_get_i32().ok())?)))
}

fn array<T, C: FromIterator<T>>(bytes: &mut &[u8], element: impl Fn(&mut &[u8]) -> Option<T>) -> Option<C> {
    (0..bytes.try_get_i32().ok()?).map(|_| element(bytes)).collect()
}

fn string(bytes: &mut &[u8]) -> Option<String> {
    String::from_utf8(string_bytes(bytes)?.to_vec()).ok()
}

fn string_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
    bytes.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_array_that_is_longer_than_its_bytes_is_rejected() {
        let bytes = b"\x00\x01\x7f\xff\xff\xff\x00\x01t";
        let names = Names::default();
        assert!(decode_subscription(bytes, &names).is_none() && decode_assignment(bytes, &names).is_none());
    }
}
