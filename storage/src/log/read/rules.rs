//! Checks the header fields that a batch's CRC does not cover.
//!
//! | field | checked against |
//! |---|---|
//! | base offset | the end of the previous batch; after a gap, the batch's entry in the offset index |
//! | length | the CRC, which covers the bytes up to the batch's end |
//! | leader epoch | the log's epoch history |
//! | magic | the only supported value |

use std::ops::Range;

use thalweg_protocol::records::{BatchHeader, RecordError, compute_crc};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};

use crate::io::PlantedBug;
use crate::log::index::OffsetIndex;
use crate::log::{PartitionLog, Segment};

/// A larger length is damage, and must not cause an allocation. Recompression can enlarge a batch, hence the factor.
const BATCH_SIZE_MAX_BYTES: usize = 2 * crate::wal::RECORD_LEN_MAX;

/// A batch boundary in a segment, and what is known about the batch that starts there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Cursor {
    pub(crate) position: u64,
    /// The end of the previous batch.
    pub(crate) next_offset: KafkaOffset,
    /// The batch's last offset, if the cursor comes from an index entry. `next_offset` is then only a lower bound.
    pub(crate) last_offset: Option<KafkaOffset>,
}

impl Cursor {
    pub(crate) fn at(position: u64, next_offset: KafkaOffset) -> Self {
        Self { position, next_offset, last_offset: None }
    }

    /// The boundary after the batch that starts here.
    pub(crate) fn after(self, header: &BatchHeader) -> Self {
        Self::at(self.position + header.size_bytes() as u64, header.next_offset())
    }
}

/// The gaps that a segment's offsets may have.
#[derive(Clone)]
pub(in crate::log) enum Gaps {
    None,
    /// Each batch after a gap has an entry in this verified index.
    Indexed {
        first_offset: KafkaOffset,
        index: OffsetIndex,
    },
    /// Offsets only have to increase. A scan of the whole segment then checks the sum of the headers.
    Anywhere,
}

/// What the log's state says about the batches of one segment.
#[derive(Clone)]
pub(in crate::log) struct Rules {
    next_offset: KafkaOffset,
    size_bytes: u64,
    epochs: Epochs,
    pub(in crate::log) gaps: Gaps,
}

/// Leader epochs by their first offsets.
#[derive(Clone)]
pub(in crate::log) struct Epochs(Vec<(KafkaOffset, LeaderEpoch)>);

impl Epochs {
    pub(in crate::log) fn check(&self, header: &BatchHeader) -> Result<(), String> {
        let (base, found) = (header.base_offset, header.leader_epoch);
        let after = self.0.partition_point(|(first, _)| *first <= base);
        if after.checked_sub(1).and_then(|at| self.0.get(at)).is_none_or(|(_, epoch)| *epoch == found) {
            return Ok(());
        }
        Err(format!("the batch with offset {base} has the wrong leader epoch {found}"))
    }
}

impl PartitionLog {
    pub(in crate::log) fn rules(&self, segment: &Segment) -> Rules {
        let (next_offset, size_bytes) = (segment.content.next_offset, segment.content.size_bytes);
        if self.shared.disk.has_planted(PlantedBug::UncheckedHeaders) {
            return Rules {
                next_offset: KafkaOffset(i64::MAX),
                size_bytes,
                epochs: Epochs(Vec::new()),
                gaps: Gaps::Anywhere,
            };
        }
        let gaps = if segment.may_have_gaps() { Gaps::Anywhere } else { Gaps::None };
        Rules { next_offset, size_bytes, epochs: self.stored_epochs(segment.base_offset..next_offset), gaps }
    }

    /// The epochs in the headers of the batches in `offsets`. Nothing else in the checks relates epochs to terms.
    pub(in crate::log) fn stored_epochs(&self, offsets: Range<KafkaOffset>) -> Epochs {
        let mut within = Vec::new();
        for (first, epoch) in self.terms.stored().take_while(|(first, _)| *first < offsets.end) {
            if first <= offsets.start {
                within.clear();
            }
            within.push((first, epoch));
        }
        Epochs(within)
    }
}

impl Rules {
    /// Parses and checks the header at the start of `bytes`. Returns `None` if it is incomplete.
    pub(in crate::log) fn header(&self, bytes: &[u8], cursor: Cursor) -> Result<Option<BatchHeader>, String> {
        match BatchHeader::parse(bytes) {
            Ok(header) => self.check(&header, cursor).map(|()| Some(header)),
            Err(RecordError::Truncated { .. }) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    pub(in crate::log) fn check(&self, header: &BatchHeader, cursor: Cursor) -> Result<(), String> {
        let (base, size_bytes) = (header.base_offset, header.size_bytes());
        if !self.fits(header, cursor.position) {
            return Err(format!("a batch of {size_bytes} bytes extends past the end of the segment"));
        }
        if !self.follows(header, cursor) {
            return Err(format!("the batch after offset {} has the wrong offset {base}", cursor.next_offset));
        }
        self.epochs.check(header)
    }

    pub(in crate::log) fn fits(&self, header: &BatchHeader, position: u64) -> bool {
        header.size_bytes() <= BATCH_SIZE_MAX_BYTES && position + header.size_bytes() as u64 <= self.size_bytes
    }

    fn follows(&self, header: &BatchHeader, cursor: Cursor) -> bool {
        let base = header.base_offset;
        if base < cursor.next_offset || header.last_offset_delta < 0 || header.next_offset() > self.next_offset {
            return false;
        }
        if let Some(last_offset) = cursor.last_offset {
            return header.last_offset() == last_offset;
        }
        match &self.gaps {
            Gaps::None => base == cursor.next_offset,
            Gaps::Indexed { first_offset, .. } if cursor.position == 0 => base == *first_offset,
            Gaps::Indexed { index, .. } => match index.last_offset_at(cursor.position) {
                Some(last_offset) => header.last_offset() == last_offset,
                None => base == cursor.next_offset,
            },
            Gaps::Anywhere => true,
        }
    }
}

pub(in crate::log) fn check_crc(batch: &[u8], header: &BatchHeader) -> Result<(), String> {
    if batch.len() == header.size_bytes() && compute_crc(batch) == header.crc {
        return Ok(());
    }
    Err(format!("the batch with offset {} fails its CRC check", header.base_offset))
}
