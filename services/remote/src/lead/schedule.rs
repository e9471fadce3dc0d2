//! Scheduled backups. A round makes them, and a task beside the rounds checks them and deletes the oldest.

use std::cell::Cell;
use std::time::Duration;

use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;
use tokio::sync::Notify;

use super::Lead;
use super::restore::inspect::{Depth, Inspector};
use crate::bucket::{File, Kind};
use crate::error::Lost;
use crate::limits::BACKUPS_MAX;
use crate::settings::RemoteSettings;
use crate::{Result, Site};

pub(super) const SCHEDULED: &str = "scheduled-";
pub(super) const SUBJECT: &str = "scheduled backups";
/// A problem is checked again after this pause, or after this multiple of the check's duration.
const RECHECK_PAUSE_MIN: Duration = Duration::from_secs(30);
const RECHECK_PAUSE_FACTOR: u32 = 20;

#[derive(Default)]
pub(super) struct Rotation {
    /// The backups that were added after the last deletion. A mere check deletes nothing.
    added_count: Cell<usize>,
    changed: Notify,
}

#[derive(Default)]
struct Verdict {
    newest_flaw: Option<String>,
    newest_whole: Option<File>,
}

impl Rotation {
    pub(super) fn note_addition(&self) {
        self.added_count.update(|count| count + 1);
        self.changed.notify_one();
    }

    pub(super) fn note_deletion(&self) {
        self.changed.notify_one();
    }
}

impl<S: Site> Lead<S> {
    /// The name for a scheduled backup, if one is due.
    pub(super) async fn scheduled_backup(&self) -> Result<Option<String>> {
        let site = &self.shared.site;
        let Some(interval) = site.settings().service::<RemoteSettings>().backup_interval else { return Ok(None) };
        let backups = self.shared.bucket.files(self.shared.owner()?, Kind::Backups).await?;
        let now_ms = site.date_ms().unsigned_abs();

        // The name has the backup's date. Rounds never decrease, so they stay in the future after a clock was ahead.
        let last_ms = backups.iter().rev().find_map(|file| file.label.strip_prefix(SCHEDULED)?.parse::<u64>().ok());
        let is_due = last_ms.is_none_or(|last_ms| u128::from(now_ms.abs_diff(last_ms)) >= interval.as_millis());
        Ok(is_due.then(|| format!("{SCHEDULED}{now_ms}")))
    }

    /// A check may list the store, so no cut waits for it.
    pub(super) async fn run_rotation(&self) {
        let site = &self.shared.site;
        self.await_folder().await;
        loop {
            let began = site.now();
            let problem = self.rotate().await.unwrap_or_else(|error| Some(error.to_string()));
            let pause = problem.is_some().then(|| RECHECK_PAUSE_MIN.max(RECHECK_PAUSE_FACTOR * (site.now() - began)));
            self.shared.tell(SUBJECT, problem);

            let changed = self.rotation.changed.notified();
            match pause {
                Some(pause) => drop(unless(site.sleep(pause), changed).await),
                None => changed.await,
            }
        }
    }

    /// Deletes the oldest backups if that is due, but never the newest whole one. Returns the flaw of the newest.
    async fn rotate(&self) -> Result<Option<String>> {
        let shared = &self.shared;
        let config = shared.site.settings();
        let settings = config.service::<RemoteSettings>();
        if settings.backup_interval.is_none() {
            return Ok(None);
        }

        let added_count = self.rotation.added_count.get();
        let mut scheduled = shared.bucket.files(shared.owner()?, Kind::Backups).await?;
        scheduled.retain(|file| file.label.starts_with(SCHEDULED));
        let Verdict { newest_flaw, newest_whole } = self.judge(&scheduled).await?;

        if added_count > 0 {
            if newest_flaw.is_some() {
                shared.request_audits().await;
            }
            let mut expired = scheduled;
            expired.truncate(expired.len().saturating_sub(settings.backups_kept.min(BACKUPS_MAX)));
            expired.retain(|file| Some(file) != newest_whole.as_ref());
            self.delete_backups(&expired).await?;
            self.rotation.added_count.update(|count| count - added_count);
        }
        Ok(newest_flaw)
    }

    /// `scheduled` is oldest first.
    async fn judge(&self, scheduled: &[File]) -> Result<Verdict> {
        let mut inspector = Inspector::new(self, Depth::Presence);
        let mut verdict = Verdict::default();
        for file in scheduled.iter().rev() {
            let Some(flaw) = self.flaw_of(file, &mut inspector).await? else {
                verdict.newest_whole = Some(file.clone());
                break;
            };
            verdict.newest_flaw.get_or_insert(format!("`{}` is not whole: {flaw}", file.label));
        }
        Ok(verdict)
    }

    /// A partial cut counts, as it does for `backup create`.
    async fn flaw_of(&self, file: &File, inspector: &mut Inspector<'_, S>) -> Result<Option<String>> {
        let point = match self.shared.read_point_unless_lost(file).await? {
            Ok(point) => point,
            Err(Lost(error)) => return Ok(Some(error.to_string())),
        };
        if let Some(remark) = point.lacks().into_iter().next() {
            return Ok(Some(remark));
        }
        Ok(inspector.faults_of(&point).await?.first().map(ToString::to_string))
    }
}
