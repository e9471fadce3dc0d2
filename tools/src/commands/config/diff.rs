//! `thalweg config diff`

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::{Documentation, Entry, Kind, Resource, describe_each};
use crate::cli::{Global, OptionSource, OptionSources};
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, count, or_dash};
use crate::{files, profiles};

/// These differ between nodes by design.
const OF_ONE_NODE: [&str; 7] = [
    "advertised.listeners",
    "broker.id",
    "broker.rack",
    "listeners",
    "node.id",
    "thalweg.admin.listener",
    "thalweg.rpc.listener",
];

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  thalweg config diff broker
  thalweg config diff broker 1 --file /etc/thalweg/server.properties
  thalweg config diff topic orders payments
  thalweg config diff topic orders --with-profile staging")]
pub(crate) struct Arguments {
    /// The resource type
    kind: Kind,
    /// Names or broker ids. Default for brokers: all that run
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Also compare with the settings in this properties file, and only those
    #[arg(short, long)]
    file: Option<PathBuf>,
    /// Also compare with the same names in this profile's cluster
    #[arg(long, value_name = "PROFILE", value_parser = profiles::parse_name)]
    with_profile: Option<String>,
    /// Include the ids, racks and addresses of brokers
    #[arg(short, long)]
    all: bool,
    /// Exit with 1 if there are differences
    #[arg(long)]
    exit_code: bool,
}

#[derive(Serialize)]
struct Differences {
    sides: Vec<String>,
    differences: Vec<Difference>,
}

#[derive(Serialize)]
struct Difference {
    key: String,
    /// One for each side.
    values: Vec<Option<String>>,
}

type Side = (String, Vec<Entry>);

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let file =
        arguments.file.as_ref().map(|path| files::read_properties(path).map(|pairs| (path, pairs))).transpose()?;
    let mut sides = sides(global, arguments, "")?;
    if let Some(name) = &arguments.with_profile {
        let sources = OptionSources { profile: OptionSource::Flag, ..OptionSources::default() };
        let mut other = Global { profile: Some(name.clone()), sources, ..global.clone() };
        profiles::apply(&mut other)?;
        sides.extend(self::sides(&other, arguments, &format!("{name}:"))?);
    }
    if sides.len() + usize::from(file.is_some()) < 2 {
        return Err(Failure::usage("there is only one side to compare")
            .hint("add another name, --file FILE or --with-profile PROFILE"));
    }
    let ignores_identity = !arguments.all && sides.len() > 1;
    let mut compared = compare(&sides, file.as_ref().map(|(_, pairs)| pairs));
    compared.sides.extend(file.map(|(path, _)| path.display().to_string()));
    compared.differences.retain(|it| !(ignores_identity && OF_ONE_NODE.contains(&it.key.as_str())));
    global.output().emit(&compared, text_of)?;
    match compared.differences.len() as u64 {
        differing @ 1.. if arguments.exit_code => {
            Err(Failure::new(format!("found {}", count(differing, "difference")))
                .hint("`thalweg config set` changes a setting, and `config get --docs` explains it"))
        }
        _ => Ok(()),
    }
}

fn sides(global: &Global, arguments: &Arguments, prefix: &str) -> Result<Vec<Side>, Failure> {
    let mut cluster = Cluster::connect(global)?;
    let names = match arguments.kind {
        _ if !arguments.names.is_empty() => arguments.names.clone(),
        Kind::Broker => cluster.running_nodes()?.iter().map(i32::to_string).collect(),
        _ => return Err(Failure::usage("a name is missing").hint("for example: thalweg config diff topic a b")),
    };
    let resources = names.iter().map(|name| Resource::parse(arguments.kind, name)).collect::<Result<Vec<_>, _>>()?;
    if arguments.kind == Kind::Topic {
        // The lookup's failure suggests similar names.
        cluster.topics_named(&names.iter().map(String::as_str).collect::<Vec<_>>())?;
    }
    let described = describe_each(&mut cluster, &resources, &[], Documentation::Omitted);
    names.iter().zip(described).map(|(name, entries)| Ok((format!("{prefix}{name}"), entries?))).collect()
}

/// Secrets are left out: brokers don't reveal them, and a file's must not be printed.
fn compare(sides: &[Side], file: Option<&files::Pairs>) -> Differences {
    let entries = || sides.iter().flat_map(|(_, entries)| entries);
    let keys: BTreeSet<&str> = match file {
        Some(pairs) => pairs.iter().map(|(key, _)| key.as_str()).collect(),
        None => entries().map(|entry| entry.key.as_str()).collect(),
    };
    let known: BTreeMap<&str, &Entry> = entries().map(|entry| (entry.key.as_str(), entry)).collect();
    let is_secret = |key: &str| known.values().any(|entry| entry.is_password_of(key));
    let differences = keys.into_iter().filter(|key| !is_secret(key)).filter_map(|key| {
        let of_side = |(_, entries): &Side| entries.iter().find(|entry| entry.key == key)?.value.clone();
        let mut values: Vec<_> = sides.iter().map(of_side).collect();
        // The value of an unknown key may be a secret too.
        let shown = |value: &str| if known.contains_key(key) { value } else { "(unknown key)" }.to_owned();
        values.extend(file.map(|pairs| files::value_of(pairs, key).map(shown)));
        let kind = known.get(key).map_or("", |entry| entry.kind);
        let distinct: BTreeSet<_> = values.iter().map(|value| normal(value.as_deref().unwrap_or(""), kind)).collect();
        (distinct.len() > 1).then(|| Difference { key: key.to_owned(), values })
    });
    Differences { sides: sides.iter().map(|(name, _)| name.clone()).collect(), differences: differences.collect() }
}

/// One spelling for equal values.
fn normal(value: &str, kind: &str) -> String {
    match kind {
        "BOOLEAN" => value.to_ascii_lowercase(),
        "LIST" => value.split(',').map(str::trim).collect::<Vec<_>>().join(","),
        "DOUBLE" => value.parse::<f64>().map_or_else(|_| value.to_owned(), |number| number.to_string()),
        _ => value.to_owned(),
    }
}

fn text_of(compared: &Differences) -> String {
    if compared.differences.is_empty() {
        return format!("no differences between {}", compared.sides.join(", "));
    }
    let mut table = Table::with_headings(["KEY".to_owned()].into_iter().chain(compared.sides.iter().cloned()));
    for it in &compared.differences {
        table.row([it.key.clone()].into_iter().chain(it.values.iter().map(|value| or_dash(value.as_ref()))));
    }
    table.render()
}
