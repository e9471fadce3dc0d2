//! `thalweg link promote` and `failover`. The cluster carries them out, and the command waits.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use thalweg_messages::link::{
    LinkReply, LinkRequest, LinkState, LinkStatus, Problem, Stage, Switch, SwitchKind, SwitchPlan,
};
use thalweg_messages::loss::LossKind;
use thalweg_text::escape::printable;
use thalweg_text::time::duration_of;
use thalweg_tools_base::consent::Accept;

use super::outcome::{self, Switched};
use super::{ask, connect, status, topics_of, unexpected};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::count;
use crate::progress;

const LOOK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(crate) struct Promote {
    /// The link's name
    name: String,
    /// Promote only these mirrors; the link goes on with the others
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    topics: Option<String>,
    /// The source counts as quiet after this time without a record
    #[arg(long, value_name = "DURATION", default_value = "3s", value_parser = duration_of)]
    quiet: i64,
    /// Promote although a matching topic of the source has no mirror
    #[arg(long)]
    force: bool,
    /// End a promotion that still waits, and lift the source's fence
    #[arg(long, conflicts_with_all = ["topics", "quiet", "force", "accepted_losses", "dry_run", "wait"])]
    cancel: bool,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
pub(crate) struct Failover {
    /// The link's name
    name: String,
    /// Fail over only these mirrors; the link goes on with the others
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    topics: Option<String>,
    /// Refuse if a topic's cut is older than this [default: a minute before the source's last answer]
    #[arg(long, value_name = "DURATION", value_parser = duration_of)]
    max_age: Option<i64>,
    /// Fail over although a mirror has no consistent cut yet
    #[arg(long)]
    force: bool,
    /// Leave the source alone: it may be serving, and is not fenced. `link follow` ends the rehearsal
    #[arg(long)]
    rehearsal: bool,
    #[command(flatten)]
    manner: Manner,
}

#[derive(Debug, Args)]
struct Manner {
    #[command(flatten)]
    accept: Accept,
    /// Show the plan, and change nothing; fails if the command itself would be refused
    #[arg(long)]
    dry_run: bool,
    /// The longest time to wait; the cluster goes on afterwards
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration_of)]
    wait: i64,
}

pub(super) fn promote(global: &Global, arguments: &Promote) -> Result<(), Failure> {
    let Promote { name, topics, quiet, force, cancel, manner } = arguments;
    if *cancel {
        let topics = topics_of(&mut connect(global)?, LinkRequest::Cancel { name: name.clone() })?;
        let text = |topics: &Vec<String>| format!("the link goes on with {}\n", count(topics.len() as u64, "mirror"));
        return global.output().emit(&topics, text);
    }

    let kind = SwitchKind::Promotion { quiet_ms: quiet.unsigned_abs() };
    let accept = manner.accept.consent();
    let request =
        Switch { name: name.clone(), kind, topics: topics.clone(), is_forced: *force, accept, is_dry: manner.dry_run };
    run(global, &request, manner)
}

pub(super) fn fail_over(global: &Global, arguments: &Failover) -> Result<(), Failure> {
    let Failover { name, topics, max_age, force, rehearsal, manner } = arguments;
    let kind = SwitchKind::Failover { max_age_ms: max_age.map(i64::unsigned_abs), is_rehearsal: *rehearsal };
    let accept = manner.accept.consent();
    let request =
        Switch { name: name.clone(), kind, topics: topics.clone(), is_forced: *force, accept, is_dry: manner.dry_run };
    run(global, &request, manner)
}

