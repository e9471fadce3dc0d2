//! Counts the stored records that a cut reaches.
//!
//! The numbers are those of offsets, so they include transactions' markers and the gaps that compaction has left.

use thalweg_client::Brokers;
use thalweg_client::consumer::Until;
use thalweg_client::metadata::Topic;

use super::retention::Cut;
use crate::sizes::Sizes;
use crate::{Result, trim};

/// The default of `log.retention.check.interval.ms`. A record that expires by the next check counts as expired.
const NEXT_CHECK_MS: i64 = 300_000;

pub(super) enum Expiring {
    Records(u64),
    /// Some of the stored records may expire.
    Uncountable,
}

pub(super) async fn expiring(brokers: &mut impl Brokers, topic: &Topic, cut: &Cut, now_ms: i64) -> Result<Expiring> {
    let stored = records(brokers, topic, Until { end: true, ..Until::default() }).await?;
    let total = stored.iter().sum();
    if total == 0 {
        return Ok(Expiring::Records(0));
    }

    match *cut {
        Cut::Age { limit_ms } => {
            let expired = older_than(brokers, topic, limit_ms, now_ms + NEXT_CHECK_MS).await?;
            Ok(Expiring::Records(expired))
        }
        Cut::Size { limit_bytes, is_tiered: false } => beyond_size(brokers, topic, &stored, limit_bytes).await,
        Cut::CompactionLag { before_ms } if older_than(brokers, topic, before_ms, now_ms).await? >= total => {
            Ok(Expiring::Records(0))
        }
        // A drive's sizes lack the remote segments, and only a scan finds the repeated keys and the tombstones.
        Cut::Size { is_tiered: true, .. }
        | Cut::Compaction
        | Cut::CompactionLag { .. }
        | Cut::Tombstones
        | Cut::RemoteRecords
        | Cut::Unknown(_) => Ok(Expiring::Uncountable),
    }
}

/// The number of records before a point, for each partition in the topic's order.
async fn records(brokers: &mut impl Brokers, topic: &Topic, until: Until) -> Result<Vec<u64>> {
    let cuts = trim::plan(brokers, topic, until).await?;
    Ok(cuts.iter().map(|cut| cut.after.abs_diff(cut.before)).collect())
}

async fn older_than(brokers: &mut impl Brokers, topic: &Topic, age_ms: u64, at_ms: i64) -> Result<u64> {
    let until = Until { unix_ms: Some(at_ms.saturating_sub_unsigned(age_ms)), ..Until::default() };
    Ok(records(brokers, topic, until).await?.iter().sum())
}

/// Assumes that a partition's records have one size.
async fn beyond_size(brokers: &mut impl Brokers, topic: &Topic, stored: &[u64], limit_bytes: u64) -> Result<Expiring> {
    let partitions: Vec<_> = topic.partitions.iter().map(|partition| (topic.name.as_str(), partition)).collect();
    let sizes = Sizes::of_leaders(brokers, &partitions).await?;

    let mut expired = 0;
    for (partition, records) in topic.partitions.iter().zip(stored) {
        let Some(size_bytes) = sizes.on_leader(&topic.name, partition) else { return Ok(Expiring::Uncountable) };
        if size_bytes > limit_bytes {
            let kept = u128::from(*records) * u128::from(limit_bytes) / u128::from(size_bytes);
            expired += records - kept as u64;
        }
    }
    Ok(Expiring::Records(expired))
}
