//! Samples CPU time, memory and other activity on the host during a load.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};

use super::interrupt::Interrupt;
use super::stalls::{Stalled, Stalls, Watch};
use crate::host::{allowed_cores, now_s, pin_thread_to, seconds, used_ticks};

const INTERVAL: Duration = Duration::from_millis(100);

/// A process's CPU seconds: user and system time of all threads.
pub fn cpu_s(pid: u32) -> Option<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    used_ticks(&stat).map(seconds)
}

/// A process's resident memory.
pub fn rss_mib(pid: u32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: f64 = line.trim().trim_end_matches(" kB").parse().ok()?;
    Some(kib / 1024.0)
}

/// The CPUs of the comparison.
#[derive(Clone, Debug)]
pub struct Cores(pub Vec<usize>);

impl Cores {
    /// The busy seconds of these cores: all but idle time and I/O wait.
    fn busy_s(&self) -> Option<f64> {
        // user, nice, system, irq, softirq, steal
        self.sum_s(&[0, 1, 2, 5, 6, 7])
    }

    /// Idle time, I/O wait and stolen time. The kernel measures these, whereas it only samples the busy states.
    fn unused_s(&self) -> Option<f64> {
        self.sum_s(&[3, 4, 7])
    }

    fn sum_s(&self, columns: &[usize]) -> Option<f64> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let of = |core: &usize| {
            let line = stat.lines().find(|line| line.split(' ').next() == Some(&format!("cpu{core}")))?;
            let ticks: Vec<u64> = line.split(' ').skip(1).map(|field| field.parse().unwrap_or(0)).collect();
            Some(columns.iter().filter_map(|at| ticks.get(*at)).sum::<u64>())
        };
        self.0.iter().map(of).sum::<Option<u64>>().map(seconds)
    }

    #[expect(clippy::cast_precision_loss, reason = "a number of cores")]
    fn count(&self) -> f64 {
        self.0.len() as f64
    }

    /// Waits up to `seconds` for one second in which these cores are at most 20 % busy.
    pub(super) fn await_quiet(&self, seconds: u64, interrupt: &Interrupt) -> Result<()> {
        for _ in 0..seconds {
            let before = self.busy_s().unwrap_or(0.0);
            interrupt.sleep(Duration::from_secs(1))?;
            if self.busy_s().unwrap_or(0.0) - before <= 0.2 * self.count() {
                break;
            }
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Sample {
    at_s: f64,
    broker_s: f64,
    /// The CPU seconds of the load, of this process and of the stall sampler.
    load_s: f64,
    busy_s: f64,
    unused_s: f64,
    /// The CPU seconds of the other systems' idle brokers.
    bystanders_s: f64,
    rss_mib: f64,
}

/// The resource usage in a period.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    /// `None` if the broker's process is unknown.
    pub(super) broker: Option<BrokerUsage>,
    /// `None` without real-time priority.
    pub(super) stalled: Option<Stalled>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct BrokerUsage {
    pub(super) cpu_s: f64,
    /// The whole machine's CPU time less the load's, so that the kernel's workers count.
    pub(super) machine_cpu_s: f64,
    pub(super) generator_pct: f64,
    /// The highest sample.
    pub(super) rss_mib: f64,
    /// The CPU share of everything but broker and load.
    pub(super) others_pct: f64,
}

/// Samples in a thread until [`Self::finish`].
pub(super) struct Meter {
    thread: JoinHandle<Vec<Sample>>,
    ends: Arc<AtomicBool>,
    cores: Cores,
    broker_known: bool,
    stalls: Option<Watch>,
}

impl Meter {
    pub(super) fn start(
        brokers: Vec<u32>,
        load: u32,
        bystanders: &[u32],
        cores: &Cores,
        stalls: Option<Watch>,
    ) -> Self {
        let ends = Arc::new(AtomicBool::new(false));
        let (flag, of) = (Arc::clone(&ends), cores.clone());
        let broker_known = !brokers.is_empty();
        let observers: Vec<u32> = stalls.iter().map(Watch::pid).chain([std::process::id()]).collect();
        let idle: Vec<u32> = bystanders.iter().copied().filter(|pid| !brokers.contains(pid)).collect();
        let thread = std::thread::spawn(move || {
            let mut samples = Vec::new();
            let mut last = Sample::default();
            loop {
                last = take(&brokers, load, &observers, &of, last);
                last.bystanders_s = sum(&idle, cpu_s).unwrap_or(last.bystanders_s);
                samples.push(last);
                if flag.load(Ordering::Relaxed) {
                    return samples;
                }
                std::thread::sleep(INTERVAL);
            }
        });
        Self { thread, ends, cores: cores.clone(), broker_known, stalls }
    }

    pub(super) fn finish(self) -> Result<Samples> {
        self.ends.store(true, Ordering::Relaxed);
        let samples = self.thread.join().map_err(|_| anyhow!("the sampling thread panicked"))?;
        let stalls = self.stalls.map(Watch::finish);
        Ok(Samples { samples, cores: self.cores.count(), broker_known: self.broker_known, stalls })
    }
}

/// The counters of an exited process keep their last values.
fn take(brokers: &[u32], load: u32, observers: &[u32], cores: &Cores, last: Sample) -> Sample {
    let own = sum(observers, cpu_s).unwrap_or(0.0);
    Sample {
        at_s: now_s(),
        broker_s: sum(brokers, cpu_s).unwrap_or(last.broker_s),
        load_s: cpu_s(load).map_or(last.load_s, |load| load + own),
        busy_s: cores.busy_s().unwrap_or(last.busy_s),
        unused_s: cores.unused_s().unwrap_or(last.unused_s),
        bystanders_s: last.bystanders_s,
        rss_mib: sum(brokers, rss_mib).unwrap_or(0.0),
    }
}

/// The sum over all brokers; `None` if one has exited.
pub fn sum(brokers: &[u32], of: impl Fn(u32) -> Option<f64>) -> Option<f64> {
    brokers.iter().map(|pid| of(*pid)).sum()
}

pub(super) struct Samples {
    samples: Vec<Sample>,
    cores: f64,
    broker_known: bool,
    stalls: Option<Stalls>,
}

impl Samples {
    pub(super) fn whole(&self) -> Usage {
        self.between(f64::NEG_INFINITY, f64::INFINITY)
    }

    /// The usage between two Unix times, interpolated between samples.
    pub(super) fn between(&self, from_s: f64, to_s: f64) -> Usage {
        let (Some(from), Some(to)) = (self.at(from_s), self.at(to_s)) else { return Usage::default() };
        let (cpu_s, time_s) = (to.broker_s - from.broker_s, to.at_s - from.at_s);
        let load_s = to.load_s - from.load_s;
        let used_s = time_s * self.cores - (to.unused_s - from.unused_s);
        let others_s = (to.busy_s - from.busy_s) - cpu_s - load_s;
        let inside = self.samples.iter().filter(|sample| (from.at_s..=to.at_s).contains(&sample.at_s));
        let broker = BrokerUsage {
            cpu_s,
            // A hypervisor's time can count both as stolen and as idle.
            machine_cpu_s: (used_s - load_s - (to.bystanders_s - from.bystanders_s)).max(cpu_s),
            generator_pct: 100.0 * load_s / time_s.max(0.001) / self.cores,
            rss_mib: inside.map(|sample| sample.rss_mib).fold(from.rss_mib, f64::max),
            others_pct: 100.0 * others_s / time_s.max(0.001) / self.cores,
        };
        let stalled = self.stalls.as_ref().map(|stalls| stalls.between(from.at_s, to.at_s, self.cores));
        Usage { broker: self.broker_known.then_some(broker), stalled }
    }

    fn at(&self, time_s: f64) -> Option<Sample> {
        let after = self.samples.iter().position(|sample| sample.at_s >= time_s);
        let after = after.unwrap_or(self.samples.len().saturating_sub(1));
        let (right, left) = (*self.samples.get(after)?, *self.samples.get(after.saturating_sub(1))?);
        let span = right.at_s - left.at_s;
        let share = if span > 0.0 { ((time_s - left.at_s) / span).clamp(0.0, 1.0) } else { 1.0 };
        let mix = |a: f64, b: f64| a + (b - a) * share;
        Some(Sample {
            at_s: mix(left.at_s, right.at_s),
            broker_s: mix(left.broker_s, right.broker_s),
            load_s: mix(left.load_s, right.load_s),
            busy_s: mix(left.busy_s, right.busy_s),
            unused_s: mix(left.unused_s, right.unused_s),
            bystanders_s: mix(left.bystanders_s, right.bystanders_s),
            rss_mib: right.rss_mib,
        })
    }
}

/// Pins this process, and the processes that it starts from now on, to these cores.
pub(super) fn pin_to(cores: &Cores) -> Result<()> {
    let allowed = allowed_cores()?;
    if let Some(core) = cores.0.iter().find(|core| !allowed.contains(core)) {
        anyhow::bail!("core {core} is not available to this process; choose from {allowed:?}");
    }
    pin_thread_to(&cores.0)
}

/// Parses a list such as `0-3,6`.
pub(super) fn parse_cores(text: &str) -> Result<Vec<usize>> {
    let mut cores = Vec::new();
    for part in text.trim().split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let parse = |number: &str| {
            number
                .trim()
                .parse::<usize>()
                .ok()
                .filter(|core| *core < 1024)
                .with_context(|| format!("`{part}` names no core; expected a list such as 0-3,6"))
        };
        cores.extend(parse(first)?..=parse(last)?);
    }
    cores.sort();
    cores.dedup();
    if cores.is_empty() {
        anyhow::bail!("`{text}` names no core");
    }
    Ok(cores)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn cores_are_single_or_ranges() {
        assert_eq!(parse_cores("0-2,5,1").unwrap(), [0, 1, 2, 5]);
        for wrong in ["", "a", "1-", "3-1", "0,,1", "5000"] {
            parse_cores(wrong).unwrap_err();
        }
    }

    #[test]
    fn usage_is_interpolated_between_samples() {
        let sample = |at_s, broker_s, load_s, busy_s| Sample {
            at_s,
            broker_s,
            load_s,
            busy_s,
            unused_s: 2.0 * at_s - busy_s,
            bystanders_s: 0.0,
            rss_mib: at_s,
        };
        let samples = vec![sample(10.0, 1.0, 0.0, 5.0), sample(12.0, 2.0, 1.0, 8.0), sample(14.0, 2.0, 1.0, 8.0)];
        let samples = Samples { samples, cores: 2.0, broker_known: true, stalls: None };
        let used = samples.between(11.0, 12.0).broker.unwrap();
        // Of 1.5 busy seconds, broker and load used 0.5 each. Others used 0.5 s of two cores in 1 s.
        assert!((used.cpu_s - 0.5).abs() < 1e-9 && (used.others_pct - 25.0).abs() < 1e-9, "{used:?}");
        let all = samples.whole().broker.unwrap();
        assert!((all.cpu_s - 1.0).abs() < 1e-9 && (all.rss_mib - 14.0).abs() < 1e-9, "{all:?}");
    }

    #[test]
    fn a_busy_process_uses_cpu_time() {
        let (own, cores) = (std::process::id(), Cores(vec![0]));
        assert!(rss_mib(own).unwrap() > 0.5);
        let before = cpu_s(own).unwrap();
        let deadline = std::time::Instant::now() + Duration::from_secs(20);
        while cpu_s(own).unwrap() - before < 0.05 {
            assert!(std::time::Instant::now() < deadline);
            std::hint::black_box((0..100_000).sum::<u64>());
        }
        assert!(cores.busy_s().unwrap() > 0.0);
        assert_eq!((cpu_s(u32::MAX), rss_mib(u32::MAX)), (None, None));
    }
}
