//! The cluster never destroys the last copy of an acknowledged record.

use thalweg_protocol::NodeId;

use super::{History, Model, Verdict};

impl Model {
    /// No host knows which others have a given-up record. So it may delete one only if another history has it.
    pub(super) fn destroys(&self, host: NodeId, history: History, end: i64) -> Verdict {
        // A link's rewind takes records out of a history, and sets them aside itself.
        if self.mirrored.contains(&history.group) {
            return Ok(());
        }
        let last = self.histories.get(&history).and_then(|facts| facts.records.batch_at(end - 1));
        let Some(last) = last else { return Ok(()) };

        let mut others =
            self.histories.iter().filter(|(other, _)| other.origin == history.origin && **other != history);
        if others.any(|(_, facts)| facts.records.contains(last)) {
            return Ok(());
        }
        Err(format!("host {host} destroys a last copy: the batch before offset {end} of {history:?}"))
    }
}
