//! The cores of a node: their state, and the mesh between them.

mod audit;
mod budgets;
mod clients;
mod core;
pub(crate) mod mesh;
mod read_memory;
mod services;
mod shared;
mod state_memory;
mod view;

pub use self::core::{Core, CoreState};
pub(crate) use self::services::Services;
pub use self::shared::{Admission, Shared};
pub(crate) use self::state_memory::{PRODUCER_BYTES, SHARE_PARTITION_BYTES};
