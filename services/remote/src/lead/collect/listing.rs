//! Compares the store's listing with a sweep's marks, page by page and both ways.

use std::time::{Duration, Instant};

use thalweg_service::cluster::Cluster as _;
use thalweg_storage::io::PlantedBug;

use super::sweep::Sweep;
use super::unnamed::{Review, Unnamed};
use super::{holds, setbacks};
use crate::layout::{File, Kind, forgotten_path};
use crate::lead::FencingToken;
use crate::node::Shared;
use crate::settings::RemoteSettings;
use crate::{Result, Site};

pub(in crate::lead) const KEPT_UNNAMED: &str = "unnamed objects";

const INTERVAL_MAX: Duration = Duration::from_secs(3600);
const LISTINGS_PER_RETENTION_MIN: u32 = 4;

pub(super) struct Listings {
    unnamed: Unnamed,
    ended_at: Option<Instant>,
    is_wanted: bool,
}

#[derive(Default)]
struct Findings {
    unnamed_objects: u64,
    unnamed_bytes: u64,
    expired_objects: u64,
    missing_objects: usize,
}

impl Listings {
    /// Continues the waits that earlier leaders have counted. After damage to their file, the waits begin again.
    pub(super) async fn load<S: Site>(shared: &Shared<S>, owner: u64) -> Result<Self> {
        let unnamed = match shared.bucket.files(owner, Kind::Unnamed).await?.last() {
            Some(file) => Unnamed::decode(&shared.bucket.get(file, None).await?),
            None => None,
        };
        Ok(Self { unnamed: unnamed.unwrap_or_default(), ended_at: None, is_wanted: true })
    }

    /// Makes a listing due.
    pub(super) const fn want(&mut self) {
        self.is_wanted = true;
    }

    pub(super) fn is_due<S: Site>(&self, shared: &Shared<S>) -> bool {
        self.is_wanted || self.elapsed(shared) >= INTERVAL_MAX.min(retention(shared) / LISTINGS_PER_RETENTION_MIN)
    }

    fn elapsed<S: Site>(&self, shared: &Shared<S>) -> Duration {
        self.ended_at.map_or(Duration::ZERO, |ended_at| shared.site.now() - ended_at)
    }

    /// The sweep must have the current list of every partition.
    pub(super) async fn run<S: Site>(&mut self, sweep: &mut Sweep<'_, S>) -> Result<()> {
        assert!(sweep.damage.is_none(), "the objects below an unreadable page would count as unnamed");
        let shared = sweep.shared;
        // This cluster is alive, whatever an operator has thought.
        shared.bucket.delete([forgotten_path(sweep.fencing.owner)]).await?;

        let mut review = self.unnamed.review(self.elapsed(shared), retention(shared));
        let is_set_back = setbacks::has_unreviewed(shared, sweep.fencing.owner).await?;
        review.keeps_all = is_set_back && !PlantedBug::CollectedUnnamed.is_planted();

        let findings = compare(sweep, &mut review).await?;
        let shrunk = holds::shrink(sweep, &mut review).await;
        shared.tell(KEPT_UNNAMED, (review.overdue > 0).then(|| describe_kept(review.overdue)));
        *self = Self { unnamed: review.waiting, ended_at: Some(shared.site.now()), is_wanted: false };

        report(shared, &findings).await;
        self.save(shared, sweep.fencing).await?;
        sweep.check_marks_hold().await?;
        crate::recovery::tidy_heads(shared, sweep.fencing.owner, is_set_back).await?;
        delete_unused_seeds(shared, sweep.fencing).await?;
        shrunk
    }

    async fn save<S: Site>(&self, shared: &Shared<S>, fencing: FencingToken) -> Result<()> {
        let earlier = shared.bucket.files(fencing.owner, Kind::Unnamed).await?;
        if !self.unnamed.is_empty() {
            let file = File::new(fencing.owner, Kind::Unnamed, fencing.round);
            shared.bucket.put(&file, vec![self.unnamed.encode().into()]).await?;
        }
        shared.bucket.delete(&earlier).await
    }
}

fn describe_kept(count: usize) -> String {
    format!(
        "{count} of them stay, because they may have the last copy of records that a recovery or a claim has left \
         behind; read them with `thalweg log dump`, or give them up with `thalweg remote expire-unnamed`"
    )
}

fn retention<S: Site>(shared: &Shared<S>) -> Duration {
    if PlantedBug::CollectedUnnamed.is_planted() {
        return Duration::ZERO;
    }
    shared.site.settings().service::<RemoteSettings>().unnamed_retention
}

/// Deletes the unnamed objects whose time is over.
async fn compare<S: Site>(sweep: &mut Sweep<'_, S>, review: &mut Review<'_>) -> Result<Findings> {
    let mut findings = Findings::default();
    let mut is_listed = vec![false; sweep.named.count()];
    let mut from = None;
    loop {
        let page = sweep.shared.bucket.objects_page(sweep.fencing.owner, from).await?;
        for object in page.objects {
            if let Some(is_listed) = sweep.named.position(object.id).and_then(|position| is_listed.get_mut(position)) {
                *is_listed = true;
            }
            if sweep.is_marked(object.id) {
                continue;
            }

            if review.note(object.id) {
                findings.expired_objects += 1;
                sweep.doom_unmarked(&[object.id]).await?;
            } else {
                findings.unnamed_objects += 1;
                findings.unnamed_bytes += object.size_bytes;
            }
        }

        from = page.next;
        if from.is_none() {
            break;
        }
    }

    sweep.delete_doomed().await?;
    findings.missing_objects = is_listed.iter().filter(|is_listed| !**is_listed).count();
    Ok(findings)
}

async fn report<S: Site>(shared: &Shared<S>, findings: &Findings) {
    let Findings { unnamed_objects, unnamed_bytes, expired_objects, missing_objects } = *findings;
    if unnamed_objects > shared.gauges.borrow().unnamed_objects {
        tracing::info!(
            objects = unnamed_objects,
            bytes = unnamed_bytes,
            "the store has objects that nothing names; they are kept for thalweg.remote.unnamed.retention.ms"
        );
    }
    if expired_objects > 0 {
        tracing::info!(objects = expired_objects, "deleted unnamed objects after thalweg.remote.unnamed.retention.ms");
    }
    shared.gauges.borrow_mut().unnamed_objects = unnamed_objects;
    shared.gauges.borrow_mut().unnamed_bytes = unnamed_bytes;

    if missing_objects == 0 {
        return shared.tell("listings", None);
    }
    let problem = format!("the store lacks {missing_objects} of the objects that partitions, cuts and backups name");
    shared.tell("listings", Some(format!("{problem}; `thalweg backup verify` shows whether a backup is whole")));
    shared.request_audits().await;
}

async fn delete_unused_seeds<S: Site>(shared: &Shared<S>, fencing: FencingToken) -> Result<()> {
    let mut seeds = shared.bucket.files(fencing.owner, Kind::Seeds).await?;
    let image = shared.site.image();
    let origins = || image.topics.values().filter_map(|topic| topic.origin.as_ref());
    seeds.retain(|seed| seed.round < fencing.round && origins().all(|origin| origin.seed != seed.round));
    shared.bucket.delete(&seeds).await
}
