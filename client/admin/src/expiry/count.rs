//! Counts the stored records that a reduction reaches.
//!
//! The numbers are those of offsets, so they include transactions' markers and the gaps that compaction has left.

use thalweg_client::Brokers;
use thalweg_client::consumer::Until;
use thalweg_client::metadata::Topic;

use super::retention::RetentionReduction;
use crate::extents::Extents;
use crate::sizes::Sizes;
use crate::{Result, trim};

/// The default of `log.retention.check.interval.ms`. A record that expires by the next check counts as expired.
const NEXT_CHECK_MS: i64 = 300_000;

pub(super) enum Expiring {
    Records(u64),
    /// Some of the stored records may expire.
    Uncountable,
}

/// Counts for each topic and its reduction.
pub(super) async fn expiring(
    brokers: &mut impl Brokers,
    reductions: &[(&Topic, &RetentionReduction)],
    now_ms: i64,
) -> Vec<Result<Expiring>> {
    let topics: Vec<&Topic> = reductions.iter().map(|(topic, _)| *topic).collect();
    let mut extents = Extents::look_up(brokers, &topics).await;

    let mut times = Vec::new();
    let mut sized = Vec::new();
    for &(topic, reduction) in reductions {
        if !stored(topic, &extents).is_ok_and(|stored| stored.iter().any(|records| *records > 0)) {
            continue;
        }
        times.extend(time_of(reduction, now_ms).map(|unix_ms| (topic, unix_ms)));
        if matches!(reduction, RetentionReduction::Size { is_tiered: false, .. }) {
            sized.push(topic);
        }
    }
    extents.look_up_times(brokers, &times).await;
    let sizes = Sizes::of_topics(brokers, &sized).await;

    reductions.iter().map(|(topic, reduction)| count(topic, reduction, &extents, &sizes, now_ms)).collect()
}

/// The time before which a reduction reaches records.
fn time_of(reduction: &RetentionReduction, now_ms: i64) -> Option<i64> {
    match *reduction {
        RetentionReduction::Age { limit_ms } => Some((now_ms + NEXT_CHECK_MS).saturating_sub_unsigned(limit_ms)),
        RetentionReduction::CompactionLag { before_ms } => Some(now_ms.saturating_sub_unsigned(before_ms)),
        _ => None,
    }
}

fn count(
    topic: &Topic,
    reduction: &RetentionReduction,
    extents: &Extents,
    sizes: &Result<Sizes>,
    now_ms: i64,
) -> Result<Expiring> {
    let stored = stored(topic, extents)?;
    let total: u64 = stored.iter().sum();
    if total == 0 {
        return Ok(Expiring::Records(0));
    }

    let older = || -> Result<u64> {
        let until = Until { unix_ms: time_of(reduction, now_ms), ..Until::default() };
        Ok(records(topic, extents, until)?.iter().sum())
    };
    match *reduction {
        RetentionReduction::Age { .. } => Ok(Expiring::Records(older()?)),
        RetentionReduction::Size { limit_bytes, is_tiered: false } => {
            Ok(beyond_size(topic, &stored, sizes.as_ref().map_err(Clone::clone)?, limit_bytes))
        }
        RetentionReduction::CompactionLag { .. } if older()? >= total => Ok(Expiring::Records(0)),
        // A drive's sizes lack the remote segments, and only a scan finds the repeated keys and the tombstones.
        RetentionReduction::Size { is_tiered: true, .. }
        | RetentionReduction::Compaction
        | RetentionReduction::CompactionLag { .. }
        | RetentionReduction::Tombstones
        | RetentionReduction::RemoteRecords
        | RetentionReduction::Unknown(_) => Ok(Expiring::Uncountable),
    }
}

/// The number of records before a point, for each partition in the topic's order.
fn records(topic: &Topic, extents: &Extents, until: Until) -> Result<Vec<u64>> {
    let trims = trim::trims(topic, extents, until)?;
    Ok(trims.iter().map(|trim| trim.after.abs_diff(trim.before)).collect())
}

fn stored(topic: &Topic, extents: &Extents) -> Result<Vec<u64>> {
    records(topic, extents, Until { end: true, ..Until::default() })
}

/// Assumes that a partition's records have one size.
fn beyond_size(topic: &Topic, stored: &[u64], sizes: &Sizes, limit_bytes: u64) -> Expiring {
    let mut expired = 0;
    for (partition, records) in topic.partitions.iter().zip(stored) {
        let Some(size_bytes) = sizes.on_leader(&topic.name, partition) else { return Expiring::Uncountable };
        if size_bytes > limit_bytes {
            let kept = u128::from(*records) * u128::from(limit_bytes) / u128::from(size_bytes);
            expired += records - kept as u64;
        }
    }
    Expiring::Records(expired)
}
