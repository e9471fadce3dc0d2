//! Slows down the guessing of passwords. After a few failures, each further attempt must wait twice as long.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use ring::digest::{SHA256, digest};

use crate::connection_slots::lock;

/// The attempts without a wait: for one user from an address, and for all users from it.
const FREE_FOR_USER: u32 = 5;
const FREE_FOR_ADDRESS: u32 = 30;
const WAIT_MAX: Duration = Duration::from_secs(60);
const FORGOTTEN_AFTER: Duration = Duration::from_secs(900);
const KEYS_MAX: usize = 10_000;

/// A digest of the user's name, and the address.
type Key = (Option<Vec<u8>>, Option<IpAddr>);

#[derive(Default)]
pub struct Brake(Mutex<HashMap<Key, Failures>>);

struct Failures {
    count: u32,
    last: Instant,
}

impl Brake {
    /// Counts an attempt as failed until [`Self::succeed`], so parallel ones gain nothing. The error is the wait.
    pub fn attempt(&self, user: &str, address: Option<IpAddr>) -> Result<(), Duration> {
        self.attempt_at(user, address, Instant::now())
    }

    pub fn succeed(&self, user: &str, address: Option<IpAddr>) {
        let mut known = lock(&self.0);
        known.remove(&(Some(hashed(user)), address));
        known.entry((None, address)).and_modify(|failures| failures.count = failures.count.saturating_sub(1));
    }

    fn attempt_at(&self, user: &str, address: Option<IpAddr>, now: Instant) -> Result<(), Duration> {
        let mut known = lock(&self.0);
        let by_address = address.map(|_| ((None, address), FREE_FOR_ADDRESS));
        let keys: Vec<_> = by_address.into_iter().chain([((Some(hashed(user)), address), FREE_FOR_USER)]).collect();
        let waits = keys.iter().filter_map(|(key, free)| known.get(key)?.wait(*free, now));
        if let Some(wait) = waits.max() {
            return Err(wait);
        }
        known.retain(|_, failures| now - failures.last < FORGOTTEN_AFTER);
        for (key, _) in keys {
            // A flood of names must not erase the count of the one that is being guessed.
            if known.len() >= KEYS_MAX
                && let Some(least) = known.iter().min_by_key(|(_, it)| (it.count, it.last)).map(|(key, _)| key.clone())
            {
                known.remove(&least);
            }
            let failures = known.entry(key).or_insert(Failures { count: 0, last: now });
            (failures.count, failures.last) = (failures.count + 1, now);
        }
        Ok(())
    }
}

fn hashed(user: &str) -> Vec<u8> {
    digest(&SHA256, user.as_bytes()).as_ref().to_vec()
}

impl Failures {
    fn wait(&self, free: u32, now: Instant) -> Option<Duration> {
        let wait = Duration::from_secs(2 << self.count.checked_sub(free)?.min(16)).min(WAIT_MAX);
        wait.checked_sub(now - self.last).filter(|left| !left.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_for_a_user_and_then_for_the_address() {
        let (brake, start) = (Brake::default(), Instant::now());
        let [here, there] = [[10, 0, 0, 1], [10, 0, 0, 2]].map(|address| Some(IpAddr::from(address)));
        let attempt = |user: &str, address, seconds| {
            brake.attempt_at(user, address, start + Duration::from_secs(seconds)).map_err(|wait| wait.as_secs())
        };
        assert!((0..FREE_FOR_USER).all(|_| attempt("ann", here, 0).is_ok()));
        assert_eq!([0, 2, 2, 6, 6].map(|at| attempt("ann", here, at)), [Err(2), Ok(()), Err(4), Ok(()), Err(8)]);
        assert_eq!((attempt("ann", there, 6), attempt("bob", here, 6)), (Ok(()), Ok(())));
        brake.succeed("ann", here);
        assert_eq!(attempt("ann", here, 6), Ok(()));
        let allowed = (0..100).filter(|name| attempt(&name.to_string(), there, 6).is_ok()).count();
        assert_eq!(allowed, FREE_FOR_ADDRESS as usize - 1);
    }
}
