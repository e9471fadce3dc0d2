//! Requests that services make of their own cluster and of others.

use std::collections::BTreeMap;

use futures::future::join_all;
use thalweg_client::driver::Client;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::{self, Moment};
use thalweg_client::{Brokers as _, To};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::link::{LinkReply, LinkRequest};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::MetadataResponse;

use super::{Error, Result};

/// The topics whose partitions are all listed.
pub fn whole_topics(response: &MetadataResponse) -> Vec<Topic> {
    let topics = response.topics.iter().map(Topic::from_metadata);
    // Partitions are found by their position.
    let is_whole = |topic: &Topic| topic.partitions.iter().zip(0..).all(|(partition, at)| partition.index == at);
    topics.filter(|topic| !topic.partitions.is_empty() && is_whole(topic)).collect()
}

/// An offset of each partition, by topic. A partition without an answer has `None`.
///
/// # Errors
/// When no leader responds.
pub async fn bounds(client: &Client, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>> {
    let mut by_leader = BTreeMap::<i32, Vec<(usize, i32)>>::new();
    for (at, topic) in topics.iter().enumerate() {
        for (leader, partitions) in topic.by_leader() {
            by_leader.entry(leader).or_default().extend(partitions.into_iter().map(|index| (at, index)));
        }
    }

    let named: Vec<FetchedTopic> = topics.iter().map(Into::into).collect();
    let ask = async |(leader, partitions): (&i32, &Vec<(usize, i32)>)| {
        offsets::on_leader(&mut client.clone(), *leader, &named, partitions, moment).await
    };
    let answers = join_all(by_leader.iter().map(ask)).await;
    if let Some(Err(error)) = answers.first()
        && answers.iter().all(Result::is_err)
    {
        return Err(error.clone().into());
    }
    let mut found = BTreeMap::new();
    for answer in answers.into_iter().flatten() {
        found.extend(answer);
    }

    let of_topic = |(at, topic): (usize, &Topic)| {
        topic.partitions.iter().map(|it| found.get(&(at, it.index))?.ok().filter(|offset| *offset >= 0)).collect()
    };
    Ok(topics.iter().enumerate().map(of_topic).collect())
}

/// Sends a request of the admin API for links, which also carries the steps of a cut.
pub async fn ask_links(client: &mut Client, to: To, request: LinkRequest) -> Result<LinkReply> {
    match client.call_admin(to, &AdminRequest::Link(Box::new(request))).await? {
        Some(AdminReply::Link(reply)) => Ok(*reply),
        Some(AdminReply::Refused { code, message }) => {
            let code = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
            Err(thalweg_admin::Error::Refused { code, message }.into())
        }
        _ => Err(Error::Invalid("the other cluster is not Thalweg".to_owned())),
    }
}
