//! A lane's send queue. Sans-IO.
//!
//! The Raft messages of one turn become one frame. The queue is small while disconnected, because Raft retransmits and
//! old messages are useless. Dropped messages are reported by group.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_model::limits::{PEER_LANE_MAX_BYTES, PEER_LANE_UNCONNECTED_MAX_BYTES};
use thalweg_raft::PeerMessage;
use thalweg_raft_types::GroupId;

use super::frame;
use super::send_memory::LaneShare;

/// The size at which a frame is sealed before the turn ends.
const FRAME_BYTES: usize = 4 << 20;

/// An idle lane keeps room for this many messages.
const GATHERED_KEPT: usize = 4;

/// The overhead charged per message and per entry.
const MESSAGE_BYTES: usize = 64;
const ENTRY_BYTES: usize = 16;

/// The limits of one socket write.
const WRITE_BYTES: usize = 2 << 20;
const WRITE_PIECES: usize = 512;

/// The reconnect backoff. Messages are dropped while it lasts.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// Whether there is a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Link {
    /// Disconnected, and free to connect at once.
    Idle,
    Connecting,
    Up,
    /// Connecting failed. The next attempt waits for `until`.
    Failed {
        until: Instant,
    },
}

/// The queue is full, or the lane is in backoff.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Dropped;

/// Owned by a lane.
pub(super) struct Outbox {
    link: Link,
    backoff: Duration,
    gathered: Vec<(GroupId, PeerMessage)>,
    gathered_bytes: usize,
    /// Pieces of frames, in order.
    sealed: VecDeque<Bytes>,
    sealed_bytes: usize,
    /// The size of the write in flight.
    writing_bytes: usize,
    /// The frames sealed since the last `take_frames`.
    frames: u64,
    share: LaneShare,
}

impl Outbox {
    pub(super) fn new(share: LaneShare) -> Self {
        Self {
            link: Link::Idle,
            backoff: BACKOFF_MIN,
            gathered: Vec::new(),
            gathered_bytes: 0,
            sealed: VecDeque::new(),
            sealed_bytes: 0,
            writing_bytes: 0,
            frames: 0,
            share,
        }
    }

