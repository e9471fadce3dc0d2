//! The cores of a node: their state, their start and stop, and the mesh between them.

mod budgets;
mod clients;
mod concerns;
mod core;
mod housekeeping;
mod mesh;
mod open_files;
mod read_memory;
mod shared;
mod start;
mod state_memory;
mod stop;
mod view;
mod waiting;

pub use self::concerns::Concerns;
pub use self::core::Core;
pub use self::mesh::Stopping;
pub use self::shared::{Admission, Shared};
#[doc(hidden)]
pub use self::start::start_with;
pub use self::start::{Listeners, Node, check_cpus, count_on_full_drive, run_alone, start};
pub(crate) use self::state_memory::{PRODUCER_BYTES, SHARE_PARTITION_BYTES};
