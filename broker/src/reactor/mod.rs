//! One reactor per core: it owns the WAL, the Raft driver, the partitions and the connections of that core.
//!
//! `core.rs` says what a core is; each flow is a sibling file: `turn` (Raft and the WAL), `mesh` (asking other cores),
//! `reconcile` (partitions as the image says), `start` and `stop`.

mod byte_rate;
mod clock;
mod core;
mod dead_letters;
mod deliveries;
mod groups;
mod hand_over;
mod markers;
mod members;
mod mesh;
mod migration;
mod moves;
mod placement;
mod producer_ids;
mod reconcile;
mod recovery;
mod repair;
mod replicas;
mod returned;
mod room;
mod shards;
mod share;
mod shared;
mod shipments;
mod snapshots;
mod start;
mod state;
mod stop;
mod strays;
mod transactions;
mod turn;
mod waiting;
mod without_room;

pub use self::core::{Core, FutureSize, IdBlock, LogSize};
pub use self::markers::TxnMarker;
pub use self::mesh::Stopping;
pub use self::reconcile::{descriptor_of, restore_of};
pub use self::recovery::Recovery;
pub use self::replicas::{EarlyMessages, admit, copies, look_at_followers, tell_groups};
pub use self::shards::Kind;
pub use self::share::ShareGroupSettings;
pub use self::shared::{Admission, Shared};
pub use self::snapshots::Offer;
#[doc(hidden)]
pub use self::start::start_with;
pub use self::start::{Doors, Node, check_cpus, rehome, run_alone, start};
pub(crate) use self::state::PRODUCER_BYTES;
