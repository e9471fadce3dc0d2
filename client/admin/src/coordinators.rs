//! Requests about many groups or transactional ids. Each goes to its coordinator, and follows it while it moves.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Instant;

use thalweg_client::coordinator::{self, BACKOFF, KEYS_PER_REQUEST_MAX, Key, is_moving};
use thalweg_client::{Brokers, Result, To};
use thalweg_protocol::{ErrorCode, Request};

use crate::lists::{Limits, Pieces};

/// The items that do not fit a response get POLICY_VIOLATION.
const LIMITS: Limits = Limits { excess_codes: &[ErrorCode::PolicyViolation], ..Limits::of_items(KEYS_PER_REQUEST_MAX) };

/// A request that names several groups or transactional ids of one coordinator.
pub(crate) trait ListRequest: Request {
    /// The part of the response about one name.
    type Answer;

    /// Earlier versions take a single name.
    const VERSION_WITH_LIST: i16 = 0;

    fn key(name: &str) -> Key<'_> {
        Key::Group(name)
    }

    fn naming(names: &[&str], version: i16) -> Self;

    /// The outcomes in a response to a request for `names`, each with its name.
    fn answers(response: Self::Response, names: &[&str]) -> Vec<(String, Result<Self::Answer>)>;
}

/// Outcomes by name. A name that its coordinator has omitted is missing.
pub(crate) type Answers<T> = BTreeMap<String, Result<T>>;

/// Asks the coordinators of these names.
pub(crate) async fn ask<Q: ListRequest>(brokers: &mut impl Brokers, names: &[&str]) -> Answers<Q::Answer> {
    let names = Vec::from_iter(names.iter().copied().collect::<BTreeSet<&str>>());
    let keys: Vec<Key<'_>> = names.iter().map(|name| Q::key(name)).collect();

    let mut routing = Routing::new(keys, Instant::now() + brokers.timeout());
    while let Some(by_node) = routing.next_round(brokers).await {
        for (node, positions) in by_node {
            let own: Vec<&str> = pick(&names, &positions).into_iter().copied().collect();
            let outcomes = ask_node::<Q>(brokers, To::Node(node), &own).await;
            routing.record(&positions, outcomes);
        }
    }

    let named = names.into_iter().zip(routing.into_outcomes());
    named.filter_map(|(name, outcome)| Some((name.to_owned(), outcome.transpose()?))).collect()
}

async fn ask_node<Q: ListRequest>(
    brokers: &mut impl Brokers,
    to: To,
    names: &[&str],
) -> Vec<Result<Option<Q::Answer>>> {
    let mut pieces = Pieces::new(names, LIMITS);
    while let Some(piece) = pieces.next_piece() {
        let piece: Vec<&str> = piece.into_iter().copied().collect();
        pieces.record(ask_piece::<Q>(brokers, to, &piece).await);
    }
    pieces.into_outcomes()
}

async fn ask_piece<Q: ListRequest>(
    brokers: &mut impl Brokers,
    to: To,
    names: &[&str],
) -> Result<Vec<Result<Option<Q::Answer>>>> {
    let version = brokers.version::<Q>(to).await?;
    let per_request = if version < Q::VERSION_WITH_LIST { 1 } else { LIMITS.items_max };
    let requests: Vec<Q> = names.chunks(per_request).map(|some| Q::naming(some, version)).collect();
    let responses = brokers.call_all(to, &requests).await?;

    let mut answers = HashMap::new();
    for (response, some) in responses.into_iter().zip(names.chunks(per_request)) {
        answers.extend(Q::answers(response, some));
    }
    Ok(names.iter().map(|name| answers.remove(*name).transpose()).collect())
}

/// The items at these positions.
pub(crate) fn pick<'a, I>(items: &'a [I], positions: &[usize]) -> Vec<&'a I> {
    positions.iter().filter_map(|position| items.get(*position)).collect()
}

/// Assigns keys to their coordinators, in rounds. A key is in the next round too while its coordinator moves or loads,
/// until the deadline.
pub(crate) struct Routing<'a, T> {
    keys: Vec<Key<'a>>,
    deadline: Instant,
    /// The latest outcome of each key, by its position.
    outcomes: BTreeMap<usize, Result<T>>,
}

impl<'a, T> Routing<'a, T> {
    pub(crate) const fn new(keys: Vec<Key<'a>>, deadline: Instant) -> Self {
        Self { keys, deadline, outcomes: BTreeMap::new() }
    }

    /// The positions of the keys to ask for, by coordinator. The caller must record an outcome for each.
    pub(crate) async fn next_round(&mut self, brokers: &mut impl Brokers) -> Option<BTreeMap<i32, Vec<usize>>> {
        let pending = self.pending();
        if pending.is_empty() {
            return None;
        }
        if !self.outcomes.is_empty() {
            brokers.sleep(BACKOFF).await;
        }

        let keys: Vec<Key<'a>> = pick(&self.keys, &pending).into_iter().copied().collect();
        let found = coordinator::find_all(brokers, &keys).await.unwrap_or_else(|error| vec![Err(error); keys.len()]);
        let mut by_node = BTreeMap::<i32, Vec<usize>>::new();
        for (position, coordinator) in pending.into_iter().zip(found) {
            match coordinator {
                Ok(coordinator) => by_node.entry(coordinator.node).or_default().push(position),
                Err(error) => self.record(&[position], vec![Err(error)]),
            }
        }
        Some(by_node)
    }

    fn pending(&self) -> Vec<usize> {
        let has_time = Instant::now() < self.deadline;
        let is_pending = |position: &usize| match self.outcomes.get(position) {
            None => true,
            Some(Ok(_)) => false,
            Some(Err(error)) => has_time && error.code().is_some_and(|code| is_moving(code.code())),
        };
        (0..self.keys.len()).filter(is_pending).collect()
    }

    pub(crate) fn record(&mut self, positions: &[usize], outcomes: Vec<Result<T>>) {
        assert_eq!(positions.len(), outcomes.len(), "each key has an outcome");
        self.outcomes.extend(positions.iter().copied().zip(outcomes));
    }

    /// In the order of the keys.
    pub(crate) fn into_outcomes(self) -> Vec<Result<T>> {
        self.outcomes.into_values().collect()
    }
}
