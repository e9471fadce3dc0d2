//! The steps of a run with the store: one site takes a backup, and the other restores from it.

use std::rc::Rc;

use bytes::Bytes;
use thalweg_messages::loss::LossKind;
use thalweg_messages::remote::{Job, Report, RestorePoint, StoreReply, StoreRequest};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_storage::log::{aborted_transactions, read};

use super::site::leader_of;
use super::sites::Sites;
use super::store::SimStore;
use super::wire::unanswered;
use super::{EAST, RESTORED, STORM_STEPS_MAX, TOPICS};
use crate::draw::{Draw, Features};
use crate::model::{Read, Records, Verdict};
use crate::process::SimCore;

const BACKUP: &str = "kept";
const PARTIAL_BACKUPS_MAX: usize = 3;

pub(super) struct Backup {
    pub(super) site: usize,
    /// The names under which the topics are restored.
    pub(super) names: [&'static str; 2],
    /// The share groups of mirrors are not checked.
    pub(super) has_share_group: bool,
    /// The ends of the topics in it.
    pub(super) ends: [i64; 2],
    /// The highest log start that was requested for the first topic.
    pub(super) start_max: i64,
    /// The topics at the first site, soon after the cut.
    pub(super) originals: [Records; 2],
}

impl Backup {
    pub(super) const fn restoring_site(&self) -> usize {
        1 - self.site
    }
}

fn is_marker(batch: &[u8]) -> bool {
    BatchHeader::parse(batch).unwrap().attributes.is_control()
}

impl Sites {
    pub(super) fn store(&self) -> Rc<SimStore> {
        self.store.clone().unwrap()
    }

    /// Runs `work` on a leader of the topic until it succeeds.
    pub(super) fn on_leader<T: 'static, F: Future<Output = Result<T, String>> + 'static>(
        &mut self,
        site: usize,
        topic: &'static str,
        work: impl Fn(SimCore) -> F + Clone + 'static,
    ) -> Result<T, String> {
        let (mut pending, mut outcome) = (None, Err(String::new()));
        let waited = self.until("a request fails", |sites| {
            let work = work.clone();
            let answer = pending.get_or_insert_with(|| {
                let work = move |core, _| async move { Ok(work(core).await) };
                futures::FutureExt::boxed_local(sites.wire.call((site, site), move |run| leader_of(run, topic), work))
            });
            let Some(answer) = futures::FutureExt::now_or_never(answer) else { return false };
            (pending, outcome) = (None, answer.unwrap_or_else(|error| Err(error.to_string())));
            outcome.is_ok()
        });
        outcome.map_err(|last| format!("{last}: {}", waited.unwrap_err()))
    }

    /// Starts a job, and repeats it until it is finished. A storm follows its first start.
    pub(super) fn run_job(
        &mut self,
        site: usize,
        job: &Job,
        has_happened: impl Fn(&Self) -> bool,
    ) -> Result<Option<Report>, String> {
        let ask = |sites: &mut Self, request: StoreRequest| {
            let store = sites.store();
            sites.on_leader(site, thalweg_coordinator::group::OFFSETS_TOPIC, move |core| {
                let (node, request) = (store.node(site, core.birth.node), request.clone());
                async move { Ok(node.ok_or(unanswered().to_string())?.answer(request).await) }
            })
        };
        let is_restore = matches!(job, Job::RestoreTopic { .. });
        let mut last = String::new();
        for attempt in 0..20 {
            let mut reply = ask(self, StoreRequest::Start(job.clone()))?;
            if attempt == 0 {
                self.storm(STORM_STEPS_MAX / 2)?;
            }
            if let Ok(StoreReply::Started(job)) = reply {
                for _ in 0..300 {
                    reply = ask(self, StoreRequest::Poll { job })?;
                    if !matches!(reply, Ok(StoreReply::Running(_))) {
                        break;
                    }
                    self.calm(10)?;
                }
            }
            if !self.is_sheltered || reply.is_err() {
                self.calm(30)?;
            }
            match reply {
                Ok(StoreReply::Report(report)) if report.faults.is_empty() || !is_restore => return Ok(Some(report)),
                _ if has_happened(self) => return Ok(None),
                other => last = format!("{other:?}"),
            }
        }
        Err(format!("{job:?} ends with {last}{}", self.store().standing()))
    }

