//! Waits until a broker is ready. Thalweg reports this over HTTP; for Kafka, the first Metadata response counts.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail};

use crate::client::{Access, metadata};

const POLL: Duration = Duration::from_millis(2);
const ANSWER: Duration = Duration::from_secs(2);

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// host:port of an admin listener: GET /ready must return 200
    #[arg(long, required_unless_present = "bootstrap", conflicts_with = "bootstrap")]
    http: Option<String>,
    /// host:port of a broker: Metadata must list at least one broker
    #[arg(long)]
    bootstrap: Option<String>,
    /// Start time in seconds since 1970 (bash's $EPOCHREALTIME); by default, now
    #[arg(long)]
    since: Option<f64>,
    /// Fail as soon as this process exits
    #[arg(long)]
    pid: Option<u32>,
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

/// The check that shows a broker is ready.
#[derive(Clone, Debug)]
pub(crate) enum ReadyCheck {
    /// `GET /ready` on this address returns 200.
    Http(String),
    /// Metadata from this address lists a broker.
    Metadata(String),
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let began = args.since.map_or_else(now, Ok)?;
    let ready_check = match (&args.http, &args.bootstrap) {
        (Some(address), _) => ReadyCheck::Http(address.clone()),
        (None, Some(address)) => ReadyCheck::Metadata(address.clone()),
        (None, None) => bail!("no address to check: give --http or --bootstrap"),
    };
    await_ready(&ready_check, Duration::from_secs(args.seconds), || match args.pid.filter(|pid| ended(*pid)) {
        Some(pid) => bail!("process {pid} ended before it was ready"),
        None => Ok(()),
    })?;
    println!("ready_ms={:.1}", (now()? - began) * 1000.0);
    Ok(())
}

/// Calls `keep_waiting` between attempts. Its error ends the wait.
pub(crate) fn await_ready(
    ready_check: &ReadyCheck,
    limit: Duration,
    mut keep_waiting: impl FnMut() -> Result<()>,
) -> Result<()> {
    let deadline = Instant::now() + limit;
    while !ready_check.passes() {
        keep_waiting()?;
        if Instant::now() > deadline {
            bail!("not ready after {} s", limit.as_secs());
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

fn now() -> Result<f64> {
    Ok(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).context("the clock is before 1970")?.as_secs_f64())
}

impl ReadyCheck {
    fn passes(&self) -> bool {
        match self {
            Self::Http(address) => answers_ready(address).unwrap_or(false),
            Self::Metadata(address) => Access::default()
                .open(address, ANSWER)
                .and_then(|mut connection| metadata(&mut connection, None))
                .is_ok_and(|answer| !answer.brokers.is_empty()),
        }
    }
}

fn answers_ready(address: &str) -> Result<bool> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(ANSWER))?;
    stream.write_all(format!("GET /ready HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    Ok(status == *b"HTTP/1.1 200")
}

/// An exited child stays in /proc as a zombie until its parent reaps it.
fn ended(pid: u32) -> bool {
    let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/stat")) else { return true };
    stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with('Z'))
}
