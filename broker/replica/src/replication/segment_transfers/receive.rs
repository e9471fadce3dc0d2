//! The receiving side of segment transfers. During the download the replica is an ordinary lagging one. It then
//! responds to the current leader as if that leader had sent the offer.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use futures::future::{Either, select};
use futures::stream::FuturesOrdered;
use futures::{Stream, StreamExt as _, stream};
use thalweg_model::limits::{
    DELIVERIES_PER_CORE_MAX, LEADER_AWAITED_TIME_MAX, PIECE_BYTES, PIECE_TRIES_MAX,
    SEGMENT_TRANSFER_CONTENTS_MAX_BYTES, SEGMENT_TRANSFER_RETRY_INTERVAL,
};
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, node_id, raft_id};
use thalweg_raft_types::{GroupId, Limit, Term};
use thalweg_storage::StorageError;
use thalweg_storage::log::{Delivery, TransferFile};

use super::window::Window;
use super::{CONTENTS, INGEST, PieceRequest, THROTTLED};
use crate::replication::snapshots::TransferOffer;
use crate::replication::{ReplicaHost, Request, Transfer, Unanswered};

/// Operators filter by this name, so it does not follow the module's path.
const LOGGER: &str = "thalweg_broker::replication::shipments::receive";

/// The pause between two questions about the sender's ingest.
const INGEST_INTERVAL: Duration = Duration::from_millis(250);

/// A failure to receive a transfer.
#[derive(Debug, thiserror::Error)]
enum DeliveryError {
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the shipment's table of contents is too large: {0} bytes")]
    Contents(u64),
    #[error("the shipment does not end where its offer does")]
    WrongEnd,
    #[error("this replica no longer needs the shipment")]
    Unwanted,
    #[error("the partition has no leader")]
    NoLeader,
}

/// One download.
struct Download<H> {
    host: H,
    group: GroupId,
    /// The node that packed the transfer.
    source: NodeId,
    offer: TransferOffer,
    window: Cell<Window>,
    /// The pieces that wait for this node's rate limit. Many downloads at a low rate wait longer than a transfer lasts.
    throttled: Cell<usize>,
}

/// Withholds an offer from Raft until its segments have arrived. Returns any message that Raft should process now.
pub(in crate::replication) fn receive(
    host: &impl ReplicaHost,
    group: GroupId,
    offer: TransferOffer,
    message: PeerMessage,
) -> Option<PeerMessage> {
    let (replicas, index) = (host.replicas(), message.snapshot.as_ref()?.index);
    if replicas.raft.borrow().status(group)?.commit >= index {
        // Raft responds with this replica's position.
        return Some(message);
    }
    let (source, downloading) = (node_id(message.from)?, &replicas.segment_transfers.downloading);
    // The leader repeats an offer that is ignored here.
    let has_room = !Limit::Deliveries.is_reached(downloading.borrow().len(), DELIVERIES_PER_CORE_MAX);
    if has_room && downloading.borrow_mut().insert(group) {
        let download = Download {
            host: host.clone(),
            group,
            source,
            offer,
            window: Cell::new(Window::FIRST),
            throttled: Cell::new(0),
        };
        host.spawn(async move {
            match download.run(message).await {
                Ok(()) => {}
                Err(DeliveryError::Storage(error @ StorageError::SyncFailed { .. })) => download.host.fail_storage(error),
                Err(error) => {
                    tracing::warn!(target: LOGGER, %group, node = source.0, %error, "a shipment failed; the leader will offer it again");
                }
            }
            download.host.replicas().segment_transfers.downloading.borrow_mut().remove(&group);
        });
    }
    None
}

impl<H: ReplicaHost> Download<H> {
    async fn run(&self, message: PeerMessage) -> Result<(), DeliveryError> {
        let contents = self.contents().await?;
        let incarnation = self.host.replicas().with(self.group, |partition| partition.incarnation());
        if incarnation != Some(message.incarnation) {
            return Err(DeliveryError::Unwanted);
        }
        let delivery = self.host.store().receive(self.group, contents).await?;
        match self.complete(&delivery, message).await {
            Ok(message) => self.install(delivery, message).await,
            Err(error) => {
                delivery.abandon().await?;
                Err(error)
            }
        }
    }

