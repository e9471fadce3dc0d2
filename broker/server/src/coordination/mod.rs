//! The coordinators of a core: the I/O around the state machines of `thalweg-coordinator`.

mod dead_letters;
mod groups;
pub mod locate;
mod markers;
pub mod resets;
mod shards;
mod share;
mod share_peers;
pub mod share_queries;
pub mod stale_commits;
mod transaction_peers;
pub mod transaction_routes;
mod transactions;

pub use self::shards::Kind;
pub use self::share::ShareGroupSettings;
