//! The topics and groups that a running restore had to leave out, and their place in its report. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::loss::{Consent, Loss, LossKind};
use thalweg_messages::remote::{Report, UnsetOffset};
use thalweg_service::cluster::TopicOffsets;

use super::losses::unset_offsets;

#[derive(Default)]
pub(super) struct LeftOut {
    /// A sentence for each topic.
    topics: Vec<String>,
    groups: BTreeMap<String, RefusedOffsets>,
}

struct RefusedOffsets {
    loss: Loss,
    is_share: bool,
    offsets: TopicOffsets,
}

impl LeftOut {
    pub(super) fn set_topics(&mut self, topics: Vec<String>) {
        self.topics = topics;
    }

    /// A further attempt has set its offsets.
    pub(super) fn remove_group(&mut self, group: &str) {
        self.groups.remove(group);
    }

    pub(super) fn add_group(&mut self, group: &str, is_share: bool, offsets: TopicOffsets, reason: &str) {
        self.groups.insert(group.to_owned(), RefusedOffsets { loss: unset_offsets(group, reason), is_share, offsets });
    }

    /// The log has every offset, because a change of the controller's leader loses the report.
    pub(super) fn log(&self) {
        for remark in &self.topics {
            tracing::warn!(remark, "a restore has left something out");
        }
        for (group, refused) in &self.groups {
            for (topic, partitions) in &refused.offsets {
                let rows = partitions.iter().map(|(partition, at)| format!("{topic},{partition},{}", at.offset));
                let offsets = rows.collect::<Vec<_>>().join(" ");
                tracing::warn!(
                    ?group,
                    is_share = refused.is_share,
                    offsets,
                    "a restore could not set the offsets of a group"
                );
            }
        }
    }

    /// A loss that nobody has accepted becomes a fault.
    pub(super) fn add_to(self, report: &mut Report, consent: &Consent) {
        let hint = "use `thalweg topic restore` with `--as NAME`";
        report.faults.extend(self.topics.iter().map(|fault| format!("{fault}; {hint}")));

        let planned: BTreeSet<_> = report.losses.iter().map(|loss| loss.subject.clone()).collect();
        for (group, RefusedOffsets { loss, is_share, offsets }) in self.groups {
            if !consent.accepts(LossKind::MissingOffsets) {
                report.faults.push(loss.to_string());
            }
            if !planned.contains(&loss.subject) {
                report.losses.push(loss);
            }
            for (topic, partitions) in offsets {
                report.unset_offsets.extend(partitions.into_iter().map(|(partition, committed)| UnsetOffset {
                    group: group.clone(),
                    is_share,
                    topic: topic.clone(),
                    partition,
                    offset: committed.offset,
                }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use thalweg_messages::link::GroupOffset;

    use super::*;

    fn report_after_a_late_member(consent: &Consent) -> Report {
        let committed = GroupOffset { offset: 4, metadata: String::new(), has_epoch: false };
        let partitions = (0..300).map(|partition| (partition, committed.clone())).collect();
        let mut left_out = LeftOut::default();
        left_out.add_group("billing", false, [("orders".to_owned(), partitions)].into(), "it has members");

        let mut report = Report::default();
        left_out.add_to(&mut report, consent);
        report
    }

    #[test]
    fn a_group_that_gets_a_member_fails_the_restore_and_all_its_offsets_are_told() {
        let failed = report_after_a_late_member(&Consent::default());
        assert_eq!((failed.faults.len(), failed.unset_offsets.len()), (1, 300));

        let accepted = report_after_a_late_member(&Consent::default().with(LossKind::MissingOffsets));
        assert_eq!(accepted, Report { faults: Vec::new(), ..failed });
    }
}
