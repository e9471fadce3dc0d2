//! A node that has forgotten does not vote (ADR 0046).
//!
//! Its own files show most losses. A whole node from an older copy looks intact, so it tells its peers how far each of
//! its runs has come, and takes a peer's Raft messages only after that peer has compared this with its memory.
//!
//! | file | job |
//! |---|---|
//! | `runs` | decides whether a node's runs contradict a peer's memory; sans-IO |
//! | `start` | examines the files, refuses or salvages, and begins a run |
//! | `witness` | the state of a running node, and each core's gate for Raft messages |
//! | `tasks` | keeps the files and the peers informed, and recovers sole copies after an accepted loss |
//!
//! A node that has forgotten takes another directory id, so its leaders replace its replicas as after a wipe. Each old
//! log stays closed until then, and a recovery can choose it.

mod runs;
mod start;
mod tasks;
mod witness;

use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;

pub use self::runs::{Contradiction, Runs};
pub use self::start::{Inquiry, NewRun, Premises};
pub use self::tasks::{keep_memory, keep_reach, recover_sole_copies, tell_peers};
pub use self::witness::{Gate, Witness};
use super::ReplicaHost;

/// A handle to the first core.
pub trait WitnessHost: ReplicaHost {
    /// Asks a peer for [`Witness::hear`]. A release without it contradicts nothing. `None` without a response.
    fn tell_runs(&self, node: NodeId, runs: Runs) -> impl Future<Output = Option<Result<(), Contradiction>>>;
    /// Ends the process, and starts another.
    fn restart(&self);
}

/// Whether this core's log of the group only waits to be replaced or recovered.
pub fn has_forgotten(host: &impl ReplicaHost, group: GroupId) -> bool {
    host.store().log(group).is_some_and(|log| log.borrow().descriptor().has_forgotten())
}

/// Whether a Raft message of the member `from` may reach the group.
pub fn admits(host: &impl ReplicaHost, group: GroupId, from: u64) -> bool {
    // Only the controller's log is open although it has forgotten.
    host.replicas().gate.is_open_to(from) && !(group == GroupId::CONTROLLER && has_forgotten(host, group))
}
