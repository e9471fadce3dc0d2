//! Moves the parts of a link's cut to the source's offers, as their records arrive. Sans-IO.
//!
//! All parts move together, unless one has been in trouble for a while. That one then stays behind, with all that
//! commits tie to it.
//!
//! **Invariant:** the cut has each commit in all of its parts, or in none.

mod ties;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_messages::link::{Cut, CutHold, CutKind, CutTopic, GroupOffsets, Since, Stage, Stop, Tie};
use thalweg_raft_types::Limit;
use thalweg_service::cut::Covers;

use super::arrival::{self, Trouble};
use super::pending::{OfferNumber, Pending};
use super::readers::{keep_needed, keep_positions, needs};
use crate::lead::plan::Skip;
use crate::life::is_other_topic;
use crate::limits::{PENDING_CUTS_MAX, SETTLE_INTERVAL};
use crate::status::{Seen, View, age_ms};
use crate::ties::{Components, Part};

/// The findings about the source's topics without a mirror.
pub(super) struct Discovery<'a> {
    pub(super) skipped: &'a BTreeMap<String, Skip>,
    pub(super) began: Option<Instant>,
}

#[derive(Clone, Debug)]
pub(crate) struct Hold {
    pub(crate) culprit: Part,
    pub(crate) trouble: Trouble,
    pub(crate) since: Instant,
}

#[derive(Default)]
pub(crate) struct Cuts {
    cut: Option<Rc<Cut>>,
    /// The last cut that was written, and the latest one that differs from it only in its dates and marks.
    written: Option<Rc<Cut>>,
    stored: Option<Rc<Cut>>,
    /// Oldest first.
    pending: VecDeque<Pending>,
    last_number: OfferNumber,
    /// The offer whose marks the cut has.
    newest: OfferNumber,
    /// A group without an entry has reached the same offer as its coordinator.
    reached: BTreeMap<Part, OfferNumber>,
    /// The time of the first offer that each part has not reached.
    behind_since: BTreeMap<Part, Instant>,
    /// The parts that unknown commits before `newest` may tie together.
    possible: Tie,
    /// By the topic's name at the source.
    holds: BTreeMap<String, Hold>,
    /// Those whose offsets have moved on at the source.
    held_groups: Vec<String>,
    /// Their groups are unknown, unless an earlier cut has them.
    silent_coordinators: BTreeSet<i32>,
    is_any_held: bool,
    hidden: BTreeSet<String>,
}

/// The parts that have not reached an offer.
#[derive(Default)]
struct Judged {
    /// With the entry that a topic gets.
    ready: BTreeMap<Part, Option<CutTopic>>,
    culprits: BTreeMap<Part, Trouble>,
    /// The offered topics that the link does not copy.
    left_out: BTreeSet<String>,
}

/// The parts that stay behind, each with the one in trouble.
type HeldParts = BTreeMap<Part, Part>;

impl Cuts {
    pub(super) fn new(stored: Option<Cut>) -> Self {
        let stored = stored.map(|mut cut| {
            for topic in cut.topics.values_mut() {
                topic.as_of_ms.get_or_insert(cut.taken_ms);
            }
            Rc::new(cut)
        });
        Self { cut: stored.clone(), written: stored.clone(), stored, ..Self::default() }
    }

    pub(super) fn stored(&self) -> Option<Rc<Cut>> {
        self.stored.clone()
    }

    pub(super) const fn holds(&self) -> &BTreeMap<String, Hold> {
        &self.holds
    }

    pub(super) fn held_groups(&self) -> &[String] {
        &self.held_groups
    }

    pub(super) const fn silent_coordinators(&self) -> &BTreeSet<i32> {
        &self.silent_coordinators
    }

    /// The topics that the offers have, and that discovery does not find.
    pub(super) const fn hidden(&self) -> &BTreeSet<String> {
        &self.hidden
    }

    /// For the next request.
    pub(super) fn since(&self, now_ms: i64) -> Since {
        let is_thorough = self.is_any_held;
        let Some(cut) = &self.cut else { return Since { is_thorough, ..Since::default() } };

        let oldest_ms = cut.topics.values().filter_map(|topic| topic.as_of_ms).fold(cut.taken_ms, i64::min);
        Since {
            marks: cut.marks.clone(),
            link_marks: cut.link_marks.clone(),
            age_ms: age_ms(oldest_ms, now_ms),
            is_thorough,
        }
    }

