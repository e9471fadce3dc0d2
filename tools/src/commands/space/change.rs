//! `thalweg space create`, `alter` and `delete`

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use thalweg_admin::spaces::{self, Effect};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::space::{Space, SpaceReport, SpaceRequest};
use thalweg_protocol::ErrorCode;

use super::show::{misfits, named};
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::commands::config::keys;
use crate::failure::Failure;
use crate::{progress, rate};

#[derive(Debug, Args)]
#[command(after_help = "Example:
  thalweg space create shop --owner Checkout --contact checkout@example.com \\
    --default partitions=6 --bound partitions=1..24 --bound replicas=3 \\
    --bound retention.ms=..2592000000 --max-partitions 200 --max-bytes 500GiB")]
pub(crate) struct Create {
    #[arg(value_name = "SPACE")]
    name: String,
    #[command(flatten)]
    parts: Parts,
}

#[derive(Debug, Args)]
pub(crate) struct Alter {
    #[arg(value_name = "SPACE")]
    name: String,
    #[command(flatten)]
    parts: Parts,
    /// Allow deletions again
    #[arg(long, conflicts_with = "protect")]
    unprotect: bool,
    /// Remove a label; may be repeated
    #[arg(long, value_name = "KEY")]
    remove_label: Vec<String>,
    /// Remove a default; may be repeated
    #[arg(long, value_name = "KEY")]
    remove_default: Vec<String>,
    /// Remove a bound; may be repeated
    #[arg(long, value_name = "KEY")]
    remove_bound: Vec<String>,
}

#[derive(Debug, Args)]
struct Parts {
    /// The start of the names of its topics, groups and subjects; a new space gets its name and a dot
    #[arg(long)]
    prefix: Option<String>,
    /// The team or person that is responsible
    #[arg(long)]
    owner: Option<String>,
    /// The way to reach the owner
    #[arg(long)]
    contact: Option<String>,
    /// A label of your own; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = keys::pair)]
    label: Vec<(String, String)>,
    /// The value that a new topic gets for a setting, `partitions` or `replicas`; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = keys::pair)]
    default: Vec<(String, String)>,
    /// The values that a topic may have: MIN..MAX, MIN.., ..MAX, one value, or choices as 'A|B'; may be repeated
    #[arg(long, value_name = "KEY=BOUND", value_parser = keys::pair)]
    bound: Vec<(String, String)>,
    /// The budget for the partitions of all its topics, or `none`
    #[arg(long, value_name = "N", value_parser = partitions_budget)]
    max_partitions: Option<Budget>,
    /// The budget for one copy of its records, such as 500GiB, or `none`; producers are refused there
    #[arg(long, value_name = "SIZE", value_parser = bytes_budget)]
    max_bytes: Option<Budget>,
    /// Refuse the deletion of its topics, groups and subjects
    #[arg(long)]
    protect: bool,
    /// Validate the change without applying it
    #[arg(long)]
    validate_only: bool,
}

/// `None` is no limit.
#[derive(Debug, Clone, Copy)]
struct Budget(Option<u64>);

fn partitions_budget(text: &str) -> Result<Budget, &'static str> {
    let limit = (text != "none").then(|| text.parse()).transpose();
    limit.map(Budget).map_err(|_| "expected a whole number, or none")
}

fn bytes_budget(text: &str) -> Result<Budget, &'static str> {
    (text != "none").then(|| rate::parse_size(text)).transpose().map(Budget)
}

#[derive(Serialize)]
struct Changed {
    #[serde(flatten)]
    report: SpaceReport,
    validate_only: bool,
}

