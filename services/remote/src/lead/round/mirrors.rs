//! Moves mirrors to the newest cut of their source that has arrived. Their own ends have transactions in part, because
//! a link copies each partition at its own pace.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use thalweg_messages::link::{Bounds, Cut, CutKind, CutStep, PartitionStatus, Progress, STALE_LAG_MS, Stage};
use thalweg_model::metadata::{ClusterImage, Link, Mirror, MirrorPartition, Topic};
use thalweg_raft_types::GroupId;
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{Covers, ask};
use thalweg_service::tasks::unless;

use super::draft::{Draft, Trouble};
use crate::limits::RETRY_MIN;
use crate::point::Stale;

const READ_TIME_MAX: Duration = Duration::from_secs(5);
/// A link's cut gets this long to reach the records that its mirrors have.
const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(2);
/// A mirror is named as stale if it has records beyond a link's cut of this age.
const CUT_AGE_MAX_MS: i64 = STALE_LAG_MS.cast_signed();

/// The topics that a failover would rewind to the link's cut.
fn mirrors<'a>(image: &'a ClusterImage, link: &'a Link) -> impl Iterator<Item = (&'a Topic, &'a Mirror)> {
    let all = image.mirrors(&link.spec.name).map(|(topic, mirror)| (&**topic, &**mirror));
    all.filter(|(_, mirror)| link.has_cuts && mirror.stage != Stage::Promoted)
}

/// The partitions that the draft takes from the link's cut.
fn groups_of(draft: &Draft, link: &Link) -> Vec<GroupId> {
    let covered = mirrors(&draft.image, link).filter(|(topic, _)| draft.topics.contains_key(&*topic.name));
    covered.flat_map(|(topic, _)| &topic.partitions).map(|info| info.group).collect()
}

pub(super) async fn move_to_link_cuts(cluster: &impl Cluster, draft: &mut Draft) {
    let image = draft.image.clone();
    let mut ends = Vec::new();
    for link in image.links.values() {
        if !link.has_cuts {
            let lagging = lagging_partitions(cluster, draft, link).await;
            mark_without_cut(draft, link, &lagging);
        }
        let groups = groups_of(draft, link);
        if groups.is_empty() {
            continue;
        }
        match await_cut(cluster, draft, link).await {
            Ok(cut) => {
                adopt_bounds(draft, link, &cut);
                adopt_offsets(draft, link, &cut);
            }
            Err(trouble) => {
                let copied = groups.iter().filter_map(|group| Some(draft.wanted.get(group)?.bounds.end.offset));
                draft.copy_progress = copied.fold(draft.copy_progress, i64::saturating_add);
                groups.iter().for_each(|group| draft.add_trouble(*group, trouble.clone()));
            }
        }
        ends.extend(groups.iter().filter_map(|group| Some(draft.wanted.get(group)?.end(*group))));
    }
    if ends.is_empty() {
        return;
    }

    let findings = ask(cluster, &image, &draft.nodes, CutStep::OpenAt { ends: ends.clone() }).await;
    for end in ends {
        let group = GroupId(end.group);
        let leader = image.partition_of_group(group).and_then(|info| findings.leader(info));
        match leader.filter(|led| led.term == end.term).zip(draft.wanted.get_mut(&group)) {
            Some((led, wanted)) => wanted.open = led.open.clone(),
            None => draft.add_trouble(group, Trouble::Link("the mirror's leader cannot read up to it".to_owned())),
        }
    }
}

