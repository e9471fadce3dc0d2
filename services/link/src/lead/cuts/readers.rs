//! Keeps a cut's positions and records in step where a group and its input do not move together. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::link::{Bounds, CutTopic, GroupOffsets};

/// The place from which a group that stays behind reads again.
pub(super) struct Need {
    partition: i32,
    /// `None` if it has not read the partition at its cut.
    offset: Option<i64>,
}

/// The needs of the held groups that have moved on at the source, by topic.
pub(super) fn needs(
    cut: &GroupOffsets,
    offered: &GroupOffsets,
    is_held: &dyn Fn(&str) -> bool,
) -> BTreeMap<String, Vec<Need>> {
    let mut needs = BTreeMap::<String, Vec<Need>>::new();
    for (group, topics) in cut.iter().chain(offered).filter(|(group, _)| is_held(group)) {
        for (topic, offsets) in topics {
            for partition in offsets.keys() {
                let [earlier, later] = [cut, offered].map(|all| all.get(group)?.get(topic)?.get(partition));
                if earlier != later {
                    let need = Need { partition: *partition, offset: earlier.map(|at| at.offset) };
                    needs.entry(topic.clone()).or_default().push(need);
                }
            }
        }
    }
    needs
}

/// An application deletes its input once it has read it. A group that stays behind needs that input again.
pub(super) fn keep_needed(partitions: &mut [Bounds], before: Option<&CutTopic>, needs: Option<&Vec<Need>>) {
    for need in needs.into_iter().flatten() {
        let Ok(index) = usize::try_from(need.partition) else { continue };
        let earlier_start = before.and_then(|topic| topic.partitions.get(index)).map_or(0, |bounds| bounds.start);
        let offset = need.offset.unwrap_or(earlier_start);
        if let Some(bounds) = partitions.get_mut(index)
            && offset >= earlier_start
        {
            bounds.start = bounds.start.min(offset);
        }
    }
}

/// For a topic whose source has other records than the cut. Its later positions would skip the mirror's.
pub(super) fn keep_positions(topic: &str, all: &mut GroupOffsets, before: Option<&GroupOffsets>) {
    all.retain(|_, topics| topics.remove(topic).is_none() || !topics.is_empty());
    for (group, topics) in before.into_iter().flatten() {
        if let Some(offsets) = topics.get(topic) {
            all.entry(group.clone()).or_default().insert(topic.to_owned(), offsets.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use thalweg_messages::link::GroupOffset;

    use super::*;

    fn offsets(offset: Option<i64>) -> GroupOffsets {
        let at = offset.map(|offset| (0, GroupOffset { offset, metadata: String::new(), has_epoch: false }));
        [("app".to_owned(), [("input".to_owned(), at.into_iter().collect())].into())].into()
    }

    #[test]
    fn a_held_group_keeps_the_input_that_it_has_read_since() {
        for (at_cut, offered, start) in
            [(Some(3), Some(9), 3), (None, Some(9), 0), (Some(3), None, 3), (Some(3), Some(3), 9)]
        {
            let needs = needs(&offsets(at_cut), &offsets(offered), &|_| true);
            let mut partitions = [Bounds { start: 9, ..Bounds::default() }];
            keep_needed(&mut partitions, None, needs.get("input"));
            assert_eq!(partitions.map(|bounds| bounds.start), [start], "{at_cut:?} {offered:?}");
        }
    }
}
