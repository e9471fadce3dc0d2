//! Fetch sessions, the memory of fetches, and slow clients.

pub(crate) mod consumer;
mod memory;
mod sessions;
mod slow_clients;
