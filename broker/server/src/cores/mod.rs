//! The cores of a node: their state, and the mesh between them.

mod budgets;
mod clients;
mod core;
pub(crate) mod mesh;
mod read_memory;
mod shared;
mod state_memory;
mod view;

pub use self::core::{Core, CoreState};
pub use self::shared::{Admission, Shared};
pub(crate) use self::state_memory::{PRODUCER_BYTES, SHARE_PARTITION_BYTES};
