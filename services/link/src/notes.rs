//! The findings of a link's tasks on one node, and their form in its status. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Instant;

use thalweg_messages::link::{Cut, CutHold, CutKind, MirrorCut, Problem, Progress, Stage};
use thalweg_model::metadata::{ClusterImage, Link, Mirror};
use thalweg_service::cut::{Cover, Covers};

use crate::lead::cuts::Hold;
use crate::lead::plan::Skip;
use crate::status::age_ms;

#[derive(Default)]
pub(crate) struct Notes {
    pub(crate) problems: BTreeMap<Problem, String>,
    /// The source's matching topics without a mirror.
    pub(crate) skipped: BTreeMap<String, Skip>,
    /// Those that only its cuts show.
    pub(crate) hidden: BTreeSet<String>,
    pub(crate) stranded: BTreeMap<String, i64>,
    pub(crate) cut: Option<Rc<Cut>>,
    /// By the name at the source.
    pub(crate) holds: BTreeMap<String, Hold>,
    /// The mirrors that lack records of their cuts.
    pub(crate) lacking: BTreeSet<String>,
}

impl Notes {
    /// All but the partitions and the time of the source's last answer.
    pub(crate) fn progress(&self, link: &Link, image: &ClusterImage, now: Instant, now_ms: i64) -> Progress {
        let mut progress = Progress { stranded: self.stranded.clone(), ..Progress::default() };
        progress.problems.extend(self.problems.iter().map(|(kind, reason)| kind.line(reason)));

        let hidden = self.hidden.iter().map(|topic| (topic, &Skip::Hidden));
        for (topic, skip) in self.skipped.iter().chain(hidden) {
            let mirror = image.topic(&link.mirror_name(topic)).and_then(|topic| topic.mirror.as_ref());
            if mirror.is_some_and(|mirror| mirror.link == link.spec.name) {
                continue;
            }
            if skip.is_problem() {
                progress.problems.push(format!("topic `{topic}` is not mirrored: {skip}"));
            }
            progress.left_behind.extend(skip.left_behind().map(|left| (topic.clone(), left)));
        }

        self.add_cuts(&mut progress, link, image, now, now_ms);
        add_holds(&mut progress);
        progress
    }

    fn add_cuts(&self, progress: &mut Progress, link: &Link, image: &ClusterImage, now: Instant, now_ms: i64) {
        if self.cut.is_none() && self.holds.is_empty() {
            return;
        }
        let covers = self.cut.as_deref().map(|cut| Covers::new(cut, link));
        progress.cut_ms = self.cut.as_ref().map(|cut| cut.taken_ms);

        for (topic, mirror) in image.mirrors(&link.spec.name) {
            let cover = covers.as_ref().and_then(|covers| covers.of(topic));
            let cover = cover.filter(|cover| !self.lacking.contains(&*topic.name) && !has_ended_before(mirror, cover));
            if mirror.stage != Stage::Promoted {
                progress.cut_ms = progress.cut_ms.zip(cover).map(|(oldest_ms, cover)| oldest_ms.min(cover.as_of_ms));
            }

            let hold = self.holds.get(link.source_name(&topic.name)).filter(|_| mirror.stage != Stage::Promoted);
            let cut = MirrorCut {
                age_ms: cover.map(|cover| age_ms(cover.as_of_ms, now_ms)),
                kind: cover.map(|cover| cover.kind).unwrap_or_default(),
                hold: hold.map(|hold| CutHold {
                    topic: hold.culprit.local_name(link),
                    reason: hold.trouble.to_string(),
                    for_ms: now.saturating_duration_since(hold.since).as_millis() as u64,
                }),
            };
            progress.cuts.insert(topic.name.to_string(), cut);
        }
    }
}

/// One problem for each topic in trouble.
fn add_holds(progress: &mut Progress) {
    let mut by_culprit = BTreeMap::<(&str, &str), Vec<&str>>::new();
    for (name, hold) in progress.cuts.iter().filter_map(|(name, cut)| Some((name, cut.hold.as_ref()?))) {
        by_culprit.entry((&hold.topic, &hold.reason)).or_default().push(name);
    }

    for ((culprit, reason), held) in by_culprit {
        let held = held.join("`, `");
        progress.problems.push(format!("`{culprit}` holds back the cut of `{held:.300}`: {reason}"));
    }
}

/// Whether a promoted copy lacks records of its cut.
fn has_ended_before(mirror: &Mirror, cover: &Cover<'_>) -> bool {
    let mut partitions = mirror.partitions.iter().enumerate();
    mirror.stage == Stage::Promoted
        && cover.kind == CutKind::Exact
        && partitions.any(|(index, partition)| partition.end.offset < cover.bounds(index).end.offset)
}
