//! The log's state in memory: the gathered records, the writes in flight, and the files.

use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use thalweg_protocol::Few;
use thalweg_raft_types::Limit;

use super::WalConfig;
use super::block::{BlockHeader, HEADER_LEN, size_bytes};
use super::file::WalFile;
use super::frame::FRAME_HEADER_LEN;
use super::gather::{Gather, Taken};
use super::wait::Waiters;
use crate::io::{BLOCK_SIZE_BYTES, Disk, DmaBuffer};
use crate::types::WalSequence;

pub(crate) struct State {
    pub(crate) gather: Gather,
    /// The last record that is not a hint. Later records alone cause no write.
    pub(crate) last_required: WalSequence,
    pub(crate) durable: WalSequence,
    /// The last record that a durable checkpoint covers.
    pub(crate) covered: WalSequence,
    pub(crate) waiters: Waiters,
    pub(crate) flush_wanted: bool,
    /// The next write does not wait for the drive's budget of flushes.
    pub(crate) is_hurried: bool,
    pub(crate) closed: bool,
    /// `run` has returned.
    pub(crate) ended: bool,
    pub(crate) poison: Option<Arc<io::Error>>,
    /// The last attempt to allocate space failed. Every flush and trim retries it.
    pub(crate) disk_full: bool,
    /// The log creates no more files, to leave the free space to segments.
    pub(crate) saves_space: bool,
    next_block: u64,
    durable_block: u64,
    /// `durable_block` of the last block written.
    marked_block: u64,
    /// The closing mark was written.
    marked: bool,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// Earlier files that hold needed records, oldest first.
    pub(crate) sealed: VecDeque<Sealed>,
    pub(crate) current: Current,
    /// Files that can follow the current one, by rising number.
    pub(crate) spares: VecDeque<Rc<WalFile>>,
    /// Trimmed files that wait to be renamed.
    pub(crate) recycled: VecDeque<Rc<WalFile>>,
    pub(crate) next_file_number: u64,
    pub(crate) files_total: usize,
}

pub(crate) struct Current {
    pub(crate) file: Rc<WalFile>,
    pub(crate) position: u64,
    first_block: u64,
    last_sequence: WalSequence,
}

#[derive(Clone)]
pub(crate) struct Sealed {
    pub(crate) file: Rc<WalFile>,
    /// The end of its blocks that are part of the log.
    pub(crate) size_bytes: u64,
    /// The last record that has a part in this file.
    pub(crate) last_sequence: WalSequence,
}

struct InFlight {
    block: u64,
    /// The last block of its padding, or `block`.
    last_block: u64,
    complete: WalSequence,
    len: usize,
    done: bool,
}

/// A block to be written, with its padding.
pub(crate) struct BlockWrite {
    pub(crate) block: u64,
    pub(crate) file: Rc<WalFile>,
    pub(crate) position: u64,
    pub(crate) buffer: DmaBuffer,
}

/// The result of recovery, and the files for further writes.
pub(crate) struct Beginning {
    pub(crate) last_sequence: WalSequence,
    pub(crate) last_block: u64,
    /// The size of the current file's first block if recovery wrote one, which is then the log's last block. Otherwise
    /// 0.
    pub(crate) begun_bytes: u64,
    pub(crate) sealed: VecDeque<Sealed>,
    pub(crate) current: Rc<WalFile>,
    pub(crate) spares: VecDeque<Rc<WalFile>>,
    pub(crate) next_file_number: u64,
}

impl State {
    pub(crate) fn new(beginning: Beginning) -> Self {
        let Beginning { last_sequence, last_block, begun_bytes, sealed, current, spares, next_file_number } = beginning;
        let has_begun = u64::from(begun_bytes > 0);
        let files_total = sealed.len() + 1 + spares.len();
        Self {
            gather: Gather::new(last_sequence),
            last_required: last_sequence,
            durable: last_sequence,
            covered: WalSequence::ZERO,
            waiters: Waiters::default(),
            flush_wanted: false,
            is_hurried: false,
            closed: false,
            ended: false,
            poison: None,
            disk_full: false,
            saves_space: false,
            next_block: last_block + 1,
            durable_block: last_block,
            marked_block: last_block - has_begun,
            marked: false,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            sealed,
            current: Current {
                file: current,
                position: begun_bytes,
                first_block: last_block + 1 - has_begun,
                last_sequence,
            },
            spares,
            recycled: VecDeque::new(),
            next_file_number,
            files_total,
        }
    }

