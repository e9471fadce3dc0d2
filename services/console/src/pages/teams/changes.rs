//! Creating, changing and deleting a space. The broker validates a definition before its review.

use std::collections::BTreeMap;

use thalweg_admin::spaces::{self, Effect};
use thalweg_messages::space::Space;
use thalweg_model::security::acl::Operation;
use thalweg_text::rate;

use super::path;
use super::spaces::misfits;
use crate::http::Reply;
use crate::pages::settings::in_base_unit;
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::ui::{Command, Done, Field, Form, Link, Plan};
use crate::visit::{On, Visit};

const PROTECTIONS: [(&str, &str); 2] = [("allowed", "allowed"), ("refused", "refused")];

/// The fields begin with the values of `space`.
fn fields(space: &Space) -> [Field; 9] {
    let lines =
        |map: &BTreeMap<String, String>| map.iter().map(|(key, value)| format!("{key}={value}\n")).collect::<String>();
    let budget = |budget: Option<u64>| budget.map(|budget| budget.to_string()).unwrap_or_default();
    [
        Field::text("prefix", "Prefix")
            .value(&space.prefix)
            .hint("Of its topics, groups and subjects. Empty for its name and a dot."),
        Field::text("owner", "Owner").value(&space.owner),
        Field::text("contact", "Contact").value(&space.contact),
        Field::area("defaults", "Defaults")
            .value(lines(&space.defaults))
            .hint("For new topics, one on each line, such as `partitions=6` or `retention.ms=7d`."),
        Field::area("bounds", "Bounds")
            .value(lines(&space.bounds))
            .hint("Such as `partitions=1..24`, `replicas=3`, `retention.ms=..30d` or `cleanup.policy=delete|compact`."),
        Field::number("max-partitions", "Budget of partitions")
            .value(budget(space.max_partitions))
            .hint("Empty for none."),
        Field::text("max-bytes", "Budget of bytes")
            .value(budget(space.max_bytes))
            .hint("For one copy of its records, such as `500GiB`. Producers are refused there. Empty for none."),
        Field::choice("deletions", "Deleting its topics, groups and subjects is", PROTECTIONS)
            .value(if space.is_protected { "refused" } else { "allowed" }),
        Field::area("labels", "Labels").value(lines(&space.labels)).hint("One `KEY=VALUE` on each line."),
    ]
}

fn entered(form: &Params, name: &str) -> Result<Space> {
    let map = |field: &str, convert: fn(&str, &str) -> String| -> Result<BTreeMap<String, String>> {
        Ok(form.pairs(field)?.into_iter().map(|(key, value)| (key.to_owned(), convert(key, value))).collect())
    };
    let bound =
        |key: &str, text: &str| text.split("..").map(|end| in_base_unit(key, end)).collect::<Vec<_>>().join("..");
    let size = |text: &str| text.parse().or_else(|_| rate::parse_size(text));
    let max_bytes = form.get("max-bytes").map(size).transpose();

    let named = Space::named(name);
    Ok(Space {
        prefix: form.get("prefix").map_or(named.prefix, str::to_owned),
        name: named.name,
        owner: form.get("owner").unwrap_or_default().to_owned(),
        contact: form.get("contact").unwrap_or_default().to_owned(),
        labels: map("labels", |_, value| value.to_owned())?,
        defaults: map("defaults", in_base_unit)?,
        bounds: map("bounds", bound)?,
        max_partitions: form.number("max-partitions")?,
        max_bytes: max_bytes.map_err(|why| Problem::invalid(why).context("The budget of bytes"))?,
        is_protected: form.get("deletions") == Some("refused"),
    })
}

/// The command that turns `previous` into `space`.
fn command(space: &Space, previous: Option<&Space>) -> Command {
    let new = Space::named(&space.name);
    let old = previous.unwrap_or(&new);
    let text = |old: &String, new: &String| (old != new).then(|| new.clone());
    let budget = |old: Option<u64>, new: Option<u64>| {
        (old != new).then(|| new.map_or_else(|| "none".to_owned(), |new| new.to_string()))
    };

    let mut command = Command::new(if previous.is_some() { "space alter" } else { "space create" })
        .operand(&space.name)
        .option("--prefix", text(&old.prefix, &space.prefix))
        .option("--owner", text(&old.owner, &space.owner))
        .option("--contact", text(&old.contact, &space.contact))
        .option("--max-partitions", budget(old.max_partitions, space.max_partitions))
        .option("--max-bytes", budget(old.max_bytes, space.max_bytes))
        .flag("--protect", space.is_protected && !old.is_protected)
        .flag("--unprotect", !space.is_protected && old.is_protected);
    for (kind, old, new) in [
        ("label", &old.labels, &space.labels),
        ("default", &old.defaults, &space.defaults),
        ("bound", &old.bounds, &space.bounds),
    ] {
        let changed = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
        command = command
            .option(&format!("--{kind}"), changed.map(|(key, value)| format!("{key}={value}")))
            .option(&format!("--remove-{kind}"), old.keys().filter(|key| !new.contains_key(*key)));
    }
    command
}

async fn plan<'a>(visit: &'a Visit, name: &str, previous: Option<Space>) -> Result<Plan<'a>> {
    let space = entered(&visit.form, name)?;
    let report = spaces::set(&mut visit.client(), &space, previous.as_ref(), Effect::Validate).await?;
    let differences = spaces::differences(previous.as_ref(), &space);
    if differences.is_empty() {
        return Err(Problem::invalid("The form changes nothing."));
    }

    let effect = format!("Space `{name}` is {}.", if previous.is_some() { "changed" } else { "created" });
    let done = Done::new(effect.clone()).then(path(name, ""));
    let command = command(&space, previous.as_ref());
    let apply = async move {
        spaces::set(&mut visit.client(), &space, previous.as_ref(), Effect::Apply).await?;
        Ok(done)
    };
    Ok(Plan::new(command, apply)
        .effect(effect)
        .effects(differences.iter().map(|difference| format!("`{difference}`")))
        .forecast(misfits(&report).map(|notice| notice.html())))
}

pub(crate) async fn create(visit: &Visit) -> Result<Reply> {
    Form::new("Create a space", "Create space", Link::new("Spaces", "spaces"))
        .field(Field::text("name", "Name").required().hint("Letters, digits, `.`, `_` and `-`."))
        .fields(fields(&Space::default()))
        .run(visit, async { plan(visit, visit.form.required("name")?, None).await })
        .await
}

pub(crate) async fn alter(visit: &Visit) -> Result<Reply> {
    let name = visit.name();
    let space = spaces::describe(&mut visit.client(), name).await?.status.space;
    Form::new("Change the space", "Change space", Link::new(name, path(name, "")))
        .fields(fields(&space))
        .run(visit, plan(visit, name, Some(space)))
        .await
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let name = visit.name();
    let plan = async {
        visit.require(Operation::Alter, On::Cluster)?;
        let space = spaces::describe(&mut visit.client(), name).await?.status.space;
        visit.image().spaces.check_deletion("the prefix", &space.prefix)?;
        visit.review.depends_on(&spaces::parts(&space));
        let apply = async move {
            spaces::delete(&mut visit.client(), name).await?;
            Ok(Done::new(format!("Space `{name}` is deleted.")).then("spaces"))
        };
        Ok(Plan::new(Command::new("space delete").operand(name), apply)
            .effect(format!("The bounds and budgets of the names that begin with `{}` end.", space.prefix))
            .effect("Its topics, groups and subjects stay.")
            .confirms(name))
    };
    Form::new("Delete the space", "Delete space", Link::new(name, path(name, ""))).run(visit, plan).await
}
