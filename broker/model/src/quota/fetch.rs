//! Decides whether a Fetch response over `consumer_byte_rate` is sent or withheld.
//!
//! Kafka withholds every response that would exceed the quota. A batch larger than the allowance of all windows is then
//! never delivered, and neither is a large batch while the client's other connections use part of the quota.

use std::cell::Cell;
use std::time::Duration;

use super::accounts::Account;

/// The state of one connection.
#[derive(Default)]
pub struct FetchGate {
    /// The last response with records was withheld.
    has_withheld: Cell<bool>,
}

/// The decision for one response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Admission {
    /// The records are sent, and were charged to the quota.
    pub is_sent: bool,
    pub throttle: Duration,
}

impl FetchGate {
    /// A response that would exceed the quota is withheld, but never twice in a row. One that can never fit is sent at
    /// once if the earlier usage is within the quota.
    pub fn admit(&self, account: &Account, now: Duration, bytes: usize, per_second: f64) -> Admission {
        let earlier = account.rate.record(now, 0, per_second);
        let throttle = account.rate.record(now, bytes as u64, per_second);
        if bytes == 0 {
            return Admission { is_sent: true, throttle };
        }
        let never_fits = bytes as f64 > account.rate.windows().allowance(per_second);
        let is_sent = throttle.is_zero() || self.has_withheld.get() || (never_fits && earlier.is_zero());
        self.has_withheld.set(!is_sent);
        if !is_sent {
            account.rate.take_back(bytes as u64);
            return Admission { is_sent, throttle: if never_fits { earlier } else { throttle } };
        }
        if throttle.is_zero() {
            return Admission { is_sent, throttle };
        }
        // The windows forget an overdraft before it is repaid. The bucket keeps it, for all of the client's connections.
        let (Ok(debt) | Err(debt)) = account.tokens.take(now, bytes, per_second, Duration::ZERO, false);
        Admission { is_sent, throttle: throttle.max(debt) }
    }
}