    /// Whether a record other than a hint waits for a block.
    pub(crate) fn has_required(&self) -> bool {
        self.gather.first_sequence().is_some_and(|first| first <= self.last_required)
    }

    /// Makes the next flush write all gathered records.
    pub(crate) fn require_all(&mut self) -> WalSequence {
        self.last_required = self.gather.last_sequence();
        self.last_required
    }

    /// Closed, with every record in a block.
    pub(crate) fn is_drained(&self) -> bool {
        self.closed && self.gather.is_empty()
    }

    /// Whether the gathered records fill a whole block.
    pub(crate) fn fills_a_block(&self, config: &WalConfig) -> bool {
        HEADER_LEN + self.gather.payload_len() >= config.block_size_max_bytes
    }

    pub(crate) fn gathered_bytes(&self) -> usize {
        self.gather.payload_len() + self.in_flight_bytes
    }

    pub(crate) fn used_bytes(&self, config: &WalConfig) -> u64 {
        self.sealed.len() as u64 * config.file_size_bytes + self.current.position
    }

    /// The zeroed space that remains in the current file.
    fn room(&self, config: &WalConfig) -> u64 {
        let end = self.current.file.zeroed_bytes.get().min(config.file_size_bytes);
        end.saturating_sub(self.current.position)
    }

    pub(crate) fn is_full(&self, config: &WalConfig) -> bool {
        let no_more_files = self.disk_full || !self.may_grow(config);
        self.room(config) < BLOCK_SIZE_BYTES as u64
            && self.spares.is_empty()
            && self.recycled.is_empty()
            && no_more_files
    }

    pub(crate) fn trim(&mut self, sequence: WalSequence) {
        self.covered = sequence;
        while self.sealed.front().is_some_and(|oldest| oldest.last_sequence <= sequence) {
            self.recycled.extend(self.sealed.pop_front().map(|oldest| oldest.file));
        }
    }

    /// The next block to write, if there are records and space for it.
    pub(crate) fn next_write(&mut self, disk: &dyn Disk, config: &WalConfig) -> Option<BlockWrite> {
        if !self.flush_wanted
            || self.gather.is_empty()
            || Limit::WalWrites.is_reached(self.in_flight.len(), config.writes_in_flight_max)
        {
            return None;
        }
        let wanted = size_bytes(self.gather.payload_len()).min(config.block_size_max_bytes) as u64;
        let len = self.place(wanted, config)? as usize;
        let mut buffer = disk.allocate(self.padded_len(len, config));
        let payload = buffer.as_mut_slice().get_mut(HEADER_LEN..len).unwrap_or_default();
        let taken = self.gather.take(payload);
        payload.get_mut(taken.payload_len..).unwrap_or_default().fill(0);
        if self.gather.is_empty() {
            self.flush_wanted = false;
        }
        Some(self.block(taken, buffer))
    }

    /// An empty block that marks all earlier ones as durable. It is written at closing, so that corruption of the last
    /// records is not mistaken for a torn write.
    pub(crate) fn closing_mark(&mut self, disk: &dyn Disk, config: &WalConfig) -> Option<BlockWrite> {
        let page = BLOCK_SIZE_BYTES;
        if self.marked || self.marked_block == self.durable_block || self.room(config) < page as u64 {
            return None;
        }
        self.marked = true;
        let last_sequence = self.gather.last_sequence();
        let first_sequence = last_sequence.next();
        let taken = Taken { payload_len: 0, frames: 0, first_sequence, last_sequence, complete: last_sequence };
        let mut buffer = disk.allocate(self.padded_len(page, config));
        buffer.as_mut_slice().fill(0);
        Some(self.block(taken, buffer))
    }

    /// The part of `wanted` bytes that fits at the current position. Switches to the next file if this one is full or
    /// cannot be zeroed further.
    fn place(&mut self, wanted: u64, config: &WalConfig) -> Option<u64> {
        const PAGE: u64 = BLOCK_SIZE_BYTES as u64;
        if self.room(config) < PAGE {
            let at_end = config.file_size_bytes - self.current.position < PAGE;
            let spare_has_room = self.spares.front().is_some_and(|spare| spare.zeroed_bytes.get() >= PAGE);
            if at_end || (self.disk_full && spare_has_room) {
                self.next_file()?;
            }
        }
        let room = self.room(config);
        (room >= PAGE).then_some(wanted.min(room)) // Otherwise the writer waits for the filler.
    }

    /// Extends a write of `len` bytes to its sector's end, so that the next write shares no sector with it.
    fn padded_len(&self, len: usize, config: &WalConfig) -> usize {
        let sector_bytes = self.current.file.handle.sector_bytes() as u64;
        let end = (self.current.position + len as u64).next_multiple_of(sector_bytes);
        (end - self.current.position).min(self.room(config)) as usize
    }

