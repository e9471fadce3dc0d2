//! What a core's connections have written and read since its last handover.

use std::cell::RefCell;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use thalweg_messages::usage::Refusal;
use thalweg_protocol::{ErrorCode, ProducerId, shorten};
use thalweg_raft_types::GroupId;

use super::Inbox;
use crate::metrics::ClientName;

/// A core hands its tallies over as soon as it has so many.
const TALLIES_MAX: usize = 32_768;
const REASON_MAX_BYTES: usize = 300;

/// One partition's batch in a Produce request.
#[derive(Clone, Copy)]
pub(crate) struct Sent {
    pub(crate) group: GroupId,
    /// Zero for a retry of a batch that the log has already.
    pub(crate) size_bytes: u32,
    /// Negative unless the producer is idempotent.
    pub(crate) producer: ProducerId,
}

/// One connection's use of one partition.
pub(super) struct Tally {
    pub(super) client: Arc<ClientName>,
    pub(super) group: GroupId,
    pub(super) written_bytes: u64,
    pub(super) read_bytes: u64,
    pub(super) producer_id: Option<i64>,
    /// Its time is that of the handover.
    pub(super) refusal: Option<Box<Refusal>>,
}

/// The address of a connection's name, which its tally keeps alive. No client chooses it, so a fast hash is safe.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    client: usize,
    group: GroupId,
}

/// Owned by one core.
pub(crate) struct Tallies {
    open: RefCell<FxHashMap<Key, Tally>>,
    /// The last tallies of connections that have gone on with another producer id, as those of the proxy do.
    closed: RefCell<Vec<Tally>>,
    inbox: Arc<Inbox>,
}

impl Tallies {
    pub(crate) fn new(inbox: Arc<Inbox>) -> Self {
        Self { open: RefCell::default(), closed: RefCell::default(), inbox }
    }

    pub(crate) fn note_written(&self, client: &Arc<ClientName>, sent: Sent) {
        self.change(client, sent.group, |tally| {
            tally.written_bytes += u64::from(sent.size_bytes);
            if sent.producer.0 >= 0
                && let Some(earlier) = tally.producer_id.replace(sent.producer.0)
                && earlier != sent.producer.0
            {
                self.closed.borrow_mut().push(Tally { producer_id: Some(earlier), ..Tally::new(client, sent.group) });
            }
        });
    }

    pub(crate) fn note_read(&self, client: &Arc<ClientName>, group: GroupId, size_bytes: usize) {
        self.change(client, group, |tally| tally.read_bytes += size_bytes as u64);
    }

    /// `reason` must quote nothing of a record.
    pub(crate) fn note_refused(&self, client: &Arc<ClientName>, group: GroupId, code: ErrorCode, reason: &str) {
        self.change(client, group, |tally| tally.refusal = Some(refusal(code, reason, false)));
    }

    /// Like [`Self::note_refused`], for an invalid batch that its topic takes all the same.
    pub(crate) fn note_reported(&self, client: &Arc<ClientName>, group: GroupId, code: ErrorCode, reason: &str) {
        self.change(client, group, |tally| tally.refusal = Some(refusal(code, reason, true)));
    }

    /// Passes all tallies to the node's ledger.
    pub(crate) fn hand_over(&self) {
        let mut tallies = self.closed.take();
        tallies.extend(self.open.borrow_mut().drain().map(|(_, tally)| tally));
        if !tallies.is_empty() {
            self.inbox.add(tallies);
        }
    }

    fn change(&self, client: &Arc<ClientName>, group: GroupId, change: impl FnOnce(&mut Tally)) {
        let mut open = self.open.borrow_mut();
        let key = Key { client: Arc::as_ptr(client).addr(), group };
        change(open.entry(key).or_insert_with(|| Tally::new(client, group)));

        if open.len() + self.closed.borrow().len() >= TALLIES_MAX {
            drop(open);
            self.hand_over();
        }
    }
}

impl Tally {
    pub(super) fn new(client: &Arc<ClientName>, group: GroupId) -> Self {
        Self { client: Arc::clone(client), group, written_bytes: 0, read_bytes: 0, producer_id: None, refusal: None }
    }
}

fn refusal(code: ErrorCode, reason: &str, is_only_reported: bool) -> Box<Refusal> {
    let reason = shorten(reason, REASON_MAX_BYTES).into_owned();
    Box::new(Refusal { at_ms: 0, error: code.name().to_owned(), reason, is_only_reported })
}