/// The partitions that may be far behind the link's others. A new leader gets some time to learn its lag.
async fn lagging_partitions(cluster: &impl Cluster, draft: &Draft, link: &Link) -> BTreeSet<GroupId> {
    let deadline = cluster.now() + ARRIVAL_TIME_MAX;
    loop {
        let ask = |node: &i32| unless(cluster.sleep(READ_TIME_MAX), cluster.link_progress(*node, &link.spec.name));
        let answers = join_all(draft.nodes.iter().map(ask)).await;
        let reports: Vec<Progress> = answers.into_iter().filter_map(|answer| answer?.ok()).collect();
        let heard_ms = reports.iter().filter_map(|report| report.heard_ms).max();
        let silent_ms = heard_ms.map(|heard_ms| cluster.date_ms().saturating_sub(heard_ms).max(0).unsigned_abs());

        let statuses = fetched_partitions(draft, link, &reports);
        if statuses.values().all(|status| status.is_some_and(PartitionStatus::has_known_lag))
            || cluster.now() >= deadline
        {
            let lagging =
                statuses.iter().filter(|(_, status)| status.is_none_or(|status| status.may_be_stale(silent_ms)));
            return lagging.map(|(group, _)| *group).collect();
        }
        cluster.sleep(RETRY_MIN).await;
    }
}

/// The draft's partitions that the link copies, each with its leader's report.
fn fetched_partitions<'a>(
    draft: &Draft,
    link: &Link,
    reports: &'a [Progress],
) -> BTreeMap<GroupId, Option<&'a PartitionStatus>> {
    let mut statuses = BTreeMap::new();
    for (topic, mirror) in draft.image.mirrors(&link.spec.name).filter(|(_, mirror)| mirror.stage.is_copying()) {
        let reported = reports.iter().filter_map(|report| report.partitions.get(&*topic.name)).flatten();
        let reported: BTreeMap<i32, &PartitionStatus> = reported.map(|status| (status.partition, status)).collect();
        for (index, (info, known)) in (0..).zip(topic.partitions.iter().zip(&mirror.partitions)) {
            if known.is_fetched() && known.stop.is_none() && draft.wanted.contains_key(&info.group) {
                statuses.insert(info.group, reported.get(&index).copied());
            }
        }
    }
    statuses
}

/// A link without cuts holds nothing back, so groups go on beside a stopped or lagging partition that may have their
/// results.
fn mark_without_cut(draft: &mut Draft, link: &Link, lagging: &BTreeSet<GroupId>) {
    for (topic, mirror) in draft.image.mirrors(&link.spec.name).filter(|(_, mirror)| mirror.stage != Stage::Promoted) {
        draft.loose.insert(topic.name.to_string());
        for (info, known) in topic.partitions.iter().zip(&mirror.partitions) {
            let Some(wanted) = draft.wanted.get_mut(&info.group) else { continue };
            let is_lagging = lagging.contains(&info.group);
            let lag = is_lagging.then(|| "its link lags by over two minutes, or by an unknown time".to_owned());
            if let Some(reason) = incompleteness(mirror.stage, known, wanted.bounds.end.offset).or(lag) {
                wanted.stale = Some(Stale { as_of_ms: None, reason });
            }
        }
    }
}

/// The reason that a copy up to `end` is no state of its source.
fn incompleteness(stage: Stage, known: &MirrorPartition, end: i64) -> Option<String> {
    if let Some(stop) = &known.stop {
        return Some(format!("its link has stopped copying it: {stop}"));
    }
    if stage == Stage::Returning {
        return Some("a failback is in progress".to_owned());
    }
    known.is_unfinished_at(end).then(|| "its link has not finished copying it".to_owned())
}

async fn await_cut(cluster: &impl Cluster, draft: &Draft, link: &Link) -> Result<Cut, Trouble> {
    let deadline = cluster.now() + ARRIVAL_TIME_MAX;
    loop {
        let cut = match unless(cluster.sleep(READ_TIME_MAX), cluster.link_cut(link)).await {
            Some(Ok(Some(cut))) if covers_all(draft, link, &cut) => cut,
            Some(Ok(_)) => return Err(Trouble::Link("none has arrived yet; see `thalweg link status`".to_owned())),
            Some(Err(error)) => return Err(Trouble::Link(error.to_string())),
            None => return Err(Trouble::Link("reading it takes too long".to_owned())),
        };
        if has_all_records(draft, link, &cut) || cluster.now() >= deadline {
            return Ok(cut);
        }
        cluster.sleep(RETRY_MIN).await;
    }
}

