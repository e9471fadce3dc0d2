//! Decides a leader's next step for one partition. Sans-IO.

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::remote::RemoteChange;
use thalweg_replica::orders::remote::Standing;

use crate::limits::Sizes;

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Step {
    Seed(u64),
    Record(RemoteChange),
    /// Deletes the records that only the store has, and ends the tiering.
    EndTiering,
    /// Uploads the records after the remote segments, in at most this many objects.
    Upload {
        up_to: KafkaOffset,
        objects: usize,
    },
    /// Makes the remote segments equal to the compacted log.
    Refresh,
}

/// The state of a compacted log's remote segments.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Freshness {
    /// Compaction has changed nothing since the last refresh.
    Fresh,
    /// They may have records that compaction has removed.
    Behind,
    /// As `Behind`, a day after the last refresh.
    Overdue,
}

/// Whether the remote segments must be refreshed before a cut names them, because of `max.compaction.lag.ms`.
pub(super) fn must_erase(leader: &Standing, freshness: Freshness) -> bool {
    leader.policy.has_erasure_deadline && may_be_outdated(leader, freshness)
}

fn may_be_outdated(leader: &Standing, freshness: Freshness) -> bool {
    leader.segments > 0 && leader.is_compacted_locally() && freshness != Freshness::Fresh
}

fn is_worth_refreshing(leader: &Standing, sizes: &Sizes, freshness: Freshness) -> bool {
    let uploaded_bytes = leader.local_bytes.saturating_sub(leader.waiting_bytes);
    let has_halved = leader.remote_bytes > 2 * uploaded_bytes + sizes.packed_bytes as u64;
    may_be_outdated(leader, freshness) && (has_halved || freshness == Freshness::Overdue)
}

/// `has_cuts` is whether the cluster takes cuts by itself.
pub(super) fn next_step(leader: &Standing, sizes: &Sizes, has_cuts: bool, freshness: Freshness) -> Option<Step> {
    let policy = &leader.policy;
    if let Some((seed, true)) = leader.seed {
        return Some(Step::Seed(seed));
    }
    if let Some(offset) = leader.lost_from {
        return Some(Step::Record(RemoteChange::Truncate(offset)));
    }

    match (policy.is_tiered, leader.is_tiering) {
        (true, false) => return Some(Step::Record(RemoteChange::Tiering(true))),
        (false, true) if policy.deletes_on_disable => return Some(Step::EndTiering),
        (false, true) => return Some(Step::Record(RemoteChange::Tiering(false))),
        (false, false) if !policy.is_backed_up && leader.segments > 0 && !leader.may_have_sole_copies => {
            return Some(Step::Record(RemoteChange::Truncate(KafkaOffset::ZERO)));
        }
        _ => {}
    }

    let is_continuous = has_cuts && leader.is_saved();
    if leader.is_start_pending || leader.is_frozen() || !policy.is_tiered && !is_continuous {
        return None;
    }
    if must_erase(leader, freshness) || is_worth_refreshing(leader, sizes, freshness) {
        return Some(Step::Refresh);
    }

    if leader.due_end > leader.remote_end {
        return Some(Step::Upload { up_to: leader.due_end, objects: usize::MAX });
    }
    // An active segment's records are uploaded while they are still in memory.
    let objects = (leader.waiting_bytes / sizes.object_bytes as u64) as usize;
    (objects > 0 && (is_continuous || policy.is_eager)).then_some(Step::Upload { up_to: leader.end, objects })
}

#[cfg(test)]
mod tests {
    use super::*;
    use thalweg_replica::orders::remote::Policy;

    const SIZES: Sizes = Sizes { object_bytes: 80, packed_bytes: 10, uploads: 1, blocks_bytes: 0, indexes_bytes: 0 };

    fn step(standing: &Standing, has_cuts: bool) -> Option<Step> {
        next_step(standing, &SIZES, has_cuts, Freshness::Behind)
    }

    #[test]
    fn a_tiered_topic_uploads_what_is_due_and_full_objects() {
        let policy = Policy { is_tiered: true, is_eager: true, ..Policy::default() };
        let mut leader = Standing { policy, end: KafkaOffset(9), waiting_bytes: 79, ..Standing::default() };
        assert_eq!(step(&leader, false), Some(Step::Record(RemoteChange::Tiering(true))));
        leader.is_tiering = true;
        assert_eq!(step(&leader, false), None);
        leader.waiting_bytes = 170;
        assert_eq!(step(&leader, false), Some(Step::Upload { up_to: leader.end, objects: 2 }));
        leader.due_end = KafkaOffset(4);
        assert_eq!(step(&leader, false), Some(Step::Upload { up_to: leader.due_end, objects: usize::MAX }));
        leader.policy.is_copy_disabled = true;
        assert_eq!(step(&leader, true), None);
    }

    #[test]
    fn a_list_is_dropped_only_if_every_replica_has_its_records() {
        let mut leader = Standing { segments: 1, ..Standing::default() };
        assert_eq!(step(&leader, true), Some(Step::Record(RemoteChange::Truncate(KafkaOffset::ZERO))));
        leader.may_have_sole_copies = true;
        assert_eq!(step(&leader, true), None);
    }

    fn table() -> Standing {
        let policy = Policy { is_backed_up: true, ..Policy::default() };
        Standing { policy, compacted_end: KafkaOffset(5), local_bytes: 50, segments: 1, ..Standing::default() }
    }

    #[test]
    fn a_compacted_log_is_refreshed_once_it_has_shrunk_by_half() {
        let steps = [110, 111].map(|remote_bytes| step(&Standing { remote_bytes, ..table() }, true));
        assert_eq!(steps, [None, Some(Step::Refresh)]);
    }

    #[test]
    fn erased_records_leave_daily_or_at_once_with_a_deadline() {
        let refreshes = |table: &Standing| {
            let states = [Freshness::Fresh, Freshness::Behind, Freshness::Overdue];
            states.map(|freshness| next_step(table, &SIZES, true, freshness) == Some(Step::Refresh))
        };
        let mut table = table();
        assert_eq!(refreshes(&table), [false, false, true]);
        table.policy.has_erasure_deadline = true;
        assert_eq!(refreshes(&table), [false, true, true]);
        table.local_start = KafkaOffset(2);
        assert_eq!(refreshes(&table), [false; 3], "a restored table is downloaded first");
    }
}
