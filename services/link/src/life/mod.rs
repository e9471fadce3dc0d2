//! The life of a link and of its mirrors. Sans-IO.
//!
//! ```text
//! Returning ─► Following ◄─► Draining ─► Sealed ───────────┐
//!     ▲            └────────────┴──────────┴─► Abandoned ─► Cutting ─► Promoted
//!     └──────────────────── failback, follow ──────────────────────────────┘
//! ```
//! An operator's request only enters `Returning`, `Draining` or `Abandoned`. Each round, the driver passes a [`View`] to
//! [`Life::begin`]. It then carries out one [`Action`] at a time, and reports the result to [`Life::handle`] until no
//! action follows. All that a round relies on is in the view, so another node can take over after any action.
//!
//! **Invariant:** a change carries the version of its view, and does nothing once a mirror has moved since.
//! A topic that cannot leave `Returning` or `Cutting` holds up no other.

mod drain;
mod obstacle;
pub(crate) mod old_site;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_messages::link::{Cut, CutKind, End, LinkState, MetadataVersion, Problem, Stage};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, LinkChange};
use thalweg_service::cut::Covers;
use uuid::Uuid;

use self::drain::{Drain, Verdict};
pub(crate) use self::obstacle::{Inspection, Obstacle, Sight, SourcePartition, is_other_topic};
use crate::Error;
use crate::limits::SWITCH_PATIENCE;
use crate::remote::FenceOrder;
use crate::status::{Seen, View};

/// As the cut of a partition, it removes nothing.
pub(crate) const KEEP_ALL: End = End { offset: i64::MAX, stable: i64::MAX };
/// For a mirror that joins a promotion which has no other.
const QUIET_DEFAULT_MS: u64 = 3000;
/// The status gives the reason for a cancellation for this long.
const CANCELLATION_SHOWN: Duration = Duration::from_secs(600);

/// An offset of each partition, by the mirror's name.
pub(crate) type Ends = BTreeMap<String, Vec<i64>>;

/// A step for the driver. Each names the [`Event`] that reports its result. Any can also end in `Failed`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// `Done`.
    Submit(Vec<LinkChange>),
    /// Store the newest cut that has arrived, and give its positions to the abandoned mirrors. `Cut`.
    ChooseCut,
    /// Copy the source's last positions and rules for the sealed mirrors. `Carried`.
    CarryRest,
    /// Below cluster level 7, which has no forks: move every group's position back that lies beyond these ends, and end
    /// the transactions of the returning mirrors. From that level on: restore the positions from before an undone
    /// switch. `Lowered`.
    LowerPositions(Ends),
    /// Look at the source's topics of the draining mirrors. `Inspected`.
    Inspect { is_fenced: bool },
    /// `Done`.
    Fence(FenceOrder),
    /// Lift the link's fences of the mirrors that follow by then. `Done`.
    LiftFences,
}

/// The result of the last [`Action`].
#[derive(Debug)]
pub(crate) enum Event {
    Done,
    Failed(Error),
    Cut(Option<Rc<Cut>>),
    /// With the first group or rule that a repetition may still copy.
    Carried(Option<String>),
    /// With a group for each topic in which it may have read removed records, and still has members.
    Lowered(BTreeMap<String, String>),
    Inspected(Inspection),
}

/// The parts of a round, in their order. Those that need no source come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Phase {
    Close,
    Abandoned,
    Cutting,
    Returning,
    Sealed,
    Draining,
}

const PHASES: [Phase; 6] =
    [Phase::Close, Phase::Abandoned, Phase::Cutting, Phase::Returning, Phase::Sealed, Phase::Draining];

/// The action whose result is awaited.
#[derive(Debug)]
enum Step {
    Submit,
    ChooseCut,
    LowerCut,
    LowerReturning,
    CarryRest,
    Inspect,
    Fence,
    Cancel,
    Unfence,
}

type Next = Option<(Step, Action)>;

/// Owned by the controller's leader, for one link.
#[derive(Default)]
pub(crate) struct Life {
    under_way: Option<(Phase, Step)>,
    drain: Drain,
    /// The first round in which a phase has waited for something that it can do without.
    waiting_since: BTreeMap<Phase, Instant>,
    /// The reason why each phase is not finished.
    waits: BTreeMap<Phase, String>,
    /// The obstacle that has ended the last promotion, and the time of that.
    cancelled: Option<(String, Instant)>,
}

