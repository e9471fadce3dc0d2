//! Detects a file operation that does not complete, without a clock or a list of operations.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// One core's operations in flight below a directory. They form two generations, and the young one becomes the old one
/// at a look that finds the old one empty.
pub struct Backlog {
    dir: PathBuf,
    generation: Cell<u64>,
    young: Cell<usize>,
    old: Cell<usize>,
    old_for_looks: Cell<u32>,
}

/// An operation in flight, until it is dropped.
pub(super) struct InFlight<'a> {
    backlog: &'a Backlog,
    generation: u64,
}

impl Backlog {
    pub fn new(dir: PathBuf) -> Rc<Self> {
        Rc::new(Self {
            dir,
            generation: Cell::new(0),
            young: Cell::new(0),
            old: Cell::new(0),
            old_for_looks: Cell::new(0),
        })
    }

    /// The backlog of the innermost directory that contains `path`.
    pub(super) fn of<'a>(all: &'a [Rc<Self>], path: &Path) -> Option<&'a Rc<Self>> {
        let containing = all.iter().filter(|backlog| path.starts_with(&backlog.dir));
        containing.max_by_key(|backlog| backlog.dir.as_os_str().len())
    }

    pub(super) fn begin(&self) -> InFlight<'_> {
        self.young.update(|count| count + 1);
        InFlight { backlog: self, generation: self.generation.get() }
    }

    /// Returns a number of intervals between calls for which some operation has been in flight.
    pub fn look(&self) -> u32 {
        if self.old.get() > 0 {
            self.old_for_looks.update(|looks| looks.saturating_add(1));
        } else {
            self.generation.update(|generation| generation + 1);
            self.old.set(self.young.take());
            self.old_for_looks.set(0);
        }
        self.old_for_looks.get()
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let backlog = self.backlog;
        let count = if self.generation == backlog.generation.get() { &backlog.young } else { &backlog.old };
        count.update(|count| count - 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stuck_operation_shows_among_many_that_complete() {
        let backlog = Backlog::new(PathBuf::new());
        let look_while_busy = || {
            let _passing = backlog.begin();
            backlog.look()
        };
        assert_eq!([(); 3].map(|()| look_while_busy()), [0, 0, 0]);

        let stuck = backlog.begin();
        assert_eq!([(); 3].map(|()| look_while_busy()), [0, 1, 2]);
        drop(stuck);
        assert_eq!(look_while_busy(), 0);
    }
}
