//! Decides whether a Fetch response over `consumer_byte_rate` is sent or withheld.
//!
//! Kafka withholds every response that would exceed the quota. A batch larger than the allowance of all windows is then
//! never delivered, and neither is a large batch while the client's other connections use part of the quota.

use std::cell::Cell;
use std::time::Duration;

use super::rate::Rate;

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
    /// A response that would exceed the quota is withheld once, unless it can never fit. It is then sent as soon as the
    /// earlier usage is within the quota, and the client is throttled afterwards.
    pub fn admit(&self, rate: &Rate, now: Duration, bytes: u64, per_second: f64) -> Admission {
        let may_overdraw = self.has_withheld.get() || bytes as f64 > rate.windows().allowance(per_second);
        let debt = rate.record(now, 0, per_second);
        let throttle = rate.record(now, bytes, per_second);
        let is_sent = throttle.is_zero() || (may_overdraw && debt.is_zero());
        if bytes > 0 {
            self.has_withheld.set(!is_sent);
        }
        if is_sent {
            return Admission { is_sent, throttle };
        }
        rate.take_back(bytes);
        Admission { is_sent, throttle: if may_overdraw { debt } else { throttle } }
    }
}
