//! The settings of mimalloc, the allocator of `thalwegd`.

use std::time::Duration;

use libmimalloc_sys::{mi_collect, mi_option_set_default, mi_option_t};

/// `mi_option_purge_delay`, which the crate does not name.
const PURGE_DELAY: mi_option_t = 15;

/// Freed memory stays for 10 minutes, unless `MIMALLOC_PURGE_DELAY` says otherwise. At mimalloc's own 1 s the kernel
/// clears the pages of large batches over and over, for a quarter of the broker's CPU. Called before there is a second
/// thread.
#[expect(unsafe_code, reason = "mimalloc's options have no safe interface")]
pub(crate) fn keep_freed_memory() {
    // SAFETY: it takes two numbers, and no other thread reads the options yet.
    unsafe { mi_option_set_default(PURGE_DELAY, 600_000) };
}

/// Budgets below this size for each core leave no room for transparent huge pages.
const HUGE_PAGES_CORE_BYTES_MIN: usize = 256 << 20;

/// Huge pages make the unused parts of the allocator's own pages resident, which costs about 20 MiB for each core.
/// A process with small budgets turns them off, before its cores start.
pub(crate) fn choose_page_size(budgets_bytes: usize, cores: usize) {
    if budgets_bytes < cores * HUGE_PAGES_CORE_BYTES_MIN
        && let Err(error) = rustix::thread::disable_transparent_huge_pages(true)
    {
        tracing::warn!(%error, "cannot turn transparent huge pages off; allow 20 MiB more for each core");
    }
}

/// The process is assumed to grow no faster than this, which sets the time between two looks at its size.
const GROWTH_BYTES_PER_MS: usize = 2 << 20;
const LOOK_INTERVAL_MIN: Duration = Duration::from_millis(10);
const LOOK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Starts a thread that returns freed memory to the kernel at once, while the process is larger than `budgets_bytes`.
/// Freed pages that do not fit the sizes in demand would otherwise double it.
pub(crate) fn keep_within(budgets_bytes: usize) -> std::io::Result<()> {
    let watch = move || {
        loop {
            // The read fails while the process has no descriptor left.
            let anonymous_bytes = anonymous_bytes().unwrap_or_default();
            let room_bytes = budgets_bytes.saturating_sub(anonymous_bytes);
            if room_bytes == 0 {
                #[expect(unsafe_code, reason = "mimalloc's collection has no safe interface")]
                // SAFETY: it takes a flag, and any thread may call it.
                unsafe {
                    mi_collect(true);
                }
            }
            let time = Duration::from_millis((room_bytes / GROWTH_BYTES_PER_MS) as u64);
            std::thread::sleep(time.clamp(LOOK_INTERVAL_MIN, LOOK_INTERVAL_MAX));
        }
    };
    std::thread::Builder::new().name("memory".to_owned()).spawn(watch).map(drop)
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
    #[test]
    #[expect(unsafe_code, reason = "mimalloc's options have no safe interface")]
    fn the_number_names_the_option_whose_default_is_one_second() {
        // SAFETY: it takes a number, and nobody sets options meanwhile.
        assert_eq!(unsafe { libmimalloc_sys::mi_option_get(super::PURGE_DELAY) }, 1000);
    }
}
