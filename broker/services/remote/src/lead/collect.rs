//! Deletes the objects that no partition, cut, backup or hold needs.
//!
//! An object goes after two rounds have found it unused, so a follower with an older list can still read it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use thalweg_raft_types::remote::ObjectId;
use thalweg_service::cluster::Cluster as _;

use super::{Lead, Turn};
use crate::bucket::{File, Kind, folder_name, forgotten_path};
use crate::limits::{CUTS_KEPT, LISTING_INTERVAL};
use crate::point::{Point, decode_ids, encode_ids};
use crate::{Error, Result, Site};

type Objects = BTreeSet<ObjectId>;

#[derive(Default)]
pub(super) struct Collector {
    listed_at: Option<Instant>,
    /// The objects that the last round found in use, and those that it found unused.
    used: Objects,
    unused: Objects,
    cuts: BTreeMap<File, Objects>,
    /// The backups and holds, with all of their objects.
    pins: (Vec<File>, Objects),
    /// `None` before the first listing of them.
    pub(super) backups: Option<Vec<File>>,
}

impl Collector {
    pub(super) fn note_cut(&mut self, file: &File, point: &Point) {
        self.cuts.insert(file.clone(), point.objects());
    }

    /// Makes the next round list the store.
    pub(super) fn forget_listing(&mut self) {
        self.listed_at = None;
    }
}

impl<S: Site> Lead<S> {
    pub(super) async fn list_if_due(&self, collector: &Collector) -> Result<Option<Vec<ObjectId>>> {
        let is_due = collector.listed_at.is_none_or(|at| self.shared.site.now() - at >= LISTING_INTERVAL);
        Ok(if is_due { Some(self.shared.bucket.objects(self.shared.owner()?).await?) } else { None })
    }

    /// `used` has the objects that the leaders have reported in this turn.
    pub(super) async fn collect(
        &self,
        collector: &mut Collector,
        turn: Turn,
        listed: Option<Vec<ObjectId>>,
        mut used: Objects,
    ) -> Result<()> {
        let bucket = &self.shared.bucket;
        // A restore writes its hold, and then looks for its cut. So the cuts go before the holds are read.
        self.drop_old_cuts(collector, turn).await?;
        let backups = bucket.files(turn.owner, Kind::Backups).await?;
        let pins = [backups.as_slice(), &bucket.files(turn.owner, Kind::Holds).await?].concat();
        collector.backups = Some(backups);
        if pins != collector.pins.0 {
            collector.pins = (pins.clone(), self.objects_of(&pins).await?);
        }
        used.extend(collector.cuts.values().flatten().chain(&collector.pins.1));
        self.confirm(turn).await?;

        let known = listed.iter().flatten().chain(&collector.used).chain(&collector.unused);
        let unused: Objects = known.filter(|it| it.owner == turn.owner && !used.contains(it)).copied().collect();
        let doomed: Objects = unused.intersection(&collector.unused).copied().collect();
        (collector.used, collector.unused) = (used, unused);
        bucket.delete(&doomed).await?;
        collector.unused.retain(|object| !doomed.contains(object));
        if listed.is_some() {
            self.tidy(turn, &collector.used).await?;
            collector.listed_at = Some(self.shared.site.now());
        }
        Ok(())
    }

    async fn drop_old_cuts(&self, collector: &mut Collector, turn: Turn) -> Result<()> {
        let mut old = self.shared.bucket.files(turn.owner, Kind::Cuts).await?;
        let count = if self.shared.site.settings().remote.cut_interval.is_some() { CUTS_KEPT } else { 0 };
        let first_kept = old.len().saturating_sub(count).min(old.partition_point(|cut| cut.round < turn.round));
        let kept = old.split_off(first_kept);
        self.shared.bucket.delete(&old).await?;
        if kept.is_empty() {
            self.shared.cut_ms.set(None);
        }
        collector.cuts.retain(|file, _| kept.contains(file));
        for file in kept.into_iter().filter(|file| !collector.cuts.contains_key(file)).collect::<Vec<_>>() {
            let objects = self.objects_of(std::slice::from_ref(&file)).await?;
            collector.cuts.insert(file, objects);
        }
        Ok(())
    }

    async fn objects_of(&self, files: &[File]) -> Result<Objects> {
        let mut all = Objects::new();
        for file in files {
            all.extend(match file.kind {
                Kind::Holds => {
                    let ids = decode_ids(&self.shared.bucket.get(file, None).await?);
                    ids.ok_or("it is truncated").map_err(Error::unreadable(file))?
                }
                _ => self.shared.read_point(file).await?.objects(),
            });
        }
        Ok(all)
    }

    /// Tells another cluster which of its objects this one needs. Returns false if it needs none.
    pub(super) async fn hold(&self, turn: Turn, other: u64, objects: &Objects) -> Result<bool> {
        let mut ids = Vec::new();
        encode_ids(objects.iter().filter(|object| object.owner == other), &mut ids);
        if ids.is_empty() {
            return Ok(false);
        }
        let file = File { label: folder_name(turn.owner), ..File::new(other, Kind::Holds, turn.round) };
        self.shared.bucket.put(&file, vec![ids.into()]).await.map(|()| true)
    }

    /// Shrinks this cluster's holds, and deletes old seeds and what forgotten clusters have left.
    async fn tidy(&self, turn: Turn, used: &Objects) -> Result<()> {
        let (bucket, image) = (&self.shared.bucket, self.shared.site.image());
        let seeds: BTreeSet<_> = image.topics.values().filter_map(|topic| Some(topic.origin.as_ref()?.seed)).collect();
        let files = bucket.files(turn.owner, Kind::Seeds).await?;
        bucket.delete(files.iter().filter(|file| file.round < turn.round && !seeds.contains(&file.round))).await?;
        // This cluster is alive, whatever an operator has thought.
        bucket.delete([forgotten_path(turn.owner)]).await?;
        for other in bucket.owners().await?.into_iter().filter(|other| *other != turn.owner) {
            let mut earlier = bucket.files(other, Kind::Holds).await?;
            earlier.retain(|hold| hold.label == folder_name(turn.owner) && hold.round < turn.round);
            if !earlier.is_empty() {
                self.hold(turn, other, used).await?;
                bucket.delete(&earlier).await?;
                if bucket.get_text(&forgotten_path(other)).await?.is_some() {
                    self.sweep_forgotten(other).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the number of objects that holds keep. Without any, the whole folder goes.
    pub(super) async fn sweep_forgotten(&self, owner: u64) -> Result<usize> {
        let bucket = &self.shared.bucket;
        let (listed, holds) = (bucket.objects(owner).await?, bucket.files(owner, Kind::Holds).await?);
        let held = self.objects_of(&holds).await?;
        bucket.delete(listed.iter().filter(|object| !held.contains(object))).await?;
        if holds.is_empty() {
            bucket.delete([crate::bucket::mark_path(owner), forgotten_path(owner)]).await?;
        }
        Ok(held.len())
    }
}
