//! Fetch sessions, and the memory of fetches.

mod memory;
mod sessions;
