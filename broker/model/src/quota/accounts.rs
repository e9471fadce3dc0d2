//! Quota usage by holder, shared by all cores.
//!
//! A connection takes the lock only on its first lookup and after quotas change.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::find::{Found, Holder, Name};
use super::rate::{Rate, Windows};
use super::tokens::Tokens;
use crate::limits::{QUOTA_ACCOUNTS_MAX, QUOTA_NAME_MAX_BYTES};

/// The clock's initial value, so that token buckets start full.
const HEAD_START: Duration = Duration::from_secs(7 * 86_400);

/// A holder's usage of one kind of quota.
pub struct Account {
    /// Used by all kinds except controller mutations, which use `tokens`. Fetches use both.
    pub rate: Rate,
    pub tokens: Tokens,
}

pub struct Accounts {
    pub windows: Windows,
    /// The total length of the samples in `controller.quota.window.*`.
    pub burst: Duration,
    began: Instant,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    accounts: HashMap<Holder, Arc<Account>>,
    /// The time of the last sweep for idle accounts.
    swept: Duration,
}

impl Accounts {
    pub fn new(windows: Windows, burst: Duration) -> Self {
        Self { windows, burst, began: Instant::now(), open: Mutex::default() }
    }

    /// The clock shared by all cores.
    pub fn now(&self) -> Duration {
        self.began.elapsed() + HEAD_START
    }

    /// The account of a quota's holder.
    ///
    /// Invented client ids must neither exhaust memory nor evade the quota. A user's clients therefore share one
    /// account if there are too many accounts, or if an id is too long to have a quota. With too many users as well,
    /// all clients under one quota entity share an account.
    pub fn of(&self, now: Duration, found: &Found) -> Arc<Account> {
        let mut open = self.lock();
        if let Some(account) = open.accounts.get(&found.holder) {
            return Arc::clone(account);
        }
        if open.accounts.len() >= QUOTA_ACCOUNTS_MAX && now.saturating_sub(open.swept) > self.windows.size() {
            self.sweep(&mut open, now);
        }
        let of_user = Holder { client_id: found.entity.client_id.clone(), ..found.holder.clone() };
        let is_long = matches!(&found.holder.client_id, Name::Is(id) if id.len() > QUOTA_NAME_MAX_BYTES);
        let holder = match open.accounts.len() {
            count if count < QUOTA_ACCOUNTS_MAX && !is_long => &found.holder,
            count if count < 2 * QUOTA_ACCOUNTS_MAX => &of_user,
            _ => &found.entity,
        };
        let new = || Arc::new(Account { rate: Rate::new(self.windows), tokens: Tokens::default() });
        Arc::clone(open.accounts.entry(holder.clone()).or_insert_with(new))
    }

    /// Drops accounts that no connection holds and whose usage has expired.
    pub fn forget_idle(&self, now: Duration) {
        self.sweep(&mut self.lock(), now);
    }

    fn sweep(&self, open: &mut Open, now: Duration) {
        open.swept = now;
        open.accounts.retain(|_, account| {
            let idle = account.rate.is_idle(now) && account.tokens.is_idle(now, self.burst);
            !idle || Arc::strong_count(account) > 1
        });
        if open.accounts.capacity() > 4 * open.accounts.len() {
            open.accounts.shrink_to_fit();
        }
    }

    #[cfg(test)]
    pub fn count(&self) -> usize {
        self.lock().accounts.len()
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        // A panic on another thread ends the process. The accounts stay consistent until then.
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
