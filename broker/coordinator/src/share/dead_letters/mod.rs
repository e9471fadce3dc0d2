//! Dead-letter queues (KIP-1191): a record that a group gives up is described in a topic, and copied there if the group wants it.
//!
//! Decisions and bytes only; `reactor/dead_letters.rs` writes them.

mod letters;
mod queue;

pub use letters::{Copies, Letters, Round, Source};
pub use queue::{Queue, Refusal, Rules};
