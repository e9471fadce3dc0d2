//! Commits a request's changes of the metadata.
//!
//! The controller applies a commit in one step, on the first core of every node. So a long list takes several commits.

use std::collections::{BTreeMap, VecDeque};

use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_model::metadata::{Command, SecurityChange};
use thalweg_reactor::yield_if_due;

use crate::cores::Core;
use crate::refused::Refused;
use crate::request::Context;

/// The weight of one commit, which takes a core a millisecond or two. The simplest command weighs 1.
const COMMIT_WEIGHT_MAX: usize = 256;
const ACL_WEIGHT: usize = 2;
const SETTINGS_BYTES_PER_WEIGHT: usize = 2048;

/// Commands in their order. Each has a slot, by which its request finds the result that depends on it.
#[derive(Default)]
pub struct Changes(VecDeque<Change>);

struct Change {
    slot: usize,
    command: Command,
    /// The partitions that it adds or deletes.
    partitions: usize,
}

impl Change {
    fn weight(&self) -> usize {
        let of_settings = |set: &BTreeMap<String, String>| {
            set.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() / SETTINGS_BYTES_PER_WEIGHT
        };
        let command = match &self.command {
            Command::IfUnchanged { change, .. } => change.as_ref(),
            command => command,
        };
        let of_contents = match command {
            Command::ChangeSecurity {
                change: SecurityChange::CreateAcls { acls } | SecurityChange::DeleteAcls { acls },
            } => acls.len() * ACL_WEIGHT,
            Command::SetSpared { spare, release } => spare.len() + release.len(),
            Command::SetTopicConfigs { set, .. }
            | Command::SetGroupConfigs { set, .. }
            | Command::SetClientMetrics { set, .. } => of_settings(set),
            _ => self.partitions,
        };
        1 + of_contents
    }
}

impl FromIterator<Command> for Changes {
    /// Each command's slot is its position.
    fn from_iter<I: IntoIterator<Item = Command>>(commands: I) -> Self {
        Self(commands.into_iter().enumerate().map(|(slot, command)| Change { slot, command, partitions: 0 }).collect())
    }
}

impl Changes {
    pub fn push(&mut self, slot: usize, command: Command) {
        self.push_partitions(slot, command, 0);
    }

    /// For a command that adds or deletes so many partitions.
    pub fn push_partitions(&mut self, slot: usize, command: Command, partitions: usize) {
        self.0.push_back(Change { slot, command, partitions });
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Keeps the commands whose partitions fit the client's quota. See [`Context::change_partitions`].
    pub async fn within_quota(
        self,
        context: &Context,
        strict_since: i16,
        mut fail: impl FnMut(usize, Refused),
    ) -> Self {
        let mut admitted = VecDeque::new();
        for change in self.0 {
            yield_if_due().await;
            match context.change_partitions(change.partitions, strict_since) {
                Ok(()) => admitted.push_back(change),
                Err(refused) => fail(change.slot, refused),
            }
        }
        Self(admitted)
    }

    /// Returns when this node has applied the commands. `fail` gets the slot of each that has failed. After a commit
    /// that fails as a whole, no further one is tried.
    pub async fn commit(mut self, core: &Core, mut fail: impl FnMut(usize, Refused)) {
        while !self.is_empty() {
            let together = self.0.drain(..self.next_commit_len());
            let (slots, commands): (Vec<_>, Vec<_>) = together.map(|change| (change.slot, change.command)).unzip();

            let error = match propose::change_all(core, commands).await {
                Ok(outcomes) if outcomes.len() == slots.len() => {
                    for (slot, outcome) in slots.into_iter().zip(outcomes) {
                        if let Err(rejection) = outcome {
                            fail(slot, ControllerError::from(rejection).into());
                        }
                    }
                    continue;
                }
                Ok(_) => ControllerError::Unheard,
                Err(error) => error,
            };

            let refused = Refused::from(error);
            for slot in slots.into_iter().chain(self.0.into_iter().map(|change| change.slot)) {
                yield_if_due().await;
                fail(slot, refused.clone());
            }
            return;
        }
    }

    /// Like [`Self::commit`], for a request with one result: the first failure.
    pub async fn commit_all(self, core: &Core) -> Result<(), Refused> {
        let mut first = None;
        self.commit(core, |_, refused| _ = first.get_or_insert(refused)).await;
        first.map_or(Ok(()), Err)
    }

    fn next_commit_len(&self) -> usize {
        let mut weight = 0;
        let fitting = self.0.iter().take_while(|change| {
            weight += change.weight();
            weight <= COMMIT_WEIGHT_MAX
        });
        fitting.count().max(1)
    }
}

/// Brings the image up to date, for a request that depends on a recent change such as a broker's joining. If that
/// fails, the request's validation or its proposal reports the cause.
pub async fn catch_up(core: &Core) {
    let _ = make_current(core).await;
}

/// Brings every change that was acknowledged so far into the image. A revocation needs that before it is planned, or it
/// could miss something and still succeed.
pub async fn make_current(core: &Core) -> Result<(), Refused> {
    propose::change(core, Command::nothing()).await.map(drop).map_err(Refused::from)
}
