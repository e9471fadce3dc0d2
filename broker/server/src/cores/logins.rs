//! Holds the logins of open connections against the users and tokens that exist now.

use std::time::Instant;

use super::Core;
use crate::clients::Client;
use crate::security::sasl::Now;

/// A connection whose user or token is deleted admits no further request, and housekeeping closes it.
pub(crate) fn review_logins<'a>(core: &Core, clients: impl IntoIterator<Item = &'a Client>) {
    let config = core.config();
    let image = core.image();
    let now = Now { instant: Instant::now(), wall_clock_ms: core.wall_clock().0 };
    for client in clients {
        let listener = client.origin.listener().and_then(|index| config.sasl.of(index));
        if let Some((session, listener)) = client.sasl().zip(listener) {
            session.borrow_mut().review(listener, &image.security, now);
        }
    }
}
