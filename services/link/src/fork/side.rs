//! A cluster's logs, as the search for a fork reads them.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_client::offsets::Moment;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, LeaderEpoch};

use super::{Extent, Log};
use crate::remote::LATEST;
use crate::{EpochEnd, Result, SourceCluster};

/// One cluster's topics, with their bounds.
pub(crate) struct Side<'a, C> {
    cluster: &'a C,
    pub(crate) topics: BTreeMap<String, (metadata::Topic, Vec<Option<Extent>>)>,
}

pub(crate) struct PartitionLog<'a, C> {
    cluster: &'a C,
    topic: &'a metadata::Topic,
    partition: &'a metadata::Partition,
    pub(crate) extent: Extent,
}

impl<'a, C: SourceCluster> Side<'a, C> {
    pub(crate) async fn read(cluster: &'a C, names: &[&str]) -> Result<Self> {
        Self::with_bounds(cluster, cluster.topics(Some(names)).await?).await
    }

    /// Asks only this partition's leader for bounds.
    pub(crate) async fn read_partition(cluster: &'a C, name: &str, index: i32) -> Result<Self> {
        let mut topics = cluster.topics(Some(&[name])).await?;
        for topic in &mut topics {
            topic.partitions.retain(|partition| partition.index == index);
        }
        Self::with_bounds(cluster, topics).await
    }

    async fn with_bounds(cluster: &'a C, topics: Vec<metadata::Topic>) -> Result<Self> {
        let starts = cluster.bounds(&topics, Moment::Earliest).await?;
        let ends = cluster.bounds(&topics, LATEST).await?;

        let described = topics.into_iter().zip(starts.into_iter().zip(ends)).map(|(topic, (starts, ends))| {
            let extents = topic.partitions.iter().zip(starts.into_iter().zip(ends)).map(|(partition, (start, end))| {
                Some(Extent {
                    start: KafkaOffset(start?),
                    end: KafkaOffset(end?),
                    epoch: LeaderEpoch(partition.leader_epoch?),
                })
            });
            let extents = extents.collect();
            (topic.name.clone(), (topic, extents))
        });
        Ok(Self { cluster, topics: described.collect() })
    }

    pub(crate) fn log(&self, name: &str, index: usize) -> Option<PartitionLog<'_, C>> {
        let (topic, extents) = self.topics.get(name)?;
        let at = topic.partitions.binary_search_by_key(&index, |partition| partition.index as usize).ok()?;
        Some(PartitionLog {
            cluster: self.cluster,
            topic,
            partition: topic.partitions.get(at)?,
            extent: (*extents.get(at)?)?,
        })
    }
}

impl<C: SourceCluster> Log for PartitionLog<'_, C> {
    fn extent(&self) -> Extent {
        self.extent
    }

    async fn epoch_end(&self, epoch: LeaderEpoch) -> Result<Option<EpochEnd>> {
        self.cluster.epoch_end(&self.topic.name, self.partition, epoch).await
    }

    async fn batch_at(&self, offset: KafkaOffset) -> Result<Option<BatchHeader>> {
        self.cluster.batch_at(self.topic, self.partition, offset).await
    }
}
