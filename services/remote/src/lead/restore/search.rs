//! Searches the store for the newest whole cut that fits a restore. It only reads.

use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_messages::remote::ListedCut;
use thalweg_storage::io::PlantedBug;
use thalweg_text::time::format_ms;

use super::inspect::{Depth, Inspector};
use super::wanted::{Namesakes, Refusal, Wanted};
use crate::bucket::{File, Kind};
use crate::error::Lost;
use crate::lead::{Lead, folders};
use crate::node::Shared;
use crate::point::Point;
use crate::{Error, Result, Site};

pub(super) struct Search<'a, S> {
    lead: &'a Lead<S>,
    wanted: &'a Wanted,
    inspector: Inspector<'a, S>,
    namesakes_remark: Option<String>,
}

#[derive(Clone)]
pub(super) struct Found {
    pub(super) file: File,
    /// The wanted part of the cut.
    pub(super) point: Point,
    pub(super) remarks: Vec<String>,
    /// The records that the store lacks, in this cut or in later ones.
    pub(super) losses: Losses,
}

impl<'a, S: Site> Search<'a, S> {
    pub(super) fn new(lead: &'a Lead<S>, wanted: &'a Wanted) -> Self {
        Self { lead, wanted, inspector: Inspector::new(lead, Depth::Presence), namesakes_remark: None }
    }

    async fn candidates(&self) -> Result<Vec<File>> {
        self.lead.show("reading the cuts");
        folders::candidates(&self.lead.shared, &self.wanted.source, !self.wanted.is_cluster()).await
    }

    /// Fails if the request could mean several topics.
    pub(super) async fn check_unique(&mut self) -> Result<()> {
        let Some(name) = self.wanted.bare_name() else { return Ok(()) };
        let mut namesakes = Namesakes::new(name);
        for file in self.candidates().await? {
            if let Some(point) = read_if_usable(&self.lead.shared, &file).await? {
                namesakes.note(&point);
            }
        }
        self.namesakes_remark = namesakes.check_unique()?;
        Ok(())
    }

    /// If no cut is whole, consent to the loss of records takes the newest.
    pub(super) async fn newest_whole(&mut self) -> Result<Found> {
        let lead = self.lead;
        let mut wanted = self.wanted.clone();
        // One for each cut that is passed over.
        let mut flaws = Vec::new();
        let mut newest_incomplete = None;
        for file in self.candidates().await? {
            let point = match lead.patiently(async || lead.shared.read_point_unless_lost(&file).await).await? {
                Ok(point) => point,
                // Cuts are thinned out during the search.
                Err(Lost(Error::Missing(_))) if lead.check_kept(&file).await.is_err() => return Err(Error::Moved),
                Err(Lost(_)) if wanted.ends_before(file.round.cast_signed()) => continue,
                Err(Lost(error)) => {
                    flaws.push(error.to_string());
                    continue;
                }
            };
            wanted.admit_listed(file.round.cast_signed(), &point);
            let Some(point) = wanted.part_of(point) else { continue };
            wanted.stay_with(&point);
            if !flaws.is_empty() && !has_records(&point) {
                continue;
            }
            self.check_readable_here(&point)?;

            let mut faults = self.inspector.faults_of(&point).await?;
            if PlantedBug::UncheckedRestores.is_planted() {
                faults.clear();
            }
            let flaw = match faults.first() {
                Some(fault) if !wanted.source.accepts_loss => {
                    format!("the cut of {} lacks {fault}", format_ms(point.taken_ms))
                }
                _ => return Ok(self.found(file, point, &flaws, faults)),
            };
            lead.check_kept(&file).await?;
            if newest_incomplete.is_none() && wanted.source.consent.accepts(LossKind::RemovedRecords) {
                newest_incomplete = Some(self.found(file, point, &flaws, faults));
            }
            flaws.push(flaw);
        }

        if let Some(found) = newest_incomplete {
            return Ok(found);
        }
        let newest_flaw = flaws.into_iter().next();
        Err(newest_flaw.map_or_else(|| wanted.nothing_fits(), |flaw| Refusal::NothingWhole { flaw }).into())
    }

    fn check_readable_here(&self, point: &Point) -> Result<(), Refusal> {
        let site = &self.lead.shared.site;
        let own_keys: Vec<_> = site.keys().fingerprints().collect();
        for saved in point.topics.iter().flat_map(|topic| &topic.partitions) {
            let lacking = saved.segments.keys().into_iter().find(|key| !own_keys.contains(key));
            if let Some(key) = lacking
                && !self.wanted.source.accepts_loss
            {
                return Err(Refusal::LacksKey(key));
            }
        }
        Ok(())
    }

    /// `flaws` are those of the later cuts, and `faults` the cut's own.
    fn found(&self, file: File, point: Point, flaws: &[String], faults: Vec<Loss>) -> Found {
        let mut remarks = Vec::from_iter(self.namesakes_remark.clone());
        if !self.wanted.is_cluster() && self.wanted.source.backup.is_none() && file.kind == Kind::Backups {
            let bound = if self.wanted.source.at_ms.is_some() { " up to that time" } else { "" };
            remarks.push(format!("the newest copy of the topic{bound} is in the backup `{}`", file.label));
        }
        if !faults.is_empty() {
            remarks.push(
                "a fetch of lost offsets fails; move consumers past them, or use `thalweg topic trim`".to_owned(),
            );
        }

        let mut losses = Losses::from_iter(faults);
        if let Some(flaw) = flaws.first() {
            let subject = format!("all after {}", format_ms(point.taken_ms));
            let detail = format!("later cuts are passed over ({}), because they are not whole: {flaw}", flaws.len());
            losses.push(Loss::new(LossKind::RemovedRecords, subject, detail));
        }
        Found { file, point, remarks, losses }
    }
}

fn has_records(point: &Point) -> bool {
    point.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.start < partition.end)
}

async fn read_if_usable<S: Site>(shared: &Shared<S>, file: &File) -> Result<Option<Point>> {
    match shared.read_point(file).await {
        Err(error) if error.is_passing() => Err(error),
        read => Ok(read.ok()),
    }
}

/// The cuts that this node can read, oldest first.
pub(crate) async fn list_cuts<S: Site>(shared: &Shared<S>, cluster: Option<String>) -> Result<Vec<ListedCut>> {
    let owner = match cluster {
        Some(cluster) => folders::find(shared, Some(&cluster)).await?,
        None => shared.owner()?,
    };
    let mut cuts = Vec::new();
    for file in shared.bucket.files(owner, Kind::Cuts).await? {
        if let Some(point) = read_if_usable(shared, &file).await? {
            cuts.push(ListedCut {
                taken_ms: point.taken_ms,
                topics: point.topics.len(),
                stale_partitions: point.stale_count(),
            });
        }
    }
    Ok(cuts)
}
