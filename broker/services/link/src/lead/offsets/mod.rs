//! Follows the offsets of groups: as the source has them now, or as of the newest cut that has arrived.

mod decide;

use std::collections::VecDeque;
use std::time::Instant;

use futures::{StreamExt as _, stream};
use thalweg_model::metadata::LinkChange;
use thalweg_model::selection::Selection;
use thalweg_protocol::lean::LeanSort as _;
use thalweg_protocol::link::{Cut, GroupOffsets, LinkState, LinkStatus, Stage};
use thalweg_raft_types::Limit;
use thalweg_service::cluster::TopicOffsets;

use self::decide::{Mirrors, Rule};
use super::plan;
use crate::limits::{
    CUT_RETRY, GROUPS_IN_FLIGHT_MAX, OFFSETS_CHECK_INTERVAL, PENDING_CUTS_MAX, SETTLE_INTERVAL, WATCH_INTERVAL,
};
use crate::node::Running;
use crate::{Result, Site, Source as _, status};

#[derive(Default)]
pub(super) struct Offsets {
    /// The offsets of each group that need no further commit.
    written: GroupOffsets,
    /// The groups that have members in this cluster.
    active: Vec<String>,
    /// Cuts whose records have not all arrived, oldest first, each with the mirrors that existed before it.
    pending: VecDeque<(Cut, Vec<String>)>,
    /// The outer `None` lasts until the stored cut was read.
    stored: Option<Option<Cut>>,
    check: Due,
    cut: Due,
    settle: Due,
    promoted: Due,
}

/// The time of a periodic step.
#[derive(Default)]
struct Due(Option<Instant>);

impl Due {
    fn is_reached(&self, now: Instant) -> bool {
        self.0.is_none_or(|due| due <= now)
    }

    fn repeat(&mut self, now: Instant, interval: std::time::Duration) -> bool {
        let is_reached = self.is_reached(now);
        self.0 = if is_reached { Some(now + interval) } else { self.0 };
        is_reached
    }
}

impl Offsets {
    pub(super) async fn follow<S: Site>(&mut self, run: &Running<S>) {
        let (image, now) = (run.site.image(), run.site.now());
        let has = |is_wanted: fn(Stage) -> bool| image.mirrors(run.name()).any(|(_, mirror)| is_wanted(mirror.stage));
        if self.check.repeat(now, OFFSETS_CHECK_INTERVAL) {
            self.written.clear();
        }
        if run.link.has_cuts {
            let outcome = if has(Stage::is_copying) { self.follow_cuts(run).await } else { self.load(run).await };
            run.note("the cut", outcome);
        }
        // Consumers may move after their topics. After a failover the source's offsets belong to other records.
        let state = image.links.get(run.name()).map(|link| link.state);
        let follows_promoted = matches!(state, Some(LinkState::Active | LinkState::Promoted));
        let with_promoted =
            follows_promoted && has(|it| it == Stage::Promoted) && self.promoted.repeat(now, WATCH_INTERVAL);
        let with_copying = !run.link.has_cuts && has(Stage::is_copying);
        if with_copying || with_promoted {
            let is_wanted =
                |stage: Stage| stage == Stage::Promoted && follows_promoted || stage.is_copying() && with_copying;
            let outcome = self.copy(run, None, is_wanted).await;
            run.note("the groups' offsets", if with_copying { outcome } else { Ok(()) });
        }
    }

    /// The last round of a promotion.
    pub(super) async fn finish<S: Site>(&mut self, run: &Running<S>, status: &LinkStatus) -> Result<()> {
        self.written.clear();
        self.copy(run, Some(status), |stage| stage == Stage::Sealed).await
    }

    /// The last round of a failover. Returns the cut, if the link has one.
    pub(super) async fn finish_at_cut<S: Site>(
        &mut self,
        run: &Running<S>,
        status: &LinkStatus,
    ) -> Result<Option<Cut>> {
        if !run.link.has_cuts {
            return Ok(None);
        }
        // A round that was cancelled may have stored one.
        self.stored = None;
        self.written.clear();
        self.load(run).await?;
        self.store_arrived(run, status).await?;
        let Some(cut) = self.stored.clone().flatten() else { return Ok(None) };
        let mirrors = Mirrors::of(&run.link, &run.site.image(), status, |stage| stage == Stage::Abandoned);
        self.commit(run, &cut.groups, &mirrors.with_rule(Rule::Exact)).await?;
        Ok(Some(cut))
    }

    /// Without a status, it asks for one after the offsets, so that they are clamped as little as possible.
    async fn copy<S: Site>(
        &mut self,
        run: &Running<S>,
        known: Option<&LinkStatus>,
        is_wanted: impl Fn(Stage) -> bool,
    ) -> Result<()> {
        if !run.link.spec.follows.offsets {
            return Ok(());
        }
        let offsets = run.source.offsets(&Selection::parse(&run.link.spec.groups)?).await?;
        let status = match known {
            Some(status) => status.clone(),
            None => status(&run.site, &run.link).await,
        };
        self.commit(run, &offsets, &Mirrors::of(&run.link, &run.site.image(), &status, is_wanted)).await
    }

