//! The flow of AlterConfigs and IncrementalAlterConfigs: a worker validates a run of resources, and the core commits it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use thalweg_model::metadata::Command;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;

use super::{BROKER, Mode, Resource, Wish, find, plan};
use crate::audit_topic::protect;
use crate::handlers::changes::Changes;
use crate::handlers::twins::Altered;
use crate::refused::{Refused, SETTINGS_CHANGED};
use crate::request::{Context, View};

/// A command can hold all of a resource's settings, however short its request is.
const COMMANDS_PER_RUN_MAX: usize = 128;
/// Each conflict means that another change has succeeded.
const CONFLICTS_MAX: usize = 100;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ResourceId {
    pub(super) kind: i8,
    pub(super) name: StrBytes,
}

/// One resource of a request.
pub(super) struct Asked {
    pub(super) id: ResourceId,
    /// The request must not name it several times, and does.
    pub(super) is_duplicate: bool,
    pub(super) wish: Result<Wish, Refused>,
}

/// A request's progress. `T` is its result for one resource.
struct Progress<T> {
    rest: VecDeque<Attempt>,
    results: Vec<T>,
    mode: Mode,
}

/// A resource that is yet to be changed.
struct Attempt {
    asked: Asked,
    /// The position of its result.
    slot: usize,
    /// The earlier attempts, each of which another client's change has overtaken.
    conflicts: usize,
}

/// Changes that do not depend on each other.
#[derive(Default)]
struct Run {
    changes: Changes,
    /// The origin of each command.
    attempts: Vec<Attempt>,
}

/// Always uses a worker, because the settings choose the cost of their validation.
pub(super) async fn alter_all<T: From<Altered> + Send + 'static>(
    context: &Context,
    validate_only: bool,
    read: impl FnOnce() -> VecDeque<Asked> + Send + 'static,
) -> Vec<T> {
    let first = move |view: &View| {
        let rest = read().into_iter().enumerate().map(|(slot, asked)| Attempt { asked, slot, conflicts: 0 }).collect();
        Progress { rest, results: Vec::new(), mode: Mode { validate_only, is_current: false } }.plan_run(view)
    };
    let mut planned: (Progress<T>, Run) = context.apart(first).await;
    let mut retry_turn = None;
    loop {
        let (mut progress, Run { changes, attempts }) = planned;
        let mut refusals = BTreeMap::new();
        changes.commit(&context.core, |command, refused| _ = refusals.insert(command, refused)).await;
        progress.note_outcomes(attempts, refusals);
        drop(retry_turn.take());

        let Some(next) = progress.rest.front() else { return progress.results };
        // Retries that overtake each other would take a quadratic number of attempts.
        if next.conflicts > 0 {
            retry_turn = Some(context.core.shared.settings_retries.lock().await);
        }
        planned = context.apart(move |view| progress.plan_run(view)).await;
    }
}

impl<T: From<Altered>> Progress<T> {
    /// A run ends before a resource that it has changed already, and after a change of a broker, whose settings are
    /// the defaults of all others.
    fn plan_run(mut self, view: &View) -> (Self, Run) {
        let mut run = Run::default();
        let mut changed = BTreeSet::new();
        while run.attempts.len() < COMMANDS_PER_RUN_MAX
            && run.attempts.last().is_none_or(|last| last.asked.id.kind != BROKER)
            && self.rest.front().is_some_and(|next| !changed.contains(&next.asked.id))
            && let Some(attempt) = self.rest.pop_front()
        {
            match attempt.asked.plan(view, self.mode) {
                Ok(Some(command)) => {
                    self.set_result(&attempt, Ok(()));
                    changed.insert(attempt.asked.id.clone());
                    run.changes.push(run.attempts.len(), command);
                    run.attempts.push(attempt);
                }
                Ok(None) => self.set_result(&attempt, Ok(())),
                Err(refused) => self.set_result(&attempt, Err(view.brief(refused))),
            }
        }
        (self, run)
    }

    /// Records a run's failures. A change that was overtaken is planned again, from the image after the run.
    fn note_outcomes(&mut self, attempts: Vec<Attempt>, mut refusals: BTreeMap<usize, Refused>) {
        for (command, attempt) in attempts.into_iter().enumerate().rev() {
            match refusals.remove(&command) {
                None => self.mode.is_current = true,
                Some(refused) if refused.code == SETTINGS_CHANGED && attempt.conflicts < CONFLICTS_MAX => {
                    self.rest.push_front(Attempt { conflicts: attempt.conflicts + 1, ..attempt });
                }
                Some(refused) => self.set_result(&attempt, Err(refused)),
            }
        }
    }

    /// First attempts come in the order of their slots.
    fn set_result(&mut self, attempt: &Attempt, result: Result<(), Refused>) {
        let result = attempt.asked.id.clone().into_result(result);
        match self.results.get_mut(attempt.slot) {
            Some(earlier) => *earlier = result,
            None => self.results.push(result),
        }
    }
}

impl Asked {
    fn plan(&self, view: &View, mode: Mode) -> Result<Option<Command>, Refused> {
        if self.is_duplicate {
            return Err(Refused::new(ErrorCode::InvalidRequest, "Each resource must appear at most once."));
        }
        let resource = find(view, Operation::AlterConfigs, self.id.kind, &self.id.name)?;
        let wish = self.wish.clone()?;
        if let Resource::Topic(topic) = &resource
            && !changes_only_throttles(&wish)
        {
            protect(topic)?;
        }
        plan(view, &resource, wish, mode)
    }
}

/// Kafka's reassignment tool sets and clears the throttles of every topic that it moves.
fn changes_only_throttles(wish: &Wish) -> bool {
    let Wish::Alter(alterations) = wish else { return false };
    alterations.iter().all(|alteration| alteration.name.ends_with(".replication.throttled.replicas"))
}

impl ResourceId {
    fn into_result<T: From<Altered>>(self, result: Result<(), Refused>) -> T {
        Altered { resource_type: self.kind, resource_name: self.name, result }.into()
    }
}
