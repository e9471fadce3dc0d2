//! `thalweg group skip`

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups::reset::{self, Change, Goal, Members, Target, Targets};
use thalweg_admin::lists::only;
use thalweg_admin::scope::Scope;
use thalweg_client::block_on;

use super::find;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::count;
use crate::progress;

/// The members lose their partitions and join again, so they repeat whatever they have not committed.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    group: String,
    #[arg(long)]
    topic: String,
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: i32,
    /// The offset of the record that the group cannot process
    #[arg(long, value_parser = clap::value_parser!(i64).range(0..i64::MAX))]
    offset: i64,
    /// Also skip the records between the group's committed offset and that record
    #[arg(long)]
    with_earlier: bool,
    /// Commit the new offset; the default is a dry run
    #[arg(long)]
    execute: bool,
}

#[derive(Serialize)]
struct Skipped {
    executed: bool,
    /// Absent if the group is past the record already.
    offset: Option<Change>,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let Arguments { group, topic, partition, offset, .. } = arguments;
    let mut cluster = Cluster::connect(global)?;
    let known = find::Known::with(&mut cluster, std::slice::from_ref(group))?;
    if known.named(group)?.is_share() {
        return Err(Failure::new(format!("`{group}` is a share group, which gives a record up by itself"))
            .hint("share.delivery.count.limit is the number of its attempts"));
    }

    let goal = Goal {
        group: group.clone(),
        scopes: vec![Scope::one(topic, *partition)],
        targets: Targets::Same(Target::Offset(offset + 1)),
        creates_share_group: false,
        members: Members::Fence,
    };
    let plan = only(block_on(reset::plan(cluster.brokers(), &known.groups, &[goal])))?;
    let change = only(plan.changes.clone());
    let place = format!("offset {offset} of {topic}:{partition}");
    if change.before.is_some_and(|before| before > *offset) {
        return global
            .output()
            .emit(&Skipped { executed: false, offset: None }, |_| format!("group {group} is past {place} already"));
    }
    check(arguments, &change)?;

    if arguments.execute {
        only(block_on(reset::commit(cluster.brokers(), &[plan])))?;
    } else if !global.json {
        progress::note("nothing was changed: add --execute to commit this offset");
    }
    let verb = if arguments.execute { "has moved" } else { "would move" };
    global.output().emit(&Skipped { executed: arguments.execute, offset: Some(change) }, |_| {
        format!("group {group} {verb} past {place}")
    })
}

/// The group may not have processed the records before the named one.
fn check(arguments: &Arguments, change: &Change) -> Result<(), Failure> {
    let Arguments { group, topic, partition, offset, .. } = arguments;
    if change.wanted.is_some() {
        return Err(Failure::new(format!("partition {partition} of topic `{topic}` has no offset {offset}"))
            .hint(format!("`thalweg topic describe {topic}` shows where it starts and ends")));
    }

    let problem = match change.before {
        _ if arguments.with_earlier || change.before == Some(*offset) => return Ok(()),
        Some(before) => {
            let earlier = count(offset.abs_diff(before), "earlier offset");
            format!("group `{group}` has committed offset {before}, so it would also skip {earlier}")
        }
        None => format!("group `{group}` has committed no offset there, so it would also skip all earlier records"),
    };
    Err(Failure::new(problem)
        .hint("add --with-earlier if it has processed them; `thalweg consume --from OFFSET` shows them"))
}
