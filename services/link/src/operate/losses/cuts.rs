//! The losses of a failover that follow from its cut, or from an unfinished copy. Sans-IO.

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_messages::link::{Cut, MirrorCut, PartitionStatus, Stage};
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::selection::Selection;
use thalweg_service::cut::Cover;

use super::of_topic;
use crate::limits::STALE_AGE_MIN;
use crate::status::{Seen, View};
use crate::ties::{Components, Part};

const WAYS_OUT: &str = "--topics leaves it out, and --force fails over anyway";

/// For a mirror of a link with cuts: it has none, or may lack some of its records.
pub(in crate::operate) fn of_doubtful_cut(seen: &Seen<'_>, cover: Option<Cover<'_>>) -> Option<Loss> {
    let loss = |kind, reason| Some(of_topic(kind, &seen.status.name, format!("{reason}; {WAYS_OUT}")));
    let Some(cover) = cover else {
        let reason = "it has no cut, because its copy has not finished, so transactions may be incomplete";
        return loss(LossKind::SplitTransactions, reason);
    };

    let mut ignored = cover.partitions.iter().skip(seen.mirror.partitions.len());
    if ignored.any(|bounds| bounds.end.offset > 0) {
        let reason =
            "it has no cut, because the link ignores partitions with records, so transactions may be incomplete";
        return loss(LossKind::SplitTransactions, reason);
    }
    let precedes_copy = (0..seen.mirror.partitions.len()).any(|index| cover.precedes_copy(seen.mirror, index));
    if precedes_copy && of_new_copy(seen).is_none() {
        return loss(LossKind::StalePartitions, "its cut is older than its new copy, and so lacks keys");
    }
    if seen.may_lack(&cover) {
        let reason = "a partition has no leader that answers, so it may lack records of its cut";
        return loss(LossKind::StalePartitions, reason);
    }
    None
}

/// For a mirror of a link without cuts: it lacks records that the source had when the copy began, or keys that the
/// source has compacted ahead of it.
pub(in crate::operate) fn of_first_copy(seen: &Seen<'_>) -> Option<Loss> {
    let mut partitions = seen.mirror.partitions.iter().zip(&seen.status.partitions);
    let (_, status) = partitions.find(|(known, status)| {
        // Below level 7, only the leader knows of the compaction.
        let whole_from = status.whole_from.max(known.whole_from.unwrap_or(0));
        status.end.map_or(0, |end| end.offset) < known.may_skip_to.max(whole_from)
    })?;

    let detail = format!("the copy of partition {} {}; {WAYS_OUT}", status.partition, unfinished_state(status));
    Some(of_topic(LossKind::StalePartitions, &seen.status.name, detail))
}

/// For a mirror of a link without cuts: a new leader does not know its lag yet, so the mirror may be far behind.
pub(in crate::operate) fn of_unknown_lag(seen: &Seen<'_>) -> Option<Loss> {
    let mut partitions = seen.mirror.partitions.iter().zip(&seen.status.partitions);
    let (_, status) = partitions.find(|(known, status)| known.is_fetched() && !status.has_known_lag())?;

    let partition = status.partition;
    let detail = format!("the lag of partition {partition} is unknown, because its leader is new");
    Some(of_topic(LossKind::StalePartitions, &seen.status.name, format!("{detail}; {WAYS_OUT}")))
}

/// The link has emptied a partition, and its new copy is not known to have finished.
pub(in crate::operate) fn of_new_copy(seen: &Seen<'_>) -> Option<Loss> {
    let mut partitions = seen.mirror.partitions.iter().zip(&seen.status.partitions);
    let (_, status) = partitions.find(|(known, status)| {
        known.recopy_end.is_some_and(|recopy_end| status.end.is_none_or(|end| end.offset < recopy_end))
    })?;

    let state = unfinished_state(status);
    let detail =
        format!("partition {} was emptied for a new copy, which {state}; --topics leaves it out", status.partition);
    Some(of_topic(LossKind::StalePartitions, &seen.status.name, detail))
}

const fn unfinished_state(status: &PartitionStatus) -> &'static str {
    if status.end.is_some() { "has not finished" } else { "has no leader that answers" }
}

/// The mirror was far behind already when the source was last heard, `silent_ms` ago.
pub(in crate::operate) fn of_age(seen: &Seen<'_>, cut: Option<&MirrorCut>, silent_ms: u64) -> Option<Loss> {
    let age_ms = match cut {
        Some(cut) if cut.is_final() => return None,
        Some(cut) => cut.age_ms?,
        None => seen.status.partitions.iter().map(|partition| partition.lag_ms).max()?,
    };
    let behind = Duration::from_millis(age_ms.saturating_sub(silent_ms));
    if behind < STALE_AGE_MIN {
        return None;
    }

    let seconds = behind.as_secs();
    let detail =
        format!("it would lack the last {seconds} s before the source's last answer; --max-age sets the limit");
    Some(of_topic(LossKind::StalePartitions, &seen.status.name, detail))
}

