//! Sends a long list in pieces, and keeps an outcome for each item. Sans-IO.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use thalweg_client::{Error, Result};
use thalweg_protocol::ErrorCode;

/// A quota can also refuse an item on its own, because of earlier requests. The connection waits after each refusal.
const ATTEMPTS_ALONE_MAX: usize = 10;

/// The size of one request.
#[derive(Clone, Copy)]
pub struct Limits {
    pub items_max: usize,
    /// Of all its items together. A heavier item travels alone.
    pub weight_max: usize,
    /// The codes by which a broker may refuse an item only because of other items.
    pub excess_codes: &'static [ErrorCode],
}

impl Limits {
    pub const fn of_items(items_max: usize) -> Self {
        Self { items_max, weight_max: usize::MAX, excess_codes: &[] }
    }
}

/// A list on its way to a broker. The caller sends each [`next_piece`](Self::next_piece), and passes the answers to
/// [`record`](Self::record).
pub struct Pieces<'a, I, T> {
    items: &'a [I],
    excess_codes: &'static [ErrorCode],
    /// The positions of each unsent piece's items.
    unsent: VecDeque<Vec<usize>>,
    in_flight: Vec<usize>,
    /// How often an item was sent on its own, by its position.
    attempts_alone: BTreeMap<usize, usize>,
    outcomes: BTreeMap<usize, Result<T>>,
}

impl<'a, I, T> Pieces<'a, I, T> {
    pub fn new(items: &'a [I], limits: Limits) -> Self {
        Self::weighted(items, limits, |_| 0)
    }

    pub fn weighted(items: &'a [I], limits: Limits, weight_of: impl Fn(&I) -> usize) -> Self {
        let mut unsent = VecDeque::<Vec<usize>>::new();
        let mut piece_weight = 0_usize;
        for (position, item) in items.iter().enumerate() {
            let weight = weight_of(item);
            piece_weight = piece_weight.saturating_add(weight);
            match unsent.back_mut() {
                Some(piece) if piece.len() < limits.items_max && piece_weight <= limits.weight_max => {
                    piece.push(position);
                }
                _ => {
                    unsent.push_back(vec![position]);
                    piece_weight = weight;
                }
            }
        }
        Self {
            items,
            excess_codes: limits.excess_codes,
            unsent,
            in_flight: Vec::new(),
            attempts_alone: BTreeMap::new(),
            outcomes: BTreeMap::new(),
        }
    }

