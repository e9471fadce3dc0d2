//! Searches the store for the cut that a restore asks for. It only reads.
//!
//! **Invariant:** the search takes the newest readable cut that fits. It offers an earlier one, and never takes it.

use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_messages::remote::ListedCut;
use thalweg_storage::io::PlantedBug;
use thalweg_text::time::format_ms;

use super::inspect::{Depth, Inspector};
use super::losses;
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
    /// What this cut lacks, and the later ones that cannot be read.
    pub(super) losses: Losses,
    /// The operator's other choice, if there are such losses.
    pub(super) choice: Option<String>,
}

/// Goes through the cuts that fit, newest first.
struct Cursor {
    wanted: Wanted,
    files: std::vec::IntoIter<File>,
    /// The files that it has passed because they cannot be read.
    unreadable: Vec<(File, Error)>,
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

    pub(super) async fn newest(&mut self) -> Result<Found> {
        let files = self.candidates().await?.into_iter();
        let mut cursor = Cursor { wanted: self.wanted.clone(), files, unreadable: Vec::new() };
        let Some((file, point)) = self.next(&mut cursor).await? else {
            return Err(match cursor.unreadable.first() {
                Some((_, error)) => Refusal::NothingReadable { problem: error.to_string() }.into(),
                None => cursor.wanted.nothing_fits().into(),
            });
        };
        self.check_readable_here(&point)?;

        let faults = self.faults_of(&file, &point).await?;
        let remarks = self.remarks(&file, &faults);
        let mut losses = Losses::from_iter(faults);
        losses.extend(self.losses_of(&point));
        let is_whole = is_whole(&point, &losses);

        // A backup is a copy of the cut of its round.
        cursor.unreadable.retain(|(later, _)| later.round > file.round);
        if let Some((_, error)) = cursor.unreadable.first() {
            let subject = format!("all after {}", format_ms(point.taken_ms));
            let detail = format!("later cuts cannot be read ({}): {error}", cursor.unreadable.len());
            losses.push(Loss::new(LossKind::RemovedRecords, subject, detail));
        }

        let source = &self.wanted.source;
        let mut choice = None;
        if losses.check(&source.full_consent()).is_err() && source.backup.is_none() {
            if !is_whole {
                choice = Some(self.earlier_choice(cursor).await?);
            } else if !cursor.unreadable.is_empty() {
                choice = Some(offer(&point));
            }
        }
        Ok(Found { file, point, remarks, losses, choice })
    }

    /// The next readable cut that fits, with its wanted part.
    async fn next(&self, cursor: &mut Cursor) -> Result<Option<(File, Point)>> {
        let lead = self.lead;
        let Cursor { wanted, files, unreadable } = cursor;
        for file in files {
            let listed_ms = file.round.cast_signed();
            let point = match lead.patiently(async || lead.shared.read_point_unless_lost(&file).await).await? {
                Ok(point) => point,
                // Cuts are thinned out during the search.
                Err(Lost(Error::Missing(_))) if lead.check_kept(&file).await.is_err() => return Err(Error::Moved),
                Err(Lost(_)) if wanted.ends_before(listed_ms) => continue,
                Err(Lost(error)) => {
                    unreadable.push((file, error));
                    continue;
                }
            };

            wanted.admit_listed(listed_ms, &point);
            if let Some(part) = wanted.part_of(point) {
                wanted.stay_with(&part);
                return Ok(Some((file, part)));
            }
        }
        Ok(None)
    }

    async fn earlier_choice(&mut self, mut cursor: Cursor) -> Result<String> {
        // Nobody has named an earlier cut yet, so a disputed one is not offered.
        while let Some((file, point)) = self.next(&mut cursor).await? {
            let is_of_use = has_records(&point) && !point.has_rival && is_whole(&point, &self.losses_of(&point));
            if is_of_use && self.faults_of(&file, &point).await?.is_empty() {
                return Ok(offer(&point));
            }
        }
        Ok("no earlier cut with records is whole".to_owned())
    }

    /// The offsets that the cut names, and the store lacks.
    async fn faults_of(&mut self, file: &File, point: &Point) -> Result<Vec<Loss>> {
        let faults = self.inspector.faults_of(point).await?;
        if faults.is_empty() || PlantedBug::UncheckedRestores.is_planted() {
            return Ok(Vec::new());
        }
        self.lead.check_kept(file).await?;
        Ok(faults)
    }

    fn losses_of(&self, point: &Point) -> Losses {
        let source = &self.wanted.source;
        let mut losses = point.losses();
        if !self.wanted.is_cluster() {
            losses.extend(losses::of_named_topic(point));
        }
        if point.has_rival && source.at_ms.is_none() && source.backup.is_none() {
            losses.push(losses::of_rival());
        }
        losses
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

    fn remarks(&self, file: &File, faults: &[Loss]) -> Vec<String> {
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
        remarks
    }
}

/// A setting that may split transactions does so in every cut, so an earlier one is no way around it.
fn is_whole(point: &Point, losses: &Losses) -> bool {
    point.is_whole() && losses.iter().all(|loss| loss.kind == LossKind::SplitTransactions)
}

fn offer(point: &Point) -> String {
    let date = format_ms(point.taken_ms);
    format!("the other choice is `--at {}`, the newest whole cut, which lacks all after {date}", point.taken_ms)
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
                stale_partitions: point.lack_count(),
            });
        }
    }
    Ok(cuts)
}