    /// The cut, if it must be written before anything follows it.
    pub(super) fn unstored(&mut self) -> Option<Rc<Cut>> {
        let cut = self.cut.clone()?;
        if self.written.as_deref().is_some_and(|written| is_same_but_for_dates(written, &cut)) {
            self.stored = Some(cut);
            return None;
        }
        // A write that fails may still take effect.
        self.written = None;
        Some(cut)
    }

    pub(super) fn note_stored(&mut self, cut: Rc<Cut>) {
        self.written = Some(Rc::clone(&cut));
        self.stored = Some(cut);
    }

    pub(super) fn add(&mut self, mut pending: Pending) {
        if Limit::PendingCuts.is_reached(self.pending.len(), PENDING_CUTS_MAX) {
            self.pending = std::mem::take(&mut self.pending).into_iter().step_by(2).collect();
        }
        self.last_number.0 += 1;
        pending.number = self.last_number;

        let known = std::mem::take(&mut self.behind_since);
        let since = |part: &Part| known.get(part).copied().unwrap_or(pending.asked_at);
        self.behind_since = pending.parts().map(|part| (part.clone(), since(&part))).collect();
        self.pending.push_back(pending);
    }

    /// Moves each part to the newest offer that it can reach.
    pub(super) fn merge(&mut self, view: &View, discovery: &Discovery<'_>) {
        let mut pending = std::mem::take(&mut self.pending);
        self.note_hidden(view, discovery, &pending);

        let mut has_decided = false;
        for at in (0..pending.len()).rev() {
            let Some(offered) = pending.get(at) else { continue };
            let judged = self.judge(view, discovery, offered);
            self.tie_lost_commits(&judged);
            let is_excused = |(part, trouble): (&Part, &Trouble)| {
                view.now >= self.since_of(part, offered, view) + trouble.patience()
            };
            if !judged.culprits.iter().all(is_excused) {
                continue;
            }

            let spread = self.components(offered).map(|components| self.spread(offered, &judged, &components));
            let may_split = spread.is_some();
            let held = spread.unwrap_or_else(|| hold_all(&judged));
            if !std::mem::replace(&mut has_decided, true) {
                self.note_holds(view, offered, &judged, &held);
            }

            let is_whole = held.is_empty();
            if is_whole || may_split {
                let next_at = pending.get(at + 1).map(|next| next.asked_at);
                self.advance(view, offered, judged, &held, next_at);
            }
            if is_whole {
                pending.drain(..=at);
                break;
            }
        }
        self.pending = pending;
    }

    fn since_of(&self, part: &Part, pending: &Pending, view: &View) -> Instant {
        self.behind_since.get(&pending.whole_of(part)).copied().unwrap_or(view.now)
    }

    fn reached_by(&self, part: &Part, pending: &Pending) -> OfferNumber {
        self.reached.get(part).or_else(|| self.reached.get(&pending.whole_of(part))).copied().unwrap_or_default()
    }

    /// A topic is hidden if a discovery has missed it, and has begun after the source had offered it.
    fn note_hidden(&mut self, view: &View, discovery: &Discovery<'_>, pending: &VecDeque<Pending>) {
        let Some(last) = pending.back() else { return };
        let is_unfound = |name: &String| {
            let mirror = view.image.topic(&view.link.mirror_name(name)).and_then(|topic| topic.mirror.as_ref());
            mirror.is_none_or(|mirror| mirror.link != view.link.spec.name) && !discovery.skipped.contains_key(name)
        };
        let was_missed = |name: &String| {
            let first_offered = self.behind_since.get(&Part::Topic(name.clone()));
            let second_offered = pending.iter().find(|later| Some(&later.asked_at) > first_offered);
            second_offered.is_some_and(|second| discovery.began >= Some(second.asked_at))
        };

        let unfound = last.offer.topics.keys().filter(|name| is_unfound(name));
        self.hidden = unfound.filter(|name| self.hidden.contains(*name) || was_missed(name)).cloned().collect();
    }

