//! The lines of the metadata. The model applies each generation's committed commands itself, without snapshots.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_cluster::controller::log::commands;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft_types::{EntryKind, GroupId, LogEntry};

use super::records::offsets;
use super::{History, Verdict};
use crate::run::current_history;

/// One generation's log, including the part that its recovery kept.
#[derive(Clone, Default)]
struct Line {
    /// The image after each command.
    images: Vec<ClusterImage>,
    /// The histories in any of them.
    histories: BTreeSet<History>,
}

impl Line {
    fn push(&mut self, image: ClusterImage) {
        self.histories.extend(image.groups.keys().filter_map(|group| current_history(&image, *group)));
        self.images.push(image);
    }
}

#[derive(Clone, Default)]
pub(crate) struct Lines {
    lines: BTreeMap<Generation, Line>,
    /// The generation of `lines` in which each host ran last.
    hosts: BTreeMap<NodeId, Generation>,
}

impl Lines {
    pub(super) fn commit(&mut self, host: NodeId, generation: Generation, entries: &[LogEntry]) {
        for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Batch) {
            let offset = usize::try_from(offsets(&entry.data).start).unwrap();
            let line = self.enter(host, generation, offset);
            assert!(offset <= line.images.len(), "host {host} skips commands before offset {offset}");
            if offset < line.images.len() {
                continue;
            }

            for command in commands(&entry.data).unwrap().1 {
                let mut image = line.images.last().cloned().unwrap_or_default();
                let _outcome = image.apply(command);
                line.push(image);
            }
        }
    }

    /// A host that has only a snapshot of its generation can be the kept one before it applies or shows anything.
    pub(crate) fn note_member(&mut self, host: NodeId, generation: Generation) {
        if self.lines.contains_key(&generation) {
            self.hosts.insert(host, generation);
        }
    }

    /// The first host of a generation is the kept one. Its first `applied` commands are those of its former line.
    fn enter(&mut self, host: NodeId, generation: Generation, applied: usize) -> &mut Line {
        let former = self.hosts.insert(host, generation).unwrap_or_default();
        if !self.lines.contains_key(&generation) {
            let mut line = Line::default();
            let kept = self.lines.get(&former).into_iter().flat_map(|former| &former.images).take(applied);
            kept.for_each(|image| line.push(image.clone()));
            self.lines.insert(generation, line);
        }
        self.lines.get_mut(&generation).unwrap()
    }

    /// A host's image is the result of all commands before its offset, whichever snapshots it came through.
    pub(crate) fn check_image(
        &mut self,
        host: NodeId,
        generation: Generation,
        applied: KafkaOffset,
        image: &ClusterImage,
    ) -> Verdict {
        let count = usize::try_from(applied.0).unwrap();
        let line = self.enter(host, generation, count);
        let empty = ClusterImage::default();
        let expected = count.checked_sub(1).map_or(Some(&empty), |last| line.images.get(last));

        let is_equal = |expected: &ClusterImage| {
            expected.records().eq(image.records())
                && expected.topics == image.topics
                && expected.brokers == image.brokers
                && expected.groups == image.groups
        };
        if expected.is_some_and(is_equal) {
            return Ok(());
        }
        Err(format!(
            "host {host} has another image than the commands before offset {applied} of generation {generation} give"
        ))
    }

    /// Whether the history is unknown in this generation.
    pub(crate) fn is_foreign(&self, generation: Generation, history: History) -> bool {
        self.lines.get(&generation).is_some_and(|line| !line.histories.contains(&history))
    }

    /// Whether the image's generation has deleted the history's topic. The uncommitted end of a kept log belongs to its
    /// host's line, although its images still name the former generation.
    pub(super) fn has_deleted(&self, host: NodeId, generation: Generation, history: History) -> bool {
        let kept_here = self.hosts.get(&host).filter(|own| **own > generation && own.node == host.0);
        [&generation].into_iter().chain(kept_here).filter_map(|generation| self.lines.get(generation)).any(|line| {
            let existed =
                line.histories.iter().any(|known| known.group == history.group && known.origin == history.origin);
            existed && line.images.last().is_some_and(|image| !image.groups.contains_key(&history.group))
        })
    }

    /// Whether no line has both histories. Their leader epochs are then unrelated.
    pub(super) fn are_apart(&self, one: History, other: History) -> bool {
        let has_both = |line: &Line| line.histories.contains(&one) && line.histories.contains(&other);
        self.lines.len() > 1 && !self.lines.values().any(has_both)
    }

    /// Whether any line has another history under this group id.
    pub(super) fn has_rival(&self, history: History) -> bool {
        self.histories_of(history.group).any(|known| known != history)
    }

    fn histories_of(&self, group: GroupId) -> impl Iterator<Item = History> {
        self.lines.values().flat_map(|line| &line.histories).copied().filter(move |known| known.group == group)
    }
}

#[test]
fn a_recovery_continues_the_line_of_a_host_that_has_applied_nothing() {
    let [joined, recovered] = [1, 2].map(|number| Generation { number, ..Generation::default() });
    let image = ClusterImage::default();
    let mut lines = Lines::default();
    lines.enter(NodeId(1), joined, 0).push(image.clone());

    lines.note_member(NodeId(0), joined);
    lines.note_member(NodeId(0), recovered);

    assert!(lines.clone().check_image(NodeId(2), recovered, KafkaOffset(1), &image).is_err());
    assert_eq!(lines.check_image(NodeId(0), recovered, KafkaOffset(1), &image), Ok(()));
}
