//! A ledger's answers to questions.

use std::collections::BTreeMap;

use thalweg_cluster::question::usage::{NodeUsage, UsageQuestion};
use thalweg_messages::usage::{Account, DAY_MS, Total, Volume};
use thalweg_model::metadata::ClusterImage;
use uuid::Uuid;

use super::Ledger;

/// One node's accounts in one answer.
const ANSWERED_ACCOUNTS_MAX: usize = 5_000;

impl Ledger {
    pub(in crate::usage) fn answer(&self, question: &UsageQuestion, image: &ClusterImage) -> NodeUsage {
        match question {
            UsageQuestion::Accounts { topics, user } => self.accounts(topics, user.as_deref()),
            UsageQuestion::Totals { since_ms, until_ms } => self.totals(*since_ms, *until_ms, image),
            UsageQuestion::Activity => NodeUsage {
                activity: self.topics.iter().map(|(id, ledger)| (*id, ledger.activity)).collect(),
                last_loss_ms: self.last_loss_ms,
                ..NodeUsage::default()
            },
        }
    }

    fn accounts(&self, topics: &[Uuid], wanted_user: Option<&str>) -> NodeUsage {
        let mut found = Vec::new();
        for (id, ledger) in topics.iter().filter_map(|id| self.topics.get_key_value(id)) {
            let wanted = ledger.accounts.iter().filter(|(user, _)| wanted_user.is_none_or(|wanted| wanted == &***user));
            found.extend(wanted.map(|(user, account)| (*id, user, account)));
        }

        let mut gaps = Vec::new();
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

    fn totals(&self, since_ms: i64, until_ms: i64, image: &ClusterImage) -> NodeUsage {
        let first_day = since_ms.div_euclid(DAY_MS);
        let last_day = until_ms.saturating_sub(1).div_euclid(DAY_MS);

        let mut sums: BTreeMap<(String, String), (Volume, u64)> = BTreeMap::new();
        for (_, day) in self.days.range(first_day..).take_while(|(number, _)| **number <= last_day) {
            for (space, users) in day {
                for (user, volume) in users {
                    sums.entry((space.to_string(), user.to_string())).or_default().0 += *volume;
                }
            }
        }
        for (key, stored_bytes) in self.stored_by_writer(image) {
            sums.entry(key).or_default().1 = stored_bytes;
        }
        let totals =
            sums.into_iter().map(|((space, user), (volume, stored_bytes))| Total { space, user, volume, stored_bytes });

        let overlapping = self.gaps.iter().filter(|gap| {
            gap.from_ms.div_euclid(DAY_MS) <= last_day && first_day <= (gap.until_ms - 1).div_euclid(DAY_MS)
        });
        let gaps = overlapping.map(|gap| match gap.from_ms {
            0 => format!("Usage before {} is incomplete: {}.", date(gap.until_ms), gap.cause),
            from_ms => format!("Usage from {} to {} is incomplete: {}.", date(from_ms), date(gap.until_ms), gap.cause),
        });
        NodeUsage { totals: totals.collect(), gaps: gaps.collect(), ..NodeUsage::default() }
    }
}

/// Exact to the minute, so that the sentences of several nodes are mostly equal.
fn date(date_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(date_ms).unwrap_or_default().strftime("%Y-%m-%d %H:%M UTC").to_string()
}
