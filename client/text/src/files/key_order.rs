//! The order of a key's records when several partitions become one.
//!
//! A key lies in two partitions after partitions were added, for example. If its older record is written last,
//! compaction keeps that one.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use serde::{Deserialize, Serialize};

use super::intake::{Intake, Placement};
use super::{Flaw, Record};

/// They take about 50 MiB. Later keys are not compared.
const KEYS_MAX: usize = 1_000_000;

/// Where and when a record was first written.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Arrival {
    key_hash: u64,
    partition: i32,
    timestamp_ms: i64,
}

/// The last record of each key.
#[derive(Default)]
pub struct KeyOrder(HashMap<u64, Arrival>);

impl Arrival {
    /// Of a record that is not admitted yet. `None` if its order is safe, or if the user has chosen the placement.
    pub fn of(record: &Record, intake: &Intake) -> Option<Self> {
        let merges = record.topic_partitions? > 1 && !intake.keeps_partitions_of(record.topic_partitions);
        if !merges || !intake.rules.needs_keys || intake.placement != Placement::Auto {
            return None;
        }

        let key_hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(record.key.as_ref()?);
        Some(Self { key_hash, partition: record.partition?, timestamp_ms: record.timestamp? })
    }
}

impl KeyOrder {
    /// Fails if the record would replace a newer one from another partition.
    pub fn check(&mut self, arrival: Option<Arrival>) -> Result<(), Flaw> {
        let Some(next) = arrival else { return Ok(()) };
        let last = self.0.get(&next.key_hash).copied();
        let is_newer = |last: &Arrival| last.partition != next.partition && last.timestamp_ms > next.timestamp_ms;
        if let Some(Arrival { partition, .. }) = last.filter(is_newer) {
            let problem = format!("its key has a newer record in partition {partition}, which this one would replace");
            return Err(Flaw::new(problem).hint("copy older records first, or accept this with `--partitions by-key`"));
        }

        if last.is_some() || self.0.len() < KEYS_MAX {
            self.0.insert(next.key_hash, next);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::intake::Rules;

    #[test]
    fn only_an_older_record_from_another_partition_is_refused() {
        use Placement::{Auto, ByKey};
        for (policy, placement, partitions, key, partition, timestamp_ms, is_refused) in [
            ("compact", Auto, 6, "k", 1, 4, true),
            ("compact", Auto, 6, "k", 1, 5, false),
            ("compact", Auto, 6, "k", 0, 4, false),
            ("compact", Auto, 6, "other", 1, 4, false),
            ("compact", Auto, 3, "k", 1, 4, false),
            ("compact", ByKey, 6, "k", 1, 4, false),
            ("delete", Auto, 6, "k", 1, 4, false),
        ] {
            let rules = Rules::of(&[("cleanup.policy".to_owned(), policy.to_owned())].into());
            let intake = Intake { partitions, rules, placement, ..Intake::default() };
            let mut order = KeyOrder::default();
            let refusals = [("k", 0, 5), (key, partition, timestamp_ms)].map(|(key, partition, timestamp_ms)| {
                let (key, partition, timestamp) = (Some(key.into()), Some(partition), Some(timestamp_ms));
                let record = Record { key, partition, timestamp, topic_partitions: Some(3), ..Record::default() };
                order.check(Arrival::of(&record, &intake)).is_err()
            });
            assert_eq!(refusals, [false, is_refused], "{intake:?}: {key} in {partition} at {timestamp_ms}");
        }
    }
}
