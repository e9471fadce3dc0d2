//! Finds out whether a core has forgotten durable records, and keeps what is left of it (ADR 0046).
//!
//! | file | job |
//! |---|---|
//! | `identity` | names a write-ahead log, in its directory and beside its checkpoint |
//! | `reach` | records how far a running core's log and checkpoint reach |
//! | `examine` | compares both with the files, before any store opens |
//! | `ownership` | derives a lost list of owners from the cores' states |
//! | `salvage` | turns the remains of a core into a checkpoint of logs that never vote |
//! | `orphans` | continues a partition from the segments that no log names |

mod examine;
mod identity;
mod orphans;
mod ownership;
mod reach;
mod salvage;
mod slots;

pub use self::examine::{CoreReport, Examination, Finding, Scrutiny, examine, had_sole_copies};
pub use self::identity::WalId;
pub use self::orphans::Gaps;
pub use self::ownership::derive_lost_owners;
pub use self::reach::ReachWriter;
pub use self::salvage::{Salvage, salvage};
pub use self::slots::Slots;

const CHECKPOINT: &str = "checkpoint";
/// Replaces the checkpoint once the write-ahead log is cleared.
const SALVAGED: &str = "checkpoint.salvaged";
/// Has the generation of the list of owners with which the core last took a migrated replica.
pub(super) const OWNERS_SEEN: &str = "owners-seen";
const WAL: &str = "wal";
