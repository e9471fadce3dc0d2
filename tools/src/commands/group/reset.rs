//! `thalweg group reset-offsets`

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use serde::Serialize;
use thalweg_admin::Error;
use thalweg_admin::groups::Listed;
use thalweg_admin::groups::reset::{self, Change, Goal, Members, Plan, Target, Targets};
use thalweg_admin::scope::{self, Scope};
use thalweg_client::block_on;
use thalweg_protocol::ErrorCode;

use super::find;
use super::reset_file::{self, Row};
use crate::cli::Global;
use crate::cluster::{Cluster, wait_all};
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::{progress, time};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("target").required(true))]
#[command(group = ArgGroup::new("scope").required(true).multiple(true))]
pub(crate) struct Arguments {
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// A topic, or the listed partitions of it; may be repeated
    #[arg(long = "topic", value_name = "TOPIC[:0,1]", value_parser = scope::parse, group = "scope")]
    topics: Vec<Scope>,
    /// Every partition with a committed offset
    #[arg(long, conflicts_with = "topics", group = "scope")]
    all_topics: bool,
    /// Reset to the earliest offset
    #[arg(long, group = "target")]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long, group = "target")]
    to_latest: bool,
    /// Keep the committed offset, or use the latest if there is none; for exports, or to prevent expiry
    #[arg(long, group = "target")]
    to_current: bool,
    /// Reset to this offset, or to the nearest valid one
    #[arg(long, value_name = "OFFSET", group = "target", value_parser = clap::value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// Shift forward by this many records; backward if negative
    #[arg(long, value_name = "N", group = "target", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time: 2026-11-20, 2026-11-20T07:00:00Z, milliseconds since 1970
    #[arg(long, value_name = "TIME", group = "target", value_parser = time_of)]
    to_datetime: Option<i64>,
    /// Reset to the first record no older than this: 90s, 10m, 2h, 7d, or ISO 8601's PT1H30M
    #[arg(long, value_name = "DURATION", group = "target", value_parser = time::duration_of)]
    by_duration: Option<i64>,
    /// Reset to the offsets in a file written by `--export`
    #[arg(long, value_name = "FILE", groups = ["target", "scope"])]
    from_file: Option<PathBuf>,
    /// Create a group that does not exist as a share group
    #[arg(long)]
    share: bool,
    /// Also reset a consumer group that has members. They lose their partitions, and join again at the new offsets
    #[arg(long, conflicts_with = "share")]
    running: bool,
    /// Commit the new offsets; the default is a dry run
    #[arg(long)]
    execute: bool,
    /// Write the new offsets as CSV, for `--from-file` and for Kafka's tools
    #[arg(long, conflicts_with = "json")]
    export: bool,
}

#[derive(Default, Serialize)]
struct Reset {
    executed: bool,
    offsets: Vec<Change>,
    /// Their commit has failed in a way that can still let it take effect.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    doubtful: Vec<Change>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let file = arguments.from_file.as_ref().map_or_else(|| Ok(Vec::new()), |path| read(path, &arguments.groups))?;
    let mut cluster = Cluster::connect(global)?;
    let all = listed(&mut cluster, arguments)?;
    let target = arguments.target();
    let mut goals = Vec::new();
    for group in &arguments.groups {
        if !arguments.all_topics {
            find::note_if_unknown(&all, group, "--execute creates it");
        }
        goals.push(arguments.goal(group, target, &file)?);
    }
    let plans = wait_all(reset::plan(cluster.brokers(), &all, &goals))?;
    for Change { topic, partition, after, wanted, .. } in plans.iter().flat_map(|plan| &plan.changes) {
        if let Some(wanted) = wanted {
            progress::note(format!("warning: {topic}:{partition} has no offset {wanted}; the nearest is {after}"));
        }
    }

    let (reset, failure) = if arguments.execute {
        commit(&mut cluster, plans)
    } else {
        (Reset { offsets: plans.into_iter().flat_map(|plan| plan.changes).collect(), ..Reset::default() }, None)
    };
    if !arguments.execute && !arguments.export && !global.json {
        progress::note("nothing was changed: add --execute to commit these offsets");
    }
    if !reset.doubtful.is_empty() && !global.json {
        progress::note(format!(
            "these offsets may have been committed, or may still be:\n{}",
            csv(&reset.doubtful, true)
        ));
    }

    if failure.is_none() || !reset.offsets.is_empty() || global.json && !reset.doubtful.is_empty() {
        let several = arguments.groups.len() > 1;
        global
            .output()
            .emit(&reset, |reset| if arguments.export { csv(&reset.offsets, several) } else { text_of(reset) })?;
    }
    failure.map_or(Ok(()), Err)
}

