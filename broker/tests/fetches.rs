//! Fetch sessions, and the memory of fetches.

pub(crate) mod consumer;
mod memory;
mod sessions;
