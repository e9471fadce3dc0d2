//! Open-loop produce latency at fixed percentages of a system's maximum throughput.
//!
//! Thalweg runs at percentages of every other system's maximum. The others run at percentages of their own.

use anyhow::Result;

use super::throughput;
use crate::compare::results::{Case, Metrics};
use crate::compare::scenario::plain;
use crate::compare::session::Session;
use crate::result::Role;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    for (origin, rate) in offered_rates(session)? {
        let case = measure(session, &origin, rate)?;
        session.record("rates", case)?;
        session.delete_topics()?;
    }
    Ok(())
}

/// Measures one rate. `origin` explains it in the title, and ends with a separator unless it is empty.
pub fn measure(session: &mut Session<'_>, origin: &str, rate: u64) -> Result<Case> {
    session.create("rates", 6, &[])?;
    let scenario = session.scenario("rates", "rates", plain(1024, Some(rate)));
    let done = session.load(&scenario)?;
    #[expect(clippy::cast_precision_loss, reason = "a rate")]
    let mut metrics: Metrics = vec![("offered_s".to_owned(), rate as f64)];
    metrics.extend(done.throughput(Role::Produce, ""));
    metrics.extend(done.latency(Role::Produce, "latency", ""));
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    Ok((format!("1 KiB, 6 partitions, acks=all, {origin}{rate} records/s"), metrics))
}

fn offered_rates(session: &mut Session<'_>) -> Result<Vec<(String, u64)>> {
    if !session.bench.rates.is_empty() {
        return Ok(session.bench.rates.iter().map(|rate| (String::new(), *rate)).collect());
    }
    let mut cases = Vec::new();
    for (name, maximum) in maxima(session)? {
        for percent in &session.bench.sizes.rate_percents {
            let rate = share(maximum, *percent);
            cases.push((format!("{percent} % of {name}'s maximum, "), rate));
        }
    }
    Ok(cases)
}

/// The maxima from which this system's rates derive.
fn maxima(session: &mut Session<'_>) -> Result<Vec<(String, f64)>> {
    let known: Vec<_> =
        session.bench.offered(&session.deployment.system, &session.bench.maxima).into_iter().cloned().collect();
    if known.is_empty() {
        return Ok(vec![(session.deployment.system.name.clone(), throughput::maximum(session)?)]);
    }
    Ok(known)
}

/// A percentage of `maximum`, rounded to hundreds of records per second.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, clippy::cast_precision_loss, reason = "a rate")]
pub fn share(maximum: f64, percent: u64) -> u64 {
    ((maximum * percent as f64 / 10_000.0).round() as u64).max(1) * 100
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_rate_is_rounded_to_hundreds_and_never_zero() {
        assert_eq!(super::share(18_731.0, 70), 13_100);
        assert_eq!(super::share(10.0, 1), 100);
    }
}
