//! `thalweg schema list`

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde::Serialize;

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::registry::{Among, EVERYTHING, Registry};

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Only the subjects that begin with this, such as `orders` or the context `:.test:`
    prefix: Option<String>,
    /// Include soft-deleted subjects
    #[arg(long)]
    deleted: bool,
}

#[derive(Serialize)]
struct List {
    subjects: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    subject: String,
    #[serde(rename = "type")]
    kind: Option<String>,
    version: Option<i32>,
    id: Option<i32>,
    deleted: bool,
}

pub(super) fn run(global: &Global, registry: &Registry, arguments: &Arguments) -> Result<(), Failure> {
    let prefix = arguments.prefix.as_deref().unwrap_or(EVERYTHING);
    let live: BTreeSet<_> = registry.subjects(prefix, Among::Live)?.into_iter().collect();
    let mut names = live.clone();
    if arguments.deleted {
        names.extend(registry.subjects(prefix, Among::All)?);
    }
    let latest = registry.schemas(prefix, "latestOnly=true")?;
    let latest: BTreeMap<_, _> = latest.iter().map(|version| (&version.subject, version)).collect();
    let row = |subject: String| {
        let found = latest.get(&subject);
        Row {
            kind: found.map(|it| it.definition.kind.clone()),
            version: found.map(|it| it.version),
            id: found.map(|it| it.id),
            deleted: !live.contains(&subject),
            subject,
        }
    };
    global.output().emit(&List { subjects: names.into_iter().map(row).collect() }, |list| {
        let mut table = Table::new(["subject", "type", "version", "id"]);
        for row in &list.subjects {
            let version = if row.deleted { "deleted".to_owned() } else { or_dash(row.version) };
            table.row([row.subject.clone(), or_dash(row.kind.as_ref()), version, or_dash(row.id)]);
        }
        table.render()
    })
}
