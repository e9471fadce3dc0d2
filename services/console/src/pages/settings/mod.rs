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
use thalweg_text::{rate, time};

pub(crate) use self::node::{alter as alter_node, show as of_node};
pub(super) use self::topic::with_suggestion;
pub(crate) use self::topic::{alter as alter_topic, show as of_topic};
use crate::params::address;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Field, Html, Link, Table, Tone, format};
use crate::visit::Visit;

/// Kafka's numbers for the kinds of resource, for three sources of a value, and for the two changes.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const SET_ON_TOPIC: i8 = 1;
const SET_ON_NODE: i8 = 2;
const SET_ON_ALL_NODES: i8 = 3;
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

/// Each has the values that it overrides. The broker sends no value for a secret.
async fn describe(visit: &Visit, owner: Owner<'_>) -> Result<Vec<Setting>> {
    let (kind, name, to) = owner.resource();
    let resource = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(name);
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource.with_configuration_keys(None)])
        .with_include_synonyms(true)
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
        SET_ON_TOPIC => Cell::badge("This topic", Tone::Plain).ranked(0.0),
        SET_ON_NODE => Cell::text("This node").ranked(1.0),
        SET_ON_ALL_NODES => Cell::text("All nodes").ranked(1.0),
        4 => Cell::text("The node's file").ranked(1.0),
        _ => Cell::text("Default").ranked(2.0),
    }
}

/// The value in units that people read.
pub(super) fn gloss(name: &str, value: &str) -> String {
    match value.parse::<i64>() {
        Ok(-1 | i64::MAX) if name.ends_with(".ms") || name.ends_with(".bytes") => "no limit".to_owned(),
        Ok(ms @ 1000..) if name.ends_with(".ms") => format::duration(ms as f64 / 1000.0),
        Ok(bytes @ 1024..) if name.ends_with(".bytes") => format::bytes(bytes.unsigned_abs()),
        _ => String::new(),
    }
}

/// Turns `1h` and `10MiB` into the numbers that the broker takes.
pub(super) fn in_base_unit(key: &str, value: &str) -> String {
    let number = match key.rsplit('.').next() {
        _ if !value.ends_with(char::is_alphabetic) => None,
        Some("ms") => time::parse_duration(value).map(i64::unsigned_abs),
        Some("bytes") => rate::parse(value).ok(),
        _ => None,
    };
    number.map_or_else(|| value.to_owned(), |number| number.to_string())
}

/// `form` is the address for changes, if the visitor may make them.
async fn table(visit: &Visit, owner: Owner<'_>, form: Option<String>) -> Result<Html> {
    let mut settings = describe(visit, owner).await?;
    settings.sort_by(|a, b| (a.config_source, &a.name).cmp(&(b.config_source, &b.name)));
    let value = |it: &Setting| it.value.as_deref().unwrap_or_default().to_owned();
    let change = |it: &Setting| {
        let reach = if it.config_source == SET_ON_NODE { "node" } else { "" };
        Some(Link::new("Change", address(form.as_ref()?, &[("key", &it.name), ("value", &value(it)), ("for", reach)])))
    };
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

fn find<'a>(all: &'a [Setting], key: &str) -> Option<&'a Setting> {
    all.iter().find(|setting| setting.name.as_str() == key)
}

/// The relation of a setting's present value to one layer of settings.
#[derive(PartialEq, Eq)]
enum Reach {
    Overridden,
    Own,
    Inherited,
}

impl Reach {
    /// A lower source goes first.
    fn of(setting: &Setting, source: i8) -> Self {
        match setting.config_source {
            own if own == source => Self::Own,
            own if (SET_ON_TOPIC..source).contains(&own) => Self::Overridden,
            _ => Self::Inherited,
        }
    }
}

/// A value in a sentence.
fn described(key: &str, value: &str) -> String {
    match gloss(key, value) {
        gloss if gloss.is_empty() => format!("`{value}`"),
        gloss => format!("`{value}` ({gloss})"),
    }
}

/// One setting, as a form has it.
struct Change<'a> {
    key: &'a str,
    /// `None` for the default.
    value: Option<String>,
}

