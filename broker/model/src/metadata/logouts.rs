//! The console's sessions that were logged out before their end.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

/// Beyond these, a user's older sessions all count as logged out.
const LOGOUTS_PER_USER_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Logout {
    /// The time at which the session would have ended.
    pub ends_ms: i64,
    pub session: String,
    pub user: String,
}

/// By user, the earliest end first.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Logouts(OrdMap<String, Arc<BTreeSet<Logout>>>);

impl Logouts {
    pub fn add(&mut self, logout: Logout) {
        let of_user = Arc::make_mut(self.0.entry(logout.user.clone()).or_default());
        of_user.insert(logout);
        if of_user.len() > LOGOUTS_PER_USER_MAX {
            of_user.pop_first();
        }
    }

    /// Forgets the users all of whose logged-out sessions have ended anyway.
    pub fn expire(&mut self, now_ms: i64) {
        let newest = self.0.values().filter_map(|of_user| of_user.last());
        let users: Vec<_> = newest.filter(|logout| logout.ends_ms < now_ms).map(|logout| logout.user.clone()).collect();
        for user in users {
            self.0.remove(&user);
        }
    }

    pub fn has(&self, logout: &Logout) -> bool {
        self.0.get(&logout.user).is_some_and(|of_user| {
            let may_be_dropped = of_user.len() == LOGOUTS_PER_USER_MAX && of_user.first() > Some(logout);
            may_be_dropped || of_user.contains(logout)
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = &Logout> {
        self.0.values().flat_map(|of_user| of_user.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logout(user: &str, ends_ms: i64) -> Logout {
        Logout { ends_ms, session: "s".to_owned(), user: user.to_owned() }
    }

    #[test]
    fn a_flood_of_logouts_revives_no_session_and_ends_none_of_another_user() {
        let mut logouts = Logouts::default();
        logouts.add(logout("bob", 5));
        (0..1000).for_each(|ends_ms| logouts.add(logout("ann", ends_ms)));
        assert!((0..1000).all(|ends_ms| logouts.has(&logout("ann", ends_ms))));
        assert_eq!(
            [logout("ann", 1000), logout("bob", 4), logout("bob", 5)].map(|it| logouts.has(&it)),
            [false, false, true]
        );

        logouts.expire(6);
        assert_eq!(logouts.iter().count(), LOGOUTS_PER_USER_MAX);
    }
}
