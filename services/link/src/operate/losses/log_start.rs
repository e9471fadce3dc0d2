//! The records that mirrors delete when their link begins or ceases to follow the source's log start.

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_admin::expiry::RetentionReduction;
use thalweg_client::offsets::Moment;
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::metadata::Link;

use super::of_topic;
use super::retention::{self, Described};
use crate::lead::plan;
use crate::status::{Seen, View};
use crate::{Error, Result, Site, SourceCluster};

pub(in crate::operate) async fn of_alteration(
    site: &impl Site,
    source: &impl SourceCluster,
    before: &Arc<Link>,
    after: &Link,
) -> Result<Losses> {
    let (old, new) = (before.spec.follows, after.spec.follows);
    let compacts_like_source = new.log_start && new.settings && !(old.log_start && old.settings);
    let mut losses = Losses::default();
    if old.log_start == new.log_start && !compacts_like_source {
        return Ok(losses);
    }

    let view = View::observe(site, before).await;
    let copying: Vec<Seen<'_>> = view.mirrors().filter(|seen| seen.mirror.stage.is_copying()).collect();
    let names: Vec<&str> = copying.iter().map(|seen| seen.source_name).collect();
    if copying.is_empty() {
        return Ok(losses);
    }
    let described = retention::describe(site, source, after, &names).await?;

    if new.log_start && !old.log_start {
        losses.extend(of_source_starts(site, source, after, &copying).await?);
    }
    if old.log_start && !new.log_start {
        // Their own retention begins to apply.
        for seen in &copying {
            losses.extend(retention::of_mirror(site, seen, &described).await);
        }
    }
    if compacts_like_source {
        losses.extend(copying.iter().filter_map(|seen| of_compaction(site, seen, &described)));
    }
    Ok(losses)
}

/// The records that only the mirrors still have.
async fn of_source_starts(
    site: &impl Site,
    source: &impl SourceCluster,
    link: &Link,
    copying: &[Seen<'_>],
) -> Result<Losses> {
    let names: Vec<&str> = copying.iter().map(|seen| seen.source_name).collect();
    let topics = source.topics(Some(&names)).await?;
    let starts = source.bounds(&topics, Moment::Earliest).await?;
    let starts: BTreeMap<&str, _> = topics.iter().map(|topic| topic.name.as_str()).zip(starts).collect();

    let mut losses = Losses::default();
    for seen in copying {
        let Some(starts) = starts.get(seen.source_name) else { continue };
        let mut deleted = Vec::new();
        for (own, source_start) in seen.status.partitions.iter().zip(starts) {
            let Some((own_end, source_start)) = own.end.zip(*source_start) else {
                let name = &seen.status.name;
                return Err(Error::Unavailable(format!("a leader of `{name}` does not answer; try again")));
            };
            deleted.push(own.log_start..source_start.min(own_end.offset));
        }
        losses.extend(retention::of_follower(site, source, link, seen.topic, &deleted).await);
    }
    Ok(losses)
}

/// The mirror takes the source's settings for compaction, which it has ignored so far.
fn of_compaction(site: &impl Site, seen: &Seen<'_>, described: &Described) -> Option<Loss> {
    let source = described.get(seen.source_name)?.as_ref()?;
    let own = plan::retention(&site.settings().topic_config(&seen.topic.configs_with_marks()));

    let is_compaction = |reduction: &RetentionReduction| {
        matches!(
            reduction,
            RetentionReduction::Compaction | RetentionReduction::CompactionLag { .. } | RetentionReduction::Tombstones
        )
    };
    let reduction = own.reductions_to(source).into_iter().find(is_compaction)?;
    Some(of_topic(LossKind::RemovedRecords, &seen.status.name, format!("as at the source, {reduction}")))
}
