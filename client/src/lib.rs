//! The Kafka client of `thalweg`, `thalweg-bench` and the tests. It works with any broker from Kafka 2.4 on.
//!
//! | layer | sans-IO | blocking | async, in [`driver`] |
//! |---|---|---|---|
//! | one broker | [`frame`], [`Versions`], [`security::Exchange`] | [`Connection`], [`Transport`] | `Connection` |
//! | the cluster | [`metadata`] | [`Cluster`], [`NewTopics`] | `Client` |
//! | writing | [`producer::Accumulator`], [`producer::Partitioner`] | [`producer::Producer`] | `Producer` |
//! | reading | [`fetch::Session`], [`fetch::Reading`], [`group::Assignor`] | [`consumer::Consumer`] | `Consumer` |
//!
//! An admin call is a request of `thalweg_protocol::messages`. Sequences of calls, such as finding a coordinator or a
//! consumer's offsets, are written against [`Brokers`], and serve both columns.
//!
//! **Invariant:** `thalweg-protocol` is the only crate of the workspace that this crate links.

pub mod aws;
mod brokers;
mod cluster;
mod connection;
pub mod consumer;
pub mod coordinator;
mod creation;
pub mod driver;
mod error;
pub mod fetch;
pub mod frame;
pub mod group;
pub mod http;
pub mod metadata;
pub mod offsets;
pub mod producer;
pub mod security;
mod transport;
mod versions;

use std::time::{Duration, SystemTime};

use thalweg_protocol::messages::TopicName;
use thalweg_protocol::{StrBytes, TimestampMs};

pub use brokers::{Brokers, To};
pub use cluster::{Cluster, block_on};
pub use connection::{Connection, Connector};
pub use creation::NewTopics;
pub use error::{Error, Result, check, check_with_message, error_name, io_reason};
pub use transport::Transport;
pub use versions::Versions;

/// A string as messages hold it.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

/// A duration as requests hold it.
fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

pub fn wall_clock() -> TimestampMs {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    TimestampMs(i64::try_from(since_1970.as_millis()).unwrap_or(i64::MAX))
}
