//! The first read of data that was just written. Kafka has it in the page cache.

use anyhow::Result;

use crate::compare::load::{self, Measured};
use crate::compare::results::Case;
use crate::compare::scenario::{one_consumer, plain};
use crate::compare::session::{Session, TRANSFER_LIMIT_S};
use crate::load::scenario::{Consume, Produce, Scenario};
use crate::result::Role;

const PARTITIONS: u64 = 100;

/// Fills a topic, and measures one consumer that reads it.
pub fn measure(session: &mut Session<'_>) -> Result<Case> {
    let mb = session.bench.sizes.first_read_mb;
    let records = mb * 1_000_000 / 1024;
    session.create("first-read", PARTITIONS, &[])?;
    session.settle()?;
    session.fill("first-read", records, &plain(1024, None))?;
    // The read follows at once, without a sync or a quiet second.
    let scenario = scenario(session, "first-read");
    let done = read(session, &scenario, records)?;
    let mut metrics = done.throughput(Role::CatchUp, "read_");
    metrics.extend(done.refused());
    metrics.extend(done.cost_of(Role::CatchUp));
    Ok((format!("{mb} MB of 1 KiB just written to {PARTITIONS} partitions, one consumer"), metrics))
}

/// One consumer that reads the topic once from its start.
pub fn scenario(session: &Session<'_>, topic: &str) -> Scenario {
    Scenario {
        warmup_s: 0,
        duration_s: TRANSFER_LIMIT_S,
        produce: None,
        catch_up: Some(Consume { repeat: Some(false), ..one_consumer() }),
        ..session.scenario(topic, topic, Produce::default())
    }
}

/// Runs a [`scenario`], which must find exactly `records` records.
pub fn read(session: &mut Session<'_>, scenario: &Scenario, records: u64) -> Result<Measured> {
    let done = load::run(session, scenario)?;
    done.expect_records(Role::CatchUp, records)?;
    Ok(done)
}
