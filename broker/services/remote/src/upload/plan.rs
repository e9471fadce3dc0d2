//! Decides a leader's next step for one partition. Sans-IO.

use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::remote::RemoteChange;
use thalweg_replica::orders::remote::Standing;

use crate::limits::{PACKED_AGE_MAX_MS, Sizes};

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
    /// Uploads the whole log again.
    Replace,
}

/// `has_cuts` is whether the cluster takes cuts by itself.
pub(super) fn next_step(it: &Standing, sizes: &Sizes, has_cuts: bool, now: TimestampMs) -> Option<Step> {
    let policy = &it.policy;
    if let Some((seed, true)) = it.seed {
        return Some(Step::Seed(seed));
    }
    if let Some(offset) = it.lost_from {
        return Some(Step::Record(RemoteChange::Truncate(offset)));
    }
    match (policy.is_tiered, it.is_tiering) {
        (true, false) => return Some(Step::Record(RemoteChange::Tiering(true))),
        (false, true) if policy.deletes_on_disable => return Some(Step::EndTiering),
        (false, true) => return Some(Step::Record(RemoteChange::Tiering(false))),
        (false, false) if !policy.is_backed_up && it.segments > 0 && !it.may_have_sole_copies => {
            return Some(Step::Record(RemoteChange::Truncate(KafkaOffset::ZERO)));
        }
        _ => {}
    }
    let is_continuous = has_cuts && it.is_saved();
    if it.is_start_pending || it.is_frozen() || !policy.is_tiered && !is_continuous {
        return None;
    }
    if it.compacted_end > it.log_start && it.local_start == it.log_start {
        let uploaded_bytes = it.local_bytes.saturating_sub(it.waiting_bytes);
        let is_old = it.oldest.is_some_and(|oldest| now.0 - oldest.0 > PACKED_AGE_MAX_MS);
        let slack_bytes = if is_old { uploaded_bytes / 16 } else { uploaded_bytes + sizes.packed_bytes as u64 };
        if it.remote_bytes > uploaded_bytes + slack_bytes {
            return Some(Step::Replace);
        }
    }
    if it.due_end > it.remote_end {
        return Some(Step::Upload { up_to: it.due_end, objects: usize::MAX });
    }
    // An active segment's records are uploaded while they are still in memory.
    let objects = (it.waiting_bytes / sizes.object_bytes as u64) as usize;
    (objects > 0 && (is_continuous || policy.is_eager)).then_some(Step::Upload { up_to: it.end, objects })
}

#[cfg(test)]
mod tests {
    use super::*;
    use thalweg_replica::orders::remote::Policy;

    const SIZES: Sizes = Sizes { object_bytes: 80, packed_bytes: 10, uploads: 1, blocks_bytes: 0, indexes_bytes: 0 };

    fn step(standing: &Standing, has_cuts: bool) -> Option<Step> {
        next_step(standing, &SIZES, has_cuts, TimestampMs(0))
    }

    #[test]
    fn a_tiered_topic_uploads_what_is_due_and_full_objects() {
        let policy = Policy { is_tiered: true, is_eager: true, ..Policy::default() };
        let mut it = Standing { policy, end: KafkaOffset(9), waiting_bytes: 79, ..Standing::default() };
        assert_eq!(step(&it, false), Some(Step::Record(RemoteChange::Tiering(true))));
        it.is_tiering = true;
        assert_eq!(step(&it, false), None);
        it.waiting_bytes = 170;
        assert_eq!(step(&it, false), Some(Step::Upload { up_to: it.end, objects: 2 }));
        it.due_end = KafkaOffset(4);
        assert_eq!(step(&it, false), Some(Step::Upload { up_to: it.due_end, objects: usize::MAX }));
        it.policy.is_copy_disabled = true;
        assert_eq!(step(&it, true), None);
    }

    #[test]
    fn a_list_is_dropped_only_if_every_replica_has_its_records() {
        let mut it = Standing { segments: 1, ..Standing::default() };
        assert_eq!(step(&it, true), Some(Step::Record(RemoteChange::Truncate(KafkaOffset::ZERO))));
        it.may_have_sole_copies = true;
        assert_eq!(step(&it, true), None);
    }

    #[test]
    fn a_compacted_log_is_uploaded_again_once_it_has_shrunk_by_half() {
        let policy = Policy { is_backed_up: true, ..Policy::default() };
        let it = Standing { policy, compacted_end: KafkaOffset(5), local_bytes: 50, ..Standing::default() };
        let steps = [110, 111].map(|remote_bytes| step(&Standing { remote_bytes, ..it.clone() }, true));
        assert_eq!(steps, [None, Some(Step::Replace)]);
    }
}
