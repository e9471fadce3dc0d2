//! The metrics of one core's replicas, by node, topic and partition. The core copies numbers, and the thread that
//! scrapes adds the names.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::controller::GROUP;
use thalweg_model::config::Config;
use thalweg_model::config::monitoring::Detail;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::{KafkaOffset, NodeId, TimestampMs};
use thalweg_raft::node_id;
use thalweg_raft_types::{GroupId, Term};
use thalweg_reactor::yield_now;
use thalweg_replica::partition::Partition;

use super::per_core::ITEMS_PER_STEP;
use crate::cores::Core;
use crate::metrics::recorder::Flow;
use crate::metrics::series::Label;
use crate::metrics::{Metric, Series};

#[derive(Default)]
pub(super) struct ReplicasSample {
    image: Arc<ClusterImage>,
    /// Including the controller's.
    replicas: Vec<Replica>,
    flows: Vec<(GroupId, Flow)>,
    /// Of the cluster's partitions that map to this core.
    leaderless: Vec<GroupId>,
    reassigning: usize,
    follower_lag_entries: BTreeMap<NodeId, u64>,
    bytes_by_dir: BTreeMap<PathBuf, u64>,
}

struct Replica {
    group: GroupId,
    size_bytes: u64,
    leader: Option<NodeId>,
    led: Option<Led>,
}

/// The state that only a leader knows.
struct Led {
    start_offset: KafkaOffset,
    end_offset: KafkaOffset,
    term: Term,
    replicas: usize,
    in_sync: usize,
    is_under_replicated: bool,
    is_under_min_isr: bool,
    is_refusing: bool,
    follower_lag_entries: u64,
    /// The time after the last write of the oldest open transaction.
    transaction_idle: Duration,
}

impl ReplicasSample {
    pub(super) async fn take(core: &Core) -> Self {
        let (image, now) = (core.image(), core.wall_clock());
        let flows = core.recorder.flows.borrow().iter().map(|(group, flow)| (*group, *flow)).collect();
        let bytes_by_dir = core.shared.config.log_dirs.iter().map(|dir| (dir.clone(), 0)).collect();
        let mut sample = Self { image: Arc::clone(&image), flows, bytes_by_dir, ..Self::default() };
        let groups: Vec<GroupId> = core.replicas.partitions.borrow().keys().copied().collect();
        for step in groups.chunks(ITEMS_PER_STEP) {
            yield_now().await;
            for partition in step.iter().filter_map(|group| core.partition(*group)) {
                sample.add(core, &partition.borrow(), now);
            }
        }
        for (count, info) in image.topics.values().flat_map(|topic| &topic.partitions).enumerate() {
            if count.is_multiple_of(ITEMS_PER_STEP) {
                yield_now().await;
            }
            if core.owner(info.group) == core.id {
                sample.leaderless.extend(core.is_leaderless(info).then_some(info.group));
                sample.reassigning += usize::from(info.is_reassigning());
            }
        }
        sample
    }

    fn add(&mut self, core: &Core, partition: &Partition, now: TimestampMs) {
        let log = partition.log.borrow();
        let led = partition.leads().then(|| {
            let in_sync = partition.in_sync().len();
            let idle_ms = log.first_open_transaction_written_at().map_or(0, |at| now.0.saturating_sub(at.0));
            Led {
                start_offset: log.log_start_offset(),
                end_offset: log.high_watermark(),
                term: log.hard_state().term,
                replicas: partition.replicas().len(),
                in_sync,
                is_under_replicated: partition.is_under_replicated(),
                is_under_min_isr: in_sync < partition.config.min_insync_replicas,
                is_refusing: partition.refusal(core).is_some(),
                follower_lag_entries: self.add_followers(core, partition),
                transaction_idle: Duration::from_millis(u64::try_from(idle_ms).unwrap_or(0)),
            }
        });
        let size_bytes = log.size_bytes();
        if let Some(bytes) = log.descriptor().dir.parent().and_then(|dir| self.bytes_by_dir.get_mut(dir)) {
            *bytes += size_bytes;
        }
        self.replicas.push(Replica { group: partition.group, size_bytes, leader: partition.leader().node, led });
    }

    /// Adds the lag of each follower to that of its node. Returns the largest.
    fn add_followers(&mut self, core: &Core, partition: &Partition) -> u64 {
        let log = partition.log.borrow();
        let mut lag_max = 0;
        for (member, matched) in core.replicas.raft.borrow().matched(partition.group) {
            let Some(node) = node_id(member).filter(|node| *node != core.shared.config.node_id) else { continue };
            // A follower never needs the entries that retention has deleted.
            let lag = log.last_index().0.saturating_sub(matched.0.max(log.first_index().0.saturating_sub(1)));
            *self.follower_lag_entries.entry(node).or_default() += lag;
            lag_max = lag_max.max(lag);
        }
        lag_max
    }