    fn judge(&self, view: &View, discovery: &Discovery<'_>, pending: &Pending) -> Judged {
        let covers = self.cut.as_deref().map(|cut| Covers::new(cut, &view.link));
        let mirrors: BTreeMap<&str, Seen<'_>> = view.mirrors().map(|seen| (seen.source_name, seen)).collect();
        let mut judged = Judged::default();

        for name in pending.offer.topics.keys().filter(|name| !mirrors.contains_key(name.as_str())) {
            // The last offer lacks it.
            let is_gone = !self.behind_since.contains_key(&Part::Topic(name.clone()));
            let is_skipped = discovery.skipped.get(name).is_some_and(|skip| !skip.is_passing());
            if is_skipped || self.hidden.contains(name) || is_gone {
                judged.left_out.insert(name.clone());
            } else {
                judged.culprits.insert(Part::Topic(name.clone()), Trouble::Unmirrored);
            }
        }

        // A failover has given the others their ends.
        for (name, seen) in
            mirrors.iter().filter(|(_, seen)| !matches!(seen.mirror.stage, Stage::Cutting | Stage::Promoted))
        {
            let part = Part::Topic((*name).to_owned());
            let mut entry = CutTopic {
                id: seen.mirror.source_id,
                as_of_ms: Some(pending.asked_ms),
                copy: Some(seen.mirror.began),
                ..CutTopic::default()
            };

            match pending.offer.topics.get(*name).filter(|offered| !is_other_topic(offered.id, seen.mirror.source_id)) {
                // An offer from before a rewind may have positions in the records that its source has lost since.
                Some(_) if seen.mirror.has_returned && pending.copies.get(*name) != Some(&seen.mirror.began) => {
                    judged.culprits.insert(part, Trouble::Returning);
                    continue;
                }
                Some(offered) => {
                    if let Err(trouble) =
                        arrival::check(view, seen, offered, covers.as_ref().and_then(|covers| covers.of(seen.topic)))
                    {
                        judged.culprits.insert(part, trouble);
                        continue;
                    }
                    entry.partitions.clone_from(&offered.partitions);
                    let mut ignored = offered.partitions.iter().skip(seen.mirror.partitions.len());
                    entry.kind =
                        if ignored.any(|bounds| bounds.end.offset > 0) { CutKind::Loose } else { offered.kind };
                    entry.as_of_ms = Some(pending.asked_ms.saturating_sub_unsigned(offered.age_ms.unwrap_or(0)));
                    // A source of release 0.4.0 tells only the reason.
                    entry.is_held = offered.is_held || offered.hold.is_some();
                }
                // The source has created the topic after the offer.
                None if pending.copies.get(*name) != Some(&seen.mirror.began) => continue,
                None if pending.offer.topics.contains_key(*name) => {
                    judged.culprits.insert(part, Trouble::Stopped(0, Stop::Recreated));
                    continue;
                }
                None => entry.kind = CutKind::Deleted,
            }
            judged.ready.insert(part, Some(entry));
        }

        let named = self.known_ties(pending).into_iter().flat_map(|tie| &tie.groups).cloned().map(Part::Group);
        for part in named.chain(pending.coordinators().map(Part::Coordinator)) {
            if pending.is_silent(&part) {
                judged.culprits.insert(part, Trouble::Coordinator);
            } else {
                judged.ready.insert(part, None);
            }
        }

        let is_before = |part: &Part| self.reached_by(part, pending) < pending.number;
        judged.ready.retain(|part, _| is_before(part));
        judged.culprits.retain(|part, _| is_before(part));
        judged
    }

    /// Adds the parts that must stay with the ones in trouble.
    fn spread(&self, pending: &Pending, judged: &Judged, components: &Components) -> HeldParts {
        let mut held = HeldParts::new();
        let mut fresh: Vec<(Part, Part)> = judged.culprits.keys().map(|part| (part.clone(), part.clone())).collect();
        held.extend(fresh.clone());
        while !fresh.is_empty() {
            for (part, culprit) in std::mem::take(&mut fresh) {
                for tied in components.tied_to(&part).filter(|tied| judged.ready.contains_key(tied)) {
                    held.entry(tied.clone()).or_insert_with(|| culprit.clone());
                }
            }
            fresh = self.readers_beyond(pending, &held, components);
            fresh.retain(|(reader, _)| judged.ready.contains_key(reader));
            held.extend(fresh.clone());
        }
        held
    }

