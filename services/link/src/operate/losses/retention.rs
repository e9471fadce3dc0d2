//! The stored records that a switch would delete, because the two sites keep different ones.

use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_admin::expiry::{Retention, RetentionReduction};
use thalweg_client::offsets::Moment;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::config::Overrides;
use thalweg_model::metadata::{Link, Topic};

use super::of_topic;
use crate::copy::is_purged;
use crate::lead::plan;
use crate::status::Seen;
use crate::{Resource, Result, SettingsError, Site, SourceCluster};

/// The retention of the source's topics, by name. `None` if the source refuses to tell.
pub(in crate::operate) type Described = BTreeMap<String, Option<Retention>>;

/// A paused topic has no limits.
fn retention_of(site: &impl Site, settings: &Overrides) -> Retention {
    let config = site.settings().topic_config(settings);
    let retention = plan::retention(&config);
    if config.retention_paused { without_limits(retention) } else { retention }
}

const fn without_limits(retention: Retention) -> Retention {
    Retention { age_ms: None, size_bytes: None, ..retention }
}

pub(in crate::operate) async fn describe(
    site: &impl Site,
    source: &impl SourceCluster,
    link: &Link,
    topics: &[&str],
) -> Result<Described> {
    let config = site.settings();
    let mut described = Described::new();
    for (topic, settings) in source.settings(Resource::Topic, topics).await? {
        let retention = match settings {
            Ok(settings) => Some(retention_of(site, &plan::settings(link, &config, &topic, &settings).0)),
            Err(SettingsError::Refused(_)) => None,
            Err(SettingsError::Unavailable(_)) => continue,
        };
        described.insert(topic, retention);
    }
    Ok(described)
}

/// The records that a mirror's own retention deletes once it is writable, and that its source would keep.
///
/// A source that is not `described` has the settings that the link last saw.
pub(in crate::operate) async fn of_mirror(site: &impl Site, seen: &Seen<'_>, described: &Described) -> Option<Loss> {
    // Its own retention applies already.
    if !seen.mirror.follows_start {
        return None;
    }
    let own = retention_of(site, &seen.topic.configs_with_marks());
    let source = match described.get(seen.source_name) {
        Some(retention) => retention.unwrap_or_else(|| without_limits(own)),
        None => retention_of(site, seen.mirror.settings.as_ref()?),
    };

    let name = &seen.status.name;
    let loss = |key: &str, limit: u64| {
        let detail = format!("its {key}={limit} would delete records that the source keeps; raise it here");
        of_topic(LossKind::ExpiredRecords, name, detail)
    };
    // `None` for a partition without a leader.
    let stored: Vec<Option<Range<i64>>> =
        seen.status.partitions.iter().map(|status| status.end.map(|end| status.log_start..end.offset)).collect();
    if stored.iter().all(|offsets| offsets.as_ref().is_some_and(Range::is_empty)) {
        return None;
    }

    for reduction in source.reductions_to(&own) {
        match reduction {
            RetentionReduction::Age { limit_ms } => {
                let kept_from = first_kept(site, name, limit_ms).await.ok();
                match kept_from.and_then(|kept_from| count_expired(&stored, &kept_from)) {
                    Some(0) => {}
                    Some(records) => return Some(loss("retention.ms", limit_ms).of_records(records)),
                    None => return Some(loss("retention.ms", limit_ms)),
                }
            }
            // A link does not know the sizes of partitions.
            RetentionReduction::Size { limit_bytes, .. } => return Some(loss("retention.bytes", limit_bytes)),
            RetentionReduction::Compaction
            | RetentionReduction::CompactionLag { .. }
            | RetentionReduction::Tombstones
            | RetentionReduction::RemoteRecords
            | RetentionReduction::Unknown(_) => {
                return Some(of_topic(LossKind::ExpiredRecords, name, format!("unlike at the source, {reduction}")));
            }
        }
    }
    None
}

/// The records that a topic would delete as a mirror, because its source has, and that its own retention keeps.
///
/// `deleted` has those offsets of each partition that only the source has deleted.
pub(in crate::operate) async fn of_follower(
    site: &impl Site,
    source: &impl SourceCluster,
    link: &Link,
    local: &Topic,
    deleted: &[Range<i64>],
) -> Option<Loss> {
    let follows_already = local.active_mirror().is_some_and(|mirror| mirror.follows_start);
    if !link.spec.follows.log_start || follows_already || is_purged(&local.name) || deleted.iter().all(Range::is_empty)
    {
        return None;
    }

    // The topic would have grown beyond the same size here.
    let own = retention_of(site, &local.configs_with_marks());
    if own.size_bytes.is_some() {
        let name = link.source_name(&local.name);
        let described = describe(site, source, link, &[name]).await.unwrap_or_default();
        let theirs = described.get(name).copied().flatten();
        let expires_sooner = |theirs: &Retention| {
            own.reductions_to(theirs).iter().any(|reduction| matches!(reduction, RetentionReduction::Age { .. }))
        };
        if theirs.is_some_and(|theirs| theirs.size_bytes == own.size_bytes && !expires_sooner(&theirs)) {
            return None;
        }
    }

    let kept_from = match own.age_ms {
        Some(limit_ms) => first_kept(site, &local.name, limit_ms).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let records = count_kept(deleted, &kept_from);
    if records == 0 {
        return None;
    }

    let detail = format!(
        "the cluster that follows would delete old records, as the other has; `thalweg link alter {} --ignore log-start` \
         keeps them",
        link.spec.name
    );
    Some(of_topic(LossKind::RemovedRecords, &local.name, detail).of_records(records))
}

/// The first offset of each partition of this cluster's topic that is younger than the limit. `None` if none is.
async fn first_kept(site: &impl Site, topic: &str, limit_ms: u64) -> Result<Vec<Option<i64>>> {
    let own = site.own();
    let unix_ms = site.date_ms().saturating_sub_unsigned(limit_ms).max(0);
    let topics = own.topics(Some(&[topic])).await?;
    Ok(own.bounds(&topics, Moment::Time { unix_ms, read_committed: false }).await?.concat())
}

/// `None` if a partition is unknown.
fn count_expired(stored: &[Option<Range<i64>>], kept_from: &[Option<i64>]) -> Option<u64> {
    let mut count = 0;
    for (index, offsets) in stored.iter().enumerate() {
        let offsets = offsets.as_ref()?;
        let end = kept_from.get(index)?.unwrap_or(offsets.end);
        count += (end - offsets.start).max(0).unsigned_abs();
    }
    Some(count)
}

/// A partition that `kept_from` lacks keeps everything.
fn count_kept(deleted: &[Range<i64>], kept_from: &[Option<i64>]) -> u64 {
    let mut count = 0;
    for (index, offsets) in deleted.iter().enumerate() {
        let start = match kept_from.get(index) {
            Some(Some(first)) => offsets.start.max(*first),
            Some(None) => offsets.end,
            None => offsets.start,
        };
        count += (offsets.end - start).max(0).unsigned_abs();
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_loses_only_what_its_own_retention_keeps() {
        let deleted = [0..10, 0..10, 0..10, 5..10];
        assert_eq!(count_kept(&deleted, &[Some(7), Some(12), None, Some(10)]), 3);
        assert_eq!(count_kept(&deleted, &[]), 35);
    }

    #[test]
    fn an_unknown_partition_is_not_counted_as_empty() {
        assert_eq!(count_expired(&[Some(2..9), Some(0..4)], &[Some(5), None]), Some(7));
        assert_eq!(count_expired(&[Some(2..9), None], &[Some(2), None]), None);
    }
}