    pub fn next_piece(&mut self) -> Option<Vec<&'a I>> {
        assert!(self.in_flight.is_empty(), "the previous piece has its outcomes");
        self.in_flight = self.unsent.pop_front()?;
        Some(self.in_flight.iter().filter_map(|position| self.items.get(*position)).collect())
    }

    /// `answered` has an outcome for each item of the last piece. If the request itself has failed, all unsent items
    /// fail with it, because each further request could take another timeout.
    pub fn record(&mut self, answered: Result<Vec<Result<T>>>) {
        let piece = mem::take(&mut self.in_flight);
        let outcomes = match answered {
            Ok(outcomes) => outcomes,
            Err(error) => {
                let unanswered = piece.into_iter().chain(self.unsent.drain(..).flatten());
                self.outcomes.extend(unanswered.map(|position| (position, Err(error.clone()))));
                return;
            }
        };
        assert_eq!(outcomes.len(), piece.len(), "each item has an outcome");

        let is_alone = piece.len() == 1;
        let mut excess = Vec::new();
        for (position, outcome) in piece.into_iter().zip(outcomes) {
            let code = outcome.as_ref().err().and_then(Error::code);
            if code.is_some_and(|code| self.deserves_repetition(position, code, is_alone)) {
                excess.push(position);
            } else {
                self.outcomes.insert(position, outcome);
            }
        }

        // The pieces shrink with each repetition, so an item ends up accepted, or refused on its own.
        for half in excess.chunks(excess.len().div_ceil(2).max(1)).rev() {
            self.unsent.push_front(half.to_vec());
        }
    }

    fn deserves_repetition(&mut self, position: usize, code: ErrorCode, was_alone: bool) -> bool {
        if !self.excess_codes.contains(&code) {
            return false;
        }
        if !was_alone {
            return true;
        }
        let attempts = self.attempts_alone.entry(position).or_default();
        *attempts += 1;
        code == ErrorCode::ThrottlingQuotaExceeded && *attempts < ATTEMPTS_ALONE_MAX
    }

    /// In the order of the items.
    pub fn into_outcomes(self) -> Vec<Result<T>> {
        assert_eq!(self.outcomes.len(), self.items.len(), "all pieces were sent");
        self.outcomes.into_values().collect()
    }

    /// The whole exchange, for a caller whose requests block.
    pub fn send_with(mut self, mut send: impl FnMut(&[&'a I]) -> Result<Vec<Result<T>>>) -> Vec<Result<T>> {
        while let Some(piece) = self.next_piece() {
            self.record(send(&piece));
        }
        self.into_outcomes()
    }
}

/// The outcome of an item that a response lacks. It may or may not have changed.
pub fn omitted(context: String) -> Result<()> {
    let message = Some("the response omits it".to_owned());
    Err(Error::Refused { context, code: ErrorCode::UnknownServerError.code(), message })
}

/// The outcome of a list of one item.
///
/// # Panics
/// If the list had another length.
pub fn only<T>(outcomes: Vec<T>) -> T {
    let Ok([outcome]) = <[T; 1]>::try_from(outcomes) else { unreachable!("one item has one outcome") };
    outcome
}

/// The outcomes of two steps, of which the later one was taken only for the successes of the earlier one.
pub fn merge<A, B, E>(earlier: Vec<Result<A, E>>, later: Vec<Result<B, E>>) -> Vec<Result<B, E>> {
    assert_eq!(earlier.iter().flatten().count(), later.len(), "each success has a later outcome");
    let mut later = later.into_iter();
    let merged = earlier.into_iter().filter_map(|outcome| match outcome {
        Ok(_) => later.next(),
        Err(error) => Some(Err(error)),
    });
    merged.collect()
}

#[cfg(test)]
mod tests {
    use thalweg_client::{Error, Result, check};
    use thalweg_protocol::ErrorCode;

    use super::{ATTEMPTS_ALONE_MAX, Limits, Pieces};

    fn values(outcomes: Vec<Result<usize>>) -> Vec<Option<usize>> {
        outcomes.into_iter().map(Result::ok).collect()
    }

    #[test]
    fn a_piece_stays_within_both_limits() {
        let limits = Limits { weight_max: 10, ..Limits::of_items(3) };
        let mut sent = Vec::new();
        Pieces::weighted(&[1_usize, 1, 1, 1, 9, 11, 2], limits, |item| *item).send_with(|piece| {
            sent.push(piece.iter().map(|item| **item).collect::<Vec<_>>());
            Ok(vec![Ok(()); piece.len()])
        });
        assert_eq!(sent, [vec![1, 1, 1], vec![1, 9], vec![11], vec![2]]);
    }

    #[test]
    fn an_item_is_too_much_only_if_it_is_refused_alone() {
        let limits = Limits { excess_codes: &[ErrorCode::PolicyViolation], ..Limits::of_items(10) };
        let outcomes = Pieces::new(&[4_usize, 20, 5, 6, 3], limits).send_with(|piece| {
            let mut total = 0;
            let answer = |item: &&usize| {
                total += **item;
                check("", if total > 10 { ErrorCode::PolicyViolation.code() } else { 0 }).map(|()| **item)
            };
            Ok(piece.iter().map(answer).collect())
        });
        assert_eq!(values(outcomes), [Some(4), None, Some(5), Some(6), Some(3)]);
    }

    #[test]
    fn a_quota_that_never_has_room_ends_the_attempts() {
        let limits = Limits { excess_codes: &[ErrorCode::ThrottlingQuotaExceeded], ..Limits::of_items(10) };
        let mut requests = 0;
        let outcomes = Pieces::new(&[1_usize], limits).send_with(|_| {
            requests += 1;
            Ok(vec![check("", ErrorCode::ThrottlingQuotaExceeded.code()).map(|()| 1)])
        });
        assert_eq!(values(outcomes), [None]);
        assert_eq!(requests, ATTEMPTS_ALONE_MAX);
    }

    #[test]
    fn a_failed_request_keeps_earlier_outcomes_and_ends_the_list() {
        let mut requests = 0;
        let outcomes = Pieces::new(&[1_usize, 2, 3, 4, 5], Limits::of_items(2)).send_with(|piece| {
            requests += 1;
            if requests == 2 { Err(Error::NoController) } else { Ok(piece.iter().map(|item| Ok(**item)).collect()) }
        });
        assert_eq!(values(outcomes), [Some(1), Some(2), None, None, None]);
        assert_eq!(requests, 2);
    }
}
