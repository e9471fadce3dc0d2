//! The process's allocator.

use libmimalloc_sys::{mi_option_set_default, mi_option_t};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay`, which the crate does not name.
const PURGE_DELAY: mi_option_t = 15;

/// Freed memory stays for 30 s, unless `MIMALLOC_PURGE_DELAY` says otherwise. At mimalloc's own 1 s the kernel clears the pages of
/// large batches over and over, for a quarter of the broker's CPU. Called before there is a second thread.
#[expect(unsafe_code, reason = "mimalloc's options have no safe interface")]
pub(crate) fn keep_freed_memory() {
    // SAFETY: it takes two numbers, and no other thread reads the options yet.
    unsafe { mi_option_set_default(PURGE_DELAY, 30_000) };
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
