//! The steps that bring a cluster to a file. Making a plan changes nothing.
//!
//! Deletions run only after the cluster shows everything that the file has, so a failed run has deleted nothing early.

mod groups;
mod quotas;
mod rules;
mod schemas;
mod settings;
mod spaces;
mod spared;
mod step;
mod topic_requests;
mod topics;
mod users;

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Serialize, Serializer};
use thalweg_admin::expiry;
use thalweg_client::block_on;
use thalweg_messages::loss::Losses;
use thalweg_messages::space::Space;

use self::spared::Spared;
use self::step::{Batch, Step};
use super::Result;
use super::file::keep::Patterns;
use super::file::{File, Placed};
use super::site::{Linked, Site, unless_denied};
use crate::commands::config::Change;
use crate::escape::printable;
use crate::failure::Failure;
use crate::{progress, time};

const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pruning {
    Off,
    On,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Alter,
    Delete,
}

#[derive(Clone, Serialize)]
pub(super) struct Difference {
    pub(super) action: Action,
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) detail: String,
}

pub(super) struct Plan<'a> {
    file: &'a File,
    pruning: Pruning,
    linked: Linked,
    /// The cluster's spaces before the run.
    spaces: Vec<Space>,
    /// The plan creates or alters a space, so the present bounds may not be those that its topics meet.
    changes_spaces: bool,
    spared: Spared,
    /// The user of this command's own login.
    own_user: Option<String>,
    /// The users that have a password, a rule or a quota in the cluster.
    known_users: BTreeSet<String>,
    /// Those of them that would lose one.
    pruned_users: BTreeSet<String>,
    additions: Vec<Step<'a>>,
    deletions: Vec<Step<'a>>,
    /// It comes last, because further connections log in with the old one.
    own_password: Option<Step<'a>>,
    /// The deletions that need `--prune`.
    pub(super) extra: Vec<Difference>,
    /// The changes of existing topics' settings, by topic.
    topic_changes: Vec<(&'a str, Vec<Change>)>,
    warnings: Vec<String>,
}

impl Action {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Alter => "alter",
            Self::Delete => "delete",
        }
    }

    fn of(self, kind: &'static str, name: &str, detail: impl Into<String>) -> Difference {
        Difference { action: self, kind, name: name.to_owned(), detail: detail.into() }
    }
}

impl Serialize for Action {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'a> Plan<'a> {
    pub(super) fn make(file: &'a File, site: &mut Site, pruning: Pruning) -> Result<Self> {
        if let Some(Placed { value: wanted, location }) = &file.cluster {
            let (id, _) = site.cluster.nodes()?;
            if id != *wanted {
                return Err(location
                    .fail(format_args!("the file is for cluster {wanted}, and this is {id}"))
                    .hint("check -b or --profile"));
            }
        }
        if let Some(Placed { value: name, location }) = &file.space {
            spaces::check_scope(file, site.confine_to(name).map_err(location.blame())?)?;
        }
        let plan = Self::compare(file, site, pruning)?;
        plan.warnings.iter().for_each(|warning| progress::note(format!("warning: {}", printable(warning))));
        Ok(plan)
    }

    fn compare(file: &'a File, site: &mut Site, pruning: Pruning) -> Result<Self> {
        // The topics come first, so that a link's list has every mirror among them.
        let topics = site.topics()?;
        let named = file.topics.iter().flatten().map(|(name, _)| name);
        let missing: Vec<String> = named.filter(|name| !topics.contains_key(*name)).cloned().collect();
        let linked = match pruning {
            Pruning::On => site.linked(&missing)?,
            Pruning::Off => unless_denied(site.linked(&missing))?,
        };
        let mut plan = Self {
            file,
            pruning,
            linked,
            spaces: site.spaces()?,
            changes_spaces: false,
            spared: Spared::read(file, site)?,
            own_user: site.cluster.connector().security.user().map(str::to_owned),
            known_users: BTreeSet::new(),
            pruned_users: BTreeSet::new(),
            additions: Vec::new(),
            deletions: Vec::new(),
            own_password: None,
            extra: Vec::new(),
            topic_changes: Vec::new(),
            warnings: Vec::new(),
        };
        // A user's denials and quotas precede the user, and a topic's schemas the topic. Deletions run the other way.
        spaces::plan(&mut plan, site)?;
        rules::plan(&mut plan, site)?;
        quotas::plan(&mut plan, site)?;
        schemas::plan(&mut plan, site)?;
        topics::plan(&mut plan, site, &topics)?;
        groups::plan(&mut plan, site)?;
        users::plan(&mut plan, site)?;

        let known: Vec<&str> = plan.known_users.iter().map(String::as_str).collect();
        let pruned: Vec<&str> = plan.pruned_users.iter().map(String::as_str).collect();
        plan.check_kept(&file.keep.users, &known, &pruned)?;
        Ok(plan)
    }

    /// Adds a step that succeeds or fails as a whole.
    fn add(&mut self, differences: Vec<Difference>, work: impl FnOnce(&mut Site) -> Result<()> + 'a) {
        self.add_all(Batch::of(differences, ()), |site, _| vec![work(site)]);
    }

