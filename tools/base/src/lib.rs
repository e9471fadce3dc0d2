//! The shared modules of `thalweg`, and the commands `produce`, `consume` and `log`.
//!
//! A release build optimises this crate, and not the one above it (ADR 0009). So a loop over records, bytes or the
//! series of a scrape belongs here.

pub mod client;
pub mod cluster;
pub mod commands;
pub mod consent;
pub mod diagnostics;
pub mod encoding;
pub mod expression;
pub mod failure;
pub mod files;
pub mod global;
mod hints;
pub mod metrics;
pub mod near;
pub mod output;
pub mod profiles;
pub mod progress;
pub mod registry;

use thalweg_text::{escape, time};
