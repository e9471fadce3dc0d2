//! The remote store (ADR 0042): remote segments, cuts, backups and restores.
//!
//! | module | runs on | job |
//! |---|---|---|
//! | `layout`, `bucket` | every node | the store's names, and its requests |
//! | `transfer` | every node | the requests' time limits, rates and concurrency |
//! | `reader`, `depth`, `parts` | every node | read blocks for the cores, and ahead of them |
//! | `upload` | each partition's leader | uploads and records segments; saves a partition up to a cut; audits the store |
//! | `pages` | every node | reads the pages of partitions' lists; a leader also writes them |
//! | `recovery` | a recovered partition's node | continues the partition from the store |
//! | `lead` | the controller's leader | takes cuts, collects unused objects, and runs operators' jobs |
//! | `point`, `surroundings` | | the content of a cut's file |
//! | `settings` | | the rows and the validation of the store's settings |
//! | [`Node`] | every node | starts those tasks, and answers requests |
//! | `service` | the thread `remote` of `thalwegd` | `object_store`, credentials and the way to the cores |
//!
//! **Invariant:** only `service` has sockets, files and clocks. The other modules reach the cluster and the store
//! through [`Site`], so the simulation runs them as they are.

mod bucket;
mod depth;
mod error;
mod layout;
mod lead;
mod limits;
mod node;
mod pages;
mod parts;
mod point;
mod reader;
mod recovery;
mod service;
mod settings;
mod site;
mod surroundings;
mod transfer;
mod upload;

pub use self::error::{Error, Result};
pub use self::node::Node;
pub use self::parts::Parts;
pub use self::service::{open_files, start};
pub use self::settings::{RemoteSettings, StoreUrl};
pub use self::site::{Listing, PageToken, Site, Store, Stored};
pub use self::transfer::Progress;
