//! The steps of a cut that read logs: the ties of recent transactions, and the open transactions at an earlier end.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use thalweg_coordinator::transaction::each_commit;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::link::{Survey, TiedSets};
use thalweg_protocol::records::{BatchView, batches};
use thalweg_protocol::remote::SavedEnd;
use thalweg_raft_types::GroupId;
use thalweg_storage::log::{LogRef, read};

use super::{groups_of, replicas_of, report};
use crate::replication::ReplicaHost;

/// A core reads for this long in one step. It gives no answer for its remaining partitions.
pub const READING_TIME_MAX: Duration = Duration::from_secs(6);
/// Pairs of a producer and a partition, from one core.
const REPORTED_PRODUCERS_MAX: usize = 20_000;
const READ_BYTES: usize = 512 << 10;
/// Lets the core's other tasks run between two reads.
const READ_PAUSE: Duration = Duration::from_micros(200);

/// Reports a coordinator as done only if its log still has every commit from its offset in `from` on.
pub(super) async fn report_ties(host: &impl ReplicaHost, topics: &[String], from: &[(u64, i64)], survey: &mut Survey) {
    let image = host.metadata();
    let deadline = host.instant() + READING_TIME_MAX;
    let is_wanted = |name: &str| topics.binary_search_by(|topic| topic.as_str().cmp(name)).is_ok();

    let mut tied = TiedSets::default();
    let mut add = |batch: &BatchView<'_>| {
        let decoded = each_commit(batch.bytes, &mut |partitions| {
            let wanted = partitions.iter().filter(|partition| is_wanted(&partition.topic));
            tied.tie(&groups_of(&image, wanted));
        });
        decoded.is_ok()
    };
    for (group, offset) in from {
        let mut is_complete = false;
        if let Some(log) = served_log(host, GroupId(*group)) {
            let offsets = KafkaOffset(*offset)..log.borrow().committed_offset();
            let is_uncompacted = || log.borrow().compacted_up_to().0 <= *offset;
            is_complete = is_uncompacted() && scan(host, &log, offsets, deadline, &mut add).await && is_uncompacted();
        }
        report(host, GroupId(*group), is_complete, survey);
    }
    survey.ties.extend(tied.sets().cloned());
}

pub(super) fn report_plain(host: &impl ReplicaHost, topics: &[String], survey: &mut Survey) {
    let image = host.metadata();
    for group in topics.iter().flat_map(|topic| replicas_of(host, &image, topic)) {
        if served_log(host, group).is_some_and(|log| transactional_producers(&log).is_empty()) {
            survey.without_transactions.push(group.0);
        }
    }
}

/// Reports a partition as done only if the answer has room for all its producers.
pub(super) fn report_producers(host: &impl ReplicaHost, groups: &[u64], survey: &mut Survey) {
    for group in groups {
        let producers = served_log(host, GroupId(*group)).map(|log| transactional_producers(&log));
        let producers = producers.filter(|more| survey.producers.len() + more.len() <= REPORTED_PRODUCERS_MAX);

        report(host, GroupId(*group), producers.is_some(), survey);
        survey.producers.extend(producers.into_iter().flatten().map(|producer| (producer, *group)));
    }
}

fn transactional_producers(log: &LogRef) -> Vec<i64> {
    let log = log.borrow();
    let own = log.producers().iter().filter(|(_, producer)| !producer.is_mirrored());
    let transactional =
        own.filter(|(_, producer)| producer.coordinator_epoch >= 0 || producer.transaction_first_offset.is_some());
    transactional.map(|(id, _)| id.0).collect()
}

/// Reports a partition as done only if it has committed the records up to its end.
pub(super) async fn report_open(host: &impl ReplicaHost, ends: &[SavedEnd], survey: &mut Survey) {
    let deadline = host.instant() + READING_TIME_MAX;
    let mut all_open = Vec::new();
    for wanted in ends {
        let open = open_at(host, wanted, deadline).await;
        report(host, GroupId(wanted.group), open.is_some(), survey);
        for (producer, first_offset) in open.unwrap_or_default() {
            all_open.push((wanted.group, wanted.term, producer, first_offset));
        }
    }

    // The reports have added the transactions that are open now.
    survey.open = all_open;
}

/// The first offset of each producer's open transaction.
async fn open_at(host: &impl ReplicaHost, wanted: &SavedEnd, deadline: Instant) -> Option<BTreeMap<i64, i64>> {
    let log = served_log(host, GroupId(wanted.group))?;
    let end = KafkaOffset(wanted.end.offset);
    if log.borrow().committed_offset() < end {
        return None;
    }

    let mut open = BTreeMap::new();
    let mut add = |batch: &BatchView<'_>| {
        let header = &batch.header;
        if header.attributes.is_control() {
            open.remove(&header.producer_id.0);
        } else if header.attributes.is_transactional() {
            open.entry(header.producer_id.0).or_insert(header.base_offset.0);
        }
        true
    };
    let from = KafkaOffset(wanted.end.stable).max(log.borrow().log_start_offset()).min(end);
    let is_complete = scan(host, &log, from..end, deadline, &mut add).await;
    is_complete.then_some(open)
}

fn served_log(host: &impl ReplicaHost, group: GroupId) -> Option<LogRef> {
    host.replicas().with(group, |partition| partition.serves().then(|| LogRef::clone(&partition.log)))?
}

/// Returns whether `accept` has got and accepted every batch of these offsets.
async fn scan(
    host: &impl ReplicaHost,
    log: &LogRef,
    offsets: Range<KafkaOffset>,
    deadline: Instant,
    accept: &mut dyn FnMut(&BatchView<'_>) -> bool,
) -> bool {
    let mut next = offsets.start;
    while next < offsets.end {
        let Ok(found) = read(log, next, offsets.end, READ_BYTES).await else { return false };
        if found.out_of_range || host.instant() > deadline {
            return false;
        }

        // Without a batch, the rest is a gap.
        next = offsets.end;
        for batch in found.batches.iter().flat_map(|chunk| batches(chunk)) {
            match batch {
                Ok(batch) if accept(&batch) => next = batch.header.next_offset(),
                _ => return false,
            }
        }
        if next < offsets.end {
            host.sleep(READ_PAUSE).await;
        }
    }
    offsets.start <= offsets.end
}
