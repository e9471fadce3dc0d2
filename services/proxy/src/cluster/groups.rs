//! Consumer groups, their members and their lag.

use serde_json::json;
use thalweg_admin::groups::lag::{PartitionLag, of_described};
use thalweg_admin::groups::members::{self as membership, Described};
use thalweg_admin::groups::{Listed, all, of_node};
use thalweg_admin::list_gaps::ListGap;
use thalweg_admin::lists::only;
use thalweg_client::Brokers as _;
use thalweg_client::coordinator::Key;
use thalweg_client::driver::Client;
use thalweg_client::metadata::Partition;
use thalweg_model::internal_topics::OFFSETS_TOPIC;

use super::listing::{Address, Listing, not_found};
use super::partitions;
use crate::NAME;
use crate::error::{Code, Error, Result, retrying};
use crate::http::{Call, Reply};
use crate::limits::NODE_TIMEOUT;

/// The members of so many groups are in memory at a time, outside the listing's budget.
const GROUPS_AT_ONCE: usize = 16;

fn address(call: &Call, group: &Described) -> Address {
    Address::of_cluster(call).child("consumer-group", &group.group)
}

async fn group_in(call: &Call, client: &mut Client) -> Result<Described> {
    let name = call.named("group");
    let listed = retrying(async || {
        let coordinator = client.find_coordinator(Key::Group(name)).await?;
        Ok(of_node(client, coordinator.node).await?)
    });
    let listed = listed.await?.into_iter().find(|listed| listed.group == name).ok_or_else(not_found)?;
    Ok(only(membership::describe(client, &[&listed]).await)?)
}

/// The caller need not have a right to their topic.
async fn coordinators(call: &Call) -> Result<Vec<Partition>> {
    let broker = &call.proxy.broker;
    if broker.host().image().topic(OFFSETS_TOPIC).is_none() {
        return Ok(Vec::new());
    }
    Ok(broker.own_client(NAME, NODE_TIMEOUT).topic(OFFSETS_TOPIC).await?.partitions)
}

/// Those that the caller may describe.
async fn add_all(listing: &mut Listing<'_>, call: &Call, client: &mut Client) -> Result<()> {
    let before = coordinators(call).await?;
    let all = all(client).await?;
    if ListGap::find(&before, &coordinators(call).await?).is_some() {
        return Err(
            Code::Unavailable.because("Some groups have no coordinator, so the list would lack them. Try again.")
        );
    }

    for some in all.chunks(GROUPS_AT_ONCE) {
        let some: Vec<&Listed> = some.iter().collect();
        for described in membership::describe(client, &some).await {
            match described.map_err(Error::from) {
                Err(error) if matches!(error.code, Code::Denied | Code::NotFound) => {}
                described => add(listing, call, &described?)?,
            }
        }
        listing.pay().await?;
    }
    Ok(())
}

/// `PreparingRebalance` becomes `PREPARING_REBALANCE`.
fn constant(word: &str) -> String {
    let parted = word
        .char_indices()
        .flat_map(|(at, letter)| (at > 0 && letter.is_uppercase()).then_some('_').into_iter().chain([letter]));
    parted.collect::<String>().to_uppercase()
}

pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let client = &mut call.client();
    let mut listing = Listing::new(call, "KafkaConsumerGroup", "group");
    if call.given("group").is_some() {
        add(&mut listing, call, &group_in(call, client).await?)?;
    } else {
        add_all(&mut listing, call, client).await?;
    }
    listing.finish()
}

fn add(listing: &mut Listing<'_>, call: &Call, group: &Described) -> Result<()> {
    let address = address(call, group);
    let fields = json!({
        "consumer_group_id": group.group,
        "is_simple": group.protocol.is_none(),
        "partition_assignor": group.assignor.as_deref().unwrap_or_default(),
        "state": constant(&group.state),
        "type": constant(&group.kind),
        "is_mixed_consumer_group": false,
        "coordinator": Address::of_cluster(call).child("broker", group.coordinator).link(),
        "consumers": address.part("consumers").link(),
        "lag_summary": address.part("lag-summary").link(),
    });
    listing.push(&address, fields)
}