    /// `work` returns an outcome for each item.
    fn add_all<T: 'a>(&mut self, batch: Batch<T>, work: impl FnOnce(&mut Site, &[T]) -> Vec<Result<()>> + 'a) {
        assert!(batch.differences().all(|difference| difference.action != Action::Delete), "a deletion needs `prune`");
        self.additions.extend(batch.into_step(work));
    }

    /// Like [`Self::add`], for a deletion.
    fn prune(&mut self, differences: Vec<Difference>, work: impl FnOnce(&mut Site) -> Result<()> + 'a) {
        self.prune_all(Batch::of(differences, ()), |site, _| vec![work(site)]);
    }

    /// Like [`Self::add_all`], for deletions. The one that is planned last runs first.
    fn prune_all<T: 'a>(&mut self, batch: Batch<T>, work: impl FnOnce(&mut Site, &[T]) -> Vec<Result<()>> + 'a) {
        match self.pruning {
            Pruning::On => self.deletions.extend(batch.reversed().into_step(work)),
            Pruning::Off => self.extra.extend(batch.differences().cloned()),
        }
    }

    /// The space of a topic, a group or a subject: before the run, or else in the file.
    fn spaces_of(&self, name: &str) -> impl Iterator<Item = &Space> {
        let planned = self.file.spaces.iter().flatten().map(|(_, placed)| &placed.value);
        self.spaces.iter().chain(planned).filter(move |space| space.contains(name))
    }

    /// Only the file of a space prunes there, because the operators' file does not list what the teams have.
    fn belongs_to_a_team(&self, name: &str) -> bool {
        self.file.space.is_none() && self.spaces_of(name).next().is_some()
    }

    /// Whether the name's space would refuse its deletion. A warning says so.
    fn is_protected(&mut self, kind: &str, name: &str) -> bool {
        let is_protected = self.spaces_of(name).any(|space| space.is_protected);
        let warning = format!("{kind} `{name}` is not in the file, and stays because its space is protected");
        // A subject comes once for each version.
        if is_protected && self.warnings.last() != Some(&warning) {
            self.warnings.push(warning);
        }
        is_protected
    }

    /// Whether a user stays with its rules and quotas, although the file lacks them.
    fn keeps_user(&self, name: &str) -> bool {
        self.own_user.as_deref() == Some(name) || self.file.keep.users.have(name)
    }

    /// Refuses to prune a name that an entry of `keep` seems to be meant for.
    fn check_kept(&self, keep: &Patterns, existing: &[&str], pruned: &[&str]) -> Result<()> {
        match self.pruning {
            Pruning::On => keep.check_meaning(existing, pruned),
            Pruning::Off => Ok(()),
        }
    }

    /// The stored records that changed settings would expire. The deletions of `--prune` are its purpose, and no loss.
    pub(super) fn losses(&self, site: &mut Site) -> Losses {
        let changes: Vec<_> = self.topic_changes.iter().map(|(topic, changes)| (*topic, changes.as_slice())).collect();
        block_on(expiry::of_topics(site.cluster.brokers(), &changes, time::now_ms()))
    }

    pub(super) fn changes(&self) -> Vec<Difference> {
        let steps = self.additions.iter().chain(self.deletions.iter().rev()).chain(&self.own_password);
        steps.flat_map(|step| step.differences().cloned()).collect()
    }

    /// The deletions that are left out, because a restore or a switch has brought their items.
    pub(super) fn spared(&self) -> Vec<Difference> {
        self.spared.differences()
    }

    /// `done` gets the changes that were made, also if others fail.
    pub(super) fn execute(self, site: &mut Site, done: &mut Vec<Difference>) -> Result<()> {
        let total = self.changes().len();
        let mut run = |step: Step<'_>, site: &mut Site| {
            progress::show(format!("made {} of {total} changes", done.len()));
            step.run(site, done)
                .map_err(|failure| failure.and_hint("a second run continues with the remaining changes"))
        };

        if !self.additions.is_empty() {
            self.additions.into_iter().try_for_each(|step| run(step, site))?;
            await_additions(self.file, site, self.pruning)?;
        }
        self.spared.release(self.file, site)?;
        assert!(self.deletions.is_empty() || self.pruning == Pruning::On, "nothing is deleted without --prune");
        self.deletions.into_iter().rev().chain(self.own_password).try_for_each(|step| run(step, site))
    }
}

/// A node shows a change shortly after the controller has made it. A comparison in between can fail.
fn await_additions(file: &File, site: &mut Site, pruning: Pruning) -> Result<()> {
    let deadline = Instant::now() + site.cluster.timeout();
    loop {
        let outcome = check_additions(file, site, pruning);
        if outcome.is_ok() || Instant::now() >= deadline {
            return outcome.map_err(|failure| failure.context("the check after the changes has failed"));
        }
        thread::sleep(RECHECK_INTERVAL);
    }
}

fn check_additions(file: &File, site: &mut Site, pruning: Pruning) -> Result<()> {
    let plan = Plan::compare(file, site, pruning)?;
    match plan.additions.iter().flat_map(Step::differences).next() {
        None => Ok(()),
        Some(Difference { kind, name, detail, .. }) => {
            Err(Failure::new(format!("{kind} `{name}` still differs: {detail}"))
                .hint("`thalweg audit` shows who else changes it"))
        }
    }
}
