//! Joins the metadata of a link with what the nodes report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use futures::future::join_all;
use thalweg_messages::link::{CutKind, LinkStatus, MirrorStatus, PartitionStatus, Progress, Stage};
use thalweg_model::metadata::{ClusterImage, Link, Mirror, Topic};
use thalweg_service::cut::{Cover, NODE_ANSWER_TIME_MAX};
use thalweg_service::tasks::unless;

use crate::Site;

/// The problems that a status lists.
const PROBLEMS_MAX: usize = 100;

/// A link at one version of the metadata, with its leaders' reports from just before.
pub(crate) struct View {
    pub(crate) image: Arc<ClusterImage>,
    pub(crate) link: Arc<Link>,
    pub(crate) status: LinkStatus,
    /// The date of the source's last answer.
    pub(crate) heard_ms: Option<i64>,
    pub(crate) now: Instant,
}

/// One mirror of a [`View`].
#[derive(Clone, Copy)]
pub(crate) struct Seen<'a> {
    pub(crate) topic: &'a Topic,
    pub(crate) mirror: &'a Mirror,
    pub(crate) status: &'a MirrorStatus,
    /// At the source.
    pub(crate) source_name: &'a str,
}

pub(crate) fn age_ms(at_ms: i64, now_ms: i64) -> u64 {
    now_ms.saturating_sub(at_ms).max(0).unsigned_abs()
}

impl View {
    /// A partition whose leader does not answer has no end.
    pub(crate) async fn observe(site: &impl Site, link: &Arc<Link>) -> Self {
        let name = link.spec.name.as_str();
        let ask = |node| unless(site.sleep(NODE_ANSWER_TIME_MAX), site.progress_of(node, name));
        let reports = join_all(site.members().await.up.into_iter().map(ask)).await;
        let reports: Vec<Progress> = reports.into_iter().filter_map(|report| report?.ok()).collect();

        Self::new(site.image(), link, &reports, site.now(), site.date_ms())
    }

    /// It has no mirrors if another link has taken the name.
    pub(crate) fn new(
        image: Arc<ClusterImage>,
        link: &Arc<Link>,
        reports: &[Progress],
        now: Instant,
        now_ms: i64,
    ) -> Self {
        let current = image.links.get(link.spec.name.as_str()).filter(|current| current.id == link.id);
        let mirrors = current.into_iter().flat_map(|link| image.mirrors(&link.spec.name));
        let mirrors = mirrors.map(|(topic, mirror)| mirror_status(topic, mirror, reports)).collect();
        let link = Arc::clone(current.unwrap_or(link));

        let cut_ms = reports.iter().filter_map(|report| report.cut_ms).max();
        let heard_ms = reports.iter().filter_map(|report| report.heard_ms).max();
        let problems: BTreeSet<&String> = reports.iter().flat_map(|report| &report.problems).collect();
        let status = LinkStatus {
            spec: link.spec.clone(),
            state: link.state,
            source_cluster: link.source_cluster.clone(),
            has_cuts: link.has_cuts,
            silent_ms: heard_ms.max(cut_ms).map(|at_ms| age_ms(at_ms, now_ms)),
            cut_age_ms: cut_ms.map(|at_ms| age_ms(at_ms, now_ms)),
            problems: problems.into_iter().take(PROBLEMS_MAX).cloned().collect(),
            mirrors,
            moved_groups: BTreeMap::new(),
            left_behind: reports.iter().flat_map(|report| report.left_behind.clone()).collect(),
        };
        Self { image, link, status, heard_ms, now }
    }

    pub(crate) fn mirrors(&self) -> impl Iterator<Item = Seen<'_>> {
        self.status.mirrors.iter().filter_map(|status| {
            let topic = self.image.topic(&status.name)?;
            Some(Seen {
                topic,
                mirror: topic.mirror.as_ref()?,
                status,
                source_name: self.link.source_name(&status.name),
            })
        })
    }

    pub(crate) fn in_stage(&self, stage: Stage) -> Vec<Seen<'_>> {
        self.mirrors().filter(|seen| seen.mirror.stage == stage).collect()
    }
}

impl Seen<'_> {
    /// The longest lag of its partitions. `None` if one is stopped, or its lag is unknown.
    pub(crate) fn lag_ms(&self) -> Option<u64> {
        let mut longest = 0;
        for (known, status) in self.mirror.partitions.iter().zip(&self.status.partitions) {
            if known.is_fetched() && (!status.has_known_lag() || status.stop.is_some()) {
                return None;
            }
            longest = longest.max(status.lag_ms);
        }
        Some(longest)
    }

    /// The first partition whose leader has not done all that the stage asks.
    pub(crate) fn unfinished(&self) -> Option<&PartitionStatus> {
        self.status.partitions.iter().find(|partition| partition.finished != Some(self.mirror.stage))
    }

    /// Whether a leader reports that the copy lacks records of its cut, as after a recovery or a fresh start.
    pub(crate) fn lacks(&self, cover: &Cover<'_>) -> bool {
        let lacks = |(index, partition): (usize, &PartitionStatus)| {
            let cut_end = cover.bounds(index).end.offset;
            let has_skipped = self.mirror.follows_start && cut_end > 0 && partition.log_start > cut_end;
            partition.end.is_some_and(|end| end.offset < cut_end || has_skipped)
        };
        cover.kind == CutKind::Exact && self.status.partitions.iter().enumerate().any(lacks)
    }

    /// Whether [`Self::lacks`] misses the report of a leader.
    pub(crate) fn may_lack(&self, cover: &Cover<'_>) -> bool {
        cover.kind == CutKind::Exact && self.status.partitions.iter().any(|partition| partition.end.is_none())
    }
}

fn mirror_status(topic: &Topic, mirror: &Mirror, reports: &[Progress]) -> MirrorStatus {
    let silent = |(_, partition)| PartitionStatus { partition, ..PartitionStatus::default() };
    let mut partitions: Vec<_> = mirror.partitions.iter().zip(0..).map(silent).collect();

    // A deposed leader may still report.
    let rank = |status: &PartitionStatus| (status.finished == Some(mirror.stage), status.end.map(|end| end.offset));
    for reported in reports.iter().filter_map(|report| report.partitions.get(&*topic.name)).flatten() {
        let slot = usize::try_from(reported.partition).ok().and_then(|index| partitions.get_mut(index));
        if let Some(slot) = slot.filter(|slot| rank(reported) >= rank(slot)) {
            slot.clone_from(reported);
        }
    }

    for (status, known) in partitions.iter_mut().zip(&mirror.partitions) {
        status.stop.clone_from(&known.stop);
        if mirror.stage == Stage::Promoted {
            status.end = Some(known.end);
            status.log_start = 0;
        }
    }

    MirrorStatus {
        name: topic.name.to_string(),
        stage: mirror.stage,
        partitions,
        stranded: reports.iter().filter_map(|report| report.stranded.get(&*topic.name)).sum(),
        cut: reports.iter().find_map(|report| report.cuts.get(&*topic.name)).cloned(),
        has_failed_over: mirror.stage == Stage::Promoted && topic.succession.has_failed_over,
    }
}
