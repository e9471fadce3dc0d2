//! Backups. A backup is a copy of a cut's file, which keeps the cut's objects from being collected.

use std::time::Duration;

use thalweg_messages::loss::Loss;
use thalweg_messages::remote::{Report, RestorePoint};
use thalweg_service::cluster::Cluster as _;

use super::restore::inspect::{Depth, Inspector};
use super::restore::omissions;
use super::round::BACKUP_PATIENCE;
use super::schedule::SCHEDULED;
use super::{Lead, folders};
use crate::bucket::{File, Kind};
use crate::limits::BACKUPS_MAX;
use crate::point::Point;
use crate::{Error, Result, Site};

const NAME_BYTES_MAX: usize = 64;
/// A backup that lacks objects is taken again after each of these pauses, in which the leaders upload what they have.
const MENDING_PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];

fn check_name(name: &str) -> Result<()> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if !is_plain || !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.starts_with(SCHEDULED) {
        let rule =
            format!("1 to {NAME_BYTES_MAX} letters, digits, `.`, `_` or `-`, and does not begin with `{SCHEDULED}`");
        return Err(Error::Invalid(format!("a backup's name has {rule}")));
    }
    Ok(())
}

impl<S: Site> Lead<S> {
    /// A backup with faults is kept, because the rest of it may be all that an operator can get.
    pub(super) async fn create_backup(&self, name: String) -> Result<Report> {
        check_name(&name)?;
        let mut pauses = MENDING_PAUSES.into_iter();
        loop {
            let (file, point) = self.take_backup(&name).await?;
            let faults = Inspector::new(self, Depth::Presence).faults_of(&point).await?;
            if !faults.is_empty()
                && let Some(pause) = pauses.next()
            {
                self.show("uploading missing objects again");
                self.patiently(async || self.delete_backups(std::slice::from_ref(&file)).await).await?;
                self.shared.request_audits().await;
                self.shared.site.sleep(pause).await;
                continue;
            }

            return Ok(self.judge_cut(&point, Some(name), faults));
        }
    }

    async fn take_backup(&self, name: &str) -> Result<(File, Point)> {
        let _exclusive = self.take_turn().await?;
        let backups = self.shared.bucket.files(self.shared.owner()?, Kind::Backups).await?;
        if backups.iter().any(|file| file.label == name) {
            return Err(Error::Invalid(format!("the backup `{name}` exists; delete it, or choose another name")));
        }
        if backups.len() >= BACKUPS_MAX {
            return Err(Error::Invalid(format!(
                "the cluster has {BACKUPS_MAX} backups, which is the limit; delete some"
            )));
        }

        let attempt = async || {
            let (cut, point) = self.take_cut(self.begin().await?, BACKUP_PATIENCE).await?;
            self.jobs.forbid_cancelling();
            Ok((self.keep(&cut, &point, name.to_owned()).await?, point))
        };
        self.patiently(attempt).await
    }

    pub(super) async fn keep(&self, cut: &File, point: &Point, label: String) -> Result<File> {
        let backup = File { kind: Kind::Backups, label, ..cut.clone() };
        let written = async {
            self.shared.write_point(&backup, point).await?;
            self.check_kept(cut).await
        };
        let outcome = written.await;
        if outcome.is_err() {
            self.shared.bucket.delete([&backup]).await?;
        }
        outcome.map(|()| backup)
    }

    /// A collector deletes a file before it reads the pins. If the file is still there, it sees a pin written before.
    pub(super) async fn check_kept(&self, file: &File) -> Result<()> {
        let is_kept = self.shared.bucket.files(file.owner, file.kind).await?.contains(file);
        is_kept.then_some(()).ok_or_else(|| Error::Unavailable("the cut was replaced by a newer one".to_owned()))
    }

    pub(super) async fn delete_backup(&self, name: &str) -> Result<Report> {
        let source = RestorePoint { backup: Some(name.to_owned()), ..RestorePoint::default() };
        self.delete_backups(&folders::candidates(&self.shared, &source, true).await?).await?;
        self.rotation.note_deletion();
        Ok(Report::default())
    }

    pub(super) async fn verify(&self, source: &RestorePoint, reads_records: bool) -> Result<Report> {
        let file = folders::candidates(&self.shared, source, true).await?.swap_remove(0);
        let point = self.shared.read_point(&file).await?;
        let depth = if reads_records { Depth::Records } else { Depth::Indexes };
        let faults = Inspector::new(self, depth).faults_of(&point).await?;
        if !faults.is_empty() {
            let replaced = "the cut was replaced during the check; create a backup, and verify that";
            self.check_kept(&file).await.map_err(|_| Error::Invalid(replaced.to_owned()))?;
            self.shared.request_audits().await;
        }

        let backup = (file.kind == Kind::Backups).then_some(file.label);
        Ok(self.judge_cut(&point, backup, faults))
    }

    /// Creation and verification share this verdict, so no verification passes a backup whose creation has failed.
    fn judge_cut(&self, point: &Point, backup: Option<String>, unreadable: Vec<Loss>) -> Report {
        let faults = unreadable.iter().map(ToString::to_string).chain(point.lacks()).collect();
        let losses = unreadable.into_iter().chain(point.losses()).collect();
        let remarks = omissions::of_records(point, &self.shared.site.settings());
        Report { cut: Some(point.summary(backup)), remarks, faults, losses, ..Report::default() }
    }
}
