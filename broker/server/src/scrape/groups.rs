//! The metrics of the groups and transactions that one core coordinates.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::requests::lag::{Backlog, Position};
use thalweg_coordinator::group::{GroupShard, GroupSummary, OFFSETS_TOPIC};
use thalweg_model::config::monitoring::Detail;
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::{NodeId, PartitionIndex};
use thalweg_reactor::{join_all, yield_now};
use thalweg_replica::collections::Grouped;

use crate::coordination::locate::all_shards;
use crate::cores::Core;
use crate::metrics::samples::Sample;
use crate::metrics::series::Label;
use crate::metrics::{Metric, Series};

#[derive(Default)]
pub(super) struct GroupsSample {
    groups: Vec<Group>,
    /// By leader.
    backlogs: Vec<Vec<(Position, Backlog)>>,
    transactions: Series,
}

struct Group {
    /// Without its offsets.
    summary: GroupSummary,
    offsets: Vec<Offset>,
    /// Offsets that are missing from `offsets`.
    omitted: usize,
}

struct Offset {
    topic: Arc<str>,
    partition: PartitionIndex,
    position: Position,
    /// The records after the position that a share group has finished.
    finished: u64,
}

/// Collects the positions to measure.
struct Survey<'a> {
    core: &'a Core,
    image: Arc<ClusterImage>,
    by_leader: Grouped<NodeId, Position>,
    offsets_left: usize,
    /// After a failure the other share groups are skipped, because each would wait for the same node.
    has_share_states: bool,
}

impl GroupsSample {
    pub(super) async fn take(core: &Core) -> Self {
        let mut sample = Self::default();
        let image = core.image();
        let offsets_left = core.budgets.measured_offsets.borrow().limit();
        let mut survey = Survey { core, image, by_leader: Grouped::default(), offsets_left, has_share_states: true };
        for shard in all_shards(core, OFFSETS_TOPIC).remove(&core.id).unwrap_or_default() {
            let Ok(hosted) = core.loaded_shard::<GroupShard>(shard).await else { continue };
            let count = hosted.shard.borrow().groups_count();
            for summary in (0..count).filter_map(|position| hosted.shard.borrow().summary(position)) {
                sample.groups.push(survey.add(summary).await);
                yield_now().await;
            }
        }
        let measured = offsets_left - survey.offsets_left;
        core.budgets.measured_offsets.borrow_mut().renew(&core.shared.lenders.measured_offsets, measured);

        let asked =
            survey.by_leader.iter().map(|(leader, positions)| super::lag::backlogs_on(core, *leader, positions));
        sample.backlogs = join_all(asked).await;
        for hosted in core.coordination.transactions.all() {
            for (state, count) in hosted.shard.borrow().count_by_state() {
                sample.transactions.add(Metric::transactions, &[state.name().into()], count);
            }
            yield_now().await;
        }
        sample
    }
}

impl Sample for GroupsSample {
    fn report(&self, series: &mut Series, detail: Detail) {
        series.merge(&self.transactions);
        series.add(Metric::groups_lag_max_records, &[], 0);
        series.add(Metric::groups_unmeasured_partitions, &[], 0);
        let backlogs = self.backlogs.iter().flatten().copied().collect();
        self.groups.iter().for_each(|group| group.report(series, &backlogs, detail));
    }
}

/// Beyond this, a group without members is taken to pick its partitions itself.
const PARTITIONS_PER_COMMIT_MAX: usize = 16;

