//! A step changes several items together, and each of them succeeds or fails on its own.

use super::{Difference, Result, Site};
use crate::failure::Failure;

/// Returns an outcome for each item.
type Work<'a> = Box<dyn FnOnce(&mut Site) -> Vec<Result<()>> + 'a>;

pub(super) struct Step<'a> {
    /// Those of each item.
    differences: Vec<Vec<Difference>>,
    work: Work<'a>,
}

/// The items of a future step, each with its differences.
pub(super) struct Batch<T> {
    differences: Vec<Vec<Difference>>,
    items: Vec<T>,
}

impl<T> Batch<T> {
    pub(super) const fn new() -> Self {
        Self { differences: Vec::new(), items: Vec::new() }
    }

    pub(super) fn of(differences: Vec<Difference>, item: T) -> Self {
        let mut batch = Self::new();
        batch.push(differences, item);
        batch
    }

    /// Ignores an item without differences.
    pub(super) fn push(&mut self, differences: Vec<Difference>, item: T) {
        if !differences.is_empty() {
            self.differences.push(differences);
            self.items.push(item);
        }
    }

    pub(super) fn items(&self) -> &[T] {
        &self.items
    }

    pub(super) fn differences(&self) -> impl Iterator<Item = &Difference> {
        self.differences.iter().flatten()
    }

    pub(super) fn reversed(mut self) -> Self {
        self.differences.reverse();
        self.items.reverse();
        self
    }

    /// `None` without items. `work` returns an outcome for each item.
    pub(super) fn into_step<'a>(self, work: impl FnOnce(&mut Site, &[T]) -> Vec<Result<()>> + 'a) -> Option<Step<'a>>
    where
        T: 'a,
    {
        let Self { differences, items } = self;
        if items.is_empty() {
            return None;
        }
        Some(Step { differences, work: Box::new(move |site: &mut Site| work(site, &items)) })
    }
}

impl Step<'_> {
    pub(super) fn differences(&self) -> impl Iterator<Item = &Difference> {
        self.differences.iter().flatten()
    }

    /// `done` gets the differences of each item that is changed. Fails with the first failure.
    pub(super) fn run(self, site: &mut Site, done: &mut Vec<Difference>) -> Result<()> {
        let outcomes = (self.work)(site);
        assert_eq!(outcomes.len(), self.differences.len(), "each item has an outcome");
        for (differences, outcome) in self.differences.into_iter().zip(&outcomes) {
            if outcome.as_ref().err().is_none_or(Failure::is_late) {
                done.extend(differences);
            }
        }
        outcomes.into_iter().collect()
    }
}