    /// The parts with a group that may have committed results of records which a held topic's cut lacks.
    fn readers_beyond(&self, pending: &Pending, held: &HeldParts, components: &Components) -> Vec<(Part, Part)> {
        let stable_end = |topic: &str, index: i32| {
            let bounds = self.cut.as_ref()?.topics.get(topic)?.partitions.get(usize::try_from(index).ok()?)?;
            Some(bounds.end.stable)
        };

        let mut readers = Vec::new();
        for (group, topics) in pending.groups.iter() {
            let parts = [Part::Group(group.clone()), pending.coordinator_of(group)];
            let committed = parts.into_iter().find(|part| components.has(part));
            let Some(reader) = committed.filter(|part| !held.contains_key(part)) else { continue };

            for (topic, offsets) in topics {
                let Some(culprit) = held.get(&Part::Topic(topic.clone())) else { continue };
                let earlier = self.cut.as_ref().and_then(|cut| cut.groups.get(group)?.get(topic));
                let is_beyond = offsets.iter().any(|(index, at)| {
                    earlier.and_then(|earlier| earlier.get(index)) != Some(at)
                        && at.offset > stable_end(topic, *index).unwrap_or(0)
                });
                readers.extend(is_beyond.then(|| (reader.clone(), culprit.clone())));
            }
        }
        readers
    }

    fn note_holds(&mut self, view: &View, pending: &Pending, judged: &Judged, held: &HeldParts) {
        self.is_any_held = !held.is_empty();
        self.silent_coordinators.clone_from(&pending.offer.silent_coordinators);

        let is_behind = |(group, offsets): &(&String, _)| {
            pending.is_among(group, held) && self.cut.as_ref().and_then(|cut| cut.groups.get(*group)) != Some(*offsets)
        };
        self.held_groups = pending.groups.iter().filter(is_behind).map(|(group, _)| group.clone()).collect();

        let mut holds = BTreeMap::new();
        for (name, offered) in &pending.offer.topics {
            let Some(CutHold { topic, reason, for_ms }) = offered.hold.clone() else { continue };
            let since = pending.asked_at.checked_sub(Duration::from_millis(for_ms)).unwrap_or(pending.asked_at);
            holds.insert(name.clone(), Hold { culprit: Part::Topic(topic), trouble: Trouble::Source(reason), since });
        }
        for (part, culprit) in held {
            let (Part::Topic(name), Some(trouble)) = (part, judged.culprits.get(culprit)) else { continue };
            let since = self.since_of(culprit, pending, view);
            holds.insert(name.clone(), Hold { culprit: culprit.clone(), trouble: trouble.clone(), since });
        }
        self.holds = holds;
    }

    /// `next_at` is the time of the offer after this one.
    fn advance(
        &mut self,
        view: &View,
        pending: &Pending,
        mut judged: Judged,
        held: &HeldParts,
        next_at: Option<Instant>,
    ) {
        judged.ready.retain(|part, _| !held.contains_key(part));
        let is_newest = pending.number > self.newest;
        if judged.ready.is_empty() && !is_newest {
            return;
        }

        let before = self.cut.clone();
        let mut cut = before.as_deref().cloned().unwrap_or_default();
        cut.tie_log = Some(self.tie_log_after(pending, &judged));
        if is_newest {
            note_uncovered(&mut cut, before.as_deref(), view, pending, &judged);
            self.adopt_ties(&mut cut, view, pending, held);
            // The topics that move get new entries below.
            cut.topics.values_mut().for_each(|topic| topic.is_held = true);
        }

        let has_moved = |group: &String| pending.is_among(group, &judged.ready) && !pending.is_among(group, held);
        cut.groups.retain(|group, _| !has_moved(group));
        let moved = pending.groups.iter().filter(|(group, _)| has_moved(group));
        cut.groups.extend(moved.map(|(group, topics)| (group.clone(), topics.clone())));

        // The groups that stay behind have positions in the records of the earlier copy.
        for name in copied_again(&cut, &judged) {
            for (_, topics) in cut.groups.iter_mut().filter(|(group, _)| !has_moved(group)) {
                topics.remove(&name);
            }
        }

        for culprit in &judged.culprits {
            if let (Part::Topic(name), Trouble::Lost(_) | Trouble::Stopped(_, Stop::Recreated)) = culprit {
                keep_positions(name, &mut cut.groups, before.as_ref().map(|before| &before.groups));
                keep_positions(name, &mut cut.shares, before.as_ref().map(|before| &before.shares));
            }
        }
        self.note_reached(&cut, pending, &judged, held);

        let needed = needs(&cut.groups, &pending.groups, &|group| pending.is_among(group, held));
        for (part, entry) in judged.ready {
            if let (Part::Topic(name), Some(mut entry)) = (&part, entry) {
                keep_needed(&mut entry.partitions, cut.topics.get(name), needed.get(name.as_str()));
                entry.is_held |= pending.number < self.newest;
                let until_ms = cut.topics.get(name).and_then(|earlier| earlier.is_behind_until_ms);
                entry.is_behind_until_ms = until_ms.filter(|until_ms| entry.as_of_ms < Some(*until_ms));
                cut.uncovered.remove(name);
                cut.topics.insert(name.clone(), entry);
            }

            match next_at {
                Some(next_at) => self.behind_since.get_mut(&part).into_iter().for_each(|since| *since = next_at),
                None => drop(self.behind_since.remove(&part)),
            }
        }
        self.cut = Some(Rc::new(cut));
    }

