//! Cluster links (ADR 0041): they copy another cluster's topics at the same offsets, and make the copies writable.
//!
//! | module | runs on | job |
//! |---|---|---|
//! | `node` | every node | starts and ends the tasks of each link |
//! | `copy` | each mirror's leader | fetches and appends; sets records aside and rewinds |
//! | `lead` | the controller's leader | follows topics, settings and offsets; moves mirrors through their stages |
//! | [`cut`] | a node of the source | takes a consistent cut |
//! | [`operate`] | the node that an operator asks | turns requests into changes of the metadata |
//! | `service` | the thread `links` of `thalwegd` | Kafka's protocol, keys, access rules, quotas and drills |
//!
//! **Invariant:** only `service` has sockets, files and clocks. The other modules reach their own cluster through
//! [`Site`] and the other through [`Source`], so the simulation runs them as they are.

mod copy;
pub mod cut;
mod lead;
mod limits;
mod node;
pub mod operate;
mod service;
mod site;
mod status;

pub use thalweg_service::cluster::{Error, Result};

pub use self::node::Node;
pub use self::service::start;
pub use self::site::{Fetched, Lane, Setting, Settings, Site, Source, Wanted};
pub use self::status::status;
