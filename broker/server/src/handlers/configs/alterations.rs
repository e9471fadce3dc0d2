//! The flow of AlterConfigs and IncrementalAlterConfigs: a worker validates a run of resources, and the core commits it.

use std::collections::{BTreeSet, VecDeque};

use thalweg_model::metadata::Command;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;

use super::{BROKER, Resource, Wish, find, plan};
use crate::audit_topic::protect;
use crate::handlers::changes::Changes;
use crate::handlers::twins::Altered;
use crate::refused::Refused;
use crate::request::{Context, View};

/// A command can hold all of a resource's settings, however short its request is.
const COMMANDS_PER_RUN_MAX: usize = 128;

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
    rest: VecDeque<Asked>,
    results: Vec<T>,
    validate_only: bool,
}

/// Changes that do not depend on each other.
#[derive(Default)]
struct Run {
    changes: Changes,
    /// The resource of each command, with the position of its result.
    changed: Vec<(usize, ResourceId)>,
}

/// Always uses a worker, because the settings choose the cost of their validation.
pub(super) async fn alter_all<T: From<Altered> + Send + 'static>(
    context: &Context,
    validate_only: bool,
    read: impl FnOnce() -> VecDeque<Asked> + Send + 'static,
) -> Vec<T> {
    let first = move |view: &View| Progress { rest: read(), results: Vec::new(), validate_only }.plan_run(view);
    let mut planned: (Progress<T>, Run) = context.apart(first).await;
    loop {
        let (mut progress, Run { changes, changed }) = planned;
        let fail = |command: usize, refused: Refused| {
            if let Some((slot, id)) = changed.get(command)
                && let Some(result) = progress.results.get_mut(*slot)
            {
                *result = id.clone().into_result(Err(refused));
            }
        };
        changes.commit(&context.core, fail).await;

        if progress.rest.is_empty() {
            return progress.results;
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
        while run.changed.len() < COMMANDS_PER_RUN_MAX
            && run.changed.last().is_none_or(|(_, id)| id.kind != BROKER)
            && self.rest.front().is_some_and(|next| !changed.contains(&next.id))
            && let Some(asked) = self.rest.pop_front()
        {
            let id = asked.id.clone();
            let result = match asked.plan(view, self.validate_only) {
                Ok(Some(command)) => {
                    run.changes.push(run.changed.len(), command);
                    run.changed.push((self.results.len(), id.clone()));
                    changed.insert(id.clone());
                    Ok(())
                }
                Ok(None) => Ok(()),
                Err(refused) => Err(view.brief(refused)),
            };
            self.results.push(id.into_result(result));
        }
        (self, run)
    }
}

impl Asked {
    fn plan(self, view: &View, validate_only: bool) -> Result<Option<Command>, Refused> {
        if self.is_duplicate {
            return Err(Refused::new(ErrorCode::InvalidRequest, "Each resource must appear at most once."));
        }
        let resource = find(view, Operation::AlterConfigs, self.id.kind, &self.id.name)?;
        let wish = self.wish?;
        if let Resource::Topic(topic) = &resource
            && !changes_only_throttles(&wish)
        {
            protect(topic)?;
        }
        plan(view, &resource, wish, validate_only)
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
