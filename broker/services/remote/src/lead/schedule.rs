//! Scheduled backups. A round makes them, and a task beside the rounds checks them and deletes the oldest.

use thalweg_service::cluster::Cluster as _;

use super::Lead;
use super::restore::inspect::{Depth, Inspector};
use crate::bucket::{File, Kind};
use crate::error::Lost;
use crate::limits::{BACKUPS_MAX, RETRY_MAX};
use crate::{Result, Site};

pub(super) const SCHEDULED: &str = "scheduled-";
pub(super) const SUBJECT: &str = "scheduled backups";

impl<S: Site> Lead<S> {
    /// The name for a scheduled backup, if one is due.
    pub(super) async fn scheduled_backup(&self) -> Result<Option<String>> {
        let site = &self.shared.site;
        let Some(interval) = site.settings().remote.backup_interval else { return Ok(None) };
        let backups = self.shared.bucket.files(self.shared.owner()?, Kind::Backups).await?;
        let now_ms = site.date_ms().unsigned_abs();

        // The name has the backup's date. Rounds never decrease, so they stay in the future after a clock was ahead.
        let last_ms = backups.iter().rev().find_map(|file| file.label.strip_prefix(SCHEDULED)?.parse::<u64>().ok());
        let is_due = last_ms.is_none_or(|last_ms| u128::from(now_ms.abs_diff(last_ms)) >= interval.as_millis());
        Ok(is_due.then(|| format!("{SCHEDULED}{now_ms}")))
    }

    /// A check may list the store, so no cut waits for it.
    pub(super) async fn run_rotation(&self) {
        loop {
            self.backup_scheduled.notified().await;
            match self.rotate().await {
                Ok(flaw) => self.shared.tell(SUBJECT, flaw),
                Err(error) => {
                    self.shared.tell(SUBJECT, Some(error.to_string()));
                    self.shared.site.sleep(RETRY_MAX).await;
                    self.backup_scheduled.notify_one();
                }
            }
        }
    }

    /// Deletes the oldest backups, but never the newest whole one. Returns the flaw of the newest, if it has one.
    async fn rotate(&self) -> Result<Option<String>> {
        let shared = &self.shared;
        let mut scheduled = shared.bucket.files(shared.owner()?, Kind::Backups).await?;
        scheduled.retain(|file| file.label.starts_with(SCHEDULED));

        let mut inspector = Inspector::new(self, Depth::Presence);
        let mut newest_flaw = None;
        let mut newest_whole = None;
        for file in scheduled.iter().rev() {
            let Some(flaw) = self.flaw_of(file, &mut inspector).await? else {
                newest_whole = Some(file.clone());
                break;
            };
            newest_flaw.get_or_insert(format!("`{}` is not whole: {flaw}", file.label));
        }
        if newest_flaw.is_some() {
            shared.request_audits().await;
        }

        let kept_count = shared.site.settings().remote.backups_kept.min(BACKUPS_MAX);
        let mut expired = scheduled;
        expired.truncate(expired.len().saturating_sub(kept_count));
        expired.retain(|file| Some(file) != newest_whole.as_ref());
        self.delete_backups(&expired).await?;
        Ok(newest_flaw)
    }

    async fn flaw_of(&self, file: &File, inspector: &mut Inspector<'_, S>) -> Result<Option<String>> {
        match self.shared.read_point_unless_lost(file).await? {
            Ok(point) => Ok(inspector.faults_of(&point).await?.into_iter().next()),
            Err(Lost(error)) => Ok(Some(error.to_string())),
        }
    }
}