    async fn load<S: Site>(&mut self, run: &Running<S>) -> Result<()> {
        if self.stored.is_none() {
            let stored = run.site.stored_cut(&run.link).await?;
            run.notes.borrow_mut().cut_ms = stored.as_ref().map(|cut| cut.taken_ms);
            self.stored = Some(stored);
        }
        Ok(())
    }

    async fn follow_cuts<S: Site>(&mut self, run: &Running<S>) -> Result<()> {
        self.load(run).await?;
        let taken = if self.cut.is_reached(run.site.now()) { self.take_cut(run).await } else { Ok(()) };
        // The cut's last records are still on their way.
        run.site.sleep(crate::limits::SUPERVISION_INTERVAL).await;
        let status = status(&run.site, &run.link).await;
        self.store_arrived(run, &status).await?;
        if let Some(cut) = self.stored.clone().flatten() {
            let image = run.site.image();
            self.commit(run, &cut.groups, &Mirrors::of(&run.link, &image, &status, Stage::is_copying)).await?;
            let with_compaction = self.settle.repeat(run.site.now(), SETTLE_INTERVAL);
            let settled = decide::settlements(&run.link, (&image, &run.site.settings()), &cut, with_compaction);
            let commands: Vec<_> =
                settled.into_iter().map(|(id, offsets)| LinkChange::Settle { id, offsets }.into()).collect();
            if !commands.is_empty() {
                run.site.submit(commands).await?;
            }
        }
        taken
    }

    async fn take_cut<S: Site>(&mut self, run: &Running<S>) -> Result<()> {
        let (taken_ms, spec) = (run.site.date_ms(), &run.link.spec);
        let mirrors = run.site.image().mirrors(run.name()).map(|(topic, _)| topic.name.to_string()).collect();
        let cut = run.source.cut(&plan::expression(&run.link), spec.follows.offsets.then_some(&spec.groups)).await;
        let cut = cut.inspect_err(|_| self.cut.0 = Some(run.site.now() + CUT_RETRY))?;
        if Limit::PendingCuts.is_reached(self.pending.len(), PENDING_CUTS_MAX) {
            self.pending = std::mem::take(&mut self.pending).into_iter().step_by(2).collect();
        }
        self.pending.push_back((Cut { taken_ms, ..cut }, mirrors));
        Ok(())
    }

    /// Stores the newest cut that has arrived. Offsets, deletion and compaction follow only a stored one.
    async fn store_arrived<S: Site>(&mut self, run: &Running<S>, status: &LinkStatus) -> Result<()> {
        let (image, skipped) = (run.site.image(), run.notes.borrow().skipped.clone());
        let complete = |(cut, mirrors): &(Cut, Vec<String>)| {
            decide::completed(&run.link, &image, status, cut, mirrors, |topic| skipped.contains_key(topic))
        };
        let newest = self.pending.iter().enumerate().rev().find_map(|(at, pending)| Some((at, complete(pending)?)));
        let Some((at, cut)) = newest else { return Ok(()) };
        let is_recent = |stored: &Cut| u128::from(cut.taken_ms.abs_diff(stored.taken_ms)) < SETTLE_INTERVAL.as_millis();
        let is_same =
            |stored: &&Cut| (&stored.topics, &stored.groups) == (&cut.topics, &cut.groups) && is_recent(stored);
        let taken_ms = cut.taken_ms;
        if self.stored.iter().flatten().find(is_same).is_none() {
            run.site.store_cut(&run.link, &cut).await?;
            self.stored = Some(Some(cut));
        }
        self.pending.drain(..=at);
        run.notes.borrow_mut().cut_ms = Some(taken_ms);
        Ok(())
    }

    async fn commit<S: Site>(&mut self, run: &Running<S>, source: &GroupOffsets, mirrors: &Mirrors) -> Result<()> {
        let wanted = source.iter().map(|(group, offsets)| (group, mirrors.wanted(offsets)));
        let is_written = |group: &String, wanted: &TopicOffsets| {
            let written = self.written.get(group);
            wanted.iter().all(|(topic, offsets)| written.and_then(|it| it.get(topic)) == Some(offsets))
        };
        let due: Vec<_> = wanted.filter(|(group, wanted)| !is_written(group, wanted)).collect();
        let commit = async |(group, wanted): (&String, TopicOffsets)| -> Result<_> {
            let changes = mirrors.changes(&wanted, &run.site.offsets(group).await?);
            let is_stored = changes.is_empty() || run.site.commit(group, &changes).await?;
            Ok((group.clone(), is_stored.then_some(wanted)))
        };
        let at_once = Limit::GroupCommits.for_demand(due.len(), GROUPS_IN_FLIGHT_MAX);
        let mut outcomes = stream::iter(due).map(commit).buffer_unordered(at_once);
        let mut failure = None;
        self.active.clear();
        while let Some(outcome) = outcomes.next().await {
            match outcome {
                Ok((group, Some(written))) => self.written.entry(group).or_default().extend(written),
                Ok((group, None)) => self.active.push(group),
                Err(error) => failure = Some(error),
            }
        }
        self.active.lean_sort();
        // Under a prefix, a group usually runs in both clusters.
        let is_told = !self.active.is_empty() && run.link.spec.prefix.is_empty();
        run.tell(
            "groups with members in this cluster keep their own offsets",
            is_told.then(|| format!("{:.500}", self.active.join(", "))),
        );
        failure.map_or(Ok(()), Err)
    }
}
