//! The settings of mimalloc, the allocator of `thalwegd`, and the watch on the size of the process.

use std::alloc::{GlobalAlloc, Layout};
use std::time::Duration;

use libmimalloc_sys::{mi_collect, mi_malloc, mi_option_purge_delay, mi_option_set_default};
use mimalloc::MiMalloc;
use thalweg_model::config::Config;
use thalweg_reactor::count_allocation;
use thalweg_replica::settings;
use thalweg_service::Broker;
use thalweg_storage::log::CacheShare;

/// mimalloc, with a count for each thread.
pub struct Allocator;

#[expect(unsafe_code, reason = "an allocator's interface is unsafe")]
// SAFETY: all memory is mimalloc's, whose every block has a word's alignment.
unsafe impl GlobalAlloc for Allocator {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_allocation();
        // SAFETY: the caller's guarantees are passed on. The call with an alignment takes twice the instructions.
        unsafe {
            if layout.align() <= align_of::<usize>() { mi_malloc(layout.size()).cast() } else { MiMalloc.alloc(layout) }
        }
    }

    #[inline(always)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count_allocation();
        // SAFETY: the caller's guarantees are passed on.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline(always)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count_allocation();
        // SAFETY: the caller's guarantees are passed on.
        unsafe { MiMalloc.realloc(block, layout, size) }
    }

    #[inline(always)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's guarantees are passed on.
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

/// Freed memory stays for 10 minutes, unless `MIMALLOC_PURGE_DELAY` says otherwise. At mimalloc's own 1 s the kernel
/// clears the pages of large batches over and over, for a quarter of the broker's CPU. Called before there is a second
/// thread.
#[expect(unsafe_code, reason = "mimalloc's options have no safe interface")]
pub(crate) fn keep_freed_memory() {
    // SAFETY: it takes two numbers, and no other thread reads the options yet.
    unsafe { mi_option_set_default(mi_option_purge_delay, 600_000) };
}

/// Budgets below this size for each core leave no room for transparent huge pages.
const HUGE_PAGES_CORE_BYTES_MIN: usize = 256 << 20;

/// Huge pages make the unused parts of the allocator's own pages resident, which costs about 20 MiB for each core.
/// A process with small budgets turns them off, before its cores start. So does one on a kernel with 16 or 64 KiB
/// pages, whose huge pages have 32 or 512 MiB.
pub(crate) fn choose_page_size(budgets_bytes: usize, cores: usize) {
    let are_too_large = budgets_bytes < cores * HUGE_PAGES_CORE_BYTES_MIN || rustix::param::page_size() > 4096;
    if are_too_large && let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::warn!(%error, "cannot turn transparent huge pages off; allow 20 MiB more for each core");
    }
}

/// The process is assumed to grow no faster than this, which sets the time between two looks at its size.
const GROWTH_BYTES_PER_MS: usize = 2 << 20;
const LOOK_INTERVAL_MIN: Duration = Duration::from_millis(10);
const LOOK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// By this time after the node is ready, its idle replicas have shrunk.
const AFTER_START: Duration = Duration::from_secs(3);

/// Starts a thread that acts while the process and its decoders are larger than the budgets. It returns freed memory to
/// the kernel at once, because freed pages that do not fit the sizes in demand would double the process. If that is not
/// enough, it shrinks the caches. It also returns the memory that only the start has needed.
pub(crate) fn keep_within(config: &Config, cache_share: CacheShare, broker: Broker) -> std::io::Result<()> {
    let budgets_bytes = config.budgets_bytes();
    let mut caches = Caches { budget_bytes: settings::caches_bytes(config), withheld_bytes: 0 };
    let watch = move || {
        // The read fails while the process has no descriptor left.
        let size_bytes = || anonymous_bytes().unwrap_or_default() + broker.host().decoders().resident_bytes();
        let mut start_ends_in = Some(AFTER_START);
        loop {
            let room_bytes = budgets_bytes.saturating_sub(size_bytes());
            if room_bytes == 0 {
                return_freed_memory();
                caches.yield_to(size_bytes().saturating_sub(budgets_bytes));
            }
            cache_share.set(caches.share());
            let time = Duration::from_millis((room_bytes / GROWTH_BYTES_PER_MS) as u64);
            let time = time.clamp(LOOK_INTERVAL_MIN, LOOK_INTERVAL_MAX);
            std::thread::sleep(time);
            caches.regain(time);

            if let Some(left) = start_ends_in
                && broker.host().is_ready()
            {
                start_ends_in = left.checked_sub(time);
                if start_ends_in.is_none() {
                    return_freed_memory();
                }
            }
        }
    };
    std::thread::Builder::new().name("memory".to_owned()).spawn(watch).map(drop)
}

#[expect(unsafe_code, reason = "mimalloc's collection has no safe interface")]
fn return_freed_memory() {
    // SAFETY: it takes a flag, and any thread may call it.
    unsafe { mi_collect(true) };
}

/// The caches give up this multiple of the excess, because an allocator's page is free only when its last entry goes.
const WITHHELD_PER_EXCESS_BYTE: usize = 4;
/// The caches keep their budget divided by this, so that readers at a log's end and read-ahead still work.
const KEPT_SHARE: usize = 4;
const REGAINED_BYTES_PER_MS: usize = 10 << 10;

/// The budget of all cores' caches, and the part of it that makes up for memory that no budget counts. That is mostly
/// the holes that evicted entries leave in the allocator's pages, when the batches change their size.
struct Caches {
    budget_bytes: usize,
    withheld_bytes: usize,
}

impl Caches {
    /// Repeated looks at one excess do not add up, since an idle core evicts only at its next tick.
    fn yield_to(&mut self, excess_bytes: usize) {
        let most_bytes = self.budget_bytes - self.budget_bytes / KEPT_SHARE;
        let wanted_bytes = excess_bytes.saturating_mul(WITHHELD_PER_EXCESS_BYTE);
        self.withheld_bytes = self.withheld_bytes.max(wanted_bytes.min(most_bytes));
    }

    fn regain(&mut self, time: Duration) {
        self.withheld_bytes = self.withheld_bytes.saturating_sub(time.as_millis() as usize * REGAINED_BYTES_PER_MS);
    }

    fn share(&self) -> f64 {
        1.0 - self.withheld_bytes as f64 / self.budget_bytes.max(1) as f64
    }
}

/// The resident memory without the pages of files.
fn anonymous_bytes() -> Option<usize> {
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    let mut pages = statm.split_whitespace().skip(1).map(|field| field.parse::<usize>().ok());
    let (resident, shared) = (pages.next()??, pages.next()??);
    Some(resident.saturating_sub(shared) * rustix::param::page_size())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_yield_at_once_down_to_a_quarter_and_regain_slowly() {
        let mut caches = Caches { budget_bytes: 1000 << 10, withheld_bytes: 0 };
        let mut percent_after = |excess_kib: usize, ms| {
            caches.yield_to(excess_kib << 10);
            caches.regain(Duration::from_millis(ms));
            (caches.share() * 100.0).round() as u32
        };
        assert_eq!([0, 25, 25, 10].map(|excess_kib| percent_after(excess_kib, 0)), [100, 90, 90, 90]);
        assert_eq!(percent_after(1 << 20, 0), 25);
        assert_eq!([25, 25, 1000].map(|ms| percent_after(0, ms)), [50, 75, 100]);
    }
}
