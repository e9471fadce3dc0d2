//! Topics as Iceberg tables (ADR 0092). `docs/internals/formats/tables.md` describes their files.
//!
//! ```text
//! lead ─► a cut ─► targets in the metadata ─► writer ─► source ─► jobs, in decoders ─► content ─► files
//!                                               └─► the table's next version, in the metadata ─► catalog
//! ```
//!
//! | module | runs on | job |
//! |---|---|---|
//! | `lead` | the controller's leader | creates tables, takes cuts, chooses writers, and deletes dropped tables |
//! | `writer` | one node for each table | brings the table to its target, keeps it in shape, and commits |
//! | `cut_reader` | | decides which of a partition's batches lie between two cuts |
//! | `content` | | one Iceberg table's files and dead rows, and its snapshots |
//! | `iceberg` | | manifests and metadata |
//! | `jobs` | decoders | all that reads or writes Parquet |
//! | `service` | the thread `tables` of `thalwegd` | the catalog, and the way to the cluster |
//!
//! **Invariant:** only `service` has sockets, files and clocks. The other modules reach them through [`Site`].
//!
//! **Invariant:** a file is never changed, and its name has the version that it was written for.

mod content;
mod cut_reader;
mod error;
mod folder;
mod iceberg;
mod jobs;
mod lead;
mod node;
mod objections;
mod service;
mod settings;
mod site;
mod writer;

pub use self::error::{Error, Result};
pub use self::jobs::JOBS;
pub use self::node::run;
pub use self::service::{Neighbours, prepare};
pub use self::settings::TablesSettings;
pub use self::site::{Fetch, Page, Site};
