//! An operator's questions and plans: health, lag, offset resets, reassignments, access, spaces and usage.
//!
//! Each function takes [`thalweg_client::Brokers`], so the command line runs it over blocking sockets, and a service in
//! the broker over in-process connections. The broker's metrics use the same formulas: [`groups::lag::unread`] and
//! [`thalweg_messages::admin::is_under_replicated`].
//!
//! A function about groups, topics, users or quotas takes a list, and returns an outcome for each item in the list's
//! order. Its round trips grow with the number of nodes and of [pieces](lists::Pieces), and not with that of items.
//!
//! Results are data, and errors carry their evidence. Text and hints are the caller's.

pub mod access;
mod coordinators;
mod error;
pub mod expiry;
pub mod extents;
pub mod groups;
pub mod health;
pub mod list_gaps;
pub mod lists;
pub mod metrics;
pub mod nodes;
pub mod outage;
pub mod reassign;
pub mod scope;
pub mod sizes;
pub mod spaces;
mod strangers;
pub mod tables;
pub mod topic_settings;
pub mod transactions;
pub mod trim;
pub mod usage;
pub mod voters;

pub use error::{Error, Result};