impl Life {
    /// Whether a round has anything to do.
    pub(crate) fn is_due(image: &ClusterImage, link: &str) -> bool {
        let is_closing = image.links.get(link).is_some_and(|link| link.state == LinkState::Promoted);
        image.mirrors(link).any(|(_, mirror)| match mirror.stage {
            Stage::Following => is_closing,
            stage => stage != Stage::Promoted,
        })
    }

    /// For a time without rounds.
    pub(crate) fn rest(&mut self) {
        *self = Self { cancelled: self.cancelled.take(), ..Self::default() };
    }

    /// Returns the first action of a round. An unfinished round is forgotten.
    pub(crate) fn begin(&mut self, view: &View) -> Option<Action> {
        self.under_way = None;
        self.go_on(view, None)
    }

    /// Returns the next action, or `None` at the end of the round.
    ///
    /// # Panics
    /// If the event is no result of the last action.
    pub(crate) fn handle(&mut self, view: &View, event: Event) -> Option<Action> {
        let Some((phase, step)) = self.under_way.take() else { panic!("{event:?} outside a round") };
        let next = match (step, event) {
            // The view is out of date.
            (Step::Submit | Step::Unfence, Event::Done) => {
                self.waits.remove(&phase);
                return None;
            }
            (Step::ChooseCut, Event::Cut(cut)) => Some(cut_abandoned(view, cut.as_deref())),
            (Step::LowerCut, Event::Lowered(readers)) => match readers.first_key_value() {
                Some((topic, group)) => self.wait(phase, waiting_for_reader(group, topic)),
                None => Some(promote_cut(view)),
            },
            (Step::LowerCut, Event::Failed(_)) if self.has_waited(phase, view.now) => Some(promote_cut(view)),
            (Step::LowerReturning, Event::Lowered(readers)) => self.follow_returned(view, &readers),
            (Step::CarryRest, Event::Carried(None)) => Some(promote_sealed(view)),
            (Step::CarryRest, Event::Carried(Some(missing))) => match self.has_waited(phase, view.now) {
                true => Some(promote_sealed(view)),
                false => self.wait(phase, missing),
            },
            (Step::Inspect, Event::Inspected(inspection)) => {
                let verdict = self.drain.judge(view, &inspection);
                self.obey(view, verdict)
            }
            (Step::Fence, Event::Done) => {
                self.drain.note_fenced();
                Some((Step::Inspect, Action::Inspect { is_fenced: true }))
            }
            (Step::Fence, Event::Failed(error)) => {
                let verdict = self.drain.judge_refusal(view, &error);
                self.obey(view, verdict)
            }
            (Step::Cancel, Event::Done) => Some((Step::Unfence, Action::LiftFences)),
            (_, Event::Failed(error)) => self.wait(phase, error.to_string()),
            (step, event) => panic!("{event:?} is no result of {step:?}"),
        };
        self.start(phase, next).or_else(|| self.go_on(view, Some(phase)))
    }

    /// The reasons for which the switches wait, for the status.
    pub(crate) fn notes(&self, now: Instant) -> [(Problem, Option<String>); 4] {
        let of = |phases: &[Phase]| phases.iter().find_map(|phase| self.waits.get(phase)).cloned();
        let cancelled = self.cancelled.as_ref().filter(|(_, at)| now < *at + CANCELLATION_SHOWN);
        [
            (Problem::FailoverWaits, of(&[Phase::Abandoned, Phase::Cutting])),
            (Problem::FailbackWaits, of(&[Phase::Returning])),
            (Problem::PromotionWaits, of(&[Phase::Close, Phase::Sealed, Phase::Draining])),
            (Problem::PromotionCancelled, cancelled.map(|(reason, _)| reason.clone())),
        ]
    }

    fn start(&mut self, phase: Phase, next: Next) -> Option<Action> {
        let (step, action) = next?;
        self.under_way = Some((phase, step));
        Some(action)
    }

    /// Begins the first later phase that has an action.
    fn go_on(&mut self, view: &View, after: Option<Phase>) -> Option<Action> {
        PHASES.into_iter().filter(|phase| Some(*phase) > after).find_map(|phase| {
            let next = self.open(phase, view);
            self.start(phase, next)
        })
    }