    /// Each object that a partition's newest list has is in the store, and each list reaches its replica's drive.
    pub(super) fn check_lists(&self) -> Verdict {
        let Some(store) = &self.store else { return Ok(()) };
        for run in &self.runs[self.active.clone()] {
            let logs: Vec<_> = run.cores().flat_map(|core| core.store.logs()).collect();
            for log in logs.iter().map(|log| log.borrow()) {
                let is_newest = run.leader(log.group()).is_some() && run.model.is_latest_commit(&log);
                if is_newest && let Err(gone) = store.contents.borrow().objects_of(log.remote().segments()) {
                    return Err(format!("the store lacks {gone}, which {log:?} lists"));
                }
                if log.remote().tiering != Default::default()
                    && log.local_start_offset() > log.remote().end().max(log.log_start_offset())
                {
                    return Err(format!("{log:?} has deleted records that the store lacks"));
                }
            }
        }
        Ok(())
    }

    /// All of a restored topic, as a consumer gets it.
    pub(super) fn read_restored(&mut self, site: usize, topic: &'static str) -> Result<Read, String> {
        self.on_leader(site, topic, move |core| async move {
            let group = core.image.borrow().topic(topic).ok_or("no topic")?.partitions[0].group;
            let log = core.store.log(group).filter(|log| log.borrow().remote().is_restored).ok_or("not restored")?;
            let (from, end) = (log.borrow().log_start_offset(), log.borrow().high_watermark());
            let (mut all, mut next) = (Vec::new(), from);
            while next < end {
                let found = read(&log, next, end, 500).await.map_err(|error| error.to_string())?.batches.concat();
                next = batches(&found).last().map_or(end, |batch| batch.unwrap().header.next_offset());
                all.extend(batches(&found).map(|batch| Bytes::copy_from_slice(batch.unwrap().bytes)));
            }
            let aborted =
                aborted_transactions(&log, KafkaOffset::ZERO, end).await.map_err(|error| error.to_string())?;
            Ok(Read { from: from.0, batches: all, aborted, last_stable_offset: end.0, ..Read::default() })
        })
    }

    /// The restored topics have the original records up to the cut. Returns their records, with the deleted ones.
    pub(super) fn check_restored(&mut self, backup: &Backup) -> Result<[Records; 2], String> {
        let mut restored = <[Records; 2]>::default();
        for (at, topic) in backup.names.into_iter().enumerate() {
            let end = backup.ends[at];
            let read = self.read_restored(backup.restoring_site(), topic)?;
            let start_max = if at == 0 { backup.start_max } else { 0 };
            if read.from > start_max {
                return Err(format!("{topic} starts at {}, which nobody asked for", read.from));
            }
            let records = backup.originals[at].continued(read.from, &Records::of(&read.batches));

            // The restore's markers follow the cut. Compaction may then remove the batches that they abort.
            let original = backup.originals[at].continued(end, &records);
            let checked = records.mirrors(&original, 0, self.compacted()[at]);
            checked.and_then(|()| records.check(&read, true)).map_err(|what| format!("{topic} has {what}"))?;
            if records.without_tail(|batch| is_marker(batch)).end() > end {
                return Err(format!("{topic} has records after its cut at {end}"));
            }
            if records.end() < end {
                return Err(format!("{topic} ends at {}, and its cut at {end}", records.end()));
            }
            restored[at] = records;
        }
        Ok(restored)
    }

    fn has_backup(&self) -> bool {
        self.store().contents.borrow().paths().any(|path| path.ends_with(BACKUP))
    }

    fn create_and_verify(&mut self, site: usize) -> Result<Report, String> {
        let created = self.run_job(site, &Job::CreateBackup { name: BACKUP.to_owned() }, Self::has_backup)?;

        let source = RestorePoint { cluster: None, backup: Some(BACKUP.to_owned()), ..RestorePoint::default() };
        let report = self.run_job(site, &Job::Verify { source, reads_records: true }, |_| false)?.unwrap();
        if let Some(loss) = report.losses.iter().find(|loss| loss.kind == LossKind::RemovedRecords) {
            return Err(format!("the backup has a fault: {loss}"));
        }
        if report.faults.is_empty() && created.is_some_and(|created| !created.faults.is_empty()) {
            return Err("a backup passes its verification, although its creation has failed".to_owned());
        }
        Ok(report)
    }