impl Parts {
    fn apply_to(&self, space: &mut Space) {
        let texts =
            [(&self.prefix, &mut space.prefix), (&self.owner, &mut space.owner), (&self.contact, &mut space.contact)];
        for (given, text) in texts {
            if let Some(given) = given {
                text.clone_from(given);
            }
        }
        space.labels.extend(self.label.iter().cloned());
        space.defaults.extend(self.default.iter().cloned());
        space.bounds.extend(self.bound.iter().cloned());
        space.max_partitions = self.max_partitions.map_or(space.max_partitions, |budget| budget.0);
        space.max_bytes = self.max_bytes.map_or(space.max_bytes, |budget| budget.0);
        space.is_protected |= self.protect;
    }
}

pub(super) fn create(global: &Global, arguments: &Create) -> Result<(), Failure> {
    let mut space = Space::named(&arguments.name);
    arguments.parts.apply_to(&mut space);
    set(global, &mut Cluster::connect(global)?, &space, None, &arguments.parts).map_err(|failure| {
        match failure.code() {
            Some(ErrorCode::DuplicateResource) => failure.hint("`thalweg space alter` changes it"),
            _ => failure,
        }
    })
}

pub(super) fn alter(global: &Global, arguments: &Alter) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let previous = named(&mut cluster, &arguments.name)?.status.space;

    let mut space = previous.clone();
    remove(&mut space.labels, &arguments.remove_label, "label")?;
    remove(&mut space.defaults, &arguments.remove_default, "default")?;
    remove(&mut space.bounds, &arguments.remove_bound, "bound")?;
    space.is_protected &= !arguments.unprotect;
    arguments.parts.apply_to(&mut space);
    set(global, &mut cluster, &space, Some(&previous), &arguments.parts)
}

fn remove(map: &mut BTreeMap<String, String>, keys: &[String], kind: &str) -> Result<(), Failure> {
    match keys.iter().find(|key| map.remove(*key).is_none()) {
        Some(key) => Err(Failure::new(format!("the space has no {kind} `{key}`; nothing was changed"))
            .hint("`thalweg space describe` shows those that it has")),
        None => Ok(()),
    }
}

fn set(
    global: &Global,
    cluster: &mut Cluster,
    space: &Space,
    previous: Option<&Space>,
    parts: &Parts,
) -> Result<(), Failure> {
    let effect = if parts.validate_only { Effect::Validate } else { Effect::Apply };
    let report = wait(spaces::set(cluster.brokers(), space, previous, effect))?;
    if effect == Effect::Apply {
        await_space(cluster, &space.name, Some(space));
    }
    misfits(&report).for_each(|misfit| progress::note(format!("warning: {misfit}")));

    let verb = match (previous, effect) {
        (None, Effect::Apply) => "created",
        (None, Effect::Validate) => "could create",
        (Some(_), Effect::Apply) => "changed",
        (Some(_), Effect::Validate) => "could change",
    };
    let differences = spaces::differences(previous, space);
    global.output().emit(&Changed { report, validate_only: parts.validate_only }, |_| {
        if differences.is_empty() {
            return format!("space {} is unchanged", space.name);
        }
        let lines: Vec<String> = differences.iter().map(|difference| format!("  {difference}")).collect();
        format!("{verb} space {}\n{}", space.name, lines.join("\n"))
    })
}

pub(super) fn delete(global: &Global, name: &str) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    wait(spaces::delete(cluster.brokers(), name))?;
    await_space(&mut cluster, name, None);
    global.output().emit(&serde_json::json!({ "deleted": name }), |_| format!("deleted space {name}; its topics stay"))
}

/// Each node checks the bounds itself, so a script's next command needs all of them to know the change.
pub(crate) fn await_space(cluster: &mut Cluster, name: &str, wanted: Option<&Space>) {
    cluster.await_all(|connection| {
        let Some(AdminReply::Spaces(list)) = connection.call_admin(&AdminRequest::Space(SpaceRequest::List))? else {
            return Ok(true);
        };
        let found = list.spaces.iter().map(|status| &status.space).find(|space| space.name == name);
        Ok(found == wanted || found.is_none() && list.has_hidden)
    });
}
