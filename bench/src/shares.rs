//! A share group (KIP-932) reads a topic from its start, and accepts every record. Each member has a thread for each
//! leader, and acknowledges its records with its next fetch, as Kafka's consumer does.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use thalweg_client::coordinator::{self, Key};
use thalweg_client::metadata::address;
use thalweg_client::{Connection, check, topic_name};
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use thalweg_protocol::messages::share_fetch_response::PartitionData;
use thalweg_protocol::messages::{
    GroupId, IncrementalAlterConfigsRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use thalweg_protocol::{StrBytes, uuid_text};
use uuid::Uuid;

use crate::client::{Target, metadata};
use crate::summary::{Output, Timings, print};

const TIMEOUT: Duration = Duration::from_secs(30);
const JOIN_PAUSE: Duration = Duration::from_millis(50);
const FETCH_WAIT_MS: i32 = 20;
/// Kafka's `max.poll.records`.
const FETCH_RECORDS: i32 = 500;
/// Kafka's `fetch.max.bytes`.
const FETCH_BYTES: i32 = 50 << 20;
const ACCEPT: i8 = 1;
const GROUP_RESOURCE: i8 = 32;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    /// Members of the group; each reads all partitions
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=200))]
    members: u32,
    /// End after this many accepted records, which the topic must have
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    #[command(flatten)]
    output: Output,
}

struct Group<'a> {
    args: &'a Args,
    id: GroupId,
    topic: Uuid,
    accepted: AtomicU64,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let mut connection = args.target.access.open(&args.target.bootstrap, TIMEOUT)?;
    let leaders = partitions_by_leader(&mut connection, &args.target.topic)?;
    let id = GroupId(format!("bench-{}", Uuid::new_v4()).into());
    start_at_earliest(&mut connection, &id)?;
    let topic = subscribe(&mut connection, &args.target, &id)?;
    let group = Group { args, id, topic, accepted: AtomicU64::new(0) };

    let began = Instant::now();
    let mut timings = Timings::new()?;
    std::thread::scope(|scope| {
        let sessions = (0..args.members).flat_map(|_| &leaders);
        let members: Vec<_> =
            sessions.map(|(leader, partitions)| scope.spawn(|| group.consume(leader, partitions))).collect();
        members
            .into_iter()
            .try_for_each(|member| timings.add(&member.join().map_err(|_| anyhow!("a member has panicked"))??))
    })?;

    let summary = timings.summary(format!("share fetches of {} members", args.members));
    print(args.output, &[summary.with_records(group.accepted.into_inner(), began.elapsed())])
}

fn partitions_by_leader(connection: &mut Connection, topic: &str) -> Result<BTreeMap<String, Vec<i32>>> {
    let answer = metadata(connection, Some(topic))?;
    let topic = answer.topics.first().context("the broker's response omits the topic")?;
    check("the topic", topic.error_code)?;

    let mut leaders: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for partition in &topic.partitions {
        let leader = answer.brokers.iter().find(|broker| broker.node_id == partition.leader_id);
        let leader = leader.with_context(|| format!("partition {} has no leader", partition.partition_index))?;
        leaders.entry(address(leader)).or_default().push(partition.partition_index);
    }
    Ok(leaders)
}

fn start_at_earliest(connection: &mut Connection, group: &GroupId) -> Result<()> {
    let config =
        AlterableConfig::default().with_name("share.auto.offset.reset".into()).with_value(Some("earliest".into()));
    let resource =
        AlterConfigsResource::default().with_resource_type(GROUP_RESOURCE).with_resource_name(group.0.clone());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
    let answer = connection.call(&request)?;
    Ok(answer.responses.iter().try_for_each(|resource| check("the group's settings", resource.error_code))?)
}

fn member_id() -> StrBytes {
    uuid_text(Uuid::new_v4().as_bytes()).into()
}

/// Returns the topic's id. The coordinator assigns a topic only after it has created the group's state for it.
fn subscribe(connection: &mut Connection, target: &Target, group: &GroupId) -> Result<Uuid> {
    let mut request = ShareGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(member_id())
        .with_subscribed_topic_names(Some(vec![topic_name(&target.topic)]));
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let (code, answer) = coordinator::retry_while_moving(TIMEOUT, || {
            let address = coordinator::find(connection, Key::Group(group))?.address;
            let answer = target.access.connector().open(&address, TIMEOUT)?.call(&request)?;
            Ok((answer.error_code, answer))
        })?;
        check("joining the share group", code)?;
        if let Some(topic) = answer.assignment.iter().flat_map(|assignment| &assignment.topic_partitions).next() {
            return Ok(topic.topic_id);
        }

        ensure!(Instant::now() < deadline, "the share group got no assignment within {TIMEOUT:?}");
        request.member_epoch = answer.member_epoch;
        std::thread::sleep(JOIN_PAUSE);
    }
}

impl Group<'_> {
    /// Returns the times of the fetches that delivered records.
    fn consume(&self, leader: &str, partitions: &[i32]) -> Result<Timings> {
        let mut leader = self.args.target.access.open(leader, TIMEOUT)?;
        let mut timings = Timings::new()?;
        let mut request = ShareFetchRequest::default()
            .with_group_id(Some(self.id.clone()))
            .with_member_id(Some(member_id()))
            .with_max_wait_ms(FETCH_WAIT_MS)
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES)
            .with_max_records(FETCH_RECORDS)
            .with_batch_size(FETCH_RECORDS);
        let mut named: Vec<_> =
            partitions.iter().map(|&index| FetchPartition::default().with_partition_index(index)).collect();
        let (mut known, mut grown_at) = (0, Instant::now());

        while self.accepted.load(Ordering::Relaxed) < self.args.records {
            let acknowledged = record_count(&named);
            request.topics = vec![FetchTopic::default().with_topic_id(self.topic).with_partitions(named)];
            let began = Instant::now();
            let answer = leader.call(&request).context("a share fetch")?;
            check("a share fetch", answer.error_code)?;
            request.share_session_epoch += 1;

            named = answer.responses.iter().flat_map(|topic| &topic.partitions).map(accept).collect::<Result<_>>()?;
            if record_count(&named) > 0 {
                timings.record(began.elapsed());
            }
            let accepted = self.accepted.fetch_add(acknowledged, Ordering::Relaxed);
            if accepted > known {
                (known, grown_at) = (accepted, Instant::now());
            }
            ensure!(
                grown_at.elapsed() < TIMEOUT,
                "no record came for {TIMEOUT:?}: the topic needs as many as --records"
            );
        }
        Ok(timings)
    }
}

fn accept(partition: &PartitionData) -> Result<FetchPartition> {
    check("a partition of a share fetch", partition.error_code)?;
    check("an acknowledgement", partition.acknowledge_error_code)?;
    let batches = partition.acquired_records.iter().map(|acquired| {
        let batch = AcknowledgementBatch::default().with_acknowledge_types(vec![ACCEPT]);
        batch.with_first_offset(acquired.first_offset).with_last_offset(acquired.last_offset)
    });
    Ok(FetchPartition::default()
        .with_partition_index(partition.partition_index)
        .with_acknowledgement_batches(batches.collect()))
}

fn record_count(partitions: &[FetchPartition]) -> u64 {
    let batches = partitions.iter().flat_map(|partition| &partition.acknowledgement_batches);
    batches.map(|batch| batch.last_offset.abs_diff(batch.first_offset) + 1).sum()
}