impl Survey<'_> {
    async fn add(&mut self, mut summary: GroupSummary) -> Group {
        let (image, committed) = (Arc::clone(&self.image), std::mem::take(&mut summary.offsets));
        let mut group = Group { summary, offsets: Vec::new(), omitted: 0 };
        for (topic, offsets) in committed.iter().filter_map(|(name, offsets)| Some((image.topic(name)?, offsets))) {
            offsets.iter().for_each(|(partition, offset)| self.add_offset(&mut group, topic, *partition, offset.0, 0));
            let reads_whole_topic =
                group.summary.members > 0 || topic.partitions.len() <= PARTITIONS_PER_COMMIT_MAX * offsets.len();
            if reads_whole_topic && offsets.len() < topic.partitions.len() {
                let committed: HashSet<_> = offsets.iter().map(|(partition, _)| *partition).collect();
                let all = (0..).take(topic.partitions.len()).map(PartitionIndex);
                for partition in all.filter(|partition| !committed.contains(partition)) {
                    self.add_position(&mut group, topic, partition, Position::UNCOMMITTED, 0);
                }
            }
        }
        if &*group.summary.protocol == "share" {
            self.add_share_offsets(&mut group).await;
        }
        group
    }

    async fn add_share_offsets(&mut self, group: &mut Group) {
        let states = if self.has_share_states { self.core.share_states(&group.summary.id).await.ok() } else { None };
        let Some(states) = states else {
            self.has_share_states = false;
            group.omitted += 1;
            return;
        };
        for (name, kept, _) in states {
            let Some(topic) = self.image.topic_by_id(name.topic).cloned() else { continue };
            let finished = u64::try_from(kept.delivery_complete_count).unwrap_or(0);
            self.add_offset(group, &topic, PartitionIndex(name.partition), kept.start_offset, finished);
        }
    }

    fn add_offset(&mut self, group: &mut Group, topic: &Topic, partition: PartitionIndex, offset: i64, finished: u64) {
        // A negative offset means that the group has not started.
        if offset >= 0 {
            self.add_position(group, topic, partition, offset, finished);
        }
    }

    fn add_position(
        &mut self,
        group: &mut Group,
        topic: &Topic,
        partition: PartitionIndex,
        offset: i64,
        finished: u64,
    ) {
        let Some(info) = topic.partition(partition) else { return };
        if self.offsets_left == 0 {
            group.omitted += 1;
            return;
        }
        self.offsets_left -= 1;
        let position = Position { group: info.group.0, offset };
        group.offsets.push(Offset { topic: Arc::clone(&topic.name), partition, position, finished });
        if let Some(leader) = self.core.peers.leader_of(info).node.filter(|leader| self.core.is_up(*leader)) {
            self.by_leader.push(leader, position);
        }
    }
}

impl Group {
    fn report(&self, series: &mut Series, backlogs: &HashMap<Position, Backlog>, detail: Detail) {
        let GroupSummary { id, protocol, state, members, epoch, .. } = &self.summary;
        let [id, protocol, state] = [id, protocol, state].map(|text| Label::from(text.as_str()));
        let (mut total, mut unmeasured) = (0, self.omitted);
        for offset in &self.offsets {
            let Some(backlog) = backlogs.get(&offset.position) else {
                unmeasured += 1;
                continue;
            };
            let labels = [id.clone(), Label::Text(Arc::clone(&offset.topic)), offset.partition.0.into()];
            // Most groups have none of these, and each series counts against a limit.
            let mut add_finding = |metric, value: u64| {
                if value > 0 {
                    series.add(metric, &labels[..2], value);
                }
            };
            if offset.position.offset == Position::UNCOMMITTED {
                add_finding(Metric::group_uncommitted_records, backlog.records);
                continue;
            }
            add_finding(Metric::group_deleted_unread_records, backlog.deleted);
            add_finding(Metric::group_awaited_transactions, backlog.awaits_transaction.into());

            let lag = backlog.records.saturating_sub(offset.finished);
            total += lag;
            series.add(Metric::group_lag_records, &labels[..2], lag);
            series.add(Metric::group_lag_seconds, &labels[..2], Duration::from_millis(backlog.age_ms));
            if detail == Detail::Partition {
                series.add(Metric::group_partition_lag_records, &labels, lag);
                series.add(Metric::group_partition_committed_offset, &labels, offset.position.offset);
            }
        }
        series.add(Metric::groups_lag_max_records, &[], total);
        series.add(Metric::groups_unmeasured_partitions, &[], unmeasured);
        series.add(Metric::groups, &[protocol.clone(), state], 1);
        let labels = [id, protocol];
        series.add(Metric::group_members, &labels, *members);
        series.add(Metric::group_rebalances_total, &labels[..1], (*epoch).max(0));
        series.add(Metric::group_unmeasured_partitions, &labels[..1], unmeasured);
    }
}