    pub(super) fn back_up(&mut self, site: usize) -> Result<Backup, String> {
        let has_share_group = site == EAST;
        let mut report = self.create_and_verify(site)?;

        // A storm may have made the backup partial. An operator then takes another.
        for _ in 0..PARTIAL_BACKUPS_MAX {
            if report.faults.is_empty() {
                break;
            }
            let was_sheltered = std::mem::replace(&mut self.is_sheltered, true);
            self.run_job(site, &Job::DeleteBackup { name: BACKUP.to_owned() }, |sites| !sites.has_backup())?;
            report = self.create_and_verify(site)?;
            self.is_sheltered = was_sheltered;
        }
        if let Some(fault) = report.faults.first() {
            return Err(format!("no backup is whole: {fault}"));
        }

        let topics = report.cut.unwrap().topics;
        let ends = TOPICS.map(|name| topics.iter().find(|topic| topic.name == name).unwrap().partitions[0].1);
        let originals = TOPICS.map(|topic| self.records(EAST, topic));
        Ok(Backup { site, names: RESTORED, has_share_group, ends, start_max: self.deleted_end(), originals })
    }

    pub(super) fn restore(&mut self, backup: &Backup) -> Verdict {
        let site = backup.restoring_site();
        let source = RestorePoint {
            cluster: Some(backup.site.to_string()),
            backup: Some(BACKUP.to_owned()),
            ..RestorePoint::default()
        };
        for (topic, name) in TOPICS.into_iter().zip(RESTORED) {
            self.restore_topic(site, &source, topic, name)?;
        }
        Ok(())
    }

    /// A change of the controller's leader may lose the report.
    pub(super) fn restore_topic(
        &mut self,
        site: usize,
        source: &RestorePoint,
        topic: &str,
        name: &str,
    ) -> Result<Option<Report>, String> {
        // The checks compare the restored records with the cut that was taken, whichever that is.
        let source = RestorePoint { consent: LossKind::ALL.into_iter().collect(), ..source.clone() };
        let job = Job::RestoreTopic { source, topic: topic.to_owned(), name: name.to_owned(), is_dry: false };
        self.run_job(site, &job, |sites| {
            let image = sites.runs[site].model.image();
            image.topic(name).is_some() && image.remote.restoring.is_none()
        })
    }

    pub(super) fn delete_backup(&mut self, backup: &Backup) -> Verdict {
        self.run_job(backup.site, &Job::DeleteBackup { name: BACKUP.to_owned() }, |sites| !sites.has_backup()).map(drop)
    }
}

#[test]
#[ignore = "long form: .ci/full links"]
fn an_hour_without_the_store_costs_only_local_space() {
    use crate::draw::Feature::{Backups, Compaction, Tiering, Transactions};

    let mut sites = Sites::new(&Draw::plain(1, Features::of(&[Compaction, Transactions, Tiering, Backups])));
    sites.set_up(super::Twist::None).unwrap();
    sites.stormy_stretch().unwrap();
    sites.store().is_away.set(true);
    let (mut workload, before) = (sites.workloads[EAST].take(), sites.records(EAST, TOPICS[0]).end());
    // A round is a tenth of a second. The clients write for a second in each minute.
    for second in 0..3600 {
        if second % 60 <= 1 {
            std::mem::swap(&mut workload, &mut sites.workloads[EAST]);
        }
        sites.calm_rounds(10).unwrap();
    }
    assert!(sites.records(EAST, TOPICS[0]).end() > before + 60);
    sites.store().is_away.set(false);
    let backup = sites.back_up(EAST).unwrap();
    sites.restore(&backup).unwrap();
    let restored = sites.check_restored(&backup).unwrap();
    sites.check_cut(backup.restoring_site(), RESTORED[0], restored).unwrap();
    sites.check_lists().unwrap();
}
