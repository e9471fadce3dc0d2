//! Random choices. Each takes exactly one number from its stream.

use thalweg_storage::io::sim::SimRandom;

pub(crate) trait Choose {
    /// A number below `count`, or 0 if `count` is 0.
    fn index_below(&mut self, count: usize) -> usize;

    fn try_pick<'a, T>(&mut self, choices: &'a [T]) -> Option<&'a T> {
        choices.get(self.index_below(choices.len()))
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *self.try_pick(choices).unwrap()
    }
}

impl Choose for SimRandom {
    fn index_below(&mut self, count: usize) -> usize {
        usize::try_from(self.below(count.max(1) as u64)).unwrap()
    }
}
