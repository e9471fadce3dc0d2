//! `thalweg group delete-offsets`

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups::committed;
use thalweg_admin::scope::{self, Scope};
use thalweg_client::coordinator::Key;
use thalweg_client::{text, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use thalweg_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use thalweg_protocol::messages::{DeleteShareGroupOffsetsRequest, GroupId, OffsetDeleteRequest};

use super::find;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::commas;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    group: String,
    /// A topic, or the listed partitions of it; may be repeated
    #[arg(long = "topic", required = true, value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
    topics: Vec<Scope>,
}

#[derive(Serialize)]
struct Deleted<'a> {
    group: &'a str,
    topics: Vec<Partitions>,
}

#[derive(Serialize)]
struct Partitions {
    topic: String,
    partitions: Vec<i32>,
}

pub(super) fn run(global: &Global, Arguments { group, topics: scopes }: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let known = find::Known::with(&mut cluster, std::slice::from_ref(group))?;
    let is_share = known.named(group)?.is_share();
    let committed = wait(committed::of(cluster.brokers(), group, is_share))?;
    let mut topics = Vec::new();
    for (topic, named) in scope::merge(scopes) {
        if is_share && named.is_some() {
            return Err(
                Failure::usage("a share group's offsets are deleted for whole topics").hint("leave out the partitions")
            );
        }
        let is_named =
            |(of, index): &&(String, i32)| *of == topic && named.as_ref().is_none_or(|all| all.contains(index));
        let partitions: Vec<i32> = committed.keys().filter(is_named).map(|(_, index)| *index).collect();
        if partitions.is_empty() {
            return Err(Failure::new(format!(
                "group `{group}` has no such offsets in topic `{topic}`; nothing was deleted"
            ))
            .hint(format!("`thalweg group lag {group}` shows its offsets")));
        }
        topics.push(Partitions { topic, partitions });
    }
    let delete = if is_share { delete_of_share_group } else { delete_of_consumers };
    delete(&mut cluster, group, &topics).map_err(|failure| match failure.code() {
        Some(ErrorCode::GroupSubscribedToTopic) => failure.hint("stop the members that read the topic first"),
        _ => failure,
    })?;
    global.output().emit(&Deleted { group, topics }, |deleted| {
        let line = |it: &Partitions| format!("deleted the offsets of {}:{}\n", it.topic, commas(&it.partitions));
        deleted.topics.iter().map(line).collect()
    })
}

fn delete_of_consumers(cluster: &mut Cluster, group: &str, topics: &[Partitions]) -> Result<(), Failure> {
    let topics = topics.iter().map(|it| {
        let partitions =
            it.partitions.iter().map(|index| OffsetDeleteRequestPartition::default().with_partition_index(*index));
        OffsetDeleteRequestTopic::default().with_name(topic_name(&it.topic)).with_partitions(partitions.collect())
    });
    let request = OffsetDeleteRequest::default().with_group_id(GroupId(text(group))).with_topics(topics.collect());
    let response = cluster.call_coordinator(Key::Group(group), &request, |response| response.error_code)?;
    Failure::check("cannot delete the offsets", response.error_code, None)?;
    response.topics.iter().try_for_each(|topic| {
        let what = format!("cannot delete the offsets of topic `{}`", topic.name.as_str());
        topic.partitions.iter().try_for_each(|partition| Failure::check(&what, partition.error_code, None))
    })
}

fn delete_of_share_group(cluster: &mut Cluster, group: &str, topics: &[Partitions]) -> Result<(), Failure> {
    let topics =
        topics.iter().map(|it| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(&it.topic)));
    let request =
        DeleteShareGroupOffsetsRequest::default().with_group_id(GroupId(text(group))).with_topics(topics.collect());
    let response = cluster.call_coordinator(Key::Group(group), &request, |response| response.error_code)?;
    Failure::check("cannot delete the offsets", response.error_code, response.error_message.as_deref())?;
    response.responses.iter().try_for_each(|topic| {
        let what = format!("cannot delete the offsets of topic `{}`", topic.topic_name.as_str());
        Failure::check(what, topic.error_code, topic.error_message.as_deref())
    })
}
