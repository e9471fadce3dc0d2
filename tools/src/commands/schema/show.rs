//! `thalweg schema show`

use clap::{ArgGroup, Args};
use serde::Serialize;
use thalweg_schema::Format;
use thalweg_schema::json::Json;
use thalweg_schema::wire::SchemaKey;
use uuid::Uuid;

use crate::cli::Global;
use crate::escape::printable_json;
use crate::failure::Failure;
use crate::registry::{Among, Definition, Optional as _, Registry, Selector, Version, context_prefix};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which").required(true), after_help = "Examples:
  thalweg schema show orders-value
  thalweg schema show orders-value:1 > order.avsc
  thalweg schema show --id 7 --json")]
pub(super) struct Arguments {
    /// Default: the latest version
    #[arg(value_name = "SUBJECT[:VERSION]", group = "which")]
    version: Option<Selector>,
    /// The schema with this id
    #[arg(long, group = "which")]
    id: Option<i32>,
    /// The schema with this GUID
    #[arg(long, group = "which")]
    guid: Option<Uuid>,
    /// The context of --id
    #[arg(long, value_name = "NAME", conflicts_with_all = ["version", "guid"], value_parser = context_prefix)]
    context: Option<String>,
    /// Also find a soft-deleted version
    #[arg(long)]
    deleted: bool,
}

#[derive(Serialize)]
struct Shown {
    subject: Option<String>,
    version: Option<i32>,
    id: Option<i32>,
    guid: Option<String>,
    #[serde(flatten)]
    definition: Definition,
}

pub(super) fn run(global: &Global, registry: &Registry, arguments: &Arguments) -> Result<(), Failure> {
    let Version { subject, version, id, guid, definition, .. } = match &arguments.version {
        Some(selector) => registry.named(selector, Among::with_deleted(arguments.deleted))?,
        None => {
            let key = arguments.id.map_or(SchemaKey::Guid(arguments.guid.unwrap_or_default()), SchemaKey::Id);
            let found = registry.by_key(key, arguments.context.as_deref().unwrap_or_default()).optional()?;
            let hint = "`thalweg schema describe SUBJECT` lists ids and GUIDs; an id in a context needs --context";
            found.ok_or_else(|| Failure::new(format!("there is no schema with {key}")).hint(hint))?
        }
    };
    let shown = Shown {
        subject: (version > 0).then_some(subject),
        version: Some(version).filter(|version| *version > 0),
        id: Some(id).filter(|id| *id > 0).or(arguments.id),
        guid,
        definition,
    };
    global.output().emit(&shown, |shown| pretty(&shown.definition.kind, &shown.definition.schema))
}

/// An equal schema for people. Registries store Protobuf in that form, and JSON on one line.
pub(super) fn pretty(kind: &str, text: &str) -> String {
    match text.parse::<Json>() {
        Ok(json) if kind != Format::Protobuf.name() => printable_json(&format!("{json:#}\n")),
        _ => text.to_owned(),
    }
}
