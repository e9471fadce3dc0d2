//! A topic's records: reading, searching, downloading and writing them.
//!
//! ```text
//! source (fetch) ─► lens (decode, mask) ─► filter ─┬► merge ─► list
//!                                                  └► sweep ─► record, download, copy
//! ```
//!
//! **Invariant:** a filter sees a record as its page shows it, so no search can probe a masked field.

mod cursor;
mod download;
mod filter;
mod lens;
mod list;
mod merge;
mod query;
mod record;
mod source;
mod sweep;
mod upload;
mod write;

pub(crate) use self::download::download;
pub(crate) use self::list::list;
pub(crate) use self::record::{download_value, show};
pub(crate) use self::upload::upload;
pub(crate) use self::write::{copy, produce};
