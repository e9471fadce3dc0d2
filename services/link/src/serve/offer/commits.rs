//! The commits of an offer (ADR 0083).

use thalweg_messages::link::CommitReport;
use thalweg_model::internal_topics::TRANSACTIONS_TOPIC;
use thalweg_model::metadata::is_mirrorable;
use thalweg_service::cut::partitions;

use super::Draft;

impl Draft<'_> {
    /// Adds those whose records are all in the offer's topics.
    pub(super) fn add_commits(&mut self, mut report: CommitReport) {
        let is_offered = |name: &str| self.offer.topics.contains_key(name);
        let has_all_topics = self.image.topics.keys().all(|name| !is_mirrorable(name) || is_offered(name));
        report.commits.retain(|commit| match &commit.topics {
            Some(names) => names.iter().all(|name| is_offered(name)),
            None => has_all_topics,
        });

        let has_reported = |group: u64| report.cursors.iter().any(|(reporter, _)| *reporter == group);
        self.offer.lacks_commits = !partitions(self.image, TRANSACTIONS_TOPIC).all(|info| has_reported(info.group.0));
        self.offer.commits = Some(report);
    }
}
