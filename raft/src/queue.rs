//! A substitute for `VecDeque::pop_front_if`, which needs Rust 1.93: later than this workspace's minimum version.

use std::collections::VecDeque;

/// Removes and returns the first element if it satisfies `predicate`.
pub(crate) fn pop_front_if<T>(queue: &mut VecDeque<T>, predicate: impl FnOnce(&T) -> bool) -> Option<T> {
    if predicate(queue.front()?) { queue.pop_front() } else { None }
}