    /// Queues a Raft message for this turn's frame.
    pub(super) fn push(&mut self, group: GroupId, message: PeerMessage, now: Instant) -> Result<(), Dropped> {
        self.admit(now)?;
        // Votes and heartbeats are small, and keep the groups' leaders in office.
        if !message.entries.is_empty() && !self.share.may_grow() {
            return Err(Dropped);
        }
        let data: usize = message.entries.iter().map(|entry| ENTRY_BYTES + entry.data.len()).sum();
        let offer = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.data.len());
        self.gathered.push((group, message));
        self.gathered_bytes += MESSAGE_BYTES + data + offer;
        if self.link == Link::Up && self.gathered_bytes > FRAME_BYTES {
            self.seal();
        }
        self.share.set(self.waiting_bytes());
        Ok(())
    }

    /// Queues an encoded frame.
    pub(super) fn post(&mut self, pieces: Vec<Bytes>, now: Instant) -> Result<(), Dropped> {
        self.admit(now)?;
        self.append(pieces);
        self.share.set(self.waiting_bytes());
        Ok(())
    }

    fn admit(&mut self, now: Instant) -> Result<(), Dropped> {
        let room = match self.link {
            Link::Failed { until } if now < until => return Err(Dropped),
            Link::Failed { .. } => {
                self.link = Link::Idle;
                PEER_LANE_UNCONNECTED_MAX_BYTES
            }
            Link::Idle | Link::Connecting => PEER_LANE_UNCONNECTED_MAX_BYTES,
            Link::Up => PEER_LANE_MAX_BYTES,
        };
        if self.waiting_bytes() > room { Err(Dropped) } else { Ok(()) }
    }

    fn append(&mut self, pieces: Vec<Bytes>) {
        self.sealed_bytes += pieces.iter().map(Bytes::len).sum::<usize>();
        self.sealed.extend(pieces);
        self.frames += 1;
    }

    /// Encodes the turn's messages if the lane is connected. Returns whether anything is queued.
    pub(super) fn seal(&mut self) -> bool {
        if self.link == Link::Up && !self.gathered.is_empty() {
            let mut gathered = std::mem::take(&mut self.gathered);
            self.gathered_bytes = 0;
            // Messages queued while connecting may need several frames.
            let mut rest = gathered.as_slice();
            while !rest.is_empty() {
                let (frame, behind) = rest.split_at(frame_len(rest));
                self.append(frame::raft(frame));
                rest = behind;
            }
            gathered.clear();
            gathered.shrink_to(GATHERED_KEPT);
            self.gathered = gathered;
        }
        !self.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.gathered.is_empty() && self.sealed.is_empty()
    }

    /// Whether nothing is queued or being written. Only then is a pulse needed.
    pub(super) fn is_quiet(&self) -> bool {
        self.is_empty() && self.writing_bytes == 0
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        self.gathered_bytes + self.sealed_bytes + self.writing_bytes
    }

    /// The buffers for the next write. They count as queued until [`written`](Self::written).
    pub(super) fn take(&mut self) -> Vec<Bytes> {
        let (mut pieces, mut bytes) = (Vec::new(), 0);
        while bytes < WRITE_BYTES
            && pieces.len() < WRITE_PIECES
            && let Some(piece) = self.sealed.pop_front()
        {
            bytes += piece.len();
            pieces.push(piece);
        }
        self.sealed_bytes -= bytes;
        self.writing_bytes = bytes;
        pieces
    }

    /// Completes the write in flight and returns its size.
    pub(super) fn written(&mut self) -> usize {
        let written_bytes = std::mem::take(&mut self.writing_bytes);
        self.share.set(self.waiting_bytes());
        written_bytes
    }

    /// The number of frames sealed since the last call.
    pub(super) fn take_frames(&mut self) -> u64 {
        std::mem::take(&mut self.frames)
    }

    pub(super) fn connecting(&mut self) {
        self.link = Link::Connecting;
    }

    pub(super) fn connected(&mut self) {
        self.link = Link::Up;
        self.backoff = BACKOFF_MIN;
        self.seal();
    }

    /// Starts the backoff after a failed connect. Returns the groups whose messages were dropped.
    pub(super) fn failed(&mut self, now: Instant) -> Vec<GroupId> {
        self.link = Link::Failed { until: now + self.backoff };
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        self.drop_all()
    }

    /// Drops the queue after a broken connection. A frame may be partly sent, and sent frames may be lost.
    pub(super) fn broke(&mut self) -> Vec<GroupId> {
        self.link = Link::Idle;
        self.drop_all()
    }

    /// Ends the backoff, because the node is up again.
    pub(super) fn hurry(&mut self) {
        self.backoff = BACKOFF_MIN;
        if matches!(self.link, Link::Failed { .. }) {
            self.link = Link::Idle;
        }
    }

    fn drop_all(&mut self) -> Vec<GroupId> {
        self.sealed.clear();
        (self.sealed_bytes, self.gathered_bytes, self.writing_bytes) = (0, 0, 0);
        self.share.set(0);
        std::mem::take(&mut self.gathered).into_iter().map(|(group, _)| group).collect()
    }
}

