//! Two clusters with one store. The first tiers a topic and takes cuts, and the second restores from its backup, with
//! all faults at both sites and in the store. The remote store's own code runs on every process.

use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::batches;
use thalweg_protocol::remote::{Job, Report, Source, StoreReply, StoreRequest};
use thalweg_storage::log::{aborted_transactions, read};

use super::site::leader_of;
use super::sites::Sites;
use super::store::{SimStore, StoreBug};
use super::wire::unanswered;
use super::{EAST, LinkFault, STORM_STEPS_MAX, TOPICS, WEST};
use crate::model::{Read, Records, Verdict};
use crate::process::SimCore;
use crate::seeds::search;
use crate::seen::{Count, Seen};

const TIERED: [(&str, &str); 2] = [("remote.storage.enable", "true"), ("local.retention.bytes", "1")];
const BACKUP: &str = "kept";

impl Sites {
    fn store(&self) -> Rc<SimStore> {
        self.store.clone().unwrap()
    }

    /// Runs `work` on a leader of the topic until it succeeds.
    fn on_leader<T: 'static, F: Future<Output = Result<T, String>> + 'static>(
        &mut self,
        (site, topic): (usize, &'static str),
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
    fn run_job(&mut self, site: usize, job: &Job, has_happened: fn(&Self) -> bool) -> Result<Option<Report>, String> {
        let ask = |sites: &mut Self, request: StoreRequest| {
            let store = sites.store();
            sites.on_leader((site, thalweg_coordinator::group::OFFSETS_TOPIC), move |core| {
                let (node, request) = (store.node(site, core.birth.node), request.clone());
                async move { Ok(node.ok_or(unanswered().to_string())?.answer(request).await) }
            })
        };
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
            self.calm(30)?;
            match reply {
                Ok(StoreReply::Report(report)) => return Ok(Some(report)),
                _ if has_happened(self) => return Ok(None),
                other => last = format!("{other:?}"),
            }
        }
        Err(format!("{job:?} ends with {last}{}", self.store().standing()))
    }

    /// Each object that a partition's newest list has is in the store, and each list reaches its replica's drive.
    fn check_lists(&self) -> Verdict {
        let store = self.store();
        for run in &self.runs {
            let logs: Vec<_> = run.cores().flat_map(|core| core.store.logs()).collect();
            for log in logs.iter().map(|log| log.borrow()) {
                let is_newest = run.leader(log.group()).is_some() && run.model.is_latest_commit(&log);
                let objects = log.remote().segments().iter().map(|segment| segment.object.to_string());
                if let Some(gone) = objects.filter(|_| is_newest).find(|it| !store.objects.borrow().contains_key(it)) {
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

    fn stormy_stretch(&mut self) -> Verdict {
        self.calm(60)?;
        self.store().is_away.set(self.runs[EAST].random.one_in(4));
        self.storm(STORM_STEPS_MAX)?;
        self.store().is_away.set(false);
        self.check_lists()
    }

    /// All of a restored topic, as a consumer gets it.
    fn read_restored(&mut self, topic: &'static str) -> Result<Read, String> {
        self.on_leader((WEST, topic), move |core| async move {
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

    /// The restored topics have the first site's records up to the cut, and whole transactions.
    fn check_restored(&mut self, ends: [i64; 2]) -> Verdict {
        let mut restored = Vec::new();
        for ((topic, end), is_compacted) in TOPICS.into_iter().zip(ends).zip([false, true]) {
            let read = self.read_restored(topic)?;
            let records = Records::of(&read.batches);
            // The restore's markers follow the cut.
            let original = self.records(EAST, topic).continued(end, &records);
            let checked =
                records.before(end).mirrors(&original, 0, is_compacted).and_then(|()| records.check(&read, true));
            checked.map_err(|what| format!("the restored {topic} has {what}"))?;
            if records.before(end).end() != end {
                return Err(format!("the restored {topic} ends at {}, and its cut at {end}", records.end()));
            }
            restored.push(records);
        }
        self.check_cut(WEST, restored.try_into().ok().unwrap())
    }

    /// Returns the ends of the topics in the backup.
    fn back_up(&mut self) -> Result<[i64; 2], String> {
        let exists = |sites: &Self| sites.store().objects.borrow().keys().any(|path| path.ends_with(BACKUP));
        self.run_job(EAST, &Job::CreateBackup { name: BACKUP.to_owned() }, exists)?;
        let source = Source { cluster: None, backup: Some(BACKUP.to_owned()) };
        let report = self.run_job(EAST, &Job::Verify { source, reads_records: true }, |_| false)?.unwrap();
        report.faults.first().map_or(Ok(()), |fault| Err(format!("the backup has a fault: {fault}")))?;
        let topics = report.cut.unwrap().topics;
        Ok(TOPICS.map(|name| topics.iter().find(|topic| topic.name == name).unwrap().partitions[0].1))
    }

    fn restore(&mut self) -> Verdict {
        fn has<const AT: usize>(sites: &Sites) -> bool {
            let image = sites.runs[WEST].model.image();
            image.topic(TOPICS[AT]).is_some() && image.remote.restoring.is_none()
        }
        for (topic, has_happened) in TOPICS.into_iter().zip([has::<0>, has::<1>]) {
            let source = Source { cluster: Some(EAST.to_string()), backup: Some(BACKUP.to_owned()) };
            let job = Job::RestoreTopic { source, topic: topic.to_owned(), name: topic.to_owned(), is_dry: false };
            self.run_job(WEST, &job, has_happened)?;
        }
        Ok(())
    }
}

fn start(seed: u64, bug: StoreBug) -> Result<Sites, String> {
    let mut sites = Sites::new(seed, LinkFault::None, false);
    sites.store = Some(SimStore::new(seed, bug));
    sites.create_topics(&TIERED)?;
    sites.start_workload(EAST);
    Ok(sites)
}

fn run(seed: u64, bug: StoreBug) -> Result<Seen, String> {
    let mut sites = start(seed, bug)?;
    (0..3).try_for_each(|_| sites.stormy_stretch())?;
    let ends = sites.back_up()?;
    sites.stormy_stretch()?;
    sites.restore()?;
    // The first site goes on, and lets go of all that the second needs.
    let is_gone = |sites: &Sites| !sites.store().objects.borrow().keys().any(|path| path.ends_with(BACKUP));
    sites.run_job(EAST, &Job::DeleteBackup { name: BACKUP.to_owned() }, is_gone)?;
    sites.delete_records_before(ends[0]);
    (0..3).try_for_each(|_| sites.stormy_stretch())?;
    sites.check_restored(ends)?;
    sites.workloads[EAST] = None;
    let (store, run) = (sites.store(), &mut sites.runs[EAST]);
    run.model.seen.add(Count::RemoteReads, store.blocks_read.get());
    run.model.seen.add(Count::Collected, store.deleted.get());
    Ok(Seen::default().and(&run.model.seen))
}

#[test]
fn a_store_keeps_tiers_and_cuts_through_all_faults() {
    let again = |seed| {
        format!("SIMULATION_SEEDS={seed}..{} cargo test --profile ci -p thalweg-simulation a_store_keeps", seed + 1)
    };
    let (runs, seen) = search(8, |seed| run(seed, StoreBug::None), again);
    for count in [Count::RemoteReads, Count::Collected] {
        assert!(seen.get(count) >= runs, "too few {count:?} in {runs} runs");
    }
}

#[test]
fn the_checks_find_planted_bugs_of_the_store() {
    for (bug, text) in [(StoreBug::NoHolds, "the store lacks"), (StoreBug::NoAborts, "although its marker is")] {
        assert!((0..20).any(|seed| run(seed, bug).is_err_and(|what| what.contains(text))), "{bug:?}");
    }
}

#[test]
#[ignore = "long form: .ci/full links"]
fn an_hour_without_the_store_costs_only_local_space() {
    let mut sites = start(1, StoreBug::None).unwrap();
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
    let ends = sites.back_up().unwrap();
    sites.restore().and_then(|()| sites.check_restored(ends)).and_then(|()| sites.check_lists()).unwrap();
}
