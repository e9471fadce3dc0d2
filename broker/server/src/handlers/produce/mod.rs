//! The Produce API.

pub(crate) mod k00_produce;
mod plan;
mod recompress;
mod schemas;
pub mod transactional;
