//! Cluster links (ADR 0041, ADR 0061): they copy another cluster's topics at the same offsets, and make the copies
//! writable.
//!
//! | module | runs on | job |
//! |---|---|---|
//! | `node` | every node | starts and ends the tasks of each link |
//! | `share` | every node | divides the copying among threads, within common budgets |
//! | `copy` | each mirror's leader | fetches and appends; sets records aside and rewinds |
//! | `life` | the controller's leader | the state machine of a link and its mirrors. Sans-IO. |
//! | `lead` | the controller's leader | drives `life`; follows topics, cuts, positions and rules |
//! | `operate` | the node that an operator asks | checks requests, and turns them into changes of the metadata |
//! | `level` | both sites | refuses a site that is too old |
//! | `serve` | a node of the source | answers a link: cuts, roles and fences |
//! | `service` | the threads `links` and `links-N` of `thalwegd` | Kafka's protocol, keys and drills |
//!
//! **Invariant:** only `service` has sockets, files and clocks. The other modules reach their own cluster through
//! [`Site`] and the other through [`SourceCluster`], so the simulation runs them as they are.

mod copy;
mod digests;
mod fork;
mod lead;
mod level;
mod life;
mod limits;
mod node;
mod notes;
mod operate;
mod records;
mod remote;
mod serve;
mod service;
mod share;
mod site;
mod status;
mod ties;

pub use thalweg_service::cluster::{Error, Result};

pub use self::node::{Node, join_progress};
pub use self::operate::answer;
pub use self::records::Record;
pub use self::service::start;
pub use self::share::Share;
pub use self::site::{
    Edit, Entries, EpochEnd, FetchConnection, Fetched, GroupKind, Groups, Resource, Setting, Settings, SettingsError,
    Site, SourceCluster, Subject, Wanted,
};
