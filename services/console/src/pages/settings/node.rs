//! A node's settings, and changes for it or for all nodes.

use thalweg_model::security::acl::Operation;

use super::{Change, Owner, describe, forecast, send, table};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::{Command, Done, Field, Form, Link, Page, Plan};
use crate::visit::{On, Visit};

/// The node in the path.
fn named(visit: &Visit) -> Result<i32> {
    visit.require(Operation::DescribeConfigs, On::Cluster)?;
    let known = visit.name().parse().ok().filter(|id| visit.image().brokers.contains_key(id));
    known.ok_or_else(|| Problem::missing(format!("No node has the id `{}`.", visit.name())))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let id = named(visit)?;
    let form = visit.may_change(Operation::AlterConfigs, On::Cluster).then(|| format!("nodes/{id}/alter"));
    let page = Page::new(&format!("Node {id}"))
        .under(Link::new("Nodes", "nodes"))
        .tab(true, Link::new("Status", format!("nodes/{id}")))
        .tab(true, Link::new("Settings", format!("nodes/{id}/settings")))
        .attempt(table(visit, Owner::Node(id), form).await);
    Ok(page.reply(visit))
}

pub(crate) async fn alter(visit: &Visit) -> Result<Reply> {
    let id = named(visit)?;
    Form::new("Change a setting", "Change setting", Link::new(&format!("Node {id}"), format!("nodes/{id}/settings")))
        .fields(Change::fields("Remove the value instead"))
        .field(Field::choice("for", "For", [("all", "all nodes"), ("node", "this node only")]))
        .run(visit, plan(visit, id))
        .await
}

async fn plan(visit: &Visit, id: i32) -> Result<Plan<'_>> {
    let change @ Change { key, value } = Change::of(visit)?;
    let of_node = describe(visit, Owner::Node(id)).await?;
    let Some(setting) = of_node.iter().find(|setting| setting.name.as_str() == key) else {
        return Err(Problem::unknown("setting", key, of_node.iter().map(|setting| setting.name.as_str())));
    };
    if setting.is_sensitive {
        return Err(Problem::invalid(format!("`{key}` is a secret, which a review would show."))
            .hint("Use `thalweg config set`."));
    }

    let is_for_all = visit.form.get("for") != Some("node");
    let (owner, whose) =
        if is_for_all { (Owner::AllNodes, "all nodes".to_owned()) } else { (Owner::Node(id), format!("node {id}")) };
    send(visit, owner, change, true).await?;
    let before = describe(visit, owner)
        .await?
        .into_iter()
        .find(|setting| setting.name.as_str() == key)
        .and_then(|setting| setting.value);

    let target = if is_for_all { "default".to_owned() } else { id.to_string() };
    let command = match value {
        Some(value) => Command::new("config set broker").operand(target).operand(format!("{key}={value}")),
        None => Command::new("config unset broker").operand(target).operand(key),
    };
    let apply =
        async move { send(visit, owner, change, false).await.map(|()| Done::new(format!("`{key}` is changed."))) };
    let plan = Plan::new(command, apply)
        .effect(format!(
            "`{key}` for {whose} changes {}, without a restart.",
            change.words(before.as_deref(), "no value")
        ))
        .effect("A value for one node goes before that for all nodes, and both go before the node's file.");
    // The form names none of the topics that a default reaches.
    let plan = plan.losses(forecast(visit, owner, change).await);
    Ok(if change.may_delete_records(before.as_deref()) {
        plan.effect("Records and restore points that are then no longer kept are deleted for good.").confirms(key)
    } else {
        plan
    })
}
