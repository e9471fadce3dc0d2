//! A topic's settings with their sources, and changes of them.

use thalweg_client::{Brokers as _, To, check_with_message, text};
use thalweg_model::config::tables::topic_keys;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::lean::LeanSort as _;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_configs_response::DescribeConfigsResourceResult as Setting;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use thalweg_text::near::suggestion;

use super::{page, path};
use crate::http::Reply;
use crate::params::address;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Command, Done, Field, Form, Link, Plan, Table, Tone, format};
use crate::visit::{On, Visit};

/// Kafka's numbers for a topic, for its own setting, and for the two changes.
const TOPIC: i8 = 2;
const SET_ON_TOPIC: i8 = 1;
const SET: i8 = 0;
const UNSET: i8 = 1;

/// A change of these can delete records.
const RETAINING: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

async fn describe(visit: &Visit, topic: &str) -> Result<Vec<Setting>> {
    let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(topic));
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource.with_configuration_keys(None)])
        .with_include_documentation(true);
    let result = visit.client().call(To::Any, &request).await?.results.pop().unwrap_or_default();
    check_with_message("cannot read the settings", result.error_code, result.error_message.as_deref())?;
    Ok(result.configs)
}

fn source(setting: &Setting) -> Cell {
    match setting.config_source {
        SET_ON_TOPIC => Cell::badge("This topic", Tone::Good).ranked(0.0),
        2 => Cell::text("This node").ranked(1.0),
        3 => Cell::text("All nodes").ranked(1.0),
        4 => Cell::text("The node's file").ranked(1.0),
        _ => Cell::text("Default").ranked(2.0),
    }
}

/// The value in units that people read.
fn gloss(name: &str, value: &str) -> String {
    match value.parse::<i64>() {
        Ok(-1 | i64::MAX) if name.ends_with(".ms") || name.ends_with(".bytes") => "no limit".to_owned(),
        Ok(ms @ 1000..) if name.ends_with(".ms") => format::duration(ms as f64 / 1000.0),
        Ok(bytes @ 1024..) if name.ends_with(".bytes") => format::bytes(bytes.unsigned_abs()),
        _ => String::new(),
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let mut settings = describe(visit, &topic.name).await?;
    settings.lean_sort_by(|a, b| (a.config_source, &a.name).cmp(&(b.config_source, &b.name)));
    let may_alter = visit.may_change(Operation::AlterConfigs, On::Topic(&topic.name));
    let value = |it: &Setting| it.value.as_deref().unwrap_or_default().to_owned();
    let change = |it: &Setting| address(&path(&topic.name, "/alter"), &[("key", &it.name), ("value", &value(it))]);
    let table = Table::new("Settings", &settings)
        .text("Setting", |it| {
            Cell::code(it.name.as_str()).note(it.documentation.as_deref().unwrap_or_default().replace('`', ""))
        })
        .text("Value", |it| Cell::code(value(it)).note(gloss(&it.name, &value(it))))
        .sortable("Source", source)
        .actions(|it| [(may_alter && !it.read_only).then(|| Link::new("Change", change(it)))]);
    Ok(page(visit, &topic).block(table.searchable().html(visit)).reply(visit))
}

/// Adds the nearest name to the refusal of an unknown setting.
pub(super) fn with_suggestion<'a>(problem: Problem, mut keys: impl Iterator<Item = &'a str>) -> Problem {
    let known = || topic_keys().map(|key| key.name);
    let unknown = keys.find(|key| key.len() < 100 && known().all(|known| known != *key));
    Problem { hint: unknown.and_then(|key| suggestion(key, known())).or(problem.hint), ..problem }
}

pub(crate) async fn alter(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let plan = async {
        let (key, value) = (visit.form.required("key")?, visit.form.raw("value").unwrap_or_default().trim());
        let value = visit.form.get("unset").is_none().then_some(value);
        let checked = send(visit, name, key, value, true).await;
        checked.map_err(|problem| with_suggestion(problem, [key].into_iter()))?;
        let before =
            describe(visit, name).await?.into_iter().find(|it| it.name.as_str() == key).and_then(|it| it.value);
        let described = |value: &str| match gloss(key, value) {
            gloss if gloss.is_empty() => format!("`{value}`"),
            gloss => format!("`{value}` ({gloss})"),
        };
        let after = value.map_or_else(|| "the cluster's default".to_owned(), described);
        let command =
            Command::new("topic alter").operand(name).option("--set", value.map(|value| format!("{key}={value}")));
        let apply = async move {
            send(visit, name, key, value, false).await.map(|()| Done::new(format!("`{key}` is changed.")))
        };
        let plan = Plan::new(command.option("--unset", value.is_none().then_some(key)), apply).effect(format!(
            "`{key}` of `{name}` changes from {} to {after}.",
            described(before.as_deref().unwrap_or_default())
        ));
        let limit =
            |value: Option<&str>| value?.parse::<i64>().ok().map(|limit| if limit < 0 { i64::MAX } else { limit });
        let keeps_more = limit(value).zip(limit(before.as_deref())).is_some_and(|(after, before)| after >= before);
        Ok(if RETAINING.contains(&key) && !keeps_more {
            plan.effect("Records that the topic then no longer keeps are deleted for good.").confirms(name)
        } else {
            plan
        })
    };
    Form::new("Change a setting", "Change setting", Link::new(name, path(name, "/settings")))
        .field(Field::text("key", "Setting").required())
        .field(Field::text("value", "Value"))
        .field(Field::check("unset", "Use the cluster's default instead"))
        .run(visit, plan)
        .await
}

async fn send(visit: &Visit, topic: &str, key: &str, value: Option<&str>, only_validates: bool) -> Result<()> {
    let change = AlterableConfig::default()
        .with_name(text(key))
        .with_config_operation(if value.is_some() { SET } else { UNSET })
        .with_value(value.map(text));
    let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(topic));
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource.with_configs(vec![change])])
        .with_validate_only(only_validates);
    for result in visit.client().call(To::Any, &request).await?.responses {
        check_with_message("cannot change the setting", result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}
