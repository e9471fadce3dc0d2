//! A sampling CPU profiler for the running process.
//!
//! A timer on each thread's CPU clock raises SIGPROF. The handler only copies registers and the top of the stack. The
//! profiling thread unwinds that copy in safe code, so a wrong unwind table costs a stack trace and never the process.
//!
//! The usual alternatives do not fit. The systemd unit forbids `perf_event_open`, the system's unwinder is not
//! async-signal-safe, and frame pointers cost time while no profile runs.

mod objects;
mod sampler;
mod unwind;

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};
use std::{io, thread};

use self::objects::Objects;
use self::sampler::Sampler;
use self::unwind::Unwinder;

const DRAIN_INTERVAL: Duration = Duration::from_millis(10);
const DRAINS_PER_THREAD_SCAN: usize = 25;
const DISTINCT_STACKS_MAX: usize = 50_000;
const FOLDED_SIZE_MAX_BYTES: usize = 16 << 20;

/// Sample counts by thread name and addresses, innermost first.
type Stacks = HashMap<(String, Vec<u64>), u64>;

/// Blocks for `duration`, and returns folded stacks: lines of `thread;outer;inner count`.
pub(super) fn record(duration: Duration, is_cancelled: &dyn Fn() -> bool) -> io::Result<String> {
    let mut sampler = Sampler::new()?;
    let objects = Objects::load()?;
    let mut unwinder = Unwinder::new(&objects);
    let (mut stacks, mut lost) = (Stacks::new(), 0);
    let end = Instant::now() + duration;
    for round in (0..).take_while(|_| Instant::now() < end && !is_cancelled()) {
        if round % DRAINS_PER_THREAD_SCAN == 0 {
            sampler.watch_threads()?;
        }
        thread::sleep(DRAIN_INTERVAL);
        sampler.drain(|thread, registers, stack| {
            let key = (thread.to_owned(), unwinder.addresses(registers, stack));
            if stacks.len() < DISTINCT_STACKS_MAX || stacks.contains_key(&key) {
                *stacks.entry(key).or_default() += 1;
            } else {
                lost += 1;
            }
        });
    }
    lost += sampler.finish();
    Ok(fold(&stacks, lost, &objects))
}

/// The rarest stacks count as lost if the text would exceed its limit.
fn fold(stacks: &Stacks, mut lost: u64, objects: &Objects) -> String {
    let mut by_count: Vec<_> = stacks.iter().collect();
    by_count.sort_unstable_by_key(|(_, count)| std::cmp::Reverse(**count));
    let (mut names, mut lines, mut size_bytes) = (HashMap::new(), BTreeMap::new(), 0);
    for ((thread, addresses), count) in by_count {
        let mut line = thread.clone();
        for address in addresses.iter().rev() {
            line.push(';');
            line.push_str(names.entry(*address).or_insert_with(|| objects.name(*address).replace(';', ",")));
        }
        if let Some(total) = lines.get_mut(&line) {
            *total += count;
        } else if size_bytes + line.len() <= FOLDED_SIZE_MAX_BYTES {
            size_bytes += line.len();
            lines.insert(line, *count);
        } else {
            lost += count;
        }
    }
    lines.extend((lost > 0).then(|| ("[lost]".to_owned(), lost)));
    lines.iter().map(|(line, count)| format!("{line} {count}\n")).collect()
}
