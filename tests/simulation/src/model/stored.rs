//! A recovery that continues from the remote store. Its history begins with the records of an earlier one, and all later
//! reads are checked against those.

use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{LeaderEpoch, NodeId};

use super::{Facts, History, Model, Verdict, raise};
use crate::seen::Count;

/// The end of a partition's records in the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredEnd {
    pub(crate) offset: i64,
    /// That of the last record, unless all are deleted.
    pub(crate) epoch: Option<LeaderEpoch>,
}

impl Facts {
    fn reaches(&self, end: StoredEnd) -> bool {
        let Some(last) = self.records.batch_at(end.offset - 1) else { return false };
        end.epoch.is_none_or(|epoch| epoch == BatchHeader::parse(last).unwrap().leader_epoch)
    }
}

impl Model {
    fn other_incarnations(&self, history: History) -> impl DoubleEndedIterator<Item = &Facts> {
        let is_other = move |other: &History| other.origin == history.origin && *other != history;
        self.histories.iter().filter(move |(other, _)| is_other(other)).map(|(_, facts)| facts)
    }

    pub(super) fn restarts(&mut self, host: NodeId, history: History, end: StoredEnd) -> Verdict {
        let Some(earlier) = self.other_incarnations(history).rfind(|facts| facts.reaches(end)) else {
            return Err(format!("host {host} continues {history:?} from {end:?}, which nobody has committed"));
        };
        let records = earlier.records.stored_before(end.offset);
        let mut acknowledged = earlier.acknowledged.clone();
        acknowledged.retain(|_, offset| *offset < end.offset);

        let facts = self.enter(host, history);
        facts.records = records;
        facts.acknowledged = acknowledged;
        self.seen.note(Count::StoreRecoveries);
        Ok(())
    }

    /// The start counts as requested only as far as it was in another incarnation.
    pub(super) fn takes_start(&mut self, host: NodeId, history: History, start: i64) {
        let requested = self.other_incarnations(history).map(|facts| facts.requested_start).max().unwrap_or(0);
        raise(&mut self.enter(host, history).requested_start, start.min(requested));
    }
}
