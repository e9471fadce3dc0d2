//! A sweep marks all that is in use, and deletes objects that have no mark.

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::remote::{ObjectId, SegmentList};
use thalweg_service::cluster::Cluster as _;

use super::cuts::topic_id;
use super::holds;
use super::marks::{Marks, MarksBuilder};
use super::releases::{Census, Judge, Lineage, PartitionId, Releases, Verdict};
use super::tracer::Tracer;
use crate::layout::File;
use crate::lead::{FencingToken, signs};
use crate::node::Shared;
use crate::{Error, Result, Site};

const DOOMED_MAX: usize = 10_000;
/// A sweep reads every list, so the next one waits in proportion: 17 minutes for a million segments.
const PAUSE_PER_EXTENT: Duration = Duration::from_millis(1);
const PAUSE_PER_FILE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// The roots of all names at one moment. Later lists name only their objects, and later uploads.
pub(super) struct Roots<'a> {
    pub(super) fencing: FencingToken,
    pub(super) census: &'a Census,
    /// The cuts and the backups.
    pub(super) files: &'a [File],
    /// A follower with an older list may still read their objects.
    pub(super) fresh: &'a Releases,
}

pub(super) struct Sweep<'a, S> {
    pub(super) shared: &'a Shared<S>,
    pub(super) fencing: FencingToken,
    /// The objects in this cluster's folder that a partition, a cut or a backup names.
    pub(super) named: Marks,
    /// The objects that stay for any other reason. They need not exist.
    spared: Marks,
    /// The reason why some names are unknown.
    pub(super) damage: Option<Error>,
    pub(super) pause: Duration,
    lineage: Lineage,
    judge: Judge<'a>,
    tracer: Tracer<'a, S>,
    doomed: BTreeSet<ObjectId>,
}

struct Marking<'a, S> {
    owner: u64,
    tracer: Tracer<'a, S>,
    named: MarksBuilder,
    spared: MarksBuilder,
    damaged: BTreeSet<PartitionId>,
    damage: Option<Error>,
}

impl<S: Site> Marking<'_, S> {
    async fn mark_list(&mut self, partition: PartitionId, list: &SegmentList) -> Result<()> {
        let mut mark = |object: ObjectId| {
            let marks = if object.owner == self.owner { &mut self.named } else { &mut self.spared };
            marks.insert(object);
        };
        self.tracer.trace(list, &mut mark).await?;

        if let Some(error) = self.tracer.damage.take() {
            self.damaged.insert(partition);
            self.damage = Some(error);
        }
        Ok(())
    }

    async fn mark_file(&mut self, shared: &Shared<S>, file: &File) -> Result<()> {
        // A backup that is gone may have been restored after the census, so that fails the sweep too.
        let point = shared.read_point(file).await?;
        for saved_topic in &point.topics {
            let topic = topic_id(saved_topic, &shared.site.image());
            for (saved, index) in saved_topic.partitions.iter().zip(0..) {
                self.mark_list(PartitionId { topic, index: PartitionIndex(index) }, &saved.segments).await?;
            }
        }
        Ok(())
    }
}

impl<'a, S: Site> Sweep<'a, S> {
    pub(super) async fn mark(shared: &'a Shared<S>, roots: Roots<'a>, ripe: &Releases) -> Result<Self> {
        let Roots { fencing, census, files, fresh } = roots;
        let mut marking = Marking {
            owner: fencing.owner,
            tracer: Tracer::new(shared),
            named: MarksBuilder::new(fencing.round),
            spared: MarksBuilder::new(fencing.round),
            damaged: BTreeSet::new(),
            damage: None,
        };
        for (partition, counted) in &census.partitions {
            marking.mark_list(*partition, &counted.list).await?;
        }
        for file in files {
            marking.mark_file(shared, file).await?;
        }

        let Marking { mut tracer, named, mut spared, damaged, damage, .. } = marking;
        let mut spare = |object| spared.insert(object);
        census.unlisted.iter().copied().for_each(&mut spare);
        // A restore writes its hold, and then looks for its cut. So the holds are read after the cuts were listed.
        let held_count = holds::visit_held(shared, fencing.owner, &mut spare).await?;

        let judge = Judge::new(census, &damaged);
        let waiting = ripe.all().iter().filter(|release| judge.verdict(release) == Verdict::Waits);
        for release in fresh.all().iter().chain(waiting) {
            release.names.objects.iter().copied().for_each(&mut spare);
            release.names.pages.iter().for_each(|page| tracer.queue(page));
        }
        tracer.trace(&SegmentList::default(), &mut spare).await?;

        let pause = PAUSE_PER_EXTENT * (tracer.extent_count + held_count) as u32 + PAUSE_PER_FILE * files.len() as u32;
        Ok(Self {
            shared,
            fencing,
            named: named.finish(),
            spared: spared.finish(),
            damage,
            pause: pause.min(PAUSE_MAX),
            lineage: census.lineage,
            judge,
            tracer,
            doomed: BTreeSet::new(),
        })
    }

    pub(super) fn is_marked(&self, object: ObjectId) -> bool {
        self.named.may_contain(object) || self.spared.may_contain(object)
    }

    /// Carries out the decided releases, and removes them.
    pub(super) async fn delete_released(&mut self, ripe: &mut Releases) -> Result<()> {
        for release in ripe.all() {
            if self.judge.verdict(release) == Verdict::Decided {
                self.doom_unmarked(&release.names.objects).await?;
                release.names.pages.iter().for_each(|page| self.tracer.queue(page));
            }
        }

        let mut pages = Vec::new();
        let mut objects = Vec::new();
        while let Some(page) = self.tracer.read_next(&mut |object| objects.push(object)).await? {
            pages.push(page);
            self.doom_unmarked(&std::mem::take(&mut objects)).await?;
        }
        self.delete_doomed().await?;

        // The pages go last, so that a repeated attempt finds their objects again.
        self.doom_unmarked(&pages).await?;
        self.delete_doomed().await?;
        ripe.remove(&self.judge, Verdict::Decided);
        Ok(())
    }

    pub(super) async fn doom_unmarked(&mut self, objects: &[ObjectId]) -> Result<()> {
        for object in objects {
            if object.owner == self.fencing.owner && !self.is_marked(*object) {
                self.doomed.insert(*object);
            }
            if self.doomed.len() >= DOOMED_MAX {
                self.delete_doomed().await?;
            }
        }
        Ok(())
    }

    /// The only place that deletes objects of this cluster's folder.
    pub(super) async fn delete_doomed(&mut self) -> Result<()> {
        if self.doomed.is_empty() {
            return Ok(());
        }
        self.check_marks_hold().await?;

        let doomed = std::mem::take(&mut self.doomed);
        for object in &doomed {
            assert_eq!(object.owner, self.fencing.owner, "{object} belongs to another cluster");
            assert!(!self.is_marked(*object), "{object} is in use");
        }
        self.shared.bucket.delete(&doomed).await
    }

    /// Only a recovery, or another copy of the cluster, can name an object again.
    pub(super) async fn check_marks_hold(&self) -> Result<()> {
        signs::check_alone(self.shared, self.fencing.owner).await?;

        let image = crate::lead::current_image(self.shared).await?;
        if image.remote.owner != Some(self.fencing.owner) || Lineage::of(&image).has_recovery_after(self.lineage) {
            return Err(Error::Moved);
        }
        Ok(())
    }
}