impl<'a> Change<'a> {
    fn fields(unset: &str) -> [Field; 3] {
        let value = Field::text("value", "Value").hint("A time can be like `12h` or `7d`, and a size like `10GiB`.");
        [Field::text("key", "Setting").required(), value, Field::check("unset", unset)]
    }

    fn of(visit: &'a Visit) -> Result<Self> {
        let key = visit.form.required("key")?;
        let value = in_base_unit(key, visit.form.get("value").unwrap_or_default());
        Ok(Self { key, value: visit.form.get("unset").is_none().then_some(value) })
    }

    /// The value that holds now, and the one that holds after this change in the layer `source`. `all` has the setting.
    fn effect(&self, all: &[Setting], source: i8) -> Option<[String; 2]> {
        let setting = find(all, self.key)?;
        let of = |name: &str, value: &str| match name == self.key {
            true => described(name, value),
            false => format!("{} of `{name}`", described(name, value)),
        };
        // Without a value in milliseconds, one such as `log.retention.hours` holds.
        let stem = self.key.strip_suffix("ms").unwrap_or(self.key);
        let mut coarser = ["minutes", "hours"].into_iter().filter_map(|unit| find(all, &format!("{stem}{unit}")));
        let fallback = coarser.find_map(|other| Some(of(&other.name, other.value.as_deref()?)));
        let fallback = fallback.unwrap_or_else(|| "no value".to_owned());

        let before = setting.value.as_deref().map_or_else(|| fallback.clone(), |value| of(self.key, value));
        let mut inherited = setting.synonyms.iter().filter(|synonym| synonym.source > source);
        let after = match (&self.value, Reach::of(setting, source)) {
            (_, Reach::Overridden) | (None, Reach::Inherited) => before.clone(),
            (Some(value), _) => of(self.key, value),
            (None, Reach::Own) => inherited.find_map(|it| Some(of(&it.name, it.value.as_deref()?))).unwrap_or(fallback),
        };
        Some([before, after])
    }

    fn may_delete_records(&self, before: Option<&str>) -> bool {
        let limit =
            |value: Option<&str>| value?.parse::<i64>().ok().map(|limit| if limit < 0 { i64::MAX } else { limit });
        match self.key.trim_start_matches("log.") {
            "thalweg.retention.paused" | "remote.storage.enable" => {
                before == Some("true") && self.value.as_deref() != before
            }
            "cleanup.policy" => true,
            "retention.bytes"
            | "delete.retention.ms"
            | "cleaner.delete.retention.ms"
            | "retention.ms"
            | "min.compaction.lag.ms"
            | "cleaner.min.compaction.lag.ms"
            | "thalweg.remote.cut.retention.ms" => {
                limit(self.value.as_deref()).zip(limit(before)).is_none_or(|(after, before)| after < before)
            }
            _ => false,
        }
    }
}

/// The stored records that the change would expire.
async fn forecast(visit: &Visit, owner: Owner<'_>, Change { key, value }: &Change<'_>) -> Losses {
    let changes = [expiry::Change { key: (*key).to_owned(), value: value.clone() }];
    let mut client = visit.client();
    let now_ms = crate::now_ms();
    match owner {
        Owner::Topic(name) => expiry::of_topics(&mut client, &[(name, changes.as_slice())], now_ms).await,
        Owner::Node(id) => expiry::of_defaults(&mut client, Nodes::One(id), &changes, now_ms).await,
        Owner::AllNodes => expiry::of_defaults(&mut client, Nodes::All, &changes, now_ms).await,
    }
}

async fn send(visit: &Visit, owner: Owner<'_>, change: &Change<'_>, only_validates: bool) -> Result<()> {
    let Change { key, value } = change;
    let (kind, name, to) = owner.resource();
    let change = AlterableConfig::default()
        .with_name(text(key))
        .with_config_operation(if value.is_some() { SET } else { UNSET })
        .with_value(value.as_deref().map(text));
    let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(name);
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource.with_configs(vec![change])])
        .with_validate_only(only_validates);
    for result in visit.client().call(to, &request).await?.responses {
        check_with_message("cannot change the setting", result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}
