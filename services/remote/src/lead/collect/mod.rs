//! Deletes old cuts and unused objects (docs/internals/adr/0056-collection.md).
//!
//! | an object that nothing names | goes | decided in |
//! |---|---|---|
//! | *released* by a committed entry, or by the deletion of a topic, a cut or a backup | a pass later | `releases` |
//! | merely *unnamed* | after days, and after a recovery only on request | `unnamed`, `setbacks` |
//!
//! A pass holds the turn only while it drops cuts and takes a census. Its sweep and its listing run beside the cuts.

mod census;
mod cuts;
pub(super) mod holds;
mod journal;
mod listing;
mod marks;
mod releases;
mod setbacks;
mod sweep;
mod thinning;
mod tracer;
mod unnamed;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Instant;

use thalweg_service::cluster::Cluster as _;

use self::cuts::Cuts;
pub(crate) use self::journal::{Journal, Recorded};
pub(super) use self::listing::KEPT_UNNAMED;
use self::listing::Listings;
pub(crate) use self::releases::Lineage;
use self::releases::{Census, Judge, Releases, Verdict};
use self::sweep::{Roots, Sweep};
use super::{FencingToken, Lead, signs};
use crate::layout::{File, Kind};
use crate::node::Shared;
use crate::{Error, Result, Site};

/// The releases of deleted backups, on their way to the collector.
#[derive(Default)]
pub(super) struct DeletedBackups(RefCell<Releases>);

/// One leader's collection in one folder. The releases that it leaves undone become unnamed objects.
pub(super) struct Collector {
    pub(super) owner: u64,
    cuts: Cuts,
    census: Census,
    /// The releases of the last census, and the earlier ones.
    fresh: Releases,
    ripe: Releases,
    next_sweep: Instant,
    listings: Listings,
}

impl DeletedBackups {
    pub(super) async fn delete<S: Site>(&self, shared: &Shared<S>, backup: &File) -> Result<()> {
        assert_eq!(backup.kind, Kind::Backups);
        signs::check_alone(shared, backup.owner).await?;
        if let Some(point) = cuts::read_if_intact(shared, backup).await? {
            let mut releases = cuts::releases_of(backup, &point, &shared.site.image(), &Census::default());
            // A deletion that fails may still take effect. If it does not, the backup marks its objects.
            let deleted = shared.bucket.delete([backup]).await;
            self.0.borrow_mut().append(&mut releases);
            return deleted;
        }
        shared.bucket.delete([backup]).await
    }
}

impl Collector {
    pub(super) async fn load<S: Site>(shared: &Shared<S>, owner: u64) -> Result<Self> {
        Ok(Self {
            owner,
            cuts: Cuts::default(),
            census: Census::default(),
            fresh: Releases::default(),
            ripe: Releases::default(),
            next_sweep: shared.site.now(),
            listings: Listings::load(shared, owner).await?,
        })
    }

    pub(super) async fn pass<S: Site>(&mut self, lead: &Lead<S>) -> Result<()> {
        let shared = &*lead.shared;
        shared.bucket.check_mark(self.owner).await?;
        signs::check_alone(shared, self.owner).await?;
        let (fencing, files) = self.take_roots(lead).await?;

        let judge = Judge::new(&self.census, &BTreeSet::new());
        self.ripe.remove(&judge, Verdict::Void);
        let has_decided = self.ripe.all().iter().any(|release| judge.verdict(release) == Verdict::Decided);
        // An unavailable partition may name any object that no other list has.
        let lists = self.census.is_whole() && self.listings.is_due(shared);
        let is_rested = shared.site.now() >= self.next_sweep || self.ripe.is_crowded();
        if !is_rested || !has_decided && !lists {
            return Ok(());
        }

        let roots = Roots { fencing, census: &self.census, files: &files, fresh: &self.fresh };
        let mut sweep = Sweep::mark(shared, roots, &self.ripe).await?;
        sweep.delete_released(&mut self.ripe).await?;

        let advice = "unused objects stay until it is back, or until no partition, cut or backup names it";
        shared.tell("sweeps", sweep.damage.as_ref().map(|error| format!("{error}; it is a page, so {advice}")));
        if sweep.damage.is_some() {
            self.listings.want();
        } else if lists {
            self.listings.run(&mut sweep).await?;
        }
        self.next_sweep = shared.site.now() + sweep.pause;
        Ok(())
    }

    /// Drops old cuts, takes a census, and returns the remaining cuts and backups.
    ///
    /// Cuts and restores copy names between lists and files. They need the turn, so no name is on its way meanwhile.
    async fn take_roots<S: Site>(&mut self, lead: &Lead<S>) -> Result<(FencingToken, Vec<File>)> {
        let shared = &*lead.shared;
        let mut dropped = self.cuts.choose(shared, self.owner, &self.census).await?;

        let _exclusive = lead.turns.lock().await;
        let fencing = lead.begin().await?;
        if fencing.owner != self.owner {
            return Err(Error::Moved);
        }
        // These precede the census, so a topic of theirs that it lacks has been deleted.
        self.ripe.append(&mut dropped.releases);
        self.ripe.append(&mut lead.deleted_backups.0.borrow_mut());
        shared.bucket.delete(&dropped.files).await?;

        let (mut census, recorded) = census::take(lead, fencing).await;
        let mut files = shared.bucket.files(self.owner, Kind::Cuts).await?;
        if files.is_empty() {
            shared.cut_ms.set(None);
        }
        files.extend(shared.bucket.files(self.owner, Kind::Backups).await?);
        lead.confirm(fencing).await?;
        if Lineage::of(&shared.site.image()).has_recovery_after(census.lineage) {
            return Err(Error::Moved);
        }

        if census.lineage.has_recovery_after(self.census.lineage) {
            self.listings.want();
        }
        self.ripe.append(&mut self.fresh);
        self.fresh = recorded;
        census.succeed(std::mem::take(&mut self.census), &mut self.fresh);
        self.census = census;
        Ok((fencing, files))
    }
}