/// Returns the changes that were made or may be, and the first failure.
fn commit(cluster: &mut Cluster, plans: Vec<Plan>) -> (Reset, Option<Failure>) {
    let outcomes = block_on(reset::commit(cluster.brokers(), &plans));
    let mut reset = Reset { executed: true, ..Reset::default() };
    let mut failure = None;
    for (plan, outcome) in plans.into_iter().zip(outcomes) {
        let Err(error) = outcome else {
            reset.offsets.extend(plan.changes);
            continue;
        };

        let (done, others): (Vec<Change>, Vec<Change>) =
            plan.changes.into_iter().partition(|change| is_done(change, &error));
        reset.offsets.extend(done);
        if !is_refusal(&error) {
            reset.doubtful.extend(others);
        }
        failure = failure.or(Some(Failure::from(error)));
    }

    if !reset.offsets.is_empty() {
        failure = failure.map(|failure| failure.also("the partitions in the output are reset"));
    }
    if !reset.doubtful.is_empty() {
        let advice =
            "to repeat the reset, give the doubtful offsets to --from-file; another --shift-by could move them twice";
        failure = failure.map(|failure| failure.hint(advice));
    }
    (reset, failure)
}

fn is_done(change: &Change, error: &Error) -> bool {
    let Error::PartlyReset { done, .. } = error else { return false };
    done.iter().any(|done| done.partition == change.partition && done.topic == change.topic)
}

/// Whether the commit has certainly had no effect. One that has timed out can still succeed.
fn is_refusal(error: &Error) -> bool {
    let code = match error {
        Error::Client(error) | Error::PartlyReset { error, .. } => error.code(),
        Error::Refused { code, .. } => Some(*code),
        _ => return true,
    };
    code.is_some_and(|code| !code.is_retriable() && code != ErrorCode::UnknownServerError)
}

/// A group that the list has missed would count as new, and lose its positions.
fn listed(cluster: &mut Cluster, arguments: &Arguments) -> Result<Vec<Listed>, Failure> {
    let known = find::Known::with(cluster, &arguments.groups)?;
    let is_missing = !known.has_all(&arguments.groups);
    match known.whole {
        // A recovery gives one coordinator its groups back from a file, while others may still be offline.
        Err(failure) if is_missing && arguments.from_file.is_some() => {
            progress::note(format!("warning: {failure}"));
            find::all(cluster)
        }
        Err(failure) if is_missing => Err(failure),
        _ => Ok(known.groups),
    }
}

fn time_of(text: &str) -> Result<i64, String> {
    let why = "expected a time such as 2026-11-20, 2026-11-20T07:00:00Z or milliseconds since 1970";
    time::parse(text, time::now_ms()).ok_or_else(|| why.to_owned())
}

fn read(path: &std::path::Path, groups: &[String]) -> Result<Vec<Row>, Failure> {
    let text = crate::files::read_text(path)?;
    let rows = reset_file::parse(&text)
        .map_err(|why| Failure::new(format!("{}: {why}", path.display())).hint("--export writes such a file"))?;
    if groups.len() > 1 && rows.iter().any(|row| row.group.is_none()) {
        return Err(Failure::usage(format!("{} has no group column", path.display()))
            .hint("name one group, or write GROUP,TOPIC,PARTITION,OFFSET"));
    }
    Ok(rows)
}

impl Arguments {
    fn goal(&self, group: &str, target: Option<Target>, file: &[Row]) -> Result<Goal, Failure> {
        let rows = || file.iter().filter(|row| row.group.as_deref().is_none_or(|named| named == group));
        let mut scopes = self.topics.clone();
        if scopes.is_empty() && !self.all_topics {
            scopes.extend(rows().map(|row| Scope::one(&row.topic, row.partition)));
            if scopes.is_empty() {
                let failure = Failure::new(format!("group `{group}` is not in that file"));
                return Err(failure.hint("`thalweg group list` shows all groups"));
            }
        }
        let listed = || Targets::Listed(rows().map(|row| ((row.topic.clone(), row.partition), row.offset)).collect());
        let targets = target.map_or_else(listed, Targets::Same);
        let members = if self.running { Members::Fence } else { Members::Refuse };
        Ok(Goal { group: group.to_owned(), scopes, targets, creates_share_group: self.share, members })
    }

    /// `None` if a file gives each partition's offset.
    fn target(&self) -> Option<Target> {
        let flags = [
            (self.to_earliest, Target::Earliest),
            (self.to_latest, Target::Latest),
            (self.to_current, Target::Current),
        ];
        let flag = flags.into_iter().find_map(|(given, target)| given.then_some(target));
        flag.or(self.to_offset.map(Target::Offset))
            .or(self.shift_by.map(Target::Shift))
            .or(self.to_datetime.map(Target::Time))
            .or_else(|| self.by_duration.map(|ago| Target::Time(time::now_ms().saturating_sub(ago).max(0))))
    }
}

fn csv(offsets: &[Change], several: bool) -> String {
    let rows = offsets.iter().map(|change| Row {
        group: several.then(|| change.group.clone()),
        topic: change.topic.clone(),
        partition: change.partition,
        offset: change.after,
    });
    reset_file::render(&rows.collect::<Vec<_>>())
}

fn text_of(reset: &Reset) -> String {
    let mut table = Table::new(["group", "topic", "partition", "before", "after"]);
    for change in &reset.offsets {
        table.row([
            change.group.clone(),
            change.topic.clone(),
            change.partition.to_string(),
            or_dash(change.before),
            change.after.to_string(),
        ]);
    }
    table.render()
}
