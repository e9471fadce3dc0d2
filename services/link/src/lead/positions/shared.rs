//! The records that a promoted topic still shares with its source. The source may lose some after the promotion, and
//! write others at their offsets. Its groups' positions among those must not raise a group here.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use thalweg_client::metadata;
use thalweg_protocol::KafkaOffset;
use uuid::Uuid;

use super::decide::{self, Targets};
use crate::fork::{self, Side};
use crate::status::View;
use crate::{Result, Site};

const COMPARISONS_IN_FLIGHT_MAX: usize = 16;

/// By this cluster's topic, and partition.
#[derive(Default)]
pub(super) struct SharedEnds(BTreeMap<(Uuid, usize), Comparison>);

/// A source loses records only with a new leader epoch, so a comparison holds until then.
#[derive(Clone, Copy)]
struct Comparison {
    source_epoch: Option<i32>,
    /// `None` if the source has deleted the records that would tell.
    end: Option<KafkaOffset>,
}

/// A partition of a promoted topic.
struct Promoted<'a> {
    key: (Uuid, usize),
    name: &'a str,
    source_name: &'a str,
    source_epoch: Option<i32>,
    copied_end: KafkaOffset,
}

impl SharedEnds {
    /// Compares the logs whose source has another leader epoch. `topics` are the source's.
    pub(super) async fn compare<S: Site>(
        &mut self,
        site: &S,
        source: &S::Source,
        view: &View,
        topics: &[metadata::Topic],
    ) -> Result<()> {
        let mut due = promoted(view, topics);
        self.0.retain(|(topic, _), _| view.image.topic_by_id(*topic).is_some_and(|it| it.active_mirror().is_none()));
        due.retain(|partition| self.comparison_of(partition).is_none());
        if due.is_empty() {
            return Ok(());
        }

        let own = site.own();
        let (mut names, mut source_names): (Vec<_>, Vec<_>) = due.iter().map(|it| (it.name, it.source_name)).unzip();
        names.dedup();
        source_names.dedup();
        let ours = Side::read(&own, &names).await?;
        let theirs = Side::read(source, &source_names).await?;

        // A partition that cannot be compared gets no positions in this round.
        let compare = async |partition: &Promoted<'_>| {
            let (_, index) = partition.key;
            let (own, other) = ours.log(partition.name, index).zip(theirs.log(partition.source_name, index))?;
            let end = fork::find(&own, &other, Some(partition.copied_end)).await.ok()?;

            // Retention may have emptied a source that has taken no record since the promotion.
            let is_unchanged = end == partition.copied_end && end == other.extent.end;
            let end = (end > other.extent.start || end == KafkaOffset::ZERO || is_unchanged).then_some(end);
            Some((partition.key, Comparison { source_epoch: Some(other.extent.epoch.0), end }))
        };
        let found: Vec<_> = stream::iter(&due).map(compare).buffer_unordered(COMPARISONS_IN_FLIGHT_MAX).collect().await;
        self.0.extend(found.into_iter().flatten());
        Ok(())
    }

    /// Keeps the positions in promoted topics within the shared records.
    pub(super) fn limit(&self, targets: &mut Targets, view: &View, topics: &[metadata::Topic]) {
        for partition in promoted(view, topics) {
            let (_, index) = partition.key;
            let end = self.comparison_of(&partition).and_then(|known| known.end);
            targets.lower_end(partition.name, index, end.map(|end| end.0));
        }
    }

    fn comparison_of(&self, partition: &Promoted<'_>) -> Option<&Comparison> {
        self.0.get(&partition.key).filter(|known| known.source_epoch == partition.source_epoch)
    }
}

/// Omits the partitions of a source that tells no leader epochs, because nothing shows a loss there.
fn promoted<'a>(view: &'a View, topics: &'a [metadata::Topic]) -> Vec<Promoted<'a>> {
    let by_name: BTreeMap<&str, _> = topics.iter().map(|topic| (topic.name.as_str(), topic)).collect();

    let mut all = Vec::new();
    for topic in decide::promoted(&view.image, &view.link) {
        let source_name = view.link.source_name(&topic.name);
        let Some((mirror, found)) = topic.mirror.as_ref().zip(by_name.get(source_name)) else { continue };
        let partitions = mirror.partitions.iter().zip(&found.partitions).enumerate();
        let partitions = partitions.filter(|(_, (_, it))| it.leader_epoch.is_some() || it.leader.is_none());
        all.extend(partitions.map(|(index, (copied, partition))| Promoted {
            key: (topic.id, index),
            name: &topic.name,
            source_name,
            source_epoch: partition.leader_epoch,
            copied_end: KafkaOffset(copied.end.offset),
        }));
    }
    all
}