fn run(global: &Global, request: &Switch, manner: &Manner) -> Result<(), Failure> {
    let mut cluster = connect(global)?;
    let began = Instant::now();
    let before = status::of(&mut cluster, &request.name)?;
    let LinkReply::Switch(plan) = ask(&mut cluster, LinkRequest::Switch(request.clone()))? else {
        return Err(unexpected());
    };
    if request.is_dry {
        global.output().emit(&plan, |plan| outcome::plan_text(plan, request.kind))?;
        return plan.refusal.map_or(Ok(()), |refusal| Err(Failure::new(refusal).context("it would be refused")));
    }

    let deadline = began + Duration::from_millis(manner.wait.unsigned_abs());
    let after = await_promoted(&mut cluster, request, &plan, deadline)?;
    let is_promotion = matches!(request.kind, SwitchKind::Promotion { .. });
    if is_promotion {
        check_not_overtaken(&before, &after)?;
    }

    let switched = Switched::read(&mut cluster, request.kind, plan, &before, &after, began.elapsed())?;
    global.output().emit(&switched, |switched| switched.text(request.kind))?;
    if is_promotion { check_promoted(request, &switched) } else { Ok(()) }
}

/// Another operator's failover leads to the same stage as the promotion.
fn check_not_overtaken(before: &LinkStatus, after: &LinkStatus) -> Result<(), Failure> {
    let earlier = before.mirrors.iter().filter(|mirror| mirror.has_failed_over);
    let earlier: BTreeSet<&String> = earlier.map(|mirror| &mirror.name).collect();
    match after.mirrors.iter().find(|mirror| mirror.has_failed_over && !earlier.contains(&mirror.name)) {
        Some(mirror) => Err(Failure::new(format!(
            "a failover has taken `{}` over meanwhile: it takes writes here, and may lack the source's last records",
            mirror.name
        ))),
        None => Ok(()),
    }
}

/// A promotion promises all topics, and the offsets of all groups.
fn check_promoted(request: &Switch, switched: &Switched) -> Result<(), Failure> {
    if let Some(problem) = switched.owed_offsets()
        && !request.accept.accepts(LossKind::MissingOffsets)
    {
        let hint = format!("start the groups once `thalweg link status {}` no longer shows this line", request.name);
        return Err(Failure::new(format!("the mirrors are promoted, but there are {problem}")).hint(hint));
    }

    let may_leave = request.is_forced || request.accept.accepts(LossKind::RemovedRecords) || request.topics.is_some();
    match switched.unintended().filter(|_| !may_leave) {
        Some(topic) => {
            Err(Failure::new(format!("the mirrors are promoted, but the source's `{topic}` has stayed behind"))
                .hint("copy it with another link"))
        }
        None => Ok(()),
    }
}

/// Returns the status of the switched mirrors. A promotion of the whole link includes those that are found meanwhile.
fn await_promoted(
    cluster: &mut Cluster,
    request: &Switch,
    plan: &SwitchPlan,
    deadline: Instant,
) -> Result<LinkStatus, Failure> {
    let name = &request.name;
    let is_whole = request.topics.is_none();
    loop {
        let mut status = status::of(cluster, name)?;
        status.mirrors.retain(|mirror| is_whole || plan.topics.iter().any(|topic| topic.name == mirror.name));
        if outcome::is_promoted(&status) {
            return Ok(status);
        }

        let follows = status.mirrors.iter().any(|mirror| matches!(mirror.stage, Stage::Following | Stage::Returning));
        let problems = status.all_problems();
        if follows && (!is_whole || status.state == LinkState::Active) {
            let reason = problems.into_iter().find(|line| Problem::is_among(line, &[Problem::PromotionCancelled]));
            return Err(Failure::new(reason.unwrap_or_else(|| Problem::PromotionCancelled.title().to_owned())));
        }

        let wait = problems.iter().find(|line| Problem::is_among(line, &Problem::WAITS)).or(problems.first());
        let reason = wait.map_or(status.state_name(), String::as_str);
        if Instant::now() > deadline {
            let hint = format!("it goes on; see `thalweg link status {name}`, or end a promotion with --cancel");
            return Err(Failure::new(format!("the switch is not finished: {reason}")).hint(hint));
        }
        progress::show(printable(reason));
        thread::sleep(LOOK_INTERVAL);
    }
}
