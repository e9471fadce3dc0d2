//! The metrics of links.

use std::collections::BTreeMap;
use std::time::Duration;

use thalweg_messages::link::{PartitionStatus, Problem, Progress, Stage};
use thalweg_service::figures::LinkFigures;

use crate::cores::Shared;
use crate::metrics::Metric;
use crate::metrics::series::Series;

pub(super) fn report(series: &mut Series, shared: &Shared) {
    let image = shared.services.image.load();
    for figures in shared.services.hooks.links.get().map(|links| links.figures()).unwrap_or_default() {
        let LinkFigures { link, is_copying, is_leading, received_bytes, progress } = &figures;
        let own = &[link.as_str().into()];
        series.add(Metric::link_received_bytes_total, own, *received_bytes);
        for (topic, partitions) in &progress.partitions {
            if image.topic(topic).is_some_and(|topic| topic.active_mirror().is_some()) {
                let labels = &[link.as_str().into(), topic.as_str().into()];
                let lag_ms = partitions.iter().map(|it| it.lag_ms).max().unwrap_or(0);
                series.add(
                    Metric::link_lag_records,
                    labels,
                    partitions.iter().filter_map(PartitionStatus::lag).sum::<i64>(),
                );
                series.add(Metric::link_lag_bytes, labels, partitions.iter().map(|it| it.lag_bytes).sum::<u64>());
                series.add(Metric::link_lag_seconds, labels, Duration::from_millis(lag_ms));
            }
        }
        if *is_leading {
            let mirrors = image.mirrors(link).filter(|(_, mirror)| mirror.stage != Stage::Promoted);
            let stopped = mirrors.flat_map(|(_, mirror)| &mirror.partitions).filter(|it| it.stop.is_some());
            series.add(Metric::link_stopped_partitions, own, stopped.count());
            let faults = progress
                .problems
                .iter()
                .filter(|line| !Problem::is_among(line, &[Problem::HiddenCommits, Problem::Misfits]));
            series.add(Metric::link_problems, own, faults.count());
            series.add(Metric::link_stranded_records, own, progress.stranded.values().sum::<i64>());
            series.add(Metric::link_unfenced_topics, own, image.unfenced_sources(link).count());
            if *is_copying {
                let is_mirror = |name: &str| image.topic(name).is_some_and(|topic| topic.active_mirror().is_some());
                report_cuts(series, link, progress, &is_mirror);
            }
        }
    }
}

fn report_cuts(series: &mut Series, link: &str, progress: &Progress, is_mirror: &dyn Fn(&str) -> bool) {
    let cuts = || progress.cuts.iter().filter(|(name, _)| is_mirror(name)).map(|(_, cut)| cut);
    if let Some(age_ms) = cuts().filter_map(|cut| cut.age_ms).max() {
        series.add(Metric::link_cut_age_seconds, &[link.into()], Duration::from_millis(age_ms));
    }

    let holds = cuts().filter_map(|cut| cut.hold.as_ref());
    let holds: BTreeMap<&str, u64> = holds.map(|hold| (hold.topic.as_str(), hold.for_ms)).collect();
    for (topic, for_ms) in holds {
        series.add(Metric::link_cut_held_seconds, &[link.into(), topic.into()], Duration::from_millis(for_ms));
    }
}
