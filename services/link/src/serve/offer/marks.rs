//! The places in the coordinators' logs from which the next offer reads its history.

use std::collections::BTreeMap;

use thalweg_messages::link::{CutStep, Mark, Since};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_service::cut::{Rounds, ask, partitions};

use super::Draft;
use crate::Site;
use crate::limits::ROUTINE_CUT_AGE_MAX;

impl Draft<'_> {
    pub(super) fn add_marks(&mut self, rounds: &Rounds) {
        let decisions = partitions(self.image, TRANSACTIONS_TOPIC).filter_map(|info| Some((info, rounds.mark(info)?)));
        // The offsets of each commit that the offer lacks were pending, or not yet written, when it read the groups.
        let offsets = partitions(self.image, OFFSETS_TOPIC)
            .filter_map(|info| Some((info, rounds.offsets.leader(info)?.bounds.end.stable)));
        for (info, offset) in decisions.chain(offsets) {
            let mark = Mark { incarnation: info.recovery.incarnation.0, offset, checksum: None };
            self.offer.marks.insert(info.group.0, mark);
        }

        // These decisions may precede the marks, while their markers follow the cut.
        self.offer.ties = rounds.held.rest.ties.iter().map(|groups| self.tie_of(groups)).collect();
    }

    /// A coordinator whose offsets may lack a commit keeps its earlier mark.
    pub(super) fn drop_silent_marks(&mut self) {
        for (info, index) in partitions(self.image, OFFSETS_TOPIC).zip(0..) {
            if self.offer.silent_coordinators.contains(&index) {
                self.offer.marks.remove(&info.group.0);
            }
        }
    }

    /// Gives the offer's marks their checksums. Returns the link's without those of a history that this cluster has lost.
    pub(super) async fn check_marks(&mut self, site: &impl Site, rounds: &Rounds, since: &Since) -> Since {
        // Most coordinators are idle, and a cluster that has gone back has interrupted its link.
        let is_routine = u128::from(since.age_ms) < ROUTINE_CUT_AGE_MAX.as_millis();
        let mut before = Vec::new();
        for (group, mark) in &mut self.offer.marks {
            let earlier = since.marks.get(group).copied().unwrap_or_default();
            if earlier.offset == mark.offset && (is_routine || mark.offset == 0) {
                mark.checksum = earlier.checksum;
            } else {
                before.extend([(*group, earlier.offset), (*group, mark.offset)]);
            }
        }

        let mut since = since.clone();
        if before.is_empty() {
            return since;
        }
        before.dedup();
        let findings = ask(site, self.image, &rounds.starts.nodes, CutStep::Checksums { before }).await;
        let found = findings.rest.checksums.iter().map(|(group, offset, checksum)| ((*group, *offset), *checksum));
        let checksums: BTreeMap<(u64, i64), u32> = found.collect();
        let checksum_at = |group: &u64, mark: &Mark| checksums.get(&(*group, mark.offset)).copied();

        for (group, mark) in &mut self.offer.marks {
            mark.checksum = mark.checksum.or(checksum_at(group, mark));
        }
        since.marks.retain(|group, mark| mark.checksum.zip(checksum_at(group, mark)).is_none_or(|(was, is)| was == is));
        since
    }
}
