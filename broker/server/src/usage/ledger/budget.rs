//! Keeps a ledger within its memory. Accounts and days each get half of it.

use thalweg_messages::usage::{Account, DAY_MS, RecentClient, Refusal, Volume};

use super::{Day, Ledger};

/// Older days are dropped even if there is room for them.
const DAYS_MAX: i64 = 400;
/// The user under which a day without room counts its smallest users.
const OTHER_USERS: &str = "(other)";

/// An entry's place in a map, and the allocation of its key.
const ENTRY_BYTES: usize = 96;
/// An upper bound for a new account or volume, which decides when to count again.
const ADDITION_BYTES: usize = 1024;

impl Ledger {
    /// Enforces the budget if enough has been added since the last time.
    pub(in crate::usage) fn keep_within(&mut self, budget_bytes: usize, now_ms: i64) {
        if self.progress.additions * ADDITION_BYTES > budget_bytes / 8 {
            self.enforce_budget(budget_bytes, now_ms);
        }
    }

    pub(in crate::usage) fn enforce_budget(&mut self, budget_bytes: usize, now_ms: i64) {
        self.progress.additions = 0;
        self.evict_accounts(budget_bytes / 2);
        self.evict_days(budget_bytes / 2, now_ms);
    }

    /// Drops the accounts that were used longest ago. Their topics' last use stays known.
    fn evict_accounts(&mut self, budget_bytes: usize) {
        let accounts = || self.topics.values().flat_map(|ledger| &ledger.accounts);
        let mut size_bytes: usize = accounts().map(|(user, account)| account_bytes(user, account)).sum();
        if size_bytes <= budget_bytes {
            return;
        }

        let by_topic = self.topics.iter().flat_map(|(id, ledger)| ledger.accounts.iter().map(move |it| (*id, it)));
        let mut by_age: Vec<_> =
            by_topic.map(|(id, (user, account))| (account.last_use_ms(), id, user.clone())).collect();
        by_age.sort_unstable();
        for (last_use_ms, id, user) in by_age {
            if size_bytes <= budget_bytes / 8 * 7 {
                break;
            }
            let evicted = self.topics.get_mut(&id).and_then(|ledger| ledger.accounts.remove(&user));
            size_bytes -= evicted.map_or(0, |account| account_bytes(&user, &account));
            self.evicted_until_ms = self.evicted_until_ms.max(last_use_ms);
        }
    }

    fn evict_days(&mut self, budget_bytes: usize, now_ms: i64) {
        let mut size_bytes: usize = self.days.values().map(day_bytes).sum();
        let oldest_kept = now_ms.div_euclid(DAY_MS) - DAYS_MAX;
        let mut dropped_until_ms = None;
        while self.days.len() > 1
            && let Some(oldest) = self.days.first_entry()
            && (size_bytes > budget_bytes || *oldest.key() < oldest_kept)
        {
            dropped_until_ms = Some((oldest.key() + 1) * DAY_MS);
            size_bytes -= day_bytes(&oldest.remove());
        }
        if let Some(until_ms) = dropped_until_ms {
            const CAUSE: &str = "a node keeps no earlier days";
            self.gaps.retain(|gap| gap.cause != CAUSE);
            self.note_gap(0, until_ms, CAUSE.to_owned());
        }

        if size_bytes > budget_bytes {
            self.days.values_mut().for_each(sum_smaller_half);
        }
    }
}

/// Sums up the smaller half of each space's users.
fn sum_smaller_half(day: &mut Day) {
    for users in day.values_mut() {
        let mut by_size: Vec<_> = std::mem::take(users).into_iter().collect();
        by_size.sort_by_key(|(_, volume)| volume.written_bytes.saturating_add(volume.read_bytes));
        let larger = by_size.split_off(by_size.len() / 2);

        users.extend(larger);
        for (_, volume) in by_size {
            *users.entry(OTHER_USERS.into()).or_default() += volume;
        }
    }
}

fn account_bytes(user: &str, account: &Account) -> usize {
    let of_client = |client: &RecentClient| ENTRY_BYTES + client.id.len() + client.address.len();
    let clients_bytes: usize = account.clients.iter().map(of_client).sum();
    let refusal_bytes =
        account.last_refusal.as_ref().map_or(0, |it| size_of::<Refusal>() + it.error.len() + it.reason.len());
    let producers_bytes = size_of_val(account.producer_ids.as_slice());
    ENTRY_BYTES + user.len() + size_of::<Account>() + clients_bytes + refusal_bytes + producers_bytes
}

fn day_bytes(day: &Day) -> usize {
    let users = day.values().flat_map(|users| users.keys());
    day.len() * 4 * ENTRY_BYTES + users.map(|user| ENTRY_BYTES + user.len() + size_of::<Volume>()).sum::<usize>()
}
