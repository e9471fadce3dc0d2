//! Counts the records that a failover would set aside, and finds the transactions that it would abort.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use thalweg_client::fetch::FetchedTopic;
use thalweg_client::topic_name;
use thalweg_messages::link::CutKind;
use thalweg_protocol::records::{BatchView, batches};
use thalweg_protocol::{KafkaOffset, ProducerId};
use thalweg_service::cut::Cover;
use thalweg_service::tasks::unless;

use crate::copy::Scan;
use crate::limits::FETCH_BYTES;
use crate::status::Seen;
use crate::{FetchConnection as _, Site, SourceCluster, Wanted};

/// Later topics have only their number of offsets.
const READING_TIME_MAX: Duration = Duration::from_secs(20);
const LISTING_TIME_MAX: Duration = Duration::from_secs(3);

pub(super) struct Preview<'a, S: Site> {
    site: &'a S,
    deadline: Instant,
    /// What is left of [`LISTING_TIME_MAX`].
    listing_time: Duration,
    /// By node.
    connections: BTreeMap<i32, <S::Source as SourceCluster>::FetchConnection>,
}

/// A mirror's partition, at its leader.
struct MirrorLeader {
    topic: FetchedTopic,
    partition: i32,
    leader: i32,
}

/// The part of a partition that a failover reads.
struct Tail {
    mirror_leader: MirrorLeader,
    /// The partition's end, if it has no exact cut.
    cut_offset: i64,
    /// From the first transaction that is open at the cut.
    offsets: Range<i64>,
}

impl Tail {
    /// `None` for a partition without a leader.
    fn of(seen: &Seen<'_>, cover: Option<Cover<'_>>, index: usize) -> Option<Self> {
        let status = seen.status.partitions.get(index)?;
        let leader = seen.topic.partitions.get(index)?.leadership.leader().node?;
        let end = status.end?;
        let exact = cover.filter(|cover| cover.kind == CutKind::Exact);
        let cut = exact.map_or(end, |cover| cover.bounds(index).end);

        let topic = FetchedTopic { name: topic_name(&seen.topic.name), id: seen.topic.id };
        Some(Self {
            mirror_leader: MirrorLeader { topic, partition: status.partition, leader: leader.0 },
            cut_offset: cut.offset.min(end.offset),
            offsets: cut.stable.min(end.stable).max(status.log_start)..end.offset,
        })
    }
}

impl<'a, S: Site> Preview<'a, S> {
    pub(super) fn new(site: &'a S) -> Self {
        Self {
            site,
            deadline: site.now() + READING_TIME_MAX,
            listing_time: LISTING_TIME_MAX,
            connections: BTreeMap::new(),
        }
    }

    /// The offsets after the cut, and the records that consumers would lose.
    pub(super) async fn of(&mut self, seen: &Seen<'_>, cover: Option<Cover<'_>>) -> (i64, Option<u64>) {
        let mut offsets = 0;
        let mut records = Some(0);
        for index in 0..seen.status.partitions.len() {
            let Some(tail) = Tail::of(seen, cover, index) else {
                records = None;
                continue;
            };
            offsets += tail.offsets.end - tail.cut_offset;
            let lost = self.count(&tail).await;
            records = records.zip(lost).map(|(before, lost)| before + lost);
        }
        (offsets, records)
    }

    /// The producers whose transactions are open where the failover ends a partition. A failover waits only briefly
    /// for this list, so it may be incomplete.
    pub(super) async fn open_transactions(&mut self, seen: &Seen<'_>, cover: Option<Cover<'_>>) -> Vec<ProducerId> {
        let mut producers = Vec::new();
        for tail in (0..seen.status.partitions.len()).filter_map(|index| Tail::of(seen, cover, index)) {
            if self.listing_time.is_zero() {
                break;
            }
            let site = self.site;
            let began = site.now();
            let scan = unless(site.sleep(self.listing_time), self.scan(&tail)).await.flatten();
            if scan.is_none() {
                // An interrupted fetch leaves its session in an unknown state.
                self.connections.remove(&tail.mirror_leader.leader);
            }
            self.listing_time = self.listing_time.saturating_sub(site.now() - began);

            producers.extend(scan.iter().flat_map(Scan::open_at_cut));
        }
        producers
    }

    async fn scan(&mut self, tail: &Tail) -> Option<Scan> {
        let mut scan = Scan::new(KafkaOffset(tail.cut_offset), true);
        self.read(&tail.mirror_leader, tail.offsets.clone(), &mut |batch| scan.add(batch)).await?;
        scan.end_at(KafkaOffset(tail.offsets.end));
        Some(scan)
    }

    async fn count(&mut self, tail: &Tail) -> Option<u64> {
        let scan = self.scan(tail).await?;

        let mut lost = 0;
        let mut add = |batch: &BatchView<'_>| {
            lost += scan.loss(&batch.header).map_or(0, |_| u64::from(batch.header.records_count.unsigned_abs()));
        };
        self.read(&tail.mirror_leader, tail.offsets.clone(), &mut add).await?;
        Some(lost)
    }

    async fn read(
        &mut self,
        mirror_leader: &MirrorLeader,
        offsets: Range<i64>,
        each: &mut dyn FnMut(&BatchView<'_>),
    ) -> Option<()> {
        let mut offset = offsets.start;
        while offset < offsets.end {
            if self.site.now() > self.deadline {
                return None;
            }
            let connection = self
                .connections
                .entry(mirror_leader.leader)
                .or_insert_with(|| self.site.own().fetch_connection(mirror_leader.leader));
            let wanted = [Wanted {
                topic: &mirror_leader.topic,
                partition: mirror_leader.partition,
                offset,
                leader_epoch: None,
            }];
            let fetched = connection.fetch(&wanted, FETCH_BYTES, Duration::ZERO).await.ok()?.pop()?;

            let before = offset;
            for batch in batches(&fetched.records)
                .map_while(Result::ok)
                .take_while(|batch| batch.header.base_offset.0 < offsets.end)
            {
                each(&batch);
                offset = batch.header.next_offset().0;
            }
            if offset == before {
                // The rest is a gap.
                return (fetched.error_code == 0 && !fetched.records.is_empty()).then_some(());
            }
        }
        Some(())
    }
}