    fn open(&mut self, phase: Phase, view: &View) -> Next {
        let mirrors = match phase {
            Phase::Close if view.link.state == LinkState::Promoted => view.in_stage(Stage::Following),
            Phase::Close => Vec::new(),
            Phase::Abandoned => view.in_stage(Stage::Abandoned),
            Phase::Cutting => view.in_stage(Stage::Cutting),
            Phase::Returning => view.in_stage(Stage::Returning),
            Phase::Sealed => view.in_stage(Stage::Sealed),
            Phase::Draining => view.in_stage(Stage::Draining),
        };
        if phase == Phase::Draining {
            self.drain.follow(&mirrors);
        }
        if mirrors.is_empty() {
            self.waits.remove(&phase);
            self.waiting_since.remove(&phase);
            return None;
        }

        match phase {
            Phase::Close => Some(join_promotion(view, &mirrors)),
            Phase::Abandoned if view.link.has_cuts => Some((Step::ChooseCut, Action::ChooseCut)),
            Phase::Abandoned => Some(cut_abandoned(view, None)),
            Phase::Cutting => {
                self.note_unfinished(phase, &mirrors);
                lower_cut(view)
            }
            Phase::Returning => {
                self.note_unfinished(phase, &mirrors);
                let has_finished = !finished(view, Stage::Returning).is_empty();
                has_finished.then(|| lower_returning(view))
            }
            // All move together, because a later failover would rewind the rest to a cut.
            Phase::Sealed if self.note_unfinished(phase, &mirrors) && !self.has_waited(phase, view.now) => None,
            Phase::Sealed => Some((Step::CarryRest, Action::CarryRest)),
            Phase::Draining => {
                self.cancelled = None;
                Some((Step::Inspect, Action::Inspect { is_fenced: self.drain.is_fenced() }))
            }
        }
    }

    fn wait(&mut self, phase: Phase, reason: String) -> Next {
        self.waits.insert(phase, reason);
        None
    }

    fn has_waited(&mut self, phase: Phase, now: Instant) -> bool {
        now >= *self.waiting_since.entry(phase).or_insert(now) + SWITCH_PATIENCE
    }

    /// Returns whether a partition has not finished its stage.
    fn note_unfinished(&mut self, phase: Phase, mirrors: &[Seen<'_>]) -> bool {
        let late = mirrors.iter().find_map(|seen| Some((&seen.status.name, seen.unfinished()?)));
        let Some((name, partition)) = late else { return false };

        let state = match &partition.problem {
            Some(problem) => problem,
            None if partition.end.is_none() => "it has no leader",
            None => "its leader is at work",
        };
        self.waits.insert(phase, format!("for {name}-{}: {state}", partition.partition));
        true
    }

    /// The members of a group would skip the records that take the removed ones' offsets.
    fn follow_returned(&mut self, view: &View, readers: &BTreeMap<String, String>) -> Next {
        if let Some((topic, group)) = readers.first_key_value() {
            self.waits.insert(Phase::Returning, waiting_for_reader(group, topic));
        }

        let mut free = finished(view, Stage::Returning);
        free.retain(|seen| !readers.contains_key(&seen.status.name));
        let topics: Vec<_> = free.iter().map(|seen| (seen.topic.id, reported_ends(seen))).collect();
        (!topics.is_empty()).then(|| submit(advance(view, topics, Stage::Returning, Stage::Following)))
    }

    fn obey(&mut self, view: &View, verdict: Verdict) -> Next {
        match verdict {
            Verdict::Wait(reason) => self.wait(Phase::Draining, reason),
            Verdict::Fence(order) => Some((Step::Fence, Action::Fence(order))),
            Verdict::Seal { mut lessons, ends } => {
                lessons.push(advance(view, ends, Stage::Draining, Stage::Sealed));
                Some((Step::Submit, Action::Submit(lessons)))
            }
            Verdict::Cancel(reason) => {
                self.cancelled = Some((reason, view.now));
                let topics = view.in_stage(Stage::Draining).iter().map(|seen| (seen.topic.id, Vec::new())).collect();

                // In the other order, the mirrors would join the promotion again.
                let reopen = LinkChange::SetState { link: view.link.spec.name.clone(), state: LinkState::Active };
                let mut changes = Vec::from_iter((view.link.state == LinkState::Promoted).then_some(reopen));
                changes.push(advance(view, topics, Stage::Draining, Stage::Following));
                Some((Step::Cancel, Action::Submit(changes)))
            }
        }
    }
}

/// A cluster can fence the members only from level 7 on.
fn waiting_for_reader(group: &str, topic: &str) -> String {
    format!(
        "for group `{group:.100}`, which may have read removed records of `{topic}`; stop it, or finish the upgrade"
    )
}

fn advance(view: &View, topics: Vec<(Uuid, Vec<End>)>, from: Stage, to: Stage) -> LinkChange {
    let link = view.link.spec.name.clone();
    let as_of = Some(MetadataVersion(view.image.version));
    LinkChange::Advance {
        link,
        topics,
        from: vec![from],
        to,
        quiet_ms: 0,
        as_of,
        fences_source: false,
        keeps_transactions: false,
    }
}

fn submit(change: LinkChange) -> (Step, Action) {
    (Step::Submit, Action::Submit(vec![change]))
}

fn finished(view: &View, stage: Stage) -> Vec<Seen<'_>> {
    let mut mirrors = view.in_stage(stage);
    mirrors.retain(|seen| seen.unfinished().is_none());
    mirrors
}

