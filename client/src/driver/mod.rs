//! The async client, on Tokio. It drives the same sans-IO parts as the blocking one.
//!
//! Its streams come from a [`Dial`]: sockets, or the in-process connections of a service in the broker. All of it must
//! run inside a Tokio runtime with I/O and timers, and all of its futures are `Send`.

mod client;
mod connection;
mod consumer;
mod dial;
mod pipeline;
mod producer;
mod receipts;
mod response_memory;
#[cfg(test)]
mod tests;

use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub use self::client::Client;
pub use self::connection::{Connection, Fetched};
pub use self::consumer::Consumer;
pub use self::dial::{Dial, Peer, Sockets, Stream};
pub use self::producer::Producer;
pub use self::receipts::{Delivered, Delivery};
pub use self::response_memory::ResponseMemory;

/// The body of an `async fn` is compiled in each crate that awaits it. A function that returns this is compiled once.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// No lock is held across an `.await`, and none guards an invariant that a panic could break.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
