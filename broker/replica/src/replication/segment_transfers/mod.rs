//! Segment transfers: segment files for a replica that lags into the part of the leader's log which is no longer Raft
//! entries.
//!
//! The leader packs its segments when Raft requests a snapshot. The replica downloads them in pieces, and only then
//! passes the offer to Raft. A leader change does no harm: the node that packed the files keeps serving them, and they
//! hold only committed data.

mod outgoing;
mod receive;
mod send;
mod window;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Instant;

use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_storage::log::{Delivery, SegmentTransfer};

use self::outgoing::Outgoing;
pub(super) use self::receive::receive;
pub(super) use self::send::{drop_unneeded, offer, read_piece};

/// The pseudo file name of a transfer's table of contents.
pub const CONTENTS: &str = "contents";
/// The pseudo file name of the sender's count of appended bytes.
const INGEST: &str = "ingest";
/// The position in a request for [`INGEST`] by which a receiver says that it waits for its own rate limit.
const THROTTLED: u64 = 1;

/// A byte range of a transfer's file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PieceRequest {
    pub group: GroupId,
    /// The id of a transfer that the asked node packed.
    pub transfer: u64,
    /// A file name without a directory, or a pseudo file name such as [`CONTENTS`].
    pub file: String,
    pub position: u64,
    pub length: u32,
}

/// The transfers of one core, in both directions.
#[derive(Default)]
pub(super) struct SegmentTransfers {
    outgoing: RefCell<Outgoing<Rc<SegmentTransfer>>>,
    downloading: RefCell<BTreeSet<GroupId>>,
    /// Complete downloads that are about to be installed.
    delivered: RefCell<BTreeMap<GroupId, Delivery>>,
}

impl SegmentTransfers {
    /// Whether a node is downloading the group's transfer, which explains a missing Raft response.
    pub(super) fn is_downloading(&self, group: GroupId, node: NodeId, now: Instant) -> bool {
        self.outgoing.borrow().is_downloading(group, node, now)
    }

    pub(super) fn forget_node(&self, node: NodeId) {
        self.outgoing.borrow_mut().forget_node(node);
    }

    pub(super) fn take_delivery(&self, group: GroupId) -> Option<Delivery> {
        self.delivered.borrow_mut().remove(&group)
    }
}
