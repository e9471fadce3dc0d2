//! Counts the records that a failover would set aside.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use thalweg_client::fetch::FetchedTopic;
use thalweg_client::topic_name;
use thalweg_messages::link::{CutKind, End};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchView, batches};
use thalweg_service::cut::Cover;

use crate::copy::Scan;
use crate::limits::FETCH_BYTES;
use crate::status::Seen;
use crate::{Lane as _, Site, SourceCluster, Wanted};

/// Later topics have only their number of offsets.
const READING_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) struct Preview<'a, S: Site> {
    site: &'a S,
    deadline: Instant,
    /// By node.
    lanes: BTreeMap<i32, <S::Source as SourceCluster>::Lane>,
}

/// A mirror's partition, at its leader.
struct Place {
    topic: FetchedTopic,
    partition: i32,
    leader: i32,
}

impl<'a, S: Site> Preview<'a, S> {
    pub(super) fn new(site: &'a S) -> Self {
        Self { site, deadline: site.now() + READING_TIME_MAX, lanes: BTreeMap::new() }
    }

    /// The offsets after the cut, and the records that consumers would lose.
    pub(super) async fn of(&mut self, seen: &Seen<'_>, cover: Option<Cover<'_>>) -> (i64, Option<u64>) {
        let Some(cover) = cover.filter(|cover| cover.kind == CutKind::Exact) else { return (0, Some(0)) };
        let mut offsets = 0;
        let mut records = Some(0);

        for (index, (status, info)) in seen.status.partitions.iter().zip(&seen.topic.partitions).enumerate() {
            let cut = cover.bounds(index).end;
            let Some((end, leader)) = status.end.zip(info.leadership.leader().node) else {
                records = None;
                continue;
            };
            if end.offset <= cut.offset {
                continue;
            }

            offsets += end.offset - cut.offset;
            let topic = FetchedTopic { name: topic_name(&seen.topic.name), id: seen.topic.id };
            let place = Place { topic, partition: status.partition, leader: leader.0 };
            let lost = self.count(&place, cut, cut.stable.max(status.log_start)..end.offset).await;
            records = records.zip(lost).map(|(before, lost)| before + lost);
        }
        (offsets, records)
    }

    async fn count(&mut self, place: &Place, cut: End, offsets: Range<i64>) -> Option<u64> {
        let mut scan = Scan::new(KafkaOffset(cut.offset), true);
        self.read(place, offsets.clone(), &mut |batch| scan.add(batch)).await?;

        let mut lost = 0;
        if scan.cut.is_some() {
            let mut add = |batch: &BatchView<'_>| {
                lost += scan.loss(&batch.header).map_or(0, |_| u64::from(batch.header.records_count.unsigned_abs()));
            };
            self.read(place, offsets, &mut add).await?;
        }
        Some(lost)
    }

    async fn read(&mut self, place: &Place, offsets: Range<i64>, each: &mut dyn FnMut(&BatchView<'_>)) -> Option<()> {
        let mut offset = offsets.start;
        while offset < offsets.end {
            if self.site.now() > self.deadline {
                return None;
            }
            let lane = self.lanes.entry(place.leader).or_insert_with(|| self.site.own().lane(place.leader));
            let wanted = [Wanted { topic: &place.topic, partition: place.partition, offset, leader_epoch: None }];
            let fetched = lane.fetch(&wanted, FETCH_BYTES, Duration::ZERO).await.ok()?.pop()?;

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
