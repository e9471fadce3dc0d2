//! Resetting a group's offsets, and deleting it.

use thalweg_admin::groups::reset::{self, Goal, Members, Target, Targets};
use thalweg_admin::groups::{self, Listed};
use thalweg_admin::lists::only;
use thalweg_admin::scope;
use thalweg_model::security::acl::Operation;
use thalweg_text::time::format_ms;

use super::{named, path};
use crate::http::Reply;
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::ui::format::{self, count, number};
use crate::ui::{Cell, Command, Done, Field, Form, Html, Link, Plan, Table};
use crate::visit::{On, Visit};

const TARGETS: [(&str, &str); 5] = [
    ("time", "a time"),
    ("earliest", "the first record"),
    ("latest", "the end"),
    ("offset", "an offset"),
    ("shift", "a number of records further, or back if negative"),
];

fn back(group: &Listed) -> Link {
    Link::new(&group.group, path(&group.group, ""))
}

fn target(form: &Params, now_ms: i64, command: Command) -> Result<(Target, Command)> {
    let number = || form.number::<i64>("number")?.ok_or_else(|| Problem::invalid("The number is missing."));
    Ok(match form.required("to")? {
        "earliest" => (Target::Earliest, command.flag("--to-earliest", true)),
        "latest" => (Target::Latest, command.flag("--to-latest", true)),
        "time" => {
            let unix_ms = form.past_time_ms("at", now_ms)?;
            (Target::Time(unix_ms), command.option("--to-datetime", [format_ms(unix_ms)]))
        }
        "offset" => (Target::Offset(number()?), command.option("--to-offset", [number()?])),
        "shift" => (Target::Shift(number()?), command.option("--shift-by", [number()?])),
        other => return Err(Problem::invalid(format!("`{other}` is no target."))),
    })
}

pub(crate) async fn reset(visit: &Visit) -> Result<Reply> {
    let group = named(visit).await?;
    let name = group.group.as_str();
    let plan = async {
        visit.require(Operation::Read, On::Group(name))?;
        let named = visit.form.scopes("topics")?;
        let scopes = named.iter().map(|text| scope::parse(text)).collect::<Result<_, _>>().map_err(Problem::invalid)?;
        let members = if visit.form.get("running").is_some() { Members::Fence } else { Members::Refuse };
        let command = Command::new("group reset-offsets")
            .operand(name)
            .option("--topic", &named)
            .flag("--all-topics", named.is_empty())
            .flag("--running", members == Members::Fence);
        let ((target, command), mut client) = (target(&visit.form, visit.review.now_ms(), command)?, visit.client());
        let time = if let Target::Time(unix_ms) = target { Some(unix_ms) } else { None };
        let goal = Goal {
            group: name.to_owned(),
            scopes,
            targets: Targets::Same(target),
            creates_share_group: false,
            members,
        };
        let mut plan = only(reset::plan(&mut client, std::slice::from_ref(&group), &[goal]).await)?;
        // The coordinator would commit the other topics, and refuse only this one.
        plan.changes.iter().try_for_each(|change| visit.require(Operation::Read, On::Topic(&change.topic)))?;
        hold_offsets(visit, &mut plan.changes, members);
        plan.keep_within_logs();

        let shifts =
            || plan.changes.iter().filter_map(|change| Some(i128::from(change.after) - i128::from(change.before?)));
        let (again, skipped) =
            (-shifts().filter(|it| *it < 0).sum::<i128>(), shifts().filter(|it| *it > 0).sum::<i128>());
        let (table, partitions) = (table(visit, &plan.changes), count(plan.changes.len(), "partition"));
        let done = Done::new(format!("The offsets in {partitions} are reset."));
        let apply = async move { Ok(only(reset::commit(&mut client, &[plan]).await).map(|()| done)?) };
        Ok(Plan::new(command.flag("--execute", true), apply)
            .effect(format!("The group gets other offsets in {partitions}."))
            .effects((again > 0).then(|| format!("It will read {} again.", count(again, "record"))))
            .effects((skipped > 0).then(|| format!("It will skip {}.", count(skipped, "record"))))
            .effects(
                time.map(|unix_ms| format!("It goes on with the first records from {} UTC.", format::time(unix_ms))),
            )
            .effects((members == Members::Fence).then_some(
                "Its members lose their partitions and join again, so they repeat whatever they have not committed.",
            ))
            .details([table])
            .confirms(name))
    };
    let running = Field::check("running", "Also while it has members")
        .hint("To skip one record, move its partition to the next offset.");
    Form::new("Reset offsets", "Reset offsets", back(&group))
        .field(Field::choice("to", "Move to", TARGETS))
        .field(Field::text("at", "Time").hint("Such as `2026-11-20 07:00` in UTC, or `2h` for two hours ago."))
        .field(Field::number("number", "Offset or number"))
        .field(
            Field::text("topics", "Topics")
                .hint("Such as `orders payments:0,2`. Empty for all in which the group has offsets."),
        )
        .fields((!group.is_share()).then_some(running))
        .run(visit, plan)
        .await
}

/// A running group commits while a person reads, so its review stays valid with later offsets.
fn hold_offsets(visit: &Visit, changes: &mut [reset::Change], members: Members) {
    let image = visit.image();
    for change in changes.iter() {
        let before = (members == Members::Refuse).then_some(change.before);
        visit.review.depends_on(&(image.topic(&change.topic).map(|topic| topic.id), change.partition, before));
    }

    let mut offsets = Vec::new();
    for change in changes {
        offsets.push(&mut change.after);
        offsets.extend(change.before.as_mut().filter(|_| members == Members::Fence));
    }
    visit.review.hold(offsets);
}

fn table(visit: &Visit, changes: &[reset::Change]) -> Html {
    let shift = |by: i64| Cell::text(format!("{}{}", if by > 0 { "+" } else { "" }, number(by)));
    Table::new("Offsets", changes)
        .text("Topic", |it| Cell::text(&it.topic))
        .number("Partition", |it| Cell::id(Some(it.partition)))
        .number("Now", |it| Cell::id(it.before))
        .number("Afterwards", |it| {
            Cell::id(Some(it.after)).note(it.wanted.map(|it| format!("nearest to {it}")).unwrap_or_default())
        })
        .number("Change", |it| it.before.map_or_else(Cell::none, |before| shift(it.after.saturating_sub(before))))
        .top(200)
        .html(visit)
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let group = named(visit).await?;
    let name = group.group.as_str();
    let apply = async {
        only(groups::delete(&mut visit.client(), &[name]).await)?;
        Ok(Done::new(format!("Group `{name}` is deleted.")).then("groups"))
    };
    let plan = async {
        visit.require(Operation::Delete, On::Group(name))?;
        visit.image().spaces.check_deletion("group", name)?;
        only(reset::check_idle(&mut visit.client(), &[&group]).await)?;
        // A group has no id. One that has committed meanwhile is still in use.
        for (partition, commit) in groups::committed::of(&mut visit.client(), name, group.is_share()).await? {
            visit.review.depends_on(&(partition, commit.offset));
        }
        Ok(Plan::new(Command::new("group delete").operand(name), apply)
            .effect(format!("Group `{name}` and its offsets are deleted. No record is."))
            .effect("A consumer that joins it later starts where its `auto.offset.reset` says.")
            .confirms(name))
    };
    Form::new("Delete the group", "Delete group", back(&group)).run(visit, plan).await
}
