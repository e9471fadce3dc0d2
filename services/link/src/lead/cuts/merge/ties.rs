//! Keeps the ties of a cut: those of the commits that it has, and of those that its held parts lack. Sans-IO.

use std::collections::BTreeSet;
use std::rc::Rc;

use thalweg_messages::link::{Cut, Offer, Stage, Tie, TieLog};

use super::{Cuts, HeldParts, Judged, Pending, Trouble};
use crate::status::View;
use crate::ties::{self, Components, Part, parts_of, tie_of};

impl Cuts {
    /// Keeps the ties of the commits that the sealed mirrors have beyond the cut. The offer must be later than the seal,
    /// which lies before `sealed_ms`.
    pub(in crate::lead::cuts) fn note_sealed(&mut self, view: &View, offer: &Offer, sealed_ms: i64) {
        let Some(history) = &offer.history else { return };
        let Some(cut) = self.cut.as_mut().map(Rc::make_mut) else { return };
        let Some(log) = &mut cut.tie_log else { return };

        let mut sealed = BTreeSet::new();
        for seen in view.in_stage(Stage::Sealed) {
            log.sealed.insert(seen.source_name.to_owned(), seen.mirror.began);
            sealed.insert(Part::Topic(seen.source_name.to_owned()));
        }

        let known: Vec<&Tie> = history.ties.iter().chain([&history.possible]).collect();
        add_ties(cut, Components::of(&known, offer.coordinators).ties_with(&|part| sealed.contains(part)));

        // No tie names a group's inputs, so a commit with offsets may concern any mirror.
        let has_offsets = |tie: &Tie| !tie.groups.is_empty() || !tie.coordinators.is_empty();
        let may_concern_all = known.iter().copied().chain(&cut.ties).any(has_offsets);
        let lacking = Components::of(&cut.ties.iter().collect::<Vec<_>>(), offer.coordinators);
        for seen in view.mirrors().filter(|seen| seen.mirror.stage.is_copying()) {
            let is_tied = lacking.tied_to(&Part::Topic(seen.source_name.to_owned())).any(|part| sealed.contains(part));
            if let Some(topic) = cut.topics.get_mut(seen.source_name).filter(|_| is_tied || may_concern_all) {
                topic.is_behind_until_ms = Some(sealed_ms);
            }
        }
    }

    /// A source that has gone back lacks commits that the cut has. Their other parts must not follow it either.
    pub(super) fn tie_lost_commits(&mut self, judged: &Judged) {
        let is_lost = |part: &Part| matches!(judged.culprits.get(part), Some(Trouble::Lost(_)));
        if !judged.culprits.keys().any(is_lost) {
            return;
        }
        let Some(cut) = self.cut.as_mut().map(Rc::make_mut) else { return };
        let Some(log) = &cut.tie_log else { return };

        let ties = Components::of_log(log).ties_with(&is_lost);
        add_ties(cut, ties);
    }

    /// The sets of parts that the commits between the cut and an offer may tie. `None` if the source has not told them.
    pub(super) fn components(&self, pending: &Pending) -> Option<Components> {
        let are_told = pending.number <= self.newest || pending.offer.history.is_some();
        are_told.then(|| Components::of(&self.known_ties(pending), pending.offer.coordinators))
    }

    pub(super) fn known_ties<'a>(&'a self, pending: &'a Pending) -> Vec<&'a Tie> {
        let mut ties: Vec<&Tie> = self.cut.iter().flat_map(|cut| &cut.ties).collect();
        if pending.number <= self.newest {
            ties.push(&self.possible);
        } else if let Some(history) = &pending.offer.history {
            ties.extend(pending.offer.ties.iter().chain(&history.ties));
            ties.push(&history.possible);
        }
        ties
    }

    /// The cut's log, with the commits that the ready parts get from this offer.
    pub(super) fn tie_log_after(&self, pending: &Pending, judged: &Judged) -> TieLog {
        let cut = self.cut.as_deref();
        let has_topic = |name: &String| {
            pending.offer.topics.contains_key(name) || cut.is_some_and(|cut| cut.topics.contains_key(name))
        };
        // A cut that was stored below cluster level 6 has commits without logged ties.
        let is_logged = cut.is_none_or(|cut| cut.tie_log.is_some());
        let added = match self.components(pending) {
            Some(components) if is_logged => components.ties_with(&|part| judged.ready.contains_key(part)),
            _ => vec![tie_of(&pending.parts().collect::<Vec<_>>())],
        };

        let mut log = cut.and_then(|cut| cut.tie_log.clone()).unwrap_or_default();
        log.coordinators = pending.offer.coordinators.max(1);
        log.sealed.retain(|name, _| has_topic(name));
        ties::append(&mut log, added, &|part| match part {
            Part::Topic(name) => has_topic(name),
            Part::Group(name) => pending.may_have_offsets(name, cut),
            Part::Coordinator(_) => true,
        });
        log
    }

    pub(super) fn adopt_ties(&mut self, cut: &mut Cut, view: &View, pending: &Pending, held: &HeldParts) {
        let is_held = |part: &Part| held.contains_key(part);
        let history = pending.offer.history.clone().unwrap_or_default();
        let known: Vec<&Tie> = cut.ties.iter().chain(&pending.offer.ties).chain(&history.ties).collect();

        // A mirror that has left the link may follow again, or pass its last commits on in a chain.
        let left =
            view.mirrors().filter(|seen| matches!(seen.mirror.stage, Stage::Sealed | Stage::Cutting | Stage::Promoted));
        let left: BTreeSet<Part> = left.map(|seen| Part::Topic(seen.source_name.to_owned())).collect();

        let components = Components::of(&known, pending.offer.coordinators);
        let mut ties = components.ties_with(&|part| is_held(part) || left.contains(part));
        for tie in &mut ties {
            tie.groups.retain(|group| pending.may_have_offsets(group, Some(cut)));
        }
        ties.extend(pending.offer.ties.iter().cloned());
        cut.ties = ties;

        // The next request asks for the unknown commits again, and so frees the parts that they do not tie.
        let is_unknown_held = parts_of(&history.possible).any(|part| is_held(&part));
        let marks = pending.offer.marks.iter().filter(|(group, _)| !is_unknown_held || !history.unread.contains(group));
        cut.marks.extend(marks);
        cut.link_marks.clone_from(&pending.offer.link_marks);

        self.possible = if is_unknown_held { history.possible } else { Tie::default() };
        self.newest = pending.number;
        self.reached.retain(|part, _| !matches!(part, Part::Topic(name) if !cut.topics.contains_key(name)));
    }
}

fn add_ties(cut: &mut Cut, mut ties: Vec<Tie>) {
    ties.retain(|tie| !cut.ties.contains(tie));
    cut.ties.extend(ties);
}
