//! A partition's part in transactions: verifying producers and writing the coordinators' markers.

use bytes::{Bytes, BytesMut};
use futures::channel::oneshot;
use thalweg_coordinator::Guard;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, Marker, control};
use thalweg_protocol::transaction::EndRequest;

use super::ACKS_ALL;
use super::verification::Beginning;
use super::{Host, Partition};

impl Partition {
    /// Returns the guard for verifying a batch with the coordinator, or `None` if the transaction is already open here.
    pub fn begin_transaction(&mut self, core: &impl Host, beginning: Beginning) -> Result<Option<Guard>, ErrorCode> {
        // Allowed from the election on, like appends. Otherwise a producer's second batch could overtake its first.
        if !self.leads() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let is_open = self.log.borrow().producers().has_open_transaction(beginning.producer, beginning.epoch);
        // An inherited transaction is about to end, and the batch would then begin another.
        let is_open = is_open && !self.has_inherited(beginning.producer);
        if is_open {
            return Ok(None);
        }

        let is_known = self.log.borrow().producers().get(beginning.producer).is_some();
        if !is_known && !self.verifications.has(beginning.producer) && !self.has_room_for_newcomer(core) {
            // Both producers and commits of offsets retry after it.
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let guard = self.verifications.begin(beginning);
        self.note_newcomer();
        Ok(Some(guard))
    }

    /// Writes the marker that ends a producer's transaction; resolves once that is committed.
    pub fn end_transaction(
        &mut self,
        core: &impl Host,
        end: &EndRequest,
        marker: Marker,
        now: TimestampMs,
    ) -> Result<oneshot::Receiver<Result<(), ErrorCode>>, ErrorCode> {
        self.check_writable(core, ACKS_ALL).map_err(|rejection| rejection.code)?;
        // A failback has taken the topic over. The source's markers end its transactions.
        if self.is_mirror() {
            return Ok(self.await_all());
        }
        self.check_marker_after_fork(end)?;
        self.log.borrow().producers().check_end(end)?;
        let batch = control::marker_batch(marker, end.coordinator_epoch, end.producer, end.epoch, now);
        // One small record fits any batch.
        let batch = batch.map_err(|_| ErrorCode::UnknownServerError)?;
        self.lead_append(core, BytesMut::from(batch)).map_err(|_| ErrorCode::NotLeaderOrFollower)?;
        self.verifications.end_with_marker(end);
        Ok(self.await_all())
    }

    /// Appends offsets that the group coordinator stores for a transaction; resolves once they are committed.
    pub fn append_offsets(
        &mut self,
        core: &impl Host,
        batch: &Bytes,
        guard: Option<Guard>,
    ) -> Result<oneshot::Receiver<Result<(), ErrorCode>>, ErrorCode> {
        self.check_writable(core, ACKS_ALL).map_err(|rejection| rejection.code)?;
        if self.verifications.is_forgotten(guard) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let header = BatchHeader::parse(batch).map_err(|_| ErrorCode::UnknownServerError)?;
        if self.has_inherited(header.producer_id) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let claim = self.claim(core, &header, guard);
        self.log.borrow().producers().check_offsets(&header, claim)?;
        self.lead_append(core, BytesMut::from(batch.as_ref())).map_err(|_| ErrorCode::NotLeaderOrFollower)?;
        self.verifications.end(header.producer_id);
        Ok(self.await_all())
    }
}
