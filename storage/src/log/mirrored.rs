//! What a log knows of the batches that a link has copied into it.

use bytes::Bytes;
use thalweg_protocol::records::{BatchHeader, BatchView};
use thalweg_protocol::{LeaderEpoch, ProducerEpoch, ProducerId};

use super::PartitionLog;
use super::transactions::Control;

/// The limit on changes of the epoch among a log's batches. Each stays in memory and in every checkpoint.
const STAMPS_MAX: usize = 10_000;

impl PartitionLog {
    /// Whether the log may hold mirrored batches on its drive.
    pub fn has_mirrored(&self) -> bool {
        !self.terms.stamps().is_empty()
    }

    /// Remote segments may be those of a mirror, and the log keeps no note of that.
    pub fn may_have_fillers(&self) -> bool {
        self.has_mirrored() || self.remote.may_have_sole_copies()
    }

    /// The epoch for a filler at the log's end.
    pub fn filler_epoch(&self) -> LeaderEpoch {
        self.terms.stamps().last().map_or(LeaderEpoch::NONE, |stamp| stamp.epoch)
    }

    /// The epoch of the batch before the log's end, also if that is deleted. `None` if the log has forgotten it.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        let earlier = self.terms.stored().take_while(|(offset, _)| *offset < self.next_offset());
        earlier.last().map(|(_, epoch)| epoch)
    }

    /// Checks what an append takes for granted, but for the base offset.
    ///
    /// # Errors
    /// The flaw in words.
    pub fn check_mirrored(&self, batch: &Bytes) -> Result<BatchHeader, String> {
        let header = BatchView::first(batch).map_err(|error| error.to_string())?.header;
        Control::of(&header, batch).map_err(|error| error.to_string())?;
        if header.size_bytes() != batch.len() || header.last_offset_delta < 0 {
            return Err("its length or its last offset is invalid".to_owned());
        }
        if header.leader_epoch != self.filler_epoch() && self.terms.stamps().len() >= STAMPS_MAX {
            return Err(format!("the leader epoch changes more than {STAMPS_MAX} times in the partition"));
        }
        Ok(header)
    }

    /// The open transactions whose coordinators are in another cluster.
    pub fn mirrored_transactions(&self) -> Vec<(ProducerId, ProducerEpoch)> {
        let open = self.transactions.open().into_iter().filter_map(|(id, _)| Some((id, self.producers.get(id)?)));
        let open = open.filter(|(_, entry)| entry.is_mirrored() && entry.transaction_first_offset.is_some());
        open.map(|(id, entry)| (id, entry.epoch)).collect()
    }
}