    async fn contents(&self) -> Result<Bytes, DeliveryError> {
        let size_bytes = self.offer.contents_bytes;
        if size_bytes > SEGMENT_TRANSFER_CONTENTS_MAX_BYTES {
            return Err(DeliveryError::Contents(size_bytes));
        }
        let mut contents = BytesMut::new();
        let mut pieces = pin!(self.pieces(self.requests(CONTENTS.to_owned(), size_bytes)));
        while let Some(piece) = pieces.next().await {
            contents.extend_from_slice(&piece?);
        }
        Ok(contents.freeze())
    }

    /// Downloads the files, and returns the offer as if the current leader had just sent it.
    async fn complete(&self, delivery: &Delivery, message: PeerMessage) -> Result<PeerMessage, DeliveryError> {
        let end = delivery.end();
        if message.snapshot.as_ref().is_none_or(|offered| (offered.index, offered.term) != (end.index, end.term)) {
            return Err(DeliveryError::WrongEnd);
        }
        match select(pin!(self.download_files(delivery)), pin!(self.follow_ingest())).await {
            Either::Left((downloaded, _)) => downloaded?,
            Either::Right(((), download)) => download.await?,
        }
        let leader = self.host.within(LEADER_AWAITED_TIME_MAX, self.leader()).await.flatten();
        let (from, term) = leader.ok_or(DeliveryError::NoLeader)?;
        self.check_wanted(delivery)?;
        Ok(PeerMessage { from, term, ..message })
    }

    async fn download_files(&self, delivery: &Delivery) -> Result<(), DeliveryError> {
        let size_bytes: u64 = delivery.files().iter().map(|file| file.size_bytes).sum();
        tracing::info!(target: LOGGER, group = %self.group, node = self.source.0, size_bytes, files = delivery.files().len(), "receiving a partition's segments");

        let mut missing = Vec::new();
        for file in delivery.files() {
            if delivery.has(file).await {
                // Checking many kept files takes long, and a transfer without requests expires.
                self.download_together(delivery, &std::mem::take(&mut missing)).await?;
            } else {
                missing.push(file);
            }
        }
        self.download_together(delivery, &missing).await?;
        Ok(delivery.finish().await?)
    }

    /// The window spans the files. Otherwise each segment and each of its indexes would cost a round trip.
    async fn download_together(&self, delivery: &Delivery, files: &[&TransferFile]) -> Result<(), DeliveryError> {
        let requests = files.iter().flat_map(|file| self.requests(file.name(), file.size_bytes));
        let mut pieces = pin!(self.pieces(requests));
        for file in files {
            let mut receiver = delivery.receive_file(file).await?;
            let mut left_bytes = file.size_bytes;
            while left_bytes > 0
                && let Some(piece) = pieces.next().await
            {
                self.check_wanted(delivery)?;
                let piece = piece?;
                left_bytes -= piece.len() as u64;
                receiver.write(piece).await?;
            }
            receiver.finish().await?;
        }
        Ok(())
    }

    /// Exempts the partition's ingest from this node's recovery rate. Otherwise the replica of a busy partition would
    /// fall further behind during its download. Ends if the sender refuses.
    async fn follow_ingest(&self) {
        let question = || PieceRequest {
            group: self.group,
            transfer: self.offer.id,
            file: INGEST.to_owned(),
            position: if self.throttled.get() > 0 { THROTTLED } else { 0 },
            length: size_of::<u64>() as u32,
        };
        let mut last_bytes = None;
        loop {
            self.host.sleep(INGEST_INTERVAL).await;
            let mut answer = match self.host.request(self.source, Request::Piece(question())).await {
                Ok(answer) => answer,
                Err(Unanswered::Busy | Unanswered::Failed(_)) => continue,
                Err(Unanswered::Refused(_)) => return,
            };

            let Ok(ingest_bytes) = answer.try_get_u64_le() else { return };
            let added_bytes = last_bytes.replace(ingest_bytes).map_or(0, |last| ingest_bytes.saturating_sub(last));
            self.host.replicas().with(self.group, |partition| partition.note_leaders_ingest(added_bytes));
        }
    }

