//! Backups. A backup is a copy of a cut's file, which keeps the cut's objects from being collected.

use futures::{StreamExt as _, stream};
use thalweg_protocol::records::batches;
use thalweg_protocol::remote::{Report, Source};
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::RemoteSegment;
use thalweg_service::cluster::Cluster as _;

use super::collect::Collector;
use super::{Lead, folders};
use crate::bucket::{File, Kind};
use crate::limits::{BACKUPS_MAX, BLOCKS_PER_REQUEST_MIN, CONCURRENCY};
use crate::point::Point;
use crate::{Error, Result, Site};

const SCHEDULED: &str = "scheduled-";
const NAME_BYTES_MAX: usize = 64;
const FAULTS_MAX: usize = 20;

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
    pub(super) async fn create_backup(&self, name: String) -> Result<Report> {
        check_name(&name)?;
        let mut collector = self.take_turn().await?;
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
            let (cut, point) = self.round(&mut collector, true).await?.ok_or(Error::Moved)?;
            self.keep(&cut, &point, name.clone()).await.map(|()| point)
        };
        let point = self.patiently(attempt).await?;
        Ok(Report { cut: Some(point.summary(Some(name))), ..Report::default() })
    }

    async fn keep(&self, cut: &File, point: &Point, label: String) -> Result<()> {
        let backup = File { kind: Kind::Backups, label, ..cut.clone() };
        let written = async {
            self.shared.write_point(&backup, point).await?;
            self.check_kept(cut).await
        };
        let outcome = written.await;
        if outcome.is_err() {
            self.shared.bucket.delete([&backup]).await?;
        }
        outcome
    }

    /// A collector deletes a file before it reads the pins. If the file is still there, it sees a pin written before.
    pub(super) async fn check_kept(&self, file: &File) -> Result<()> {
        let is_kept = self.shared.bucket.files(file.owner, file.kind).await?.contains(file);
        is_kept.then_some(()).ok_or_else(|| Error::Unavailable("the cut was replaced by a newer one".to_owned()))
    }

    /// The name for a scheduled backup, if one is due.
    pub(super) fn scheduled_backup(&self, collector: &Collector) -> Option<String> {
        let (site, backups) = (&self.shared.site, collector.backups.as_ref()?);
        let (interval, now_ms) = (site.settings().remote.backup_interval?, site.date_ms().unsigned_abs());
        // The name has the backup's date. Rounds never decrease, so they stay in the future after a clock was ahead.
        let last_ms = backups.iter().rev().find_map(|file| file.label.strip_prefix(SCHEDULED)?.parse::<u64>().ok());
        let is_due = last_ms.is_none_or(|last_ms| u128::from(now_ms.abs_diff(last_ms)) >= interval.as_millis());
        is_due.then(|| format!("{SCHEDULED}{now_ms}"))
    }

    pub(super) async fn keep_scheduled(
        &self,
        collector: &mut Collector,
        cut: &File,
        point: &Point,
        name: String,
    ) -> Result<()> {
        self.keep(cut, point, name).await?;
        let mut scheduled = self.shared.bucket.files(cut.owner, Kind::Backups).await?;
        collector.backups = Some(scheduled.clone());
        scheduled.retain(|file| file.label.starts_with(SCHEDULED));
        let kept = self.shared.site.settings().remote.backups_kept.min(BACKUPS_MAX);
        self.shared.bucket.delete(scheduled.iter().rev().skip(kept)).await
    }

    pub(super) async fn delete_backup(&self, name: &str) -> Result<Report> {
        let source = Source { cluster: None, backup: Some(name.to_owned()) };
        self.shared.bucket.delete(folders::candidates(&self.shared, &source, true).await?).await?;
        Ok(Report::default())
    }

    pub(super) async fn verify(&self, source: &Source, reads_records: bool) -> Result<Report> {
        let file = folders::candidates(&self.shared, source, true).await?.swap_remove(0);
        let point = self.shared.read_point(&file).await?;
        let segments = point.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter().enumerate();
            partitions.flat_map(move |(index, it)| it.segments.iter().map(move |segment| (&topic.name, index, segment)))
        });
        let checks = stream::iter(segments).map(async |(topic, index, segment)| {
            let checked = self.patiently(async || self.verify_segment(segment, reads_records).await).await;
            checked.map_err(|error| {
                format!("{topic}-{index}, offsets {} to {}: {error}", segment.base_offset, segment.next_offset)
            })
        });
        let mut checks = checks.buffer_unordered(Limit::StoreRequests.of(CONCURRENCY)).enumerate();
        let mut faults = Vec::new();
        let count = point.segments().count();
        while let Some((done, checked)) = checks.next().await.filter(|_| faults.len() < FAULTS_MAX) {
            self.show(format!("{} of {count} segments are checked", done + 1));
            faults.extend(checked.err());
        }
        if !faults.is_empty() && self.check_kept(&file).await.is_err() {
            return Err(Error::Invalid(
                "the cut was replaced during the check; create a backup, and verify that".to_owned(),
            ));
        }
        let backup = Some(file.label).filter(|name| !name.is_empty());
        Ok(Report { cut: Some(point.summary(backup)), faults, ..Report::default() })
    }

    async fn verify_segment(&self, segment: &RemoteSegment, reads_records: bool) -> Result<()> {
        let spans: Vec<_> = self.shared.bucket.index(segment).await?.blocks.iter().map(|block| block.span).collect();
        for run in spans.chunks(BLOCKS_PER_REQUEST_MIN).filter(|_| reads_records) {
            for block in self.shared.bucket.open(segment, run).await? {
                batches(&block).try_for_each(|batch| batch?.check_crc()).map_err(Error::unreadable(&segment.object))?;
            }
        }
        Ok(())
    }
}
