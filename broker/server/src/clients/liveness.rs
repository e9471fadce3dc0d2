//! Tells whether a client was still using its connection after a given time, such as an election.
//!
//! A request proves nothing, because the network may have delayed it. The retry of a refused request does.

use std::time::Instant;

use thalweg_protocol::messages::ApiKey;

#[derive(Clone, Copy)]
pub(crate) struct Liveness {
    /// The client has sent its further requests after this.
    alive_at: Instant,
    refused: Option<Refusal>,
}

#[derive(Clone, Copy)]
struct Refusal {
    api: ApiKey,
    at: Instant,
}

impl Liveness {
    pub(crate) const fn new(opened: Instant) -> Self {
        Self { alive_at: opened, refused: None }
    }

    /// Whether a request was sent after `time`. If that is unknown, the caller must make the client retry it.
    pub(crate) fn is_sent_after(&mut self, api: ApiKey, time: Instant, now: Instant) -> bool {
        if let Some(refusal) = self.refused.take_if(|refusal| refusal.api == api) {
            self.alive_at = refusal.at;
        }
        if self.alive_at < time {
            self.refused = Some(Refusal { api, at: now });
        }
        self.alive_at >= time
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_retry_shows_that_an_older_connection_is_in_use() {
        let opened = Instant::now();
        let at = |seconds| opened + Duration::from_secs(seconds);
        let mut liveness = Liveness::new(opened);
        assert!(liveness.is_sent_after(ApiKey::EndTxn, opened, at(1)));

        let apis = [ApiKey::AddOffsetsToTxn, ApiKey::EndTxn, ApiKey::EndTxn, ApiKey::AddOffsetsToTxn];
        assert_eq!(apis.map(|api| liveness.is_sent_after(api, at(2), at(3))), [false, false, true, true]);
        assert!(!liveness.is_sent_after(ApiKey::EndTxn, at(4), at(5)), "a later election");
    }
}
