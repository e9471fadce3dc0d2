//! Produce, and the writes that the broker makes itself.

pub mod internal;
pub(crate) mod k00_produce;
pub(super) mod recompress;
pub mod transactional;
