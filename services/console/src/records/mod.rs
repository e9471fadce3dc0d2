//! A topic's records: reading, searching, downloading and writing them.
//!
//! ```text
//! source (fetch) ─► in a decoder: sift ─► lens ─► masks ─► search ─► a view ─┬► merge ─► list
//!    └► catalog (schemas)                                                    └► sweep ─► record, download, copy, letters
//! ```
//!
//! **Invariant:** a filter sees a record as its page shows it, so no search can probe a masked field.
//!
//! **Invariant:** only [`JOBS`] look into a key, a value, a header or an uploaded file.

mod catalog;
mod copy;
mod cursor;
mod download;
mod encode;
mod file;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod lens;
mod letters;
mod list;
mod masks;
mod merge;
mod query;
mod record;
mod row;
mod search;
mod sift;
mod sweep;
mod table;
mod target;
mod topic_reader;
mod upload;
mod write;

pub use self::masks::masks_any;
pub(crate) use self::masks::may_hold_dead_letters;

use thalweg_decoder::child::Handler;

pub(crate) use self::copy::{copy, send_again};
pub(crate) use self::download::download;
pub(crate) use self::letters::{letters, retry};
pub(crate) use self::list::list;
pub(crate) use self::record::{download_value, show};
use self::sift::Sift;
pub(crate) use self::upload::upload;
pub(crate) use self::write::produce;

/// The console's jobs for decoders.
pub const JOBS: &[Handler] = &[
    Handler::of::<Sift<row::Rows>>(),
    Handler::of::<Sift<record::Whole>>(),
    Handler::of::<Sift<download::Lines>>(),
    Handler::of::<Sift<copy::Stored>>(),
    Handler::of::<Sift<copy::Trial>>(),
    Handler::of::<Sift<letters::Letters>>(),
    Handler::of::<encode::EncodeRecord>(),
    Handler::of::<encode::Sample>(),
    Handler::of::<file::ReadFile>(),
    Handler::of::<crate::pages::schemas::Indent>(),
];
