//! DescribeTransactions and ListTransactions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use regex::Regex;
use thalweg_protocol::{ProducerId, StrBytes, TimestampMs};

use super::ErrorCode;
use super::effect::{Producer, TopicPartition};
use super::shard::TransactionShard;
use super::state::State;
use crate::Now;

/// One transactional id in full.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Described {
    pub producer: Producer,
    pub state: State,
    pub timeout_ms: i32,
    pub started_at: TimestampMs,
    /// The partitions that have no marker yet.
    pub partitions: Vec<TopicPartition>,
}

/// One transactional id in a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    pub id: StrBytes,
    pub producer_id: ProducerId,
    pub state: State,
}

/// The filters of ListTransactions. An id must pass all of them.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// `None` matches any state. An empty set matches none: the request named only unknown states.
    pub states: Option<BTreeSet<State>>,
    /// An empty set matches any producer.
    pub producer_ids: BTreeSet<ProducerId>,
    /// Matches transactions that started longer ago than this. As in Kafka, an id without a start time also matches.
    pub duration_ms: Option<i64>,
    /// Must match the whole id.
    pub pattern: Option<Regex>,
}

impl Filter {
    fn passes(&self, state: State, producer: ProducerId, started_at: TimestampMs, now: TimestampMs) -> bool {
        let running_ms = now.0.saturating_sub(started_at.0);
        self.states.as_ref().is_none_or(|states| states.contains(&state))
            && (self.producer_ids.is_empty() || self.producer_ids.contains(&producer))
            && self.duration_ms.is_none_or(|duration_ms| running_ms > duration_ms)
    }

    /// Applies the pattern. That can take long, so it is no part of [`TransactionShard::list`].
    #[must_use]
    pub fn keep_matching(&self, mut listed: Vec<Listed>) -> Vec<Listed> {
        if let Some(pattern) = &self.pattern {
            listed.retain(|transaction| pattern.is_match(&transaction.id));
        }
        listed
    }
}

impl TransactionShard {
    /// Describes one transactional id.
    pub fn describe(&self, id: &str) -> Result<Described, ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        self.check_serving()?;
        let Some(transaction) = self.transaction(id) else {
            return self.describe_copied(id).ok_or(ErrorCode::TransactionalIdNotFound);
        };
        let current = &transaction.current;
        let (producer, state) = self.visible_state(id, current);
        Ok(Described {
            producer,
            state,
            timeout_ms: current.timeout_ms,
            started_at: current.started_at,
            partitions: current.partitions.iter().cloned().collect(),
        })
    }

    /// The number of transactional ids in each state.
    #[must_use]
    pub fn count_by_state(&self) -> BTreeMap<State, u64> {
        let mut counts = BTreeMap::new();
        self.transactions.values().for_each(|transaction| *counts.entry(transaction.current.state).or_default() += 1);
        counts
    }

    /// Lists the transactional ids at these positions that pass the filter, apart from its pattern. A removal moves
    /// other ids only to lower positions. The first page also has the ids that only a copied commit names.
    pub fn list(&self, filter: &Filter, positions: Range<usize>, now: Now) -> Result<Vec<Listed>, ErrorCode> {
        self.check_serving()?;
        let page = self.transactions.values().skip(positions.start).take(positions.len());
        let mut listed = Vec::new();
        for transaction in page {
            let (producer, state) = self.visible_state(&transaction.id, &transaction.current);
            if filter.passes(state, producer.id, transaction.current.started_at, now.date) {
                listed.push(Listed { id: transaction.id.clone(), producer_id: producer.id, state });
            }
        }

        if positions.start == 0 {
            let passes = |copied: &Listed| filter.passes(copied.state, copied.producer_id, TimestampMs::NONE, now.date);
            listed.extend(self.list_copied().filter(passes));
        }
        Ok(listed)
    }
}