/// Another link has copied topics from the same source, up to another moment.
pub(in crate::operate) fn of_sibling(view: &View) -> Option<Loss> {
    let sibling = &view.image.sibling_of(&view.link)?.spec.name;
    let detail = "it has topics of the same source, so transactions and groups that span both links may be incomplete";
    Some(Loss::new(LossKind::SplitTransactions, format!("link {sibling}"), detail))
}

/// A mirror that was promoted by itself has commits that this one's cut lacks.
pub(in crate::operate) fn of_earlier_promotion(view: &View, seen: &Seen<'_>, cut: &Cut) -> Option<Loss> {
    cut.topics.get(seen.source_name)?.is_behind_until_ms?;
    view.in_stage(Stage::Promoted).first()?;
    let detail = "it may lack its part of transactions that a promoted topic has";
    Some(of_topic(LossKind::SplitTransactions, &seen.status.name, detail))
}

/// The mirrors that stay, although commits have tied them to one that is switched.
pub(in crate::operate) fn of_selection(view: &View, selection: &Selection, cut: &Cut) -> Vec<Loss> {
    let Some(log) = &cut.tie_log else { return Vec::new() };
    let has_topic = |name: &String| selection.has(&view.link.mirror_name(name));
    let is_selected = |part: &Part| match part {
        Part::Topic(name) => has_topic(name),
        // Its position would stay at this cut, while its results go on arriving.
        Part::Group(group) => cut.groups.get(group).is_some_and(|inputs| inputs.keys().any(has_topic)),
        Part::Coordinator(_) => false,
    };
    let ties = Components::of_log(log).ties_with(&is_selected);

    let staying = view.mirrors().filter(|seen| seen.mirror.stage.is_copying() && !selection.has(&seen.status.name));
    // The link would go on copying the positions in their inputs, without the results.
    let groups = ties.iter().flat_map(|tie| &tie.groups).filter_map(|group| cut.groups.get(group));
    let inputs: BTreeSet<&str> = groups.flat_map(|topics| topics.keys()).map(String::as_str).collect();
    let is_tied = |name: &str| inputs.contains(name) || ties.iter().any(|tie| tie.topics.contains(name));

    let tied = staying.filter(|seen| is_tied(seen.source_name));
    let detail = "it may share transactions with these topics, and would get later ones in part; add it to --topics";
    tied.map(|seen| of_topic(LossKind::SplitTransactions, &seen.status.name, detail)).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use thalweg_messages::link::{Bounds, CutKind, End};
    use thalweg_model::metadata::LinkChange;

    use super::*;
    use crate::life::tests::{Standby, id_of};

    #[test]
    fn a_dead_source_makes_no_mirror_stale() {
        let view = Standby::new(&["orders"], 5).view();
        let seen = view.mirrors().next().unwrap();
        let kind = |age_ms, silent_ms| {
            let cut = MirrorCut { age_ms: Some(age_ms), ..MirrorCut::default() };
            of_age(&seen, Some(&cut), silent_ms).map(|loss| loss.kind)
        };
        assert_eq!(kind(3_601_000, 3_600_000), None);
        assert_eq!(kind(3_601_000, 3_000_000), Some(LossKind::StalePartitions));
    }

    #[test]
    fn only_ignored_partitions_with_records_make_a_loose_cut_a_loss() {
        let view = Standby::new(&["orders"], 5).view();
        let seen = view.mirrors().next().unwrap();
        let kind = |ends: [i64; 2]| {
            let partitions = ends.map(|offset| Bounds { start: 0, end: End { offset, stable: offset } });
            let cover = Cover { partitions: &partitions, as_of_ms: 0, kind: CutKind::Loose, is_held: false };
            of_doubtful_cut(&seen, Some(cover)).map(|loss| loss.kind)
        };
        assert_eq!(kind([5, 0]), None);
        assert_eq!(kind([5, 1]), Some(LossKind::SplitTransactions));
    }

    #[test]
    fn an_emptied_mirror_is_stale_until_its_new_copy_has_finished() {
        let kind = |standby: &Standby| {
            let view = standby.view();
            let seen = view.mirrors().next().unwrap();
            of_new_copy(&seen).map(|loss| loss.kind)
        };
        let mut standby = Standby::new(&["table"], 60);
        assert_eq!(kind(&standby), None);

        standby.apply(LinkChange::Recopy { id: id_of("table"), partition: 0, end: 66 });
        for (end, expected) in [(7, Some(LossKind::StalePartitions)), (60, Some(LossKind::StalePartitions)), (66, None)]
        {
            standby.copy("table", end);
            assert_eq!(kind(&standby), expected, "at offset {end}");
        }

        standby.reports.clear();
        assert_eq!(kind(&standby), Some(LossKind::StalePartitions), "its end is unknown");
    }

    #[test]
    fn a_mirror_without_cuts_is_stale_until_its_first_copy_has_finished() {
        let view = Standby::new(&["orders"], 5).view();
        let seen = view.mirrors().next().unwrap();
        let kind = |source_end| {
            let mut mirror = seen.mirror.clone();
            mirror.partitions.first_mut().unwrap().may_skip_to = source_end;
            of_first_copy(&Seen { mirror: &mirror, ..seen }).map(|loss| loss.kind)
        };
        assert_eq!(kind(5), None);
        assert_eq!(kind(6), Some(LossKind::StalePartitions));
    }
}