    pub(super) fn report(&self, series: &mut Series, core: &[Label], config: &Config, detail: Detail) {
        self.report_totals(series, core, config);
        if detail == Detail::Node {
            return;
        }
        let by_partition = detail == Detail::Partition;
        for replica in &self.replicas {
            let Some(labels) = self.labels(replica.group) else { continue };
            replica.report_by_topic(series, &labels[..1]);
            if by_partition {
                replica.report_by_partition(series, &labels);
            }
            report_flow(series, &labels, &Flow::default(), by_partition);
        }
        for (labels, flow) in self.flows.iter().filter_map(|(group, flow)| Some((self.labels(*group)?, flow))) {
            report_flow(series, &labels, flow, by_partition);
        }
        for labels in self.leaderless.iter().filter_map(|group| self.labels(*group)) {
            series.add(Metric::topic_leaderless_partitions, &labels[..1], 1);
        }
    }

    /// The topic and the partition. `None` for the controller and for a deleted partition.
    fn labels(&self, group: GroupId) -> Option<[Label; 2]> {
        let (topic, index) = self.image.groups.get(&group)?;
        Some([Label::Text(Arc::clone(topic)), index.0.into()])
    }

    fn report_totals(&self, series: &mut Series, core: &[Label], config: &Config) {
        series.add(Metric::partitions, core, self.replicas.len());
        series.add(Metric::leaders, core, self.replicas.iter().filter(|replica| replica.led.is_some()).count());
        series.add(Metric::leaderless_partitions, core, self.leaderless.len());
        series.add(Metric::cluster_reassigning_partitions, &[], self.reassigning);
        // The controller's group accepts no records from clients.
        let led = || self.replicas.iter().filter(|replica| replica.group != GROUP).flat_map(|replica| &replica.led);
        series.add(Metric::under_replicated_partitions, core, led().filter(|led| led.is_under_replicated).count());
        series.add(Metric::under_min_isr_partitions, core, led().filter(|led| led.is_under_min_isr).count());
        series.add(Metric::refusing_partitions, core, led().filter(|led| led.is_refusing).count());
        series.add(Metric::raft_term_max, &[], led().map(|led| led.term.0).max().unwrap_or(0));

        let idle = || led().map(|led| led.transaction_idle);
        let timeout_max = Duration::from_millis(u64::try_from(config.transactions.timeout_ms_max).unwrap_or(0));
        series.add(Metric::transaction_oldest_open_seconds, &[], idle().max().unwrap_or_default());
        series.add(Metric::hanging_transaction_partitions, &[], idle().filter(|idle| *idle > timeout_max).count());

        for (node, lag) in &self.follower_lag_entries {
            series.add(Metric::raft_follower_lag_entries, &[node.0.into()], *lag);
        }
        for (dir, bytes) in &self.bytes_by_dir {
            series.add(Metric::drive_log_bytes, &[dir.as_path().into()], *bytes);
        }
    }
}

impl Replica {
    fn report_by_topic(&self, series: &mut Series, topic: &[Label]) {
        let led = self.led.as_ref();
        series.add(Metric::topic_size_bytes, topic, self.size_bytes);
        series.add(Metric::topic_leaders, topic, led.is_some());
        series.add(Metric::topic_under_replicated_partitions, topic, led.is_some_and(|led| led.is_under_replicated));
        series.add(Metric::topic_under_min_isr_partitions, topic, led.is_some_and(|led| led.is_under_min_isr));
        series.add(Metric::topic_leaderless_partitions, topic, 0);
    }

    fn report_by_partition(&self, series: &mut Series, partition: &[Label]) {
        series.add(Metric::partition_size_bytes, partition, self.size_bytes);
        series.add(Metric::partition_leader, partition, self.leader.map_or(-1, |node| node.0));
        let Some(led) = &self.led else { return };
        series.add(Metric::partition_start_offset, partition, led.start_offset.0);
        series.add(Metric::partition_end_offset, partition, led.end_offset.0);
        series.add(Metric::partition_replicas, partition, led.replicas);
        series.add(Metric::partition_in_sync_replicas, partition, led.in_sync);
        series.add(Metric::partition_under_min_isr, partition, led.is_under_min_isr);
        series.add(Metric::partition_term, partition, led.term.0);
        series.add(Metric::partition_follower_lag_entries, partition, led.follower_lag_entries);
    }
}

fn report_flow(series: &mut Series, labels: &[Label; 2], flow: &Flow, by_partition: bool) {
    for (of_topic, of_partition, value) in [
        (Metric::topic_produced_bytes_total, Metric::partition_produced_bytes_total, flow.produced.bytes),
        (Metric::topic_produced_records_total, Metric::partition_produced_records_total, flow.produced.records),
        (Metric::topic_fetched_bytes_total, Metric::partition_fetched_bytes_total, flow.fetched.bytes),
        (Metric::topic_fetched_records_total, Metric::partition_fetched_records_total, flow.fetched.records),
    ] {
        series.add(of_topic, &labels[..1], value);
        if by_partition {
            series.add(of_partition, labels, value);
        }
    }
}
