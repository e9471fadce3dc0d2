//! `thalweg cert …`

pub(super) mod authority;
mod show;

use std::path::PathBuf;

use clap::{Subcommand, value_parser};
use serde::Serialize;

use self::authority::{AUTHORITY_DAYS, Authority, CERTIFICATE_FILE, LEAF_DAYS, parse_host};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::metrics::{NodeSample, Query, Sampler};
use crate::output::{Table, count};
use crate::{files, time};

const DAY_MS: i64 = 86_400_000;
const EXPIRY_METRIC: &str = "certificate_expiry_timestamp_seconds";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a certificate authority: authority.pem for everyone, and authority.key for you
    Authority {
        /// The directory for both files
        dir: PathBuf,
        /// Its common name
        #[arg(long, default_value = "Thalweg authority")]
        name: String,
        /// Its lifetime
        #[arg(long, default_value_t = AUTHORITY_DAYS, value_parser = value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Issue a key and a certificate, in one PEM file, for a node or a client
    #[command(after_help = "Examples:
  thalweg cert issue thalweg-node --host broker-4 --authority prod --out node.pem
  thalweg cert issue alice --authority prod --out alice.pem")]
    Issue {
        /// The common name. The principal is User:CN=NAME
        name: String,
        /// A node's host name or IP address; may be repeated. Without it, the certificate is a client's
        #[arg(long, value_parser = parse_host)]
        host: Vec<String>,
        /// The authority's directory
        #[arg(long, value_name = "DIR", default_value = ".")]
        authority: PathBuf,
        /// The file to create
        #[arg(short, long, value_name = "FILE")]
        out: PathBuf,
        /// Its lifetime
        #[arg(long, default_value_t = LEAF_DAYS, value_parser = value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Show the certificates in a PEM file
    Show { file: PathBuf },
    /// Show when the certificates of the running nodes expire; exit with 1 if that is soon
    Check {
        /// The time that counts as soon
        #[arg(long, default_value_t = 30)]
        days: u32,
    },
}

#[derive(Serialize)]
struct Expiries {
    stores: Vec<Store>,
    /// Nodes whose certificates are unknown.
    notes: Vec<String>,
}

#[derive(Serialize)]
struct Store {
    node: i32,
    listener: String,
    store: String,
    expiry_ms: i64,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Authority { dir, name, days } => {
            Authority::create(dir, name, *days)?;
            show::run(global, &dir.join(CERTIFICATE_FILE))
        }
        Command::Issue { name, host, authority, out, days } => {
            files::create_private(out, &Authority::load(authority)?.issue(name, host, *days)?)?;
            show::run(global, out)
        }
        Command::Show { file } => show::run(global, file),
        Command::Check { days } => check(global, *days),
    }
}

fn check(global: &Global, days: u32) -> Result<(), Failure> {
    let sample =
        Sampler::new(Cluster::connect(global)?).sample(Query { prefixes: &[EXPIRY_METRIC], detail: "node" })?;
    let mut stores = Vec::new();
    for node in &sample.nodes {
        for ([listener, store], series) in node.metrics().by(["listener", "store"]) {
            let (listener, store) = (listener.to_owned(), store.to_owned());
            let expiry_ms = series.max(EXPIRY_METRIC).map(|seconds| seconds as i64 * 1000);
            stores.extend(expiry_ms.map(|expiry_ms| Store { node: node.id, listener, store, expiry_ms }));
        }
    }
    let expiries = Expiries { stores, notes: sample.nodes.iter().filter_map(NodeSample::note).collect() };
    global.output().emit(&expiries, |expiries| {
        let mut table = Table::new(["node", "listener", "store", "expires"]);
        for it in &expiries.stores {
            table.row([it.node.to_string(), it.listener.clone(), it.store.clone(), show::expiry(it.expiry_ms)]);
        }
        table.render()
    })?;
    let soon_ms = time::now_ms() + i64::from(days) * DAY_MS;
    match (expiries.stores.iter().filter(|store| store.expiry_ms < soon_ms).count(), expiries.notes.first()) {
        (0, None) => Ok(()),
        (0, Some(note)) => {
            Err(Failure::new(format!("not all nodes were checked: {note}")).hint("thalweg cluster health"))
        }
        (soon, _) => {
            Err(Failure::new(format!("a certificate expires within {days} days in {}", count(soon as u64, "store")))
                .hint("`thalweg cert issue` makes another; a node loads a replaced file within 5 s"))
        }
    }
}
