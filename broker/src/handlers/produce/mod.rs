//! The Produce API, and the broker's own writes to user topics.

pub mod internal;
pub(crate) mod k00_produce;
pub(super) mod owner;
mod recompress;
mod timing;
pub mod transactional;
