//! The CPU cost of TLS. One broker serves the same loads on a plain listener and on a TLS listener.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::first_read;
use crate::compare::launch::Setup;
use crate::compare::load::{self, Measured};
use crate::compare::process::output;
use crate::compare::results::Metrics;
use crate::compare::scenario::large;
use crate::compare::session::{Bench, Session, TRANSFER_LIMIT_S};
use crate::load::scenario::{Produce, Scenario};
use crate::result::Role;

const CLIENT_CONFIG: &str = "tls-client.properties";
const OPENSSL: &str = "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=thalweg-bench \
                       -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE";

/// All systems share one certificate, because they may run at the same time.
pub(in crate::compare) fn setup(bench: &Bench) -> Result<Setup> {
    let key_store = bench.work.join("tls.pem");
    if !bench.work.join(CLIENT_CONFIG).exists() {
        create_certificate(bench, &key_store)?;
    }
    Ok(Setup { key_store: Some(key_store), ..Setup::single("one broker, for TLS") })
}

/// Creates a self-signed certificate, and client properties that trust it.
fn create_certificate(bench: &Bench, key_store: &Path) -> Result<()> {
    let [key, certificate] = ["tls.key", "tls.crt"].map(|name| bench.work.join(name));
    let mut openssl = Command::new("openssl");
    openssl.args(OPENSSL.split_whitespace()).arg("-keyout").arg(&key).arg("-out").arg(&certificate);
    output(&mut openssl, "openssl", &bench.work, Duration::from_secs(60), &bench.interrupt)?;
    std::fs::write(key_store, [std::fs::read(&key)?, std::fs::read(&certificate)?].concat())?;
    let properties = format!("security.protocol=SSL\nssl.ca.location={}\n", certificate.display());
    std::fs::write(bench.work.join(CLIENT_CONFIG), properties)?;
    Ok(())
}

/// Makes the session's loads use TLS, and returns the address for them.
pub(in crate::compare) fn connect(session: &mut Session<'_>) -> Result<String> {
    session.client_config = Some(session.bench.work.join(CLIENT_CONFIG));
    session.deployment.broker.tls_bootstrap().context("the broker has no TLS listener")
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    // The warm-up used plain text only, so the first transfer over TLS is not measured.
    transfer(session, "tls-warm", true)?;
    let (plain_write, plain_read) = transfer(session, "plain", false)?;
    let (tls_write, tls_read) = transfer(session, "tls", true)?;
    let load = format!("{} MB of 1 KiB in batches of 256 KiB, 6 partitions", session.bench.sizes.first_read_mb);
    session.row("tls", &format!("produce {load}"), compare(&plain_write, &tls_write, Role::Produce)?)?;
    session.row("tls", &format!("consume {load}"), compare(&plain_read, &tls_read, Role::CatchUp)?)
}

/// Writes a new topic and reads it once.
fn transfer(session: &mut Session<'_>, topic: &str, is_tls: bool) -> Result<(Measured, Measured)> {
    let records = session.bench.sizes.first_read_mb * 1_000_000 / 1024;
    session.client_config = None;
    let bootstrap = if is_tls { connect(session)? } else { session.deployment.broker.bootstrap.clone() };
    session.create(topic, 6, &[])?;
    let write = Scenario {
        bootstrap: bootstrap.clone(),
        warmup_s: 0,
        duration_s: TRANSFER_LIMIT_S,
        ..session.scenario(load::FILL, topic, Produce { records: Some(records), ..large(None) })
    };
    let written = session.load(&write)?;
    written.expect_records(Role::Produce, records)?;
    session.settle()?;
    let read = Scenario { bootstrap, ..first_read::scenario(session, topic) };
    let read = first_read::read(session, &read, records)?;
    session.delete_topics()?;
    Ok((written, read))
}

fn compare(plain: &Measured, tls: &Measured, role: Role) -> Result<Metrics> {
    let cpu_s_per_gb = |done: &Measured| done.cpu_s().map(|cpu_s| cpu_s * 1e9 / done.bytes(role));
    let (plain_cost, tls_cost) = (cpu_s_per_gb(plain)?, cpu_s_per_gb(tls)?);
    let mut metrics = vec![
        ("plain_cpu_s_per_gb".to_owned(), plain_cost),
        ("tls_cpu_s_per_gb".to_owned(), tls_cost),
        ("cpu_x_plain".to_owned(), tls_cost / plain_cost.max(0.001)),
    ];
    metrics.extend(plain.throughput(role, "plain_"));
    metrics.extend(tls.throughput(role, "tls_"));
    Ok(metrics)
}
