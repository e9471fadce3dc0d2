//! Reads one moment of the cluster: first the log starts, then the groups' offsets, then the ends.
//!
//! An application writes its results, commits its offsets, and then deletes its input. A cut that reads in the opposite
//! order has the results before each offset, and the input after it.

use thalweg_messages::link::{Bounds, CommitQuery, CutStep};
use thalweg_model::internal_topics::TRANSACTIONS_TOPIC;
use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};

use super::{Findings, Led, ask};
use crate::cluster::{Cluster, Error, Result};

/// The answers to the rounds, in their order.
pub struct Rounds {
    pub starts: Findings,
    pub held: Findings,
    pub offsets: Findings,
    pub ends: Findings,
    released: Findings,
}

impl Rounds {
    /// The first round, which also reads the ends of the transaction coordinators' logs. It delays no transaction.
    pub async fn read_starts(cluster: &impl Cluster, image: &ClusterImage, topics: &[String]) -> Findings {
        let mut topics = [topics, &[TRANSACTIONS_TOPIC.to_owned()]].concat();
        topics.sort();

        let up = cluster.members().await.up;
        ask(cluster, image, &up, CutStep::Read { topics, groups: None }).await
    }

    /// The other rounds, for these sorted topics. A missing marker does not prevent the hold.
    ///
    /// # Errors
    /// When internal topics, or those for which `is_selected` holds, are created or deleted meanwhile.
    pub async fn finish(
        cluster: &impl Cluster,
        image: &ClusterImage,
        starts: Findings,
        topics: &[String],
        groups: Option<&str>,
        is_selected: &dyn Fn(&str) -> bool,
        commits: Option<CommitQuery>,
    ) -> Result<Self> {
        // Waiting for a silent node again would outlast the hold.
        let ask_all = |step| ask(cluster, image, &starts.nodes, step);
        let read = |groups: Option<&str>| CutStep::Read { topics: topics.to_vec(), groups: groups.map(str::to_owned) };
        let id = cluster.unique_id().as_u64_pair().1;

        let held = ask_all(CutStep::HoldLeniently { id, commits }).await;
        let offsets = if groups.is_some() { ask_all(read(groups)).await } else { Findings::default() };
        let ends = ask_all(read(None)).await;
        let released = ask_all(CutStep::Release { id }).await;

        let is_unchanged = ends.has_topics_of(image) && released.has_topics_of(image)
            || ends.knows_topics_of(image) && have_only_others_changed(cluster, image, is_selected).await?;
        if !is_unchanged {
            return Err(Error::Unavailable("topics are being created or deleted".to_owned()));
        }
        Ok(Self { starts, held, offsets, ends, released })
    }

    /// A partition's leader and bounds, if it had one leader throughout.
    pub fn partition(&self, info: &PartitionInfo) -> Option<(&Led, Bounds)> {
        let first = self.starts.leader(info)?;
        let last = self.ends.leader(info).filter(|last| last.term == first.term)?;
        Some((last, Bounds { start: first.bounds.start, end: last.bounds.end }))
    }

    /// The end of a transaction coordinator's log before the hold, if that coordinator has held throughout.
    pub fn mark(&self, info: &PartitionInfo) -> Option<i64> {
        // A coordinator that still leads after the reading has had no rival that wrote markers.
        let first = self.starts.leader(info)?;
        let has_held = |round: &Findings| round.leader(info).is_some_and(|led| led.term == first.term);
        (has_held(&self.held) && has_held(&self.released)).then_some(first.bounds.end.offset)
    }
}

async fn have_only_others_changed(
    cluster: &impl Cluster,
    before: &ClusterImage,
    is_selected: &dyn Fn(&str) -> bool,
) -> Result<bool> {
    cluster.submit(vec![Command::nothing()]).await?;
    let selected = |image: &ClusterImage| -> Vec<_> {
        let topics = image.topics.values().filter(|topic| topic.internal || is_selected(&topic.name));
        topics.map(|topic| (topic.id, topic.partitions.len())).collect()
    };
    Ok(selected(before) == selected(&cluster.image()))
}