/// How many of these messages make one frame: at least one.
fn frame_len(messages: &[(GroupId, PeerMessage)]) -> usize {
    let mut bytes = 0;
    let within = messages.iter().take_while(|(_, message)| {
        let fits = bytes < FRAME_BYTES;
        bytes += MESSAGE_BYTES + message.entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        fits
    });
    within.count().max(1)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::super::frame::tests::{append, batch};
    use super::super::send_memory::SendMemory;
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn message(bytes: usize) -> PeerMessage {
        append(1, &[batch(bytes)])
    }

    fn unconnected() -> Outbox {
        Outbox::new(LaneShare::new(&SendMemory::new(usize::MAX)))
    }

    fn connected() -> Outbox {
        let mut outbox = unconnected();
        outbox.connecting();
        outbox.connected();
        outbox
    }

    /// Pushes until nothing more is taken; how much that was.
    fn fill(outbox: &mut Outbox, bytes: usize, now: Instant) -> usize {
        (0..100_000).find(|_| outbox.push(GroupId(1), message(bytes), now).is_err()).unwrap()
    }

    #[test]
    fn a_turn_is_one_frame() {
        let (mut outbox, now) = (connected(), Instant::now());
        for group in 1..=100 {
            outbox.push(GroupId(group), message(10), now).unwrap();
        }
        assert!(outbox.take().is_empty(), "the turn goes on");
        assert!(outbox.seal());
        assert_eq!((outbox.take_frames(), outbox.take().len()), (1, 1));
        assert!(!outbox.seal());
        assert!(!outbox.is_quiet(), "it is being written");
        assert!(outbox.written() > 100 * 10);
        assert!(outbox.is_quiet());
    }

    #[test]
    fn a_budget_bounds_what_waits_and_writing_counts() {
        let (mut outbox, now) = (connected(), Instant::now());
        let taken = fill(&mut outbox, 1 << 20, now);
        assert!((100..=129).contains(&taken), "{taken} messages of 1 MiB");
        assert_eq!(outbox.post(vec![Bytes::from_static(b"x")], now), Err(Dropped));
        outbox.seal();
        let before = outbox.waiting_bytes();
        let pieces = outbox.take();
        assert!(pieces.iter().map(Bytes::len).sum::<usize>() >= WRITE_BYTES);
        assert_eq!(outbox.waiting_bytes(), before);
        outbox.written();
        assert!(outbox.push(GroupId(1), message(10), now).is_ok(), "there is room again");
    }

    #[test]
    fn stalled_lanes_share_one_budget_and_leave_room_for_others() {
        let memory = SendMemory::new(16 << 20);
        let now = Instant::now();
        let mut lanes = [(); 7].map(|()| Outbox::new(LaneShare::new(&memory)));
        lanes.iter_mut().for_each(Outbox::connected);

        let taken = lanes.each_mut().map(|lane| fill(lane, 1 << 20, now));
        assert_eq!(taken, [16, 8, 4, 2, 1, 1, 1]);
        for lane in &mut lanes {
            assert_eq!(lane.push(GroupId(1), append(1, &[]), now), Ok(()), "a message without entries");
        }

        let [mut first, mut second, ..] = { lanes };
        first.broke();
        second.seal();
        while !second.take().is_empty() {
            second.written();
        }
        assert_eq!(memory.used_bytes(), 0);
    }

    #[test]
    fn without_a_connection_little_is_kept_and_it_leaves_when_there_is_one() {
        let mut outbox = unconnected();
        let now = Instant::now();
        let taken = fill(&mut outbox, 1000, now);
        assert!(taken * 1000 <= PEER_LANE_UNCONNECTED_MAX_BYTES + 2000, "{taken}");
        assert!(outbox.seal(), "there is something to connect for");
        assert!(outbox.take().is_empty());
        outbox.connecting();
        outbox.connected();
        assert!(!outbox.take().is_empty());
    }

    #[test]
    fn what_a_failure_drops_is_told_and_nothing_is_taken_for_a_while() {
        let mut outbox = unconnected();
        let now = Instant::now();
        outbox.push(GroupId(3), message(10), now).unwrap();
        outbox.push(GroupId(4), message(10), now).unwrap();
        outbox.connecting();
        assert_eq!(outbox.failed(now), [GroupId(3), GroupId(4)]);
        assert_eq!(outbox.waiting_bytes(), 0);
        assert_eq!(outbox.push(GroupId(3), message(10), now), Err(Dropped));
        assert!(outbox.push(GroupId(3), message(10), now + BACKOFF_MIN).is_ok());
        // Longer each time, up to a limit.
        for _ in 0..20 {
            outbox.failed(now);
        }
        assert_eq!(outbox.push(GroupId(3), message(10), now + BACKOFF_MAX / 2), Err(Dropped));
        assert!(outbox.push(GroupId(3), message(10), now + BACKOFF_MAX).is_ok());
        outbox.failed(now);
        outbox.hurry();
        assert!(outbox.push(GroupId(3), message(10), now).is_ok());
        outbox.connected();
        assert!(outbox.broke().is_empty(), "it was sealed: whoever asks takes all groups of the lane");
        assert!(outbox.push(GroupId(3), message(10), now).is_ok(), "a broken connection is made again at once");
    }

    #[test]
    fn what_gathered_while_connecting_leaves_in_frames_of_a_bounded_size() {
        let mut outbox = unconnected();
        let now = Instant::now();
        let large = message(3 << 20);
        outbox.push(GroupId(1), large.clone(), now).unwrap();
        assert!(outbox.push(GroupId(1), large.clone(), now).is_err());
        outbox.connected();
        for _ in 0..3 {
            outbox.push(GroupId(1), large.clone(), now + SECOND).unwrap();
        }
        outbox.seal();
        assert_eq!(outbox.take_frames(), 3, "one before, one of two messages, one of the rest");
    }
}
