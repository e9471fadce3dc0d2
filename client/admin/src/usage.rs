//! The accounts of topics, the usage of spaces and users, and the writer of a batch.

use thalweg_client::metadata::Topic;
use thalweg_client::{Brokers, To, check, topic_name};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::usage::{TOPICS_PER_REQUEST_MAX, TopicAccount, UsageReply, UsageRequest};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::records::BatchHeader;

use crate::nodes::call_thalweg;
use crate::scope::check_partitions;
use crate::{Error, Result};

/// These versions name a topic by its name.
const FETCH_VERSIONS: std::ops::RangeInclusive<i16> = 4..=12;

pub async fn ask(brokers: &mut impl Brokers, request: UsageRequest) -> Result<UsageReply> {
    match call_thalweg(brokers, &AdminRequest::Usage(request)).await {
        Ok(AdminReply::Usage(reply)) => Ok(reply),
        Ok(_) => Err(Error::Unsupported),
        Err(error) => Err(error),
    }
}

/// The accounts of any number of topics.
pub async fn accounts(brokers: &mut impl Brokers, topics: &[&str]) -> Result<UsageReply> {
    let mut all = UsageReply::default();
    for some in topics.chunks(TOPICS_PER_REQUEST_MAX) {
        let topics = some.iter().map(|topic| (*topic).to_owned()).collect();
        let reply = ask(brokers, UsageRequest::Accounts { topics }).await?;
        all.accounts.extend(reply.accounts);
        all.silent_nodes.extend(reply.silent_nodes);
        all.gaps.extend(reply.gaps);
    }

    all.silent_nodes.sort_unstable();
    all.silent_nodes.dedup();
    all.gaps.sort();
    all.gaps.dedup();
    Ok(all)
}

/// Whether the cluster keeps no accounts: it is Kafka, an earlier release, or below cluster level 7.
pub const fn is_unkept(error: &Error) -> bool {
    matches!(error, Error::Unsupported | Error::Refused { code: ErrorCode::UnsupportedVersion, .. })
}

/// A sentence for each reason why a reply's figures may be too low.
pub fn caveats(reply: &UsageReply) -> impl Iterator<Item = String> {
    let silent =
        reply.silent_nodes.iter().map(|node| format!("Node {node} has not answered, so its clients are missing."));
    silent.chain(reply.gaps.iter().cloned())
}

/// The users who have written with this producer id. Clients choose their ids freely, so there can be several.
pub fn writers_with(accounts: &[TopicAccount], producer_id: i64) -> Vec<&str> {
    let known = accounts.iter().filter(|entry| entry.account.producer_ids.contains(&producer_id));
    known.map(|entry| entry.user.as_str()).collect()
}

/// A batch in the remote store is not there at once.
const REMOTE_WAIT_MS: i32 = 3_000;

/// The header of the batch that has this offset. It needs the right to read the topic.
pub async fn batch_at(brokers: &mut impl Brokers, topic: &Topic, partition: i32, offset: i64) -> Result<BatchHeader> {
    check_partitions(topic, [&partition])?;
    let leader = topic.partitions.iter().find(|known| known.index == partition).and_then(|known| known.leader);
    let leader = leader.ok_or_else(|| Error::NoLeader { topic: topic.name.clone(), partition })?;

    // A broker gives the first batch whatever its size.
    let wanted =
        FetchPartition::default().with_partition(partition).with_fetch_offset(offset).with_partition_max_bytes(1);
    let wanted = FetchTopic::default().with_topic(topic_name(&topic.name)).with_partitions(vec![wanted]);
    let request = FetchRequest::default().with_max_bytes(1).with_topics(vec![wanted]);
    let request = request.with_min_bytes(1).with_max_wait_ms(REMOTE_WAIT_MS);
    let response = brokers.call_within(To::Node(leader), &request, FETCH_VERSIONS).await?;
    let context = format!("cannot read topic `{}`", topic.name);
    check(&context, response.error_code)?;

    let found = response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
    if found.error_code != ErrorCode::OffsetOutOfRange.code() {
        check(&context, found.error_code)?;
    }
    let header = found.records.and_then(|records| BatchHeader::parse(&records).ok());
    let header = header.filter(|header| (header.base_offset.0..header.next_offset().0).contains(&offset));
    header.ok_or_else(|| Error::NoBatch { topic: topic.name.clone(), partition, offset })
}
