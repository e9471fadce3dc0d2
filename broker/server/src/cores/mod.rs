//! The cores of a node: their state, and the mesh between them.

mod audit;
mod board;
mod budgets;
mod clients;
mod coordination;
mod core;
pub(crate) mod large_memory;
pub(crate) mod loans;
mod logins;
pub(crate) mod mesh;
mod producer_ids;
mod read_memory;
pub(crate) mod replicas;
mod services;
mod shared;
mod state_memory;
mod view;
pub(crate) mod watched_drives;

pub(crate) use self::audit::Requester;
pub use self::core::{Core, CoreState};
pub(crate) use self::logins::review_logins;
pub(crate) use self::services::Services;
pub(crate) use self::shared::STOP_LOOK_INTERVAL;
pub use self::shared::{Admission, Shared};
pub(crate) use self::state_memory::{PRODUCER_BYTES, SHARE_PARTITION_BYTES};
