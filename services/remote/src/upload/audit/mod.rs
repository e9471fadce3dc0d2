//! Checks that the store has the objects of the partitions that this node leads, and uploads missing ones again
//! (ADR 0059). This file decides when, and reports the result. [`Pass`] does the work.

mod faults;
mod listed;
mod pass;

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_raft_types::Incarnation;
use thalweg_replica::orders::remote::Standing;
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::io::PlantedBug;

pub(super) use self::faults::Losses;
use self::pass::Pass;
use super::Uploader;
use crate::limits::{RETRY_MAX, RETRY_MIN};
use crate::settings::RemoteSettings;
use crate::{Error, Result, Site};

/// A pass is followed by a pause of this many times its duration, so that elections cause no constant listing.
const PAUSE_PER_WORK: u32 = 4;

pub(crate) struct Auditor<S> {
    uploader: Rc<Uploader<S>>,
    /// The current audit. A partition is due until a pass has covered it under this number, in its leader's term.
    number: Cell<u64>,
    began: Cell<Instant>,
    /// `None` while a pass runs.
    next_pass: Cell<Option<Instant>>,
    /// The pause after the next failure.
    retry: Cell<Duration>,
    /// The end of the last pass that has replaced an object.
    mended_at: Cell<Option<Instant>>,
}

impl<S: Site> Auditor<S> {
    pub(crate) fn new(uploader: Rc<Uploader<S>>) -> Self {
        let now = uploader.shared.site.now();
        Self {
            uploader,
            number: Cell::default(),
            began: Cell::new(now),
            next_pass: Cell::new(Some(now)),
            retry: Cell::new(RETRY_MIN),
            mended_at: Cell::default(),
        }
    }

    /// Makes every partition due, and ends the pause.
    pub(crate) fn request(&self) {
        let now = self.uploader.shared.site.now();
        self.number.set(self.number.get() + 1);
        self.began.set(now);
        if self.next_pass.get().is_some() {
            self.next_pass.set(Some(now));
        }
    }

    pub(crate) fn start_due(self: &Rc<Self>, led: &[Standing]) {
        if PlantedBug::UnauditedObjects.is_planted() {
            return;
        }
        let site = &self.uploader.shared.site;
        self.report(led);
        self.report_mending();
        if site.now() - self.began.get() >= site.settings().service::<RemoteSettings>().audit_interval {
            self.request();
        }
        if self.next_pass.get().is_none_or(|at| site.now() < at) {
            return;
        }

        let due: Vec<_> = led.iter().filter(|leader| self.is_due(leader)).cloned().collect();
        if due.is_empty() {
            self.uploader.shared.tell("audits", None);
        } else {
            self.next_pass.set(None);
            site.spawn(Rc::clone(self).run(due));
        }
    }

    fn is_due(&self, leader: &Standing) -> bool {
        !leader.awaits_seed() && self.uploader.tenure(leader, |tenure| tenure.audit != Some(self.number.get()))
    }

    async fn run(self: Rc<Self>, due: Vec<Standing>) {
        let shared = &self.uploader.shared;
        let began = shared.site.now();
        let mended_before = shared.gauges.borrow().mended_segments;
        let outcome = self.audit(&due).await;

        let now = shared.site.now();
        if shared.gauges.borrow().mended_segments > mended_before {
            self.mended_at.set(Some(now));
        }
        let mut pause = PAUSE_PER_WORK * (now - began);
        if outcome.is_ok() {
            self.retry.set(RETRY_MIN);
        } else {
            pause = self.retry.replace((2 * self.retry.get()).min(RETRY_MAX));
        }
        self.next_pass.set(Some(now + pause));
        shared.tell("audits", outcome.err().map(|error| error.to_string()));
    }

    /// A partition that fails stays due, and does not stop the others.
    async fn audit(&self, due: &[Standing]) -> Result<()> {
        let number = self.number.get();
        let mut pass = Pass::over(&self.uploader, due);
        let mut outcome = crate::recovery::audit_heads(&self.uploader.shared, due).await;
        let mut unfinished: Vec<_> = due.iter().map(|leader| (leader, Losses::default())).collect();
        while !unfinished.is_empty() {
            for (leader, mut losses) in std::mem::take(&mut unfinished) {
                match pass.audit(leader, &mut losses).await {
                    Ok(true) => self.note_audited(leader, number, losses),
                    Ok(false) => unfinished.push((leader, losses)),
                    Err(Error::Moved) => {}
                    Err(error) => {
                        // An outage of the whole store ends the pass.
                        self.uploader.shared.bucket.check_mark(self.uploader.shared.owner()?).await?;
                        outcome = Err(error);
                    }
                }
            }
            pass.begin_next_slice();
        }
        outcome
    }

    fn note_audited(&self, leader: &Standing, number: u64, losses: Losses) {
        self.uploader.tenure(leader, |tenure| {
            tenure.audit = Some(number);
            tenure.is_checked = true;
            tenure.losses = losses;
        });
        self.uploader.shared.gauges.borrow_mut().audited_partitions += 1;
    }

    fn report(&self, led: &[Standing]) {
        let shared = &self.uploader.shared;
        let mut count = 0;
        let mut first = None;
        for leader in led {
            self.uploader.tenure(leader, |tenure| {
                let losses = &tenure.losses;
                if losses.offsets.end > leader.log_start {
                    count += losses.count;
                    first.get_or_insert_with(|| self.describe(leader, losses));
                } else if losses.is_full() {
                    // The known losses are deleted, and further ones may follow them.
                    tenure.audit = None;
                }
            });
        }

        shared.gauges.borrow_mut().unreadable_segments = count;
        let hint = "put the objects or their key back and run `thalweg remote check`, or delete those records";
        let problem = |first| format!("segments that cannot be read or uploaded again: {count}; {first}; {hint}");
        shared.tell("objects", first.map(problem));
    }

    /// Earlier cuts and backups still name a replaced object, so an audit that has mended one is no clean result.
    fn report_mending(&self) {
        let shared = &self.uploader.shared;
        let interval = shared.site.settings().service::<RemoteSettings>().audit_interval;
        let is_recent = self.mended_at.get().is_some_and(|at| shared.site.now() - at < interval);
        let problem = "unreadable objects were uploaded again under other names, which mends no earlier cut or backup; \
            `thalweg backup verify` shows whether a backup is whole";
        shared.tell("earlier backups", is_recent.then(|| problem.to_owned()));
    }

    fn describe(&self, leader: &Standing, losses: &Losses) -> String {
        let Losses { offsets, first_reason, .. } = losses;
        let partition = self.uploader.name_of(leader);
        format!("{partition}, between the offsets {} and {}: {first_reason}", offsets.start, offsets.end)
    }
}

/// A recovered replica's list may be older than the collector's decisions. So no cut takes it before its local
/// records are known to be in the store. Returns whether the list may have changed.
pub(super) async fn check_recovered<S: Site>(uploader: &Uploader<S>, leader: &Standing) -> Result<bool> {
    let is_trusted = leader.incarnation == Incarnation::default() || PlantedBug::UnauditedObjects.is_planted();
    if is_trusted || uploader.tenure(leader, |tenure| tenure.is_checked) {
        return Ok(false);
    }

    Pass::direct(uploader).check_list(leader, leader.local_start, &mut Losses::default()).await?;
    uploader.tenure(leader, |tenure| tenure.is_checked = true);
    Ok(true)
}
