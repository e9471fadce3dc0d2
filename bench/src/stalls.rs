//! Measures scheduling stalls with one thread per core that sleeps 0.5 ms at a time. At real-time priority, any stall
//! comes from the host and affects every latency measured at that time.

use std::io::Write as _;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::host::{allowed_cores, now_s, pin_thread_to};

const NAP: Duration = Duration::from_micros(500);
/// Shorter delays come from the kernel's timer or another real-time thread.
const LEAST: Duration = Duration::from_millis(1);

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

/// Prints one line per stall: its end in Unix seconds, and its length in milliseconds.
pub(crate) fn run(args: &Args) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(args.seconds);
    let (found, stalls) = channel();
    for core in allowed_cores()? {
        let found = found.clone();
        std::thread::spawn(move || watch(core, deadline, &found));
    }
    drop(found);
    let mut out = std::io::stdout().lock();
    for (at_s, ms) in stalls {
        writeln!(out, "{at_s:.6}\t{ms:.3}")?;
        out.flush()?;
    }
    Ok(())
}

fn watch(core: usize, deadline: Instant, found: &Sender<(f64, f64)>) {
    if pin_thread_to(&[core]).is_err() {
        return;
    }
    while Instant::now() < deadline {
        let began = Instant::now();
        std::thread::sleep(NAP);
        let late = began.elapsed().saturating_sub(NAP);
        if late >= LEAST && found.send((now_s(), late.as_secs_f64() * 1000.0)).is_err() {
            return;
        }
    }
}
