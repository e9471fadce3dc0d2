//! The settings of topics and nodes, with their sources.

mod node;
mod topic;

use thalweg_admin::expiry::{self, Nodes};
use thalweg_client::{Brokers as _, To, check_with_message, text};
use thalweg_messages::loss::Losses;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_configs_response::DescribeConfigsResourceResult as Setting;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

pub(crate) use self::node::{alter as alter_node, show as of_node};
pub(super) use self::topic::with_suggestion;
pub(crate) use self::topic::{alter as alter_topic, show as of_topic};
use crate::params::address;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Field, Html, Link, Table, Tone, format};
use crate::visit::Visit;

/// Kafka's numbers for the kinds of resource, for two sources of a value, and for the two changes.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const SET_ON_TOPIC: i8 = 1;
const SET_ON_NODE: i8 = 2;
const SET: i8 = 0;
const UNSET: i8 = 1;

#[derive(Clone, Copy)]
enum Owner<'a> {
    Topic(&'a str),
    Node(i32),
    AllNodes,
}

impl Owner<'_> {
    /// Its type and name, and the node to ask.
    fn resource(self) -> (i8, StrBytes, To) {
        match self {
            Self::Topic(name) => (TOPIC, text(name), To::Any),
            Self::Node(id) => (BROKER, text(&id.to_string()), To::Node(id)),
            Self::AllNodes => (BROKER, text(""), To::Any),
        }
    }
}

/// The broker sends no value for a secret.
async fn describe(visit: &Visit, owner: Owner<'_>) -> Result<Vec<Setting>> {
    let (kind, name, to) = owner.resource();
    let resource = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(name);
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource.with_configuration_keys(None)])
        .with_include_documentation(true);
    let result = match visit.client().call(to, &request).await {
        Err(thalweg_client::Error::UnknownBroker { id, .. }) => {
            return Err(Problem::busy(format!("Node {id} is down.")));
        }
        response => response?.results.pop().unwrap_or_default(),
    };
    check_with_message("cannot read the settings", result.error_code, result.error_message.as_deref())?;
    Ok(result.configs)
}

fn source(setting: &Setting) -> Cell {
    match setting.config_source {
        SET_ON_TOPIC => Cell::badge("This topic", Tone::Good).ranked(0.0),
        SET_ON_NODE => Cell::text("This node").ranked(1.0),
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

/// `form` is the address for changes, if the visitor may make them.
async fn table(visit: &Visit, owner: Owner<'_>, form: Option<String>) -> Result<Html> {
    let mut settings = describe(visit, owner).await?;
    settings.sort_by(|a, b| (a.config_source, &a.name).cmp(&(b.config_source, &b.name)));
    let value = |it: &Setting| it.value.as_deref().unwrap_or_default().to_owned();
    let change =
        |it: &Setting| Some(Link::new("Change", address(form.as_ref()?, &[("key", &it.name), ("value", &value(it))])));
    let table = Table::new("Settings", &settings)
        .text("Setting", |it| {
            Cell::code(it.name.as_str()).note(it.documentation.as_deref().unwrap_or_default().replace('`', ""))
        })
        .text("Value", |it| {
            if it.is_sensitive {
                Cell::badge("Secret", Tone::Plain)
            } else {
                Cell::code(value(it)).note(gloss(&it.name, &value(it)))
            }
        })
        .sortable("Source", source)
        .actions(|it| [if it.read_only || it.is_sensitive { None } else { change(it) }]);
    Ok(table.searchable().html(visit))
}

/// One setting, as a form has it.
#[derive(Clone, Copy)]
struct Change<'a> {
    key: &'a str,
    /// `None` for the default.
    value: Option<&'a str>,
}

impl<'a> Change<'a> {
    fn fields(unset: &str) -> [Field; 3] {
        [Field::text("key", "Setting").required(), Field::text("value", "Value"), Field::check("unset", unset)]
    }

    fn of(visit: &'a Visit) -> Result<Self> {
        let value = visit.form.raw("value").unwrap_or_default().trim();
        Ok(Self { key: visit.form.required("key")?, value: visit.form.get("unset").is_none().then_some(value) })
    }

    /// "from … to …"
    fn words(self, before: Option<&str>, default: &str) -> String {
        let described = |value: &str| match gloss(self.key, value) {
            gloss if gloss.is_empty() => format!("`{value}`"),
            gloss => format!("`{value}` ({gloss})"),
        };
        format!(
            "from {} to {}",
            before.map_or_else(|| "no value".to_owned(), described),
            self.value.map_or_else(|| default.to_owned(), described)
        )
    }

    fn may_delete_records(self, before: Option<&str>) -> bool {
        let limit =
            |value: Option<&str>| value?.parse::<i64>().ok().map(|limit| if limit < 0 { i64::MAX } else { limit });
        match self.key.trim_start_matches("log.") {
            "thalweg.retention.paused" | "remote.storage.enable" => before == Some("true") && self.value != before,
            "cleanup.policy" => true,
            "retention.bytes"
            | "delete.retention.ms"
            | "cleaner.delete.retention.ms"
            | "retention.ms"
            | "min.compaction.lag.ms"
            | "cleaner.min.compaction.lag.ms"
            | "thalweg.remote.cut.retention.ms" => {
                limit(self.value).zip(limit(before)).is_none_or(|(after, before)| after < before)
            }
            _ => false,
        }
    }
}

/// The stored records that the change would expire.
async fn forecast(visit: &Visit, owner: Owner<'_>, Change { key, value }: Change<'_>) -> Losses {
    let changes = [expiry::Change { key: key.to_owned(), value: value.map(str::to_owned) }];
    let mut client = visit.client();
    let now_ms = crate::now_ms();
    match owner {
        Owner::Topic(name) => expiry::of_topics(&mut client, &[(name, changes.as_slice())], now_ms).await,
        Owner::Node(id) => expiry::of_defaults(&mut client, Nodes::One(id), &changes, now_ms).await,
        Owner::AllNodes => expiry::of_defaults(&mut client, Nodes::All, &changes, now_ms).await,
    }
}

async fn send(visit: &Visit, owner: Owner<'_>, change: Change<'_>, only_validates: bool) -> Result<()> {
    let Change { key, value } = change;
    let (kind, name, to) = owner.resource();
    let change = AlterableConfig::default()
        .with_name(text(key))
        .with_config_operation(if value.is_some() { SET } else { UNSET })
        .with_value(value.map(text));
    let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(name);
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource.with_configs(vec![change])])
        .with_validate_only(only_validates);
    for result in visit.client().call(to, &request).await?.responses {
        check_with_message("cannot change the setting", result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}
