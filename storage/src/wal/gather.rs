//! Records that wait for a block. A batch's bytes are shared until they are copied, once, into the block.

use std::collections::VecDeque;

use bytes::Bytes;

use super::frame::{FRAME_HEADER_LEN, FrameKind, put_frame_header};
use super::record::WalRecord;
use crate::types::WalSequence;

/// The limit on a record's size. The limits on requests are far lower.
pub const RECORD_LEN_MAX: usize = 256 << 20;

/// The capacity for heads that stays after a burst.
const HEADS_KEPT_BYTES: usize = 256 << 10;

pub(crate) struct Gather {
    queue: VecDeque<Waiting>,
    /// The heads of the queue's records, back to back from `heads_start` on.
    heads: Vec<u8>,
    heads_start: usize,
    /// The bytes of the first record that earlier blocks have taken.
    front_taken: usize,
    /// The payload size of the whole queue, including frame headers.
    bytes: usize,
    last_sequence: WalSequence,
}

struct Waiting {
    sequence: WalSequence,
    head_len: usize,
    tail: Bytes,
}

impl Waiting {
    fn new(sequence: WalSequence, record: &WalRecord, heads: &mut Vec<u8>) -> Self {
        let start = heads.len();
        let tail = record.encode_parts(heads);
        let waiting = Self { sequence, head_len: heads.len() - start, tail };
        assert!(waiting.len() <= RECORD_LEN_MAX, "a record of {} bytes for the write-ahead log", waiting.len());
        waiting
    }

    fn len(&self) -> usize {
        self.head_len + self.tail.len()
    }
}

/// The records that one block took.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Taken {
    pub(crate) payload_len: usize,
    pub(crate) frames: u32,
    pub(crate) first_sequence: WalSequence,
    pub(crate) last_sequence: WalSequence,
    /// The last record that ends in this block or in one before it.
    pub(crate) complete: WalSequence,
}

impl Gather {
    pub(crate) fn new(last_sequence: WalSequence) -> Self {
        Self { queue: VecDeque::new(), heads: Vec::new(), heads_start: 0, front_taken: 0, bytes: 0, last_sequence }
    }

    pub(crate) fn push(&mut self, record: &WalRecord) {
        self.last_sequence = self.last_sequence.next();
        let waiting = Waiting::new(self.last_sequence, record, &mut self.heads);
        self.bytes += FRAME_HEADER_LEN + waiting.len();
        self.queue.push_back(waiting);
    }

    pub(crate) fn last_sequence(&self) -> WalSequence {
        self.last_sequence
    }

    /// The sequence of the first record that is not completely in blocks.
    pub(crate) fn first_sequence(&self) -> Option<WalSequence> {
        self.queue.front().map(|waiting| waiting.sequence)
    }

    /// The whole size of that record, or 0.
    pub(crate) fn first_len(&self) -> usize {
        self.queue.front().map_or(0, Waiting::len)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The payload size of all records.
    pub(crate) fn payload_len(&self) -> usize {
        self.bytes
    }

    /// Fills `payload` from the queue. The queue must not be empty, and at least one byte of a record must fit.
    pub(crate) fn take(&mut self, payload: &mut [u8]) -> Taken {
        let Some(first_sequence) = self.queue.front().map(|waiting| waiting.sequence) else {
            panic!("nothing to take");
        };
        let capacity = payload.len();
        let mut room = payload;
        let mut taken = Taken {
            payload_len: 0,
            frames: 0,
            first_sequence,
            last_sequence: first_sequence,
            complete: first_sequence.previous(),
        };
        let mut heads = self.heads.split_at(self.heads_start).1;
        while let Some(front) = self.queue.front() {
            if room.len() <= FRAME_HEADER_LEN {
                break;
            }
            let (starts, left) = (self.front_taken == 0, front.len() - self.front_taken);
            let len = left.min(room.len() - FRAME_HEADER_LEN);
            let ends = len == left;
            let (head, later_heads) = heads.split_at(front.head_len);
            copy_part(head, &front.tail, self.front_taken, put_frame_header(room, FrameKind::of(starts, ends), len));
            room = room.get_mut(FRAME_HEADER_LEN + len..).unwrap_or_default();
            taken.frames += 1;
            taken.last_sequence = front.sequence;
            if ends {
                taken.complete = front.sequence;
                heads = later_heads;
                self.queue.pop_front();
                self.front_taken = 0;
                self.bytes -= FRAME_HEADER_LEN + len;
            } else {
                self.front_taken += len;
                self.bytes -= len; // Its next frame needs a header too.
            }
        }
        self.heads_start = self.heads.len() - heads.len();
        if self.heads_start > heads.len() {
            self.heads.drain(..std::mem::take(&mut self.heads_start));
            self.heads.shrink_to(HEADS_KEPT_BYTES.max(4 * self.heads.len()));
        }
        taken.payload_len = capacity - room.len();
        assert!(taken.frames > 0, "a block of {capacity} bytes has no space for a frame");
        taken
    }
}

/// Copies `to.len()` bytes of a record, starting at byte `from`.
fn copy_part(head: &[u8], tail: &[u8], from: usize, to: &mut [u8]) {
    let from_head = head.get(from..).unwrap_or_default();
    let head_len = from_head.len().min(to.len());
    let (to_head, to_tail) = to.split_at_mut(head_len);
    to_head.copy_from_slice(from_head.get(..head_len).unwrap_or_default());
    let start = from.saturating_sub(head.len());
    to_tail.copy_from_slice(tail.get(start..start + to_tail.len()).unwrap_or_default());
}
