//! The steps of a cut that read logs: the ties of recent transactions, and the open transactions at an earlier end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use thalweg_coordinator::group::{OFFSETS_TOPIC, each_staged};
use thalweg_coordinator::transaction::each_commit;
use thalweg_messages::link::{Survey, TiedSets};
use thalweg_messages::remote::SavedEnd;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchView, batches};
use thalweg_raft_types::GroupId;
use thalweg_storage::log::{LogRef, read};

use super::{groups_of, replicas_of, report};
use crate::replication::ReplicaHost;

/// A core reads for this long in one step. It gives no answer for its remaining partitions.
pub const READING_TIME_MAX: Duration = Duration::from_secs(6);
/// Pairs of a producer and a partition, from one core.
const REPORTED_PRODUCERS_MAX: usize = 20_000;
/// The names of groups from one core, each with [`STAGED_OVERHEAD_BYTES`].
const STAGED_BYTES_MAX: usize = 1 << 20;
const STAGED_OVERHEAD_BYTES: usize = 24;
const READ_BYTES: usize = 512 << 10;
/// Lets the core's other tasks run between two reads.
const READ_PAUSE: Duration = Duration::from_micros(200);

/// A commit's partitions, by their Raft groups.
struct Commit {
    producer: i64,
    records: Vec<u64>,
    offsets: Vec<u64>,
}

pub(super) async fn report_ties(host: &impl ReplicaHost, topics: &[String], from: &[(u64, i64)], survey: &mut Survey) {
    let mut tied = TiedSets::default();
    read_commits(host, topics, from, survey, &mut |commit| tied.tie(&[commit.records, commit.offsets].concat())).await;
    survey.ties.extend(tied.sets().cloned());
}

/// A group coordinator is in a tie only once the answer has no room for further producers.
pub(super) async fn report_commits(
    host: &impl ReplicaHost,
    topics: &[String],
    from: &[(u64, i64)],
    survey: &mut Survey,
) {
    let mut tied = TiedSets::default();
    let mut producers = BTreeSet::new();
    let mut add = |Commit { producer, mut records, offsets }| {
        if producers.len() >= REPORTED_PRODUCERS_MAX {
            records.extend(offsets);
        } else if !offsets.is_empty() {
            producers.extend(offsets.iter().chain(records.first()).map(|group| (producer, *group)));
        }
        tied.tie(&records);
    };
    read_commits(host, topics, from, survey, &mut add).await;

    survey.ties.extend(tied.sets().cloned());
    survey.producers.extend(producers);
}

async fn read_commits(
    host: &impl ReplicaHost,
    topics: &[String],
    from: &[(u64, i64)],
    survey: &mut Survey,
    each: &mut dyn FnMut(Commit),
) {
    let image = host.metadata();
    let is_wanted = |name: &str| topics.binary_search_by(|topic| topic.as_str().cmp(name)).is_ok();

    let mut add = |batch: &BatchView<'_>| {
        let decoded = each_commit(batch.bytes, &mut |producer, partitions| {
            let wanted = || partitions.iter().filter(|partition| is_wanted(&partition.topic));
            each(Commit {
                producer: producer.0,
                records: groups_of(&image, wanted().filter(|partition| *partition.topic != *OFFSETS_TOPIC)),
                offsets: groups_of(&image, wanted().filter(|partition| *partition.topic == *OFFSETS_TOPIC)),
            });
        });
        decoded.is_ok()
    };
    read_coordinators(host, from, survey, &mut add).await;
}

pub(super) async fn report_staged(host: &impl ReplicaHost, from: &[(u64, i64)], survey: &mut Survey) {
    let mut staged = BTreeSet::new();
    let mut size_bytes = 0;
    let mut add = |batch: &BatchView<'_>| {
        let decoded = each_staged(batch, &mut |group| {
            if size_bytes <= STAGED_BYTES_MAX && staged.insert((batch.header.producer_id.0, group.to_owned())) {
                size_bytes += group.len() + STAGED_OVERHEAD_BYTES;
            }
        });
        decoded.is_ok() && size_bytes <= STAGED_BYTES_MAX
    };
    read_coordinators(host, from, survey, &mut add).await;
    survey.staged.extend(staged);
}

/// Reports a coordinator as done only if its log still has every record from its offset in `from` on.
async fn read_coordinators(
    host: &impl ReplicaHost,
    from: &[(u64, i64)],
    survey: &mut Survey,
    accept: &mut dyn FnMut(&BatchView<'_>) -> bool,
) {
    let deadline = host.instant() + READING_TIME_MAX;
    for (group, offset) in from {
        let mut is_complete = false;
        if let Some(log) = served_log(host, GroupId(*group)) {
            let offsets = KafkaOffset(*offset)..log.borrow().committed_offset();
            let is_uncompacted = || log.borrow().compacted_up_to().0 <= *offset;
            is_complete = is_uncompacted() && scan(host, &log, offsets, deadline, accept).await && is_uncompacted();
        }
        report(host, GroupId(*group), is_complete, survey);
    }
}

pub(super) async fn report_checksums(host: &impl ReplicaHost, before: &[(u64, i64)], survey: &mut Survey) {
    for (group, offset) in before {
        let Some(log) = served_log(host, GroupId(*group)) else { continue };
        let end = log.borrow().committed_offset();
        if *offset <= log.borrow().compacted_up_to().0 || *offset > end.0 {
            continue;
        }

        // A read returns at least one batch.
        let Ok(found) = read(&log, KafkaOffset(offset - 1), end, 1).await else { continue };
        let first = found.batches.first().and_then(|chunk| batches(chunk).next()?.ok());
        survey.checksums.extend(first.map(|batch| (*group, *offset, batch.header.crc)));
    }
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
