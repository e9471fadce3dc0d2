//! Joins the metadata of a link with what the nodes report.

use std::collections::BTreeSet;

use futures::future::join_all;
use thalweg_model::metadata::Link;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{LinkStatus, MirrorStatus, PartitionStatus, Progress, Stage};
use thalweg_service::cut::NODE_ANSWER_TIME_MAX;
use thalweg_service::tasks::unless;

use crate::Site;

/// The problems that a status lists.
const PROBLEMS_MAX: usize = 100;

/// A partition whose leader does not answer has no end.
pub async fn status(site: &impl Site, link: &Link) -> LinkStatus {
    let name = link.spec.name.as_str();
    let ask = |node| unless(site.sleep(NODE_ANSWER_TIME_MAX), site.progress_of(node, name));
    let reports = join_all(site.members().await.up.into_iter().map(ask)).await;
    let reports: Vec<Progress> = reports.into_iter().filter_map(|report| report?.ok()).collect();
    let (image, now_ms) = (site.image(), site.date_ms());
    let mirrors = image.mirrors(name).map(|(topic, mirror)| {
        let known = mirror.partitions.iter().zip(0..);
        let mut partitions: Vec<_> =
            known.clone().map(|(_, partition)| PartitionStatus { partition, ..PartitionStatus::default() }).collect();
        for reported in reports.iter().filter_map(|report| report.partitions.get(&*topic.name)).flatten() {
            // A deposed leader may still report.
            let rank = |it: &PartitionStatus| (it.finished == Some(mirror.stage), it.end.map(|end| end.offset));
            let slot = usize::try_from(reported.partition).ok().and_then(|index| partitions.get_mut(index));
            if let Some(slot) = slot.filter(|slot| rank(reported) >= rank(slot)) {
                slot.clone_from(reported);
            }
        }
        for (status, (known, _)) in partitions.iter_mut().zip(known) {
            status.stop.clone_from(&known.stop);
            if mirror.stage == Stage::Promoted {
                status.end = Some(known.end);
            }
        }
        let stranded = reports.iter().filter_map(|report| report.stranded.get(&*topic.name)).sum();
        MirrorStatus { name: topic.name.to_string(), stage: mirror.stage, partitions, stranded }
    });
    let age = |at_ms: i64| now_ms.saturating_sub(at_ms).max(0).unsigned_abs();
    let cut_ms = reports.iter().filter_map(|report| report.cut_ms).max();
    let problems: BTreeSet<&String> = reports.iter().flat_map(|report| &report.problems).lean_collect();
    LinkStatus {
        spec: link.spec.clone(),
        state: image.links.get(name).map_or(link.state, |link| link.state),
        source_cluster: link.source_cluster.clone(),
        has_cuts: link.has_cuts,
        silent_ms: reports.iter().filter_map(|report| report.heard_ms).chain(cut_ms).max().map(age),
        cut_age_ms: cut_ms.map(age),
        problems: problems.into_iter().take(PROBLEMS_MAX).cloned().collect(),
        mirrors: mirrors.collect(),
    }
}
