//! The objects that nothing names, and the time for which each has been so. Sans-IO.
//!
//! The time is monotonic, and passes only between two listings by one leader. So neither a wrong clock nor a stopped
//! cluster shortens it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _};
use crc32c::crc32c;
use thalweg_raft_types::remote::ObjectId;

const MAGIC_AND_VERSION: &[u8] = b"THALWEGU\x01\0";
/// Further objects begin their wait when these have gone.
const WATCHED_MAX: usize = 1 << 18;

#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Unnamed {
    waited_ms: BTreeMap<ObjectId, u64>,
}

/// One listing's findings. An object that it does not note loses its time.
pub(super) struct Review<'a> {
    earlier: &'a Unnamed,
    elapsed: Duration,
    retention: Duration,
    newcomers: usize,
    /// No object may go, whatever it has waited.
    pub(super) keeps_all: bool,
    /// The objects that stay only for that reason.
    pub(super) overdue: usize,
    pub(super) waiting: Unnamed,
}

impl Unnamed {
    pub(super) fn is_empty(&self) -> bool {
        self.waited_ms.is_empty()
    }

    /// `elapsed` is the time after the listing that has found these objects.
    pub(super) fn review(&self, elapsed: Duration, retention: Duration) -> Review<'_> {
        Review {
            earlier: self,
            elapsed,
            retention,
            newcomers: 0,
            keeps_all: false,
            overdue: 0,
            waiting: Self::default(),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC_AND_VERSION.to_vec();
        for (object, waited_ms) in &self.waited_ms {
            object.put(&mut out);
            out.put_u64_le(*waited_ms);
        }
        out.put_u32_le(crc32c(&out));
        out
    }

    pub(super) fn decode(file: &[u8]) -> Option<Self> {
        let (content, checksum) = file.split_last_chunk()?;
        if crc32c(content) != u32::from_le_bytes(*checksum) {
            return None;
        }

        let mut rest = content.strip_prefix(MAGIC_AND_VERSION)?;
        let mut waited_ms = BTreeMap::new();
        while !rest.is_empty() && waited_ms.len() < WATCHED_MAX {
            waited_ms.insert(ObjectId::take(&mut rest)?, rest.try_get_u64_le().ok()?);
        }
        Some(Self { waited_ms })
    }
}

impl Review<'_> {
    /// Notes an unnamed object, and returns whether its time is over. That takes two listings even without a
    /// retention, because an object may be younger than the census.
    pub(super) fn note(&mut self, object: ObjectId) -> bool {
        let Some(before_ms) = self.earlier.waited_ms.get(&object) else {
            if self.earlier.waited_ms.len() + self.newcomers < WATCHED_MAX {
                self.newcomers += 1;
                self.waiting.waited_ms.insert(object, 0);
            }
            return false;
        };

        let waited = Duration::from_millis(*before_ms) + self.elapsed;
        if waited >= self.retention {
            if !self.keeps_all {
                return true;
            }
            self.overdue += 1;
        }
        self.waiting.waited_ms.insert(object, waited.as_millis() as u64);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OBJECT: ObjectId = ObjectId { owner: 1, serial: [2; 16] };

    /// The first of these listings, a second apart, at which the object may go.
    fn expiry(retention_seconds: u64, is_unnamed: &[bool]) -> Option<usize> {
        let mut unnamed = Unnamed::default();
        is_unnamed.iter().position(|is_unnamed| {
            let mut review = unnamed.review(Duration::from_secs(1), Duration::from_secs(retention_seconds));
            let is_over = *is_unnamed && review.note(OBJECT);
            unnamed = review.waiting;
            is_over
        })
    }

    #[test]
    fn an_object_goes_after_an_unbroken_wait() {
        assert_eq!(expiry(0, &[true; 5]), Some(1));
        assert_eq!(expiry(3, &[true; 5]), Some(3));
        assert_eq!(expiry(2, &[true, true, false, true, true, true]), Some(5));
    }

    #[test]
    fn a_kept_object_is_counted_and_loses_none_of_its_wait() {
        let unnamed = Unnamed { waited_ms: [(OBJECT, 5000)].into() };
        let mut review = Review { keeps_all: true, ..unnamed.review(Duration::ZERO, Duration::from_secs(3)) };
        assert!(!review.note(OBJECT));
        assert_eq!(review.overdue, 1);
        assert!(review.waiting.review(Duration::ZERO, Duration::from_secs(3)).note(OBJECT));
    }

    #[test]
    fn the_file_keeps_its_bytes_and_opens_only_whole() {
        let unnamed = Unnamed { waited_ms: [(OBJECT, 3)].into() };
        let file = unnamed.encode();
        assert!(
            file.starts_with(&[&b"THALWEGU\x01\0\x01\0\0\0\0\0\0\0"[..], &[2; 16], b"\x03\0\0\0\0\0\0\0"].concat())
        );
        assert!((0..file.len()).all(|len| Unnamed::decode(file.split_at(len).0).is_none()));
        assert_eq!(Unnamed::decode(&file), Some(unnamed));
    }
}