pub(crate) async fn members(call: &Call) -> Result<Reply> {
    let group = group_in(call, &mut call.client()).await?;
    let mut listing = Listing::new(call, "KafkaConsumer", "consumer");
    for member in group.members.iter().filter(|member| call.selects("consumer", &member.member)) {
        let address = address(call, &group).child("consumer", &member.member);
        let fields = json!({
            "consumer_group_id": group.group,
            "consumer_id": member.member,
            "instance_id": member.instance_id,
            "client_id": member.client_id,
            "assignments": address.part("assignments").link(),
        });
        listing.push(&address, fields)?;
    }
    listing.finish()
}

pub(crate) async fn assignments(call: &Call) -> Result<Reply> {
    let group = group_in(call, &mut call.client()).await?;
    let member = group.members.iter().find(|member| call.selects("consumer", &member.member)).ok_or_else(not_found)?;
    let address = address(call, &group);
    let mut listing = Listing::new(call, "KafkaConsumerAssignment", "partition");
    for assigned in member.assigned.iter().filter(|assigned| call.selects("topic", &assigned.topic)) {
        for index in assigned.partitions.iter().filter(|index| call.selects("partition", index)) {
            let fields = json!({
                "consumer_group_id": group.group,
                "consumer_id": member.member,
                "topic_name": assigned.topic,
                "partition_id": index,
                "partition": partitions::address(call, &assigned.topic, *index).link(),
                "lag": address.child("lag", &assigned.topic).child("partition", index).link(),
            });
            listing.push(
                &address
                    .child("consumer", &member.member)
                    .child("assignment", &assigned.topic)
                    .child("partition", index),
                fields,
            )?;
        }
    }
    listing.finish()
}

/// The path's partitions that have a commit, with the largest lag first. An unknown end fails the request, because
/// the total would be too low.
async fn lags_in(call: &Call) -> Result<(Described, Vec<PartitionLag>)> {
    let client = &mut call.client();
    let group = group_in(call, client).await?;
    let mut rows = only(of_described(client, &[&group], &[]).await)?.partitions;
    rows.retain(|row| call.selects("topic", &row.topic) && call.selects("partition", row.partition));
    if let Some(error) = rows.iter().find_map(|row| row.error.clone()) {
        return Err(error.into());
    }
    rows.retain(|row| row.lag.is_some());
    if rows.is_empty() {
        return Err(Code::NotFound.because("The group has committed no such offsets."));
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row.lag));
    Ok((group, rows))
}

fn instance_id<'a>(group: &'a Described, row: &PartitionLag) -> Option<&'a str> {
    group.members.iter().find(|member| Some(&member.member) == row.member.as_ref())?.instance_id.as_deref()
}

pub(crate) async fn lags(call: &Call) -> Result<Reply> {
    let (group, rows) = lags_in(call).await?;
    let mut listing = Listing::new(call, "KafkaConsumerLag", "partition");
    for row in &rows {
        let fields = json!({
            "consumer_group_id": group.group,
            "topic_name": row.topic,
            "partition_id": row.partition,
            "current_offset": row.committed,
            "log_end_offset": row.end_offset,
            "lag": row.lag,
            "consumer_id": row.member.as_deref().unwrap_or_default(),
            "instance_id": instance_id(&group, row),
            "client_id": row.client_id.as_deref().unwrap_or_default(),
        });
        listing.push(&address(call, &group).child("lag", &row.topic).child("partition", row.partition), fields)?;
    }
    listing.finish()
}

pub(crate) async fn lag_summary(call: &Call) -> Result<Reply> {
    let (group, rows) = lags_in(call).await?;
    let largest = rows.first().ok_or_else(not_found)?;
    let member = largest.member.as_deref().unwrap_or_default();
    let address = address(call, &group);
    let fields = json!({
        "consumer_group_id": group.group,
        "total_lag": rows.iter().filter_map(|row| row.lag).sum::<i64>(),
        "max_lag": largest.lag,
        "max_lag_topic_name": largest.topic,
        "max_lag_partition_id": largest.partition,
        "max_lag_consumer_id": member,
        "max_lag_instance_id": instance_id(&group, largest),
        "max_lag_client_id": largest.client_id.as_deref().unwrap_or_default(),
        "max_lag_consumer": address.child("consumer", member).link(),
        "max_lag_partition": partitions::address(call, &largest.topic, largest.partition).link(),
    });
    Listing::single(call, "KafkaConsumerGroupLagSummary", &address.part("lag-summary"), fields)
}
