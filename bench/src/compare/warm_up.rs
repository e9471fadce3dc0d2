//! Warms a broker until its cost per record stops falling. A JVM needs this, because it compiles code as it runs.

use std::time::Instant;

use anyhow::Result;

use super::load::{self, Measured};
use super::scenario::{keyed, one_consumer, plain};
use super::session::Session;
use crate::result::Role;

/// A load is still improving if its best recent round costs this fraction less than its best earlier round.
const IMPROVEMENT_MIN: f64 = 0.05;
/// The number of rounds that count as recent.
const RECENT_ROUNDS: usize = 3;
const LOAD_S: u64 = 2;

/// The cost per record of each load of a round.
type Round = [f64; 3];

impl Session<'_> {
    /// Warms the brokers, once per deployment.
    pub(super) fn warm_up(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.deployment.is_warm, true) {
            return Ok(());
        }
        if let Some(records) = self.bench.sizes.warm_records {
            self.create_warm_up_topics()?;
            self.fill("warm", records, &plain(1024, None))?;
            self.fill("warm-small", records.div_ceil(3), &keyed(100, None))?;
            return self.delete_topics();
        }
        if self.deployment.system.is_thalweg() {
            // Native code only has to touch its memory.
            return self.warm_up_round(1).map(drop);
        }
        self.warm_until_settled()
    }

    #[expect(clippy::cast_precision_loss, reason = "a number of rounds")]
    fn warm_until_settled(&mut self) -> Result<()> {
        let began = Instant::now();
        let mut rounds = Vec::new();
        loop {
            let round = self.warm_up_round(LOAD_S)?;
            eprintln!(
                "warm-up: {}: µs per record {:.2?}",
                self.deployment.system.name,
                round.map(|seconds| seconds * 1e6)
            );
            rounds.push(round);
            if has_settled(&rounds) || began.elapsed().as_secs() >= self.bench.sizes.warm_max_s {
                break;
            }
        }
        let metrics = vec![
            ("seconds".to_owned(), began.elapsed().as_secs_f64()),
            ("rounds".to_owned(), rounds.len() as f64),
            ("settled".to_owned(), f64::from(has_settled(&rounds))),
        ];
        let case = self.deployment.setup.description;
        self.row("warm-up", case, metrics)
    }

    /// The topics lack the system's setting: with `flush.messages=1`, the same code would run far less often.
    fn create_warm_up_topics(&mut self) -> Result<()> {
        let config = Vec::from_iter(self.is_durable().then(|| format!("flush.messages={}", i64::MAX)));
        self.create_with("warm", 6, config.clone())?;
        self.create_with("warm-small", 100, config).map(drop)
    }

    /// Exercises full batches, requests for many partitions, and single records with a consumer.
    fn warm_up_round(&mut self, seconds: u64) -> Result<Round> {
        self.create_warm_up_topics()?;
        let large = self.write_for("warm", &plain(1024, None), seconds)?;
        let small = self.write_for("warm-small", &keyed(100, None), seconds)?;
        let mut scenario = self.scenario(load::FILL, "warm", plain(1024, Some(self.bench.sizes.tail_rate)));
        (scenario.warmup_s, scenario.duration_s, scenario.tail) = (0, seconds, Some(one_consumer()));
        let single = load::run(self, &scenario)?;
        self.delete_topics()?;
        Ok([large, small, single].each_ref().map(cost_per_record))
    }
}

/// The broker's CPU seconds per record. If its process is unknown, elapsed seconds stand in for them.
fn cost_per_record(done: &Measured) -> f64 {
    done.usage.broker.map_or(done.seconds, |broker| broker.cpu_s) / done.records(Role::Produce).max(1.0)
}

fn has_settled(rounds: &[Round]) -> bool {
    let (earlier, recent) = rounds.split_at(rounds.len().saturating_sub(RECENT_ROUNDS));
    let best = |rounds: &[Round], load: usize| {
        rounds.iter().filter_map(|round| round.get(load).copied()).fold(f64::INFINITY, f64::min)
    };
    !earlier.is_empty() && (0..3).all(|load| best(recent, load) >= (1.0 - IMPROVEMENT_MIN) * best(earlier, load))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_has_settled_after_three_rounds_without_improvement() {
        let settled = |costs: &[f64]| has_settled(&costs.iter().map(|cost| [1.0, *cost, 1.0]).collect::<Vec<_>>());
        assert!(!settled(&[5.0, 5.0, 5.0]), "there is no earlier round to compare with");
        assert!(!settled(&[9.0, 5.0, 5.0, 5.0]));
        assert!(settled(&[9.0, 5.0, 4.9, 7.0, 4.8]), "a disturbed round does not restart the count");
        assert!(!settled(&[5.0, 4.85, 4.7, 4.55]), "small gains add up");
    }
}