fn covers_all(draft: &Draft, link: &Link, cut: &Cut) -> bool {
    let covers = Covers::new(cut, link);
    mirrors(&draft.image, link).all(|(topic, _)| !draft.topics.contains_key(&*topic.name) || covers.of(topic).is_some())
}

fn has_all_records(draft: &Draft, link: &Link, cut: &Cut) -> bool {
    let covers = Covers::new(cut, link);
    mirrors(&draft.image, link).all(|(topic, _)| {
        let cover = covers.of(topic);
        topic.partitions.iter().enumerate().all(|(index, info)| {
            let end = cover.map_or(0, |cover| cover.bounds(index).end.offset);
            draft.wanted.get(&info.group).is_none_or(|wanted| wanted.bounds.end.offset <= end)
        })
    })
}

fn adopt_bounds(draft: &mut Draft, link: &Link, cut: &Cut) {
    let image = draft.image.clone();
    let covers = Covers::new(cut, link);
    for (topic, mirror) in mirrors(&image, link) {
        let Some(cover) = covers.of(topic) else { continue };
        if cover.kind == CutKind::Loose {
            draft.loose.insert(topic.name.to_string());
        }
        let is_behind = cut.topics.get(link.source_name(&topic.name)).is_some_and(|it| it.is_behind_until_ms.is_some());
        let is_old = draft.taken_ms - cover.as_of_ms > CUT_AGE_MAX_MS;

        for (index, info) in topic.partitions.iter().enumerate() {
            let Some(wanted) = draft.wanted.get_mut(&info.group) else { continue };
            if mirror.stage == Stage::Returning {
                draft.add_trouble(info.group, Trouble::Link("a failback is in progress".to_owned()));
                continue;
            }

            let source = cover.bounds(index);
            // A failover keeps all of a mirror whose source is deleted.
            let keeps_all = cover.kind == CutKind::Deleted;
            if cover.precedes_copy(mirror, index) {
                let reason = format!("the link `{}` is copying it again, so it lacks keys", link.spec.name);
                wanted.stale = Some(Stale { as_of_ms: None, reason });
            } else if cover.is_held {
                // Beside a held topic, groups may have gone on whose results it lacks.
                let reason = format!("the link `{}`, or one before it in a chain, holds it back", link.spec.name);
                // A site whose link takes no cuts offers a stopped mirror with the present date.
                wanted.stale = Some(Stale { as_of_ms: cover.kind.is_exact().then_some(cover.as_of_ms), reason });
            } else if is_behind {
                let reason = "it may lack its part of transactions that a promoted topic has".to_owned();
                wanted.stale = Some(Stale { as_of_ms: Some(cover.as_of_ms), reason });
            } else if is_old && !keeps_all && wanted.bounds.end.offset > source.end.offset {
                let reason = format!("no later cut of the link `{}` has arrived", link.spec.name);
                wanted.stale = Some(Stale { as_of_ms: Some(cover.as_of_ms), reason });
            }
            if keeps_all {
                continue;
            }

            let followed_start = if mirror.follows_start { source.start } else { 0 };
            let start = wanted.bounds.start.max(followed_start).min(source.end.offset);
            wanted.bounds = Bounds { start, end: source.end };
        }
    }
}

/// As in a failover, a position that belongs to this site stays.
fn adopt_offsets(draft: &mut Draft, link: &Link, cut: &Cut) {
    let covers = Covers::new(cut, link);
    for (topic, _) in mirrors(&draft.image, link).filter(|(topic, _)| draft.topics.contains_key(&*topic.name)) {
        covers.adopt_offsets(topic, &mut draft.groups, &draft.local_positions, &|_| true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_is_stale_until_its_first_or_new_copy_has_finished() {
        let first = MirrorPartition { may_skip_to: 5, ..MirrorPartition::default() };
        let again = MirrorPartition { recopy_end: Some(9), ..first.clone() };
        let stale_ends = |known| (0..20).filter(|end| incompleteness(Stage::Following, known, *end).is_some()).count();
        assert_eq!([&first, &again].map(stale_ends), [5, 9]);
    }
}
