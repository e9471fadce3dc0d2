//! A ledger's answers to queries.

use std::collections::BTreeMap;

use thalweg_cluster::requests::usage::{Activity, NodeUsage, UsageQuery, Writers};
use thalweg_messages::usage::{Account, DAY_MS, Total, Volume};
use uuid::Uuid;

use super::{Gap, Ledger};

/// One node's accounts in one answer.
const ANSWERED_ACCOUNTS_MAX: usize = 5_000;

impl Ledger {
    pub(in crate::usage) fn answer(&self, query: &UsageQuery) -> NodeUsage {
        match query {
            UsageQuery::Accounts { topics, user, since_ms } => self.accounts(topics, user.as_deref(), *since_ms),
            UsageQuery::Totals { since_ms, until_ms } => self.totals(*since_ms, *until_ms),
            UsageQuery::Activity { since_ms } => NodeUsage {
                activity: self.activity(),
                last_loss_ms: self.last_loss_ms,
                gaps: self.crashes_after(*since_ms),
                ..NodeUsage::default()
            },
            UsageQuery::Writers => NodeUsage { writers: self.writers(), ..NodeUsage::default() },
        }
    }

    fn activity(&self) -> BTreeMap<Uuid, Activity> {
        self.topics.iter().map(|(id, ledger)| (*id, ledger.activity)).collect()
    }

    fn writers(&self) -> Writers {
        let mut writers = Writers::default();
        for (id, ledger) in &self.topics {
            for (user, account) in ledger.accounts.iter().filter(|(_, account)| account.written_bytes > 0) {
                writers.0.entry(*id).or_default().insert(user.to_string(), account.written_bytes);
            }
        }
        writers
    }

    fn crashes_after(&self, since_ms: i64) -> Vec<String> {
        self.gaps.iter().filter(|gap| gap.from_ms > 0 && gap.until_ms > since_ms).map(Gap::sentence).collect()
    }

    fn accounts(&self, topics: &[Uuid], wanted_user: Option<&str>, since_ms: i64) -> NodeUsage {
        let mut found = Vec::new();
        for (id, ledger) in topics.iter().filter_map(|id| self.topics.get_key_value(id)) {
            let wanted = ledger.accounts.iter().filter(|(user, _)| wanted_user.is_none_or(|wanted| wanted == &***user));
            found.extend(wanted.map(|(user, account)| (*id, user, account)));
        }

        let mut gaps = self.crashes_after(since_ms);
        if found.len() > ANSWERED_ACCOUNTS_MAX {
            found.sort_by_key(|(_, _, account)| std::cmp::Reverse(account.last_use_ms()));
            found.truncate(ANSWERED_ACCOUNTS_MAX);
            gaps.push(format!(
                "A node has more than {ANSWERED_ACCOUNTS_MAX} such accounts, and lists the latest ones."
            ));
        }
        if let Some(until_ms) = self.evicted_until_ms {
            gaps.push(format!(
                "A node has dropped accounts that were last used until {}, for lack of memory.",
                date(until_ms)
            ));
        }
        if let Some(loss_ms) = self.last_loss_ms {
            gaps.push(format!("Some accounts of the time before {} were lost with a node's data.", date(loss_ms)));
        }

        let accounts = found.into_iter().map(|(id, user, account)| (id, user.to_string(), Account::clone(account)));
        NodeUsage { accounts: accounts.collect(), gaps, ..NodeUsage::default() }
    }

    /// The node that has asked adds the stored bytes.
    fn totals(&self, since_ms: i64, until_ms: i64) -> NodeUsage {
        let first_day = since_ms.div_euclid(DAY_MS);
        let last_day = until_ms.saturating_sub(1).div_euclid(DAY_MS);

        let mut sums: BTreeMap<(String, String), Volume> = BTreeMap::new();
        for (_, day) in self.days.range(first_day..).take_while(|(number, _)| **number <= last_day) {
            for (space, users) in day {
                for (user, volume) in users {
                    *sums.entry((space.to_string(), user.to_string())).or_default() += *volume;
                }
            }
        }
        let totals = sums.into_iter().map(|((space, user), volume)| Total { space, user, volume, stored_bytes: 0 });

        let overlapping = self.gaps.iter().filter(|gap| {
            gap.from_ms.div_euclid(DAY_MS) <= last_day && first_day <= (gap.until_ms - 1).div_euclid(DAY_MS)
        });
        NodeUsage {
            totals: totals.collect(),
            activity: self.activity(),
            writers: self.writers(),
            gaps: overlapping.map(Gap::sentence).collect(),
            ..NodeUsage::default()
        }
    }
}

impl Gap {
    fn sentence(&self) -> String {
        match self.from_ms {
            0 => format!("Usage before {} is incomplete: {}.", date(self.until_ms), self.cause),
            from_ms => {
                format!("Usage from {} to {} is incomplete: {}.", date(from_ms), date(self.until_ms), self.cause)
            }
        }
    }
}

/// Exact to the minute, so that the sentences of several nodes are mostly equal.
fn date(date_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(date_ms).unwrap_or_default().strftime("%Y-%m-%d %H:%M UTC").to_string()
}
