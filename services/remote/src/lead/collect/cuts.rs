//! Finds the cuts that go, and the names that a cut or a backup releases.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::{PartitionIndex, TimestampMs};
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

use super::census::borrows;
use super::releases::{Census, Lineage, Names, PartitionId, Release, Releases};
use super::thinning::{Fate, Policy, Summary, last_copies};
use crate::layout::{File, Kind};
use crate::lead::ending::Ending;
use crate::lead::folders::date_of;
use crate::node::Shared;
use crate::point::{Part, Point, SavedTopic};
use crate::settings::RemoteSettings;
use crate::{Error, Result, Site};

const NEWEST_KEPT: usize = 2;
const DROPPED_PER_PASS_MAX: usize = 32;
const LANDMARKS_MAX: usize = 256;

/// The cuts in the store, as of the last pass.
#[derive(Default)]
pub(super) struct Cuts(BTreeMap<File, Known>);

struct Known {
    summary: Summary,
    /// `None` if the cut is unreadable.
    lacking: Option<BTreeSet<Part>>,
    /// It is the last cut before a topic's deletion, a recovery or a claim, so it stays until it expires.
    is_landmark: bool,
}

#[derive(Default)]
pub(super) struct Dropped {
    pub(super) files: Vec<File>,
    pub(super) releases: Releases,
}

impl Cuts {
    /// Chooses and reads the cuts that go. It deletes nothing.
    pub(super) async fn choose<S: Site>(&mut self, shared: &Shared<S>, owner: u64, census: &Census) -> Result<Dropped> {
        let files = shared.bucket.files(owner, Kind::Cuts).await?;
        self.learn(shared, &files).await?;

        let ending = if files.is_empty() { Ending::NotDue } else { Ending::of_cuts(shared).await };
        let newest_kept = if matches!(ending, Ending::Agreed) { 0 } else { NEWEST_KEPT };
        let fates = self.fates(shared, newest_kept);
        let overdue = match ending {
            Ending::Opposed(objection) if self.fates(shared, 0).last() == Some(&Fate::Expired) => Some(objection),
            _ => None,
        };
        shared.tell("expiries", overdue.map(|objection| format!("the newest cuts stay, because {objection}")));

        let mut landmarks = self.0.values().filter(|known| known.is_landmark).count();
        let claimed_round = shared.site.image().remote.claimed_round;
        let mut dropped = Dropped::default();
        for ((file, known), fate) in self.0.iter_mut().zip(fates) {
            let successor = files.get(files.partition_point(|other| other <= file));
            let stays = fate == Fate::Kept || fate == Fate::Thinned && (known.is_landmark || successor.is_none());
            if stays || dropped.files.len() == DROPPED_PER_PASS_MAX {
                continue;
            }

            let point = read_if_intact(shared, file).await?;
            if let Some(successor) = successor
                && fate == Fate::Thinned
                && landmarks < LANDMARKS_MAX
                && (claimed_round.is_some_and(|round| (file.round..successor.round).contains(&round))
                    || is_landmark(point.as_ref(), read_if_intact(shared, successor).await?.as_ref()))
            {
                known.is_landmark = true;
                landmarks += 1;
                continue;
            }

            if let Some(point) = point {
                dropped.releases.append(&mut releases_of(file, &point, &shared.site.image(), census));
            }
            dropped.files.push(file.clone());
        }

        let drops_newest = files.last().is_some_and(|newest| dropped.files.contains(newest));
        assert!(newest_kept == 0 || !drops_newest, "the newest cut would be deleted");
        Ok(dropped)
    }

    fn fates<S: Site>(&self, shared: &Shared<S>, newest_kept: usize) -> Vec<Fate> {
        let retention = shared.site.settings().service::<RemoteSettings>().cut_retention;
        let policy = Policy { retention, newest_kept };
        let summaries: Vec<_> = self.0.values().map(|known| known.summary).collect();
        let mut fates = policy.fates(&summaries, shared.site.agreed_date_ms().map(TimestampMs));

        if newest_kept > 0 {
            let lacking: Vec<_> = self.0.values().map(|known| known.lacking.as_ref()).collect();
            for (fate, is_last_copy) in fates.iter_mut().zip(last_copies(&lacking)) {
                if is_last_copy {
                    *fate = Fate::Kept;
                }
            }
        }
        fates
    }

    async fn learn<S: Site>(&mut self, shared: &Shared<S>, files: &[File]) -> Result<()> {
        self.0.retain(|file, _| files.binary_search(file).is_ok());
        for file in files {
            if !self.0.contains_key(file) {
                let date = TimestampMs(date_of(shared, file).await);
                let point = read_if_intact(shared, file).await?;
                let lacking = point.as_ref().map(Point::lacking_parts);
                let summary = Summary { date, content: point.map(Point::digest) };
                self.0.insert(file.clone(), Known { summary, lacking, is_landmark: false });
            }
        }
        Ok(())
    }
}

/// `None` if the file is missing or unreadable. It then releases nothing.
pub(super) async fn read_if_intact<S: Site>(shared: &Shared<S>, file: &File) -> Result<Option<Point>> {
    match shared.read_point(file).await {
        Err(Error::Missing(_) | Error::Unreadable { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// A cut that cannot be compared may be one.
fn is_landmark(cut: Option<&Point>, successor: Option<&Point>) -> bool {
    let Some((cut, successor)) = cut.zip(successor) else { return true };

    // Both have their topics in the order of their names.
    let mut later = successor.topics.iter();
    let keeps_topics = cut.topics.iter().all(|topic| later.any(|next| continues(next, topic)));
    !keeps_topics || successor.lineage.has_recovery_after(cut.lineage)
}

/// Whether it is the same topic, and none of its ends has gone backwards.
fn continues(later: &SavedTopic, earlier: &SavedTopic) -> bool {
    let mut partitions = later.partitions.iter().zip(&earlier.partitions);
    later.name == earlier.name && later.id == earlier.id && partitions.all(|(later, earlier)| later.end >= earlier.end)
}

/// A cut of version 1 has no ids, so its topic counts as the present one of that name.
pub(super) fn topic_id(saved: &SavedTopic, image: &ClusterImage) -> Uuid {
    saved.id.or_else(|| Some(image.topic(&saved.name)?.id)).unwrap_or_default()
}

/// The names that the deletion of this file gives up. Those that `census` has are left to their partitions.
pub(super) fn releases_of(file: &File, point: &Point, image: &ClusterImage, census: &Census) -> Releases {
    let mut releases = Releases::default();
    // Another copy of the cluster may have written it.
    if image.remote.claimed_round.is_some_and(|claimed| file.round <= claimed) {
        return releases;
    }

    for saved_topic in &point.topics {
        let topic = topic_id(saved_topic, image);
        let same = image.topic(&saved_topic.name).filter(|present| Some(present.id) == saved_topic.id);
        let any_borrows = |same: &Topic| same.partitions.iter().any(|info| borrows(same, info));
        let borrows = same.is_none_or(|same| any_borrows(same));

        for (saved, index) in saved_topic.partitions.iter().zip(0..) {
            let partition = PartitionId { topic, index: PartitionIndex(index) };
            let present = census.partitions.get(&partition).map(|counted| &counted.list);
            let names = Names::dropped(&saved.segments, present);
            // A stale partition's list is older than its cut.
            let lineage = if saved.stale.is_some() { Lineage::default() } else { point.lineage };
            releases.push(Release { partition, lineage, end: saved.segments.end(), borrows, names });
        }
    }
    releases
}