    fn next_file(&mut self) -> Option<()> {
        let file = self.spares.pop_front()?;
        assert!(file.number > self.current.file.number, "file numbers rise");
        let last_sequence = self.current.last_sequence;
        let next = Current { file, position: 0, first_block: self.next_block, last_sequence };
        let left = std::mem::replace(&mut self.current, next);
        self.sealed.push_back(Sealed { file: left.file, size_bytes: left.position, last_sequence });
        Some(())
    }

    fn block(&mut self, taken: Taken, mut buffer: DmaBuffer) -> BlockWrite {
        let (block, position) = (self.next_block, self.current.position);
        let header = BlockHeader {
            file: self.current.file.number,
            page: (position / BLOCK_SIZE_BYTES as u64) as u32,
            block,
            file_first_block: self.current.first_block,
            durable_block: self.durable_block,
            first_sequence: taken.first_sequence.0,
            last_sequence: taken.last_sequence.0,
            frames: taken.frames,
            payload_len: taken.payload_len as u32,
        };
        buffer.content_bytes = HEADER_LEN + taken.payload_len;
        header.seal(buffer.as_mut_slice());
        let (_, padding) = buffer.as_mut_slice().split_at_mut(header.size_bytes());
        assert!(padding.len() < self.current.file.handle.sector_bytes(), "a block reaches its write's last sector");
        let last_block = header.seal_padding(padding);

        self.next_block = last_block + 1;
        self.marked_block = self.durable_block;
        self.current.position += buffer.len() as u64;
        self.current.last_sequence = self.current.last_sequence.max(taken.last_sequence);
        self.in_flight_bytes += buffer.len();
        self.in_flight.push_back(InFlight {
            block,
            last_block,
            complete: taken.complete,
            len: buffer.len(),
            done: false,
        });
        BlockWrite { block, file: Rc::clone(&self.current.file), position, buffer }
    }

    /// Notes a finished write, and advances the durable sequence over all consecutive finished blocks.
    pub(crate) fn written(&mut self, block: u64) -> Few<Waker> {
        let before = self.durable;
        if let Some(write) = self.in_flight.iter_mut().find(|write| write.block == block) {
            write.done = true;
        }
        while self.in_flight.front().is_some_and(|write| write.done) {
            let Some(first) = self.in_flight.pop_front() else { break };
            assert!(first.block == self.durable_block + 1, "blocks are acknowledged in order");
            self.durable_block = first.last_block;
            self.durable = self.durable.max(first.complete);
            self.in_flight_bytes -= first.len;
        }
        assert!(self.durable <= self.gather.last_sequence(), "durable before it was appended");
        if self.durable > before { self.waiters.satisfied(self.durable) } else { Few::new() }
    }

    fn may_grow(&self, config: &WalConfig) -> bool {
        self.lacks_files_for_next_record(config)
            || !Limit::WalFiles.is_reached(self.files_total, self.files_allowed(config))
    }

    /// No file of a record can be freed before the record is complete, so it gets its files even beyond the limit.
    fn lacks_files_for_next_record(&self, config: &WalConfig) -> bool {
        // Headers and padding at most double a record, and it can begin at the end of a file.
        let whole_files = 2 * self.gather.first_len() as u64 / config.file_size_bytes;
        whole_files > 0 && (self.files_total as u64) < whole_files + 2
    }

    /// The limit on files. It is at least two, because only a sealed file can be freed.
    pub(crate) const fn files_allowed(&self, config: &WalConfig) -> usize {
        match (self.saves_space, self.files_total) {
            (false, _) => config.files_max,
            (true, 0 | 1) => 2,
            (true, total) => total,
        }
    }

    pub(crate) fn claimed_bytes(&self, config: &WalConfig) -> u64 {
        let begun = self.spares.iter().chain([&self.current.file]);
        begun.map(|file| config.file_size_bytes.saturating_sub(file.zeroed_bytes.get())).sum()
    }

    /// Whether the filler should prepare the next file: after a quarter of the current one is used.
    pub(crate) fn wants_spare(&self, config: &WalConfig) -> bool {
        self.spares.is_empty() && self.may_grow(config) && self.current.position >= config.file_size_bytes / 4
    }
}

const _: () =
    assert!(HEADER_LEN + FRAME_HEADER_LEN < BLOCK_SIZE_BYTES, "a page holds a block with a record's first byte");