/// A partition whose leader has not finished keeps the end that the metadata has.
fn reported_ends(seen: &Seen<'_>) -> Vec<End> {
    let partitions = seen.status.partitions.iter().zip(&seen.mirror.partitions);
    let ends = partitions.map(|(status, known)| match status.end {
        Some(end) if status.finished == Some(seen.mirror.stage) => end,
        _ => known.end,
    });
    ends.collect()
}

/// A mirror that is added during a promotion of the whole link takes part in it.
fn join_promotion(view: &View, following: &[Seen<'_>]) -> (Step, Action) {
    let draining = view.in_stage(Stage::Draining);
    let quiet_ms = draining.iter().map(|seen| seen.mirror.quiet_ms).max();
    let has_consent = draining.iter().any(|seen| !seen.mirror.keeps_transactions);
    submit(LinkChange::Advance {
        link: view.link.spec.name.clone(),
        topics: following.iter().map(|seen| (seen.topic.id, Vec::new())).collect(),
        from: vec![Stage::Following],
        to: Stage::Draining,
        quiet_ms: quiet_ms.unwrap_or(QUIET_DEFAULT_MS),
        as_of: Some(MetadataVersion(view.image.version)),
        fences_source: false,
        keeps_transactions: !has_consent && view.image.level >= ClusterLevel::SAFEGUARDS,
    })
}

/// One change gives all abandoned mirrors their ends, so they are of one cut however late a leader gets to them.
fn cut_abandoned(view: &View, cut: Option<&Cut>) -> (Step, Action) {
    let covers = cut.map(|cut| Covers::new(cut, &view.link));
    let mut topics = Vec::new();
    for seen in view.in_stage(Stage::Abandoned) {
        let cover =
            covers.as_ref().and_then(|covers| covers.of(seen.topic)).filter(|cover| cover.kind == CutKind::Exact);
        let ends =
            (0..seen.mirror.partitions.len()).map(|index| cover.map_or(KEEP_ALL, |cover| cover.bounds(index).end));
        topics.push((seen.topic.id, ends.collect()));
    }
    submit(advance(view, topics, Stage::Abandoned, Stage::Cutting))
}

fn lower_cut(view: &View) -> Next {
    let mut rewound = finished(view, Stage::Cutting);
    if rewound.is_empty() {
        return None;
    }
    rewound.retain(|seen| seen.mirror.partitions.iter().any(|partition| partition.end != KEEP_ALL));
    if rewound.is_empty() {
        return Some(promote_cut(view));
    }

    let offsets = |seen: &Seen<'_>| reported_ends(seen).iter().map(|end| end.offset).collect();
    let ends = rewound.iter().map(|seen| (seen.status.name.clone(), offsets(seen)));
    Some((Step::LowerCut, Action::LowerPositions(ends.collect())))
}

fn promote_cut(view: &View) -> (Step, Action) {
    let topics: Vec<_> =
        finished(view, Stage::Cutting).iter().map(|seen| (seen.topic.id, reported_ends(seen))).collect();
    assert!(topics.iter().all(|(_, ends)| !ends.contains(&KEEP_ALL)), "a promoted copy has no end: {topics:?}");
    submit(advance(view, topics, Stage::Cutting, Stage::Promoted))
}

/// The positions go to the fork, also where a partition is copied again from its start.
fn lower_returning(view: &View) -> (Step, Action) {
    let forks = |seen: &Seen<'_>| seen.mirror.partitions.iter().map(|partition| partition.end.offset).collect();
    let returned = finished(view, Stage::Returning);
    let ends = returned.iter().map(|seen| (seen.status.name.clone(), forks(seen)));
    (Step::LowerReturning, Action::LowerPositions(ends.collect()))
}

fn promote_sealed(view: &View) -> (Step, Action) {
    let topics = view.in_stage(Stage::Sealed).iter().map(|seen| (seen.topic.id, reported_ends(seen))).collect();
    submit(advance(view, topics, Stage::Sealed, Stage::Promoted))
}
