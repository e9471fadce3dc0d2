//! Restores from cuts that are chosen at random. Their source stands still meanwhile, as after a disaster.

use thalweg_messages::remote::{CutSummary, Job, Report, RestorePoint};

use super::contents::{StoredCut, WriteNumber};
use super::restores::Backup;
use super::sites::Sites;
use super::{EAST, RESTORED_CUT, TOPICS};
use crate::model::{Records, Verdict};
use crate::run::current_history;
use crate::seen::Count;

/// Cuts are due each ten rounds. This leaves time for elections and repeated attempts.
const CUT_ROUNDS_MAX: usize = 400;
/// Enough for a client to write a batch, in most runs.
const WRITE_ROUNDS: usize = 5;

pub(super) struct RestoredCut {
    /// The cut that each topic's restore has taken.
    pub(super) dates_ms: [i64; 2],
    pub(super) records: [Records; 2],
}

/// The time of the whole cut that a plan offers as the other choice.
pub(super) fn offered_ms(plan: &Report) -> Option<i64> {
    plan.remarks.iter().find_map(|remark| remark.split_once("`--at ")?.1.split_once('`')?.0.parse().ok())
}

impl Sites {
    /// The site's cuts that have both topics, oldest first.
    pub(super) fn cuts(&self, site: usize) -> Vec<StoredCut> {
        let Some(owner) = self.runs[site].model.image().remote.owner else { return Vec::new() };
        self.store().contents.borrow().cuts(owner, TOPICS[1])
    }

    pub(super) fn any_cut(&mut self, site: usize, since: WriteNumber) -> Option<StoredCut> {
        let mut cuts = self.cuts(site);
        cuts.retain(|cut| cut.written >= since);
        self.runs[site].any(&cuts)
    }

    /// The next cut that reaches the store. It may have begun already.
    pub(super) fn next_cut(&mut self, site: usize) -> Result<StoredCut, String> {
        let since = self.store().contents.borrow().last_write;
        let mut next = None;
        self.within(CUT_ROUNDS_MAX, "no cut is taken", &mut |sites| {
            next = sites.cuts(site).into_iter().find(|cut| cut.written > since);
            next.is_some()
        })?;
        Ok(next.unwrap())
    }

    /// The first cut that has certainly begun after this call.
    pub(super) fn fresh_cut(&mut self, site: usize) -> Result<StoredCut, String> {
        self.next_cut(site)?;
        self.next_cut(site)
    }

    /// Restores both topics at the other site, and compares each with its original. Without a time, it takes the
    /// whole cut that a plan offers, if any.
    pub(super) fn restore_at(&mut self, site: usize, at_ms: Option<i64>) -> Result<RestoredCut, String> {
        let source = RestorePoint { cluster: Some(site.to_string()), at_ms, ..RestorePoint::default() };
        self.sheltered(1 - site, |sites| {
            sites.start()?;
            sites.runs[1 - site].spares_checkpoints = true;
            let cuts = [sites.restore_one(1 - site, &source, 0)?, sites.restore_one(1 - site, &source, 1)?];
            sites.check_lists()?;

            let backup = Backup {
                site,
                names: RESTORED_CUT,
                has_share_group: false,
                ends: cuts.each_ref().map(|cut| cut.topics[0].partitions[0].1),
                start_max: sites.deleted_end(),
                originals: TOPICS.map(|topic| sites.records(EAST, topic)),
            };
            let records = sites.check_restored(&backup)?;
            sites.check_replay(1 - site, RESTORED_CUT[0])?;
            sites.runs[1 - site].spares_checkpoints = false;
            sites.runs[EAST].model.seen.note(Count::RestoredCuts);
            Ok(RestoredCut { dates_ms: cuts.map(|cut| cut.taken_ms), records })
        })
    }

    /// A restored topic takes further records, and all its replicas restart. Some replay their whole lists.
    fn check_replay(&mut self, site: usize, topic: &'static str) -> Verdict {
        let restored = self.read_restored(site, topic)?;

        let run = &mut self.runs[site];
        let image = run.model.image();
        let history = current_history(&image, image.topic(topic).unwrap().partitions[0].group).unwrap();
        run.skip_transactional_producer();
        let mut client = run.new_client(history);
        for _ in 0..WRITE_ROUNDS {
            self.runs[site].produce(&mut client)?;
            self.calm_rounds(1)?;
        }
        self.runs[site].end_processes(false)?;

        let replayed = self.read_restored(site, topic)?;
        if replayed.from != restored.from || !replayed.batches.starts_with(&restored.batches) {
            return Err(format!("{topic} has lost restored records in a restart"));
        }
        self.check_lists()
    }

    fn restore_one(&mut self, site: usize, source: &RestorePoint, at: usize) -> Result<CutSummary, String> {
        let mut source = source.clone();
        if source.at_ms.is_none() {
            source.at_ms = offered_ms(&self.plan(site, &source, at)?);
        }

        let report = match self.restore_topic(site, &source, TOPICS[at], RESTORED_CUT[at])? {
            Some(report) => report,
            None => self.plan(site, &source, at)?,
        };
        tracing::debug!(?report, "a topic is restored");
        Ok(report.cut.unwrap())
    }

    /// The plan of a topic's restore, without consent to any loss.
    pub(super) fn plan(&mut self, site: usize, source: &RestorePoint, at: usize) -> Result<Report, String> {
        let topic = TOPICS[at].to_owned();
        let plan = Job::RestoreTopic { source: source.clone(), topic, name: "planned".to_owned(), is_dry: true };
        Ok(self.run_job(site, &plan, |_| false)?.unwrap())
    }

    /// The store must have all that the cut names, so the restore may take no other.
    pub(super) fn restore_cut(&mut self, site: usize, cut: StoredCut) -> Result<[Records; 2], String> {
        let expected = self.named_by_date(site, cut);
        let RestoredCut { dates_ms, records } = self.restore_at(site, Some(cut.taken_ms))?;
        if dates_ms != [expected.taken_ms; 2] {
            return Err(format!(
                "the restore of {cut:?} has taken the cuts of {dates_ms:?}, among {:?}",
                self.cuts(site)
            ));
        }
        Ok(records)
    }

    /// A date stands for the newest cut up to it. That is a later one if this cut was dated by a clock that was ahead.
    fn named_by_date(&self, site: usize, cut: StoredCut) -> StoredCut {
        let is_later_with_earlier_date =
            |other: &StoredCut| other.written > cut.written && other.taken_ms < cut.taken_ms;
        self.cuts(site).into_iter().rfind(is_later_with_earlier_date).unwrap_or(cut)
    }

    /// The cut must also be one moment, unless it says that it is partial.
    pub(super) fn restore_whole_cut(&mut self, site: usize, cut: StoredCut) -> Verdict {
        let is_whole = self.named_by_date(site, cut).is_whole;
        let records = self.restore_cut(site, cut)?;
        if is_whole { self.check_moment(1 - site, records) } else { Ok(()) }
    }

    pub(super) fn check_moment(&mut self, restoring_site: usize, records: [Records; 2]) -> Verdict {
        let whole = self.sheltered(restoring_site, |sites| sites.check_cut(restoring_site, RESTORED_CUT[0], records));
        whole.map_err(|what| format!("after a restore, {what}"))
    }
}
