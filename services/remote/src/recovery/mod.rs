//! Continues recovered partitions from the store (ADR 0060).
//!
//! | module | job |
//! |---|---|
//! | `head`, `heads` | the file with a tiered partition's list; its writing, listing and deletion |
//! | `search` | finds a partition in its heads and in the newest cut that has it |
//! | `decide` | compares those with the kept replica |
//! | `transactions` | decides the transactions whose markers the store lacks |
//! | `resume` | checks the store's records, hands them to the replica, and ends its wait |
//! | `offsets` | finds the groups' offsets that the recovery of a coordinator's partition or of the metadata may lose |
//! | `topics` | finds the topics that a recovery of the metadata may lose |

mod decide;
mod head;
mod heads;
mod offsets;
mod resume;
mod search;
mod topics;
mod transactions;

use std::cell::Cell;
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::remote::RemoteSegment;
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::orders::recovery::{LogState, Order};
use thalweg_replica::orders::remote::{self, Done, Standing};

pub(crate) use self::heads::{audit_heads, delete_all_heads, note_change, tidy_heads};
pub(crate) use self::offsets::{preview_all_offsets, preview_offsets};
pub(crate) use self::search::preview;
pub(crate) use self::topics::preview_topics;
use crate::node::Shared;
use crate::{Error, Result, Site};

/// One node's state.
#[derive(Default)]
pub(crate) struct Recoveries {
    heads: heads::Heads,
    /// A task works on the replicas that wait for the store.
    is_resuming: Cell<bool>,
}

/// Starts the tasks that have work after a scan.
pub(crate) fn start_due<S: Site>(shared: &Rc<Shared<S>>, led: &[Standing]) {
    heads::note_scan(shared, led);
    resume::start_if_due(shared);
}

async fn ask_replica<S: Site>(shared: &Shared<S>, group: GroupId, term: Term, order: Order) -> Result<LogState> {
    match shared.site.ask_leader(group, term, remote::Order::Recovery(order)).await? {
        Done::Recovery(state) => Ok(*state),
        _ => Err(Error::unexpected_reply()),
    }
}

async fn stored_segment<S: Site>(shared: &Shared<S>, stored: &LogState, offset: KafkaOffset) -> Result<RemoteSegment> {
    let segment = shared.pages.segment_at(&stored.list, offset).await?;
    segment.ok_or_else(|| Error::Invalid(format!("the store's list has no segment for offset {offset}")))
}
