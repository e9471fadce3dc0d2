//! A topic's settings.

use thalweg_model::config::tables::topic_keys;
use thalweg_model::security::acl::Operation;
use thalweg_text::near::suggestion;

use super::{Change, Owner, SET_ON_TOPIC, describe, find, forecast, send, table};
use crate::http::Reply;
use crate::pages::topics::{page, path};
use crate::problem::{Problem, Result};
use crate::ui::{Command, Done, Form, Link, Plan, losses};
use crate::visit::{On, Visit};

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let form = visit.may_change(Operation::AlterConfigs, On::Topic(&topic.name)).then(|| path(&topic.name, "/alter"));
    Ok(page(visit, &topic).block(table(visit, Owner::Topic(&topic.name), form).await?).reply(visit))
}

/// Adds the nearest name to the refusal of an unknown setting.
pub(in crate::pages) fn with_suggestion<'a>(problem: Problem, mut keys: impl Iterator<Item = &'a str>) -> Problem {
    let known = || topic_keys().map(|key| key.name);
    let unknown = keys.find(|key| key.len() < 100 && known().all(|known| known != *key));
    Problem { hint: unknown.and_then(|key| suggestion(key, known())).or(problem.hint), ..problem }
}

pub(crate) async fn alter(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let plan = async {
        let owner = Owner::Topic(name);
        let change = Change::of(visit)?;
        let key = change.key;
        send(visit, owner, &change, true).await.map_err(|problem| with_suggestion(problem, [key].into_iter()))?;
        let all = describe(visit, owner).await?;
        let [before, after] = change.effect(&all, SET_ON_TOPIC).ok_or_else(|| Problem::unknown("setting", key, []))?;
        let may_delete = change.may_delete_records(find(&all, key).and_then(|setting| setting.value.as_deref()));
        let forecast = losses::table(visit, &forecast(visit, owner, &change).await);

        let command = Command::new("topic alter")
            .operand(name)
            .option("--set", change.value.as_ref().map(|value| format!("{key}={value}")))
            .option("--unset", change.value.is_none().then_some(key));
        let apply =
            async move { send(visit, owner, &change, false).await.map(|()| Done::new(format!("`{key}` is changed."))) };
        let plan = Plan::new(command, apply).effect(format!("`{key}` of `{name}` changes from {before} to {after}."));
        let plan = plan.forecast(forecast);
        Ok(if may_delete {
            plan.effect("Records that the topic then no longer keeps are deleted for good.").confirms(name)
        } else {
            plan
        })
    };
    Form::new("Change a setting", "Change setting", Link::new(name, path(name, "/settings")))
        .fields(Change::fields("Use the cluster's default instead"))
        .run(visit, plan)
        .await
}
