//! Maximum throughput with the broker on one CPU and the load on the others.

use anyhow::{Result, bail};

use super::throughput;
use crate::compare::launch::Setup;
use crate::compare::results::Case;
use crate::compare::session::{Bench, Session};

/// The broker is pinned from its start, so that Thalweg and the JVM size their threads for one CPU.
pub fn setup(bench: &Bench) -> Result<Setup> {
    let Some((broker, load @ [_, ..])) = bench.cores.0.split_last() else { bail!("a dedicated CPU needs two CPUs") };
    Ok(Setup {
        broker_cores: Some(vec![*broker]),
        load_cores: Some(load.to_vec()),
        ..Setup::single("one broker on its own CPU")
    })
}

/// Measures a closed loop of 1 KiB, on the brokers of [`setup`].
pub fn measure(session: &mut Session<'_>) -> Result<Case> {
    let (title, metrics) = throughput::measure(session, 1024)?;
    Ok((format!("{title}, broker on its own CPU"), metrics))
}
