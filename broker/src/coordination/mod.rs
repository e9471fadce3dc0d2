//! The coordinators of a core: the I/O around the state machines of `thalweg-coordinator`.

pub(super) mod dead_letters;
pub(super) mod groups;
pub(super) mod markers;
pub(super) mod producer_ids;
pub(super) mod shards;
pub(super) mod share;
mod state;
pub(super) mod transactions;

pub use self::markers::TxnMarker;
pub use self::shards::Kind;
pub use self::share::ShareGroupSettings;
pub(crate) use self::state::Coordination;
