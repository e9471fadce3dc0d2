//! Dead-letter queues (KIP-1191). A share group reports each undeliverable record in a topic, optionally with a copy.
//!
//! This module is sans-IO; `broker/server/src/coordination/dead_letters.rs` does the writing.

mod letters;
mod queue;

pub use letters::{Copies, LetterOrigin, Letters, Round};
pub use queue::{Queue, Refusal, Rules};