    fn note_reached(&mut self, cut: &Cut, pending: &Pending, judged: &Judged, held: &HeldParts) {
        let mut behind = Vec::new();
        for part in self.reached.keys().chain(held.keys()) {
            let Part::Group(name) = part else { continue };
            let number = if judged.ready.contains_key(part) { pending.number } else { self.reached_by(part, pending) };
            if number < self.newest && cut.ties.iter().any(|tie| tie.groups.contains(name)) {
                behind.push((part.clone(), number));
            }
        }

        self.reached.extend(judged.ready.keys().map(|part| (part.clone(), pending.number)));
        self.reached.retain(|part, _| !matches!(part, Part::Group(_)));
        self.reached.extend(behind);
    }
}

/// The topics that move to their first cut after a rewind.
fn copied_again(cut: &Cut, judged: &Judged) -> Vec<String> {
    let mut names = Vec::new();
    for (part, entry) in &judged.ready {
        let (Part::Topic(name), Some(entry)) = (part, entry) else { continue };
        if cut.topics.get(name).is_some_and(|before| before.copy.is_some() && before.copy != entry.copy) {
            names.push(name.clone());
        }
    }
    names
}

/// Without the ties, any commit may span all parts.
fn hold_all(judged: &Judged) -> HeldParts {
    let Some(first) = judged.culprits.keys().next() else { return HeldParts::new() };
    let ready = judged.ready.keys().map(|part| (part.clone(), first.clone()));
    ready.chain(judged.culprits.keys().map(|part| (part.clone(), part.clone()))).collect()
}

/// Gives the cut the offer's date and selection. A topic that it lacks afterwards is uncovered, or was created later.
fn note_uncovered(cut: &mut Cut, before: Option<&Cut>, view: &View, pending: &Pending, judged: &Judged) {
    let covers = before.map(|before| Covers::new(before, &view.link));
    let mirrored: BTreeSet<&str> = view.mirrors().map(|seen| seen.source_name).collect();
    let is_awaited = |name: &String| pending.offer.topics.contains_key(name) && !judged.left_out.contains(name);
    cut.topics
        .retain(|name, topic| mirrored.contains(name.as_str()) || is_awaited(name) && topic.partitions.is_empty());

    cut.uncovered.clear();
    for (name, offered) in &pending.offer.topics {
        if cut.topics.contains_key(name) {
            continue;
        }
        match covers.as_ref().and_then(|covers| covers.of_later_topic(name)) {
            // A copy has brought commits that are older than the cut.
            Some(later) if is_awaited(name) && !offered.is_copy => {
                let entry = CutTopic { id: offered.id, as_of_ms: Some(later.as_of_ms), ..CutTopic::default() };
                cut.topics.insert(name.clone(), entry);
            }
            _ => drop(cut.uncovered.insert(name.clone())),
        }
    }

    cut.taken_ms = pending.asked_ms;
    cut.expression = Some(pending.expression.clone());
    cut.shares = GroupOffsets::clone(&pending.shares);
}

/// Earlier marks only give more ties, and earlier dates a higher age. Neither may become much too old.
fn is_same_but_for_dates(written: &Cut, cut: &Cut) -> bool {
    let undated = |(name, topic): (&String, &CutTopic)| (name.clone(), CutTopic { as_of_ms: None, ..topic.clone() });
    u128::from(cut.taken_ms.abs_diff(written.taken_ms)) < SETTLE_INTERVAL.as_millis()
        && written.topics.iter().map(undated).eq(cut.topics.iter().map(undated))
        && (&written.groups, &written.shares) == (&cut.groups, &cut.shares)
        && (&written.expression, &written.uncovered) == (&cut.expression, &cut.uncovered)
        && written.tie_log.as_ref().map(|log| &log.sealed) == cut.tie_log.as_ref().map(|log| &log.sealed)
}
