//! Divides a response's size and memory among its partitions, before any of them is read.

use thalweg_storage::log::Extent;

/// The part of a response that is still free.
#[derive(Clone, Copy, Debug)]
pub struct ResponseBudget {
    size_bytes: usize,
    memory_bytes: usize,
    is_untouched: bool,
}

/// The limits on one partition's read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadLimits {
    pub size_max_bytes: usize,
    pub memory_bytes: usize,
    /// The first partition with records returns at least one batch, however large (KIP-74).
    pub is_first: bool,
}

/// Why a partition gets no part of the budget.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unfit {
    /// Its first batch exceeds its own limit. It must come first in a later response.
    Batch,
    /// The response is full.
    Response,
}

impl ResponseBudget {
    pub fn new(size_bytes: usize, memory_bytes: usize) -> Self {
        Self { size_bytes, memory_bytes, is_untouched: true }
    }

    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Takes the next partition's part. `limit_bytes` is the client's limit for that partition.
    pub fn allot(&mut self, extent: &Extent, limit_bytes: usize) -> Result<ReadLimits, Unfit> {
        let (is_first, least_bytes) = (self.is_untouched, extent.first_batch_bytes.max(1));
        if !is_first && least_bytes > limit_bytes {
            return Err(Unfit::Batch);
        }
        if !is_first && (least_bytes > self.size_bytes || extent.memory_min_bytes() > self.memory_bytes) {
            return Err(Unfit::Response);
        }
        let left_bytes = self.size_bytes.min(self.memory_bytes.max(extent.window_bytes));
        let size_max_bytes = extent.size_max_bytes.min(limit_bytes).min(left_bytes).max(least_bytes);
        let memory_bytes = extent.memory_min_bytes().max(size_max_bytes);
        self.size_bytes = self.size_bytes.saturating_sub(size_max_bytes);
        self.memory_bytes = self.memory_bytes.saturating_sub(memory_bytes);
        self.is_untouched = false;
        Ok(ReadLimits { size_max_bytes, memory_bytes, is_first })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tail(first_batch_bytes: usize, size_bytes: usize) -> Extent {
        Extent { size_bytes, size_max_bytes: size_bytes, first_batch_bytes, ..Extent::default() }
    }

    fn allot(budget: &mut ResponseBudget, extent: Extent, limit_bytes: usize) -> Result<(usize, usize), Unfit> {
        budget.allot(&extent, limit_bytes).map(|given| (given.size_max_bytes, given.memory_bytes))
    }

    #[test]
    fn only_the_first_partition_exceeds_a_limit() {
        let mut budget = ResponseBudget::new(1000, 1000);
        assert_eq!(allot(&mut budget, tail(300, 300), 100), Ok((300, 300)));
        assert_eq!(allot(&mut budget, tail(300, 300), 100), Err(Unfit::Batch));
        assert_eq!(allot(&mut budget, tail(10, 900), 900), Ok((700, 700)));
        assert_eq!(allot(&mut budget, tail(10, 10), 100), Err(Unfit::Response));
        assert_eq!(allot(&mut ResponseBudget::new(0, 0), tail(300, 900), 0), Ok((300, 300)));
    }

    #[test]
    fn a_slice_is_charged_with_its_whole_window() {
        let (mut budget, on_disk) = (ResponseBudget::new(1000, 1000), Extent { window_bytes: 400, ..tail(0, 50) });
        assert_eq!(
            [(); 3].map(|()| allot(&mut budget, on_disk, 50)),
            [Ok((50, 400)), Ok((50, 400)), Err(Unfit::Response)]
        );
    }
}
