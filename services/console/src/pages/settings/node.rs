//! A node's settings, and changes for it or for all nodes.

use std::collections::BTreeMap;

use futures::future::join_all;
use thalweg_model::security::acl::Operation;

use super::{Change, Owner, Reach, SET_ON_ALL_NODES, SET_ON_NODE, describe, find, forecast, send, table};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::format::some;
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
    let change = Change::of(visit)?;
    let key = change.key;
    let of_node = describe(visit, Owner::Node(id)).await?;
    let Some(setting) = find(&of_node, key) else {
        return Err(Problem::unknown("setting", key, of_node.iter().map(|setting| setting.name.as_str())));
    };
    if setting.is_sensitive {
        return Err(Problem::invalid(format!("`{key}` is a secret, which a review would show."))
            .hint("Use `thalweg config set`."));
    }

    let is_for_all = visit.form.get("for") != Some("node");
    let (owner, nodes) = if is_for_all {
        (Owner::AllNodes, visit.image().brokers.keys().copied().collect())
    } else {
        (Owner::Node(id), vec![id])
    };
    send(visit, owner, &change, true).await?;
    let (effects, may_delete) =
        effects(visit, &change, &nodes, if is_for_all { SET_ON_ALL_NODES } else { SET_ON_NODE }).await;
    // The form names none of the topics that a default reaches.
    let losses = forecast(visit, owner, &change).await;

    let target = if is_for_all { "default".to_owned() } else { id.to_string() };
    let command = match &change.value {
        Some(value) => Command::new("config set broker").operand(target).operand(format!("{key}={value}")),
        None => Command::new("config unset broker").operand(target).operand(key),
    };
    let apply =
        async move { send(visit, owner, &change, false).await.map(|()| Done::new(format!("`{key}` is changed."))) };
    let plan = Plan::new(command, apply).effects(effects).effect("No node needs a restart.").losses(losses);
    Ok(if may_delete {
        plan.effect("Records and restore points that are then no longer kept are deleted for good.").confirms(key)
    } else {
        plan
    })
}

/// One sentence for the nodes with the same values, and whether any node may keep less afterwards.
async fn effects(visit: &Visit, change: &Change<'_>, nodes: &[i32], source: i8) -> (Vec<String>, bool) {
    let key = change.key;
    let described = join_all(nodes.iter().map(|node| describe(visit, Owner::Node(*node)))).await;

    let mut by_effect = BTreeMap::<String, Vec<i32>>::new();
    let mut may_delete = false;
    for (node, settings) in nodes.iter().zip(described) {
        let all = settings.unwrap_or_default();
        let setting = find(&all, key);
        let is_overridden = setting.is_some_and(|setting| Reach::of(setting, source) == Reach::Overridden);
        may_delete |= change.may_delete_records(setting.and_then(|setting| setting.value.as_deref()));

        let effect = match change.effect(&all, source) {
            None => "is unknown, for lack of an answer".to_owned(),
            Some([own, _]) if is_overridden => format!("stays {own}, because the node's own value goes first"),
            Some([before, after]) if before == after => format!("stays {before}"),
            Some([before, after]) => format!("changes from {before} to {after}"),
        };
        by_effect.entry(effect).or_default().push(*node);
    }

    let sentences = by_effect.into_iter().map(|(effect, nodes)| format!("On node {}, `{key}` {effect}.", some(nodes)));
    (sentences.collect(), may_delete)
}
