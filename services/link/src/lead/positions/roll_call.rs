//! Rids a returning site's groups of dead members. A group with members refuses the link's offsets, and would repeat
//! all that the other site has processed.

use std::time::Instant;

use thalweg_messages::link::CutStep;
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_service::cut::{ask, partitions};

use crate::Site;
use crate::limits::{DEAD_MEMBERS_PATIENCE, ROLL_CALL_PATIENCE};

/// This leader's last roll call.
#[derive(Default)]
pub(super) struct RollCall {
    /// The time by which the members that were dead then are gone.
    ends_at: Option<Instant>,
    /// A coordinator has missed it, or an earlier one.
    was_missed: bool,
}

impl RollCall {
    pub(super) async fn call(&mut self, site: &impl Site, topics: Vec<String>) {
        if topics.is_empty() {
            return;
        }
        let image = site.image();
        let findings = ask(site, &image, &site.members().await.up, CutStep::EndSessions { topics }).await;
        self.was_missed |= partitions(&image, OFFSETS_TOPIC).any(|info| findings.leader(info).is_none());
        self.ends_at = Some(site.now() + ROLL_CALL_PATIENCE);
    }

    /// Whether a call has yet to reach some group. A new leader cannot tell how far its predecessor has got.
    fn is_due(&self, elected_at: Instant, now: Instant) -> bool {
        self.was_missed || self.ends_at.is_none() && now < elected_at + DEAD_MEMBERS_PATIENCE
    }

    /// Whether a member may have been dead since the failback.
    pub(super) fn is_open(&self, elected_at: Instant, now: Instant) -> bool {
        self.is_due(elected_at, now) || self.ends_at.is_some_and(|end| now < end)
    }

    /// Calls only once, because no site takes writes while a promotion waits.
    pub(super) async fn repeat_if_due(&mut self, site: &impl Site, elected_at: Instant, topics: Vec<String>) {
        if self.is_due(elected_at, site.now()) {
            self.call(site, topics).await;
            self.was_missed = false;
        }
    }
}