    fn check_wanted(&self, delivery: &Delivery) -> Result<(), DeliveryError> {
        if delivery.is_wanted() && !self.host.is_stopping() { Ok(()) } else { Err(DeliveryError::Unwanted) }
    }

    fn requests(&self, file: String, size_bytes: u64) -> impl Iterator<Item = PieceRequest> {
        let piece_bytes = Limit::PieceBytes.for_demand(size_bytes as usize, PIECE_BYTES as usize);
        (0..size_bytes).step_by(piece_bytes).map(move |position| PieceRequest {
            group: self.group,
            transfer: self.offer.id,
            file: file.clone(),
            position,
            length: (size_bytes - position).min(piece_bytes as u64) as u32,
        })
    }

    /// Streams the pieces in order, with a window of requests in flight.
    fn pieces(&self, requests: impl Iterator<Item = PieceRequest>) -> impl Stream<Item = Result<Bytes, Unanswered>> {
        let mut unasked = requests.map(|request| self.piece(request));
        let mut asked = FuturesOrdered::new();
        stream::poll_fn(move |context| {
            let downloads = self.host.replicas().segment_transfers.downloading.borrow().len();
            let window = self.window.get().pieces(downloads);
            while !Limit::Pieces.is_reached(asked.len(), window)
                && let Some(piece) = unasked.next()
            {
                asked.push_back(piece);
            }
            asked.poll_next_unpin(context)
        })
    }

    /// Requests one piece. Retries after a connection failure, or while the peer is busy.
    async fn piece(&self, piece: PieceRequest) -> Result<Bytes, Unanswered> {
        let (host, length, mut tries) = (&self.host, piece.length as usize, 0);
        loop {
            // Nothing keeps the transfer alive before its table of contents has arrived.
            if piece.file != CONTENTS {
                self.throttled.update(|count| count + 1);
                host.throttle(Transfer::Receiving, self.group, length).await;
                self.throttled.update(|count| count - 1);
            }
            tries += 1;
            let asked_at = host.instant();
            match host.request(self.source, Request::Piece(piece.clone())).await {
                Ok(bytes) if bytes.len() == length => {
                    self.window.update(|window| window.after_answer(host.instant() - asked_at));
                    return Ok(bytes);
                }
                Ok(_) => return Err(Unanswered::Failed("a shipment piece has the wrong length".to_owned())),
                Err(Unanswered::Busy) => {}
                Err(Unanswered::Failed(_)) if tries < PIECE_TRIES_MAX && !host.is_stopping() => {}
                Err(error) => return Err(error),
            }
            host.sleep(SEGMENT_TRANSFER_RETRY_INTERVAL).await;
        }
    }

    /// Waits until another replica leads the group, and returns its id and term. `None` if the group is closed.
    async fn leader(&self) -> Option<(u64, Term)> {
        let replicas = self.host.replicas();
        loop {
            let status = replicas.raft.borrow().status(self.group)?;
            if let Some(leader) = status.leader.filter(|leader| *leader != raft_id(replicas.node)) {
                return Some((leader, status.term));
            }
            self.host.sleep(SEGMENT_TRANSFER_RETRY_INTERVAL).await;
        }
    }

    async fn install(&self, delivery: Delivery, offer: PeerMessage) -> Result<(), DeliveryError> {
        let (replicas, group) = (self.host.replicas(), self.group);
        replicas.segment_transfers.delivered.borrow_mut().insert(group, delivery);
        // No await until the turn ends, so that the delivery is then either installed or known to be useless.
        if let Err(error) = replicas.raft.borrow_mut().step(group, offer) {
            tracing::warn!(target: LOGGER, %group, %error, "Raft rejected a received shipment");
        }
        self.host.take_turn_now();
        match replicas.segment_transfers.take_delivery(group) {
            Some(unused) => Ok(unused.abandon().await?),
            None => Ok(()),
        }
    }
}
