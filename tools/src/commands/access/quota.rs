//! `thalweg quota …` (KIP-546)

use clap::{Args, Subcommand, ValueEnum};
use serde::Serialize;
use thalweg_admin::access::quotas::{self, Entity, Quota};
use thalweg_client::To;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::{Table, bytes};
use crate::rate;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Set limits; each broker enforces them separately
    #[command(after_help = "Examples:
  thalweg quota set --user alice --produce 1MiB --consume 10MiB
  thalweg quota set --user '*' --request-percent 50")]
    Set {
        #[command(flatten)]
        clients: Clients,
        #[command(flatten)]
        limits: Limits,
    },
    /// List quotas
    #[command(visible_alias = "ls")]
    List(Clients),
    /// Remove limits
    #[command(visible_alias = "rm")]
    Delete {
        /// The limits to remove. Default: all
        #[arg(value_enum, value_name = "LIMIT")]
        kinds: Vec<Kind>,
        #[command(flatten)]
        clients: Clients,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Clients {
    /// A user; `*` is each user without a quota of their own
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// A client id, alone or with --user; `*` is the default
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// An IP address, for --connections; `*` is the default
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "client_id"])]
    ip: Option<String>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct Limits {
    /// Bytes written per second, such as 500kB or 10MiB
    #[arg(long, value_name = "RATE", value_parser = rate::parse, conflicts_with = "ip")]
    produce: Option<u64>,
    /// Bytes read per second
    #[arg(long, value_name = "RATE", value_parser = rate::parse, conflicts_with = "ip")]
    consume: Option<u64>,
    /// Time spent on requests, in percent of one core
    #[arg(long, value_name = "PERCENT", conflicts_with = "ip")]
    request_percent: Option<f64>,
    /// Partitions created or deleted per second
    #[arg(long, value_name = "N", conflicts_with = "ip")]
    mutations: Option<f64>,
    /// Connections opened per second, with --ip
    #[arg(long, value_name = "N", requires = "ip")]
    connections: Option<u32>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Kind {
    Produce,
    Consume,
    RequestPercent,
    Mutations,
    Connections,
}

impl Kind {
    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Consume => "consumer_byte_rate",
            Self::RequestPercent => "request_percentage",
            Self::Mutations => "controller_mutation_rate",
            Self::Connections => "connection_creation_rate",
        }
    }

    fn text(self, limit: f64) -> String {
        match self {
            Self::Produce | Self::Consume => format!("{}/s", bytes(limit as u64)),
            Self::RequestPercent => format!("{limit} %"),
            Self::Mutations | Self::Connections => format!("{limit}/s"),
        }
    }
}

#[derive(Serialize)]
struct List {
    quotas: Vec<Quota>,
}

impl Clients {
    fn entity(&self) -> Entity {
        quotas::entity([&self.user, &self.client_id, &self.ip].map(Option::as_deref))
    }
}

impl Limits {
    fn given(&self) -> impl Iterator<Item = (&'static str, Option<f64>)> {
        let all = [
            (Kind::Produce, self.produce.map(|rate| rate as f64)),
            (Kind::Consume, self.consume.map(|rate| rate as f64)),
            (Kind::RequestPercent, self.request_percent),
            (Kind::Mutations, self.mutations),
            (Kind::Connections, self.connections.map(f64::from)),
        ];
        all.into_iter().filter(|(_, limit)| limit.is_some()).map(|(kind, limit)| (kind.key(), limit))
    }
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let (Command::Set { clients, .. } | Command::List(clients) | Command::Delete { clients, .. }) = command;
    let entity = clients.entity();
    if entity.is_empty() && !matches!(command, Command::List(_)) {
        return Err(Failure::usage("a quota belongs to a user, a client id or an address")
            .hint("add --user NAME, --client-id ID or --ip ADDRESS; `*` is the default for each"));
    }
    if matches!(command, Command::Set { .. }) {
        quotas::check_names(&entity).map_err(|why| Failure::usage(why.to_string()))?;
    }
    let mut cluster = Cluster::connect(global)?;
    match command {
        Command::Set { limits, .. } => {
            super::unknown::note_users(&mut cluster, entity.get("user").into_iter().flatten().map(String::as_str));
            wait(quotas::alter(cluster.brokers(), &entity, &limits.given().collect::<Vec<_>>()))?;
        }
        Command::Delete { kinds, .. } => {
            let has = wait(quotas::limits_of(cluster.brokers(), To::Any, &entity))?;
            let keys = has.keys().filter(|key| kinds.is_empty() || kinds.iter().any(|kind| kind.key() == *key));
            let removals: Vec<_> = keys.map(|key| (key.as_str(), None)).collect();
            if removals.is_empty() {
                return Err(Failure::new("there is no such quota").hint("`thalweg quota list` shows all quotas"));
            }
            wait(quotas::alter(cluster.brokers(), &entity, &removals))?;
        }
        Command::List(_) => {}
    }
    let quotas = wait(quotas::containing(cluster.brokers(), To::Any, &entity))?;
    global.output().emit(&List { quotas }, text_of)
}

fn text_of(list: &List) -> String {
    let mut table = Table::new(["user", "client", "ip", "produce", "consume", "requests", "mutations", "connections"]);
    for quota in &list.quotas {
        let names = quota.names().map(|name| name.map(str::to_owned));
        let limits = Kind::value_variants().iter().map(|kind| Some(kind.text(*quota.limits.get(kind.key())?)));
        table.row(names.into_iter().chain(limits).map(crate::output::or_dash));
    }
    table.render()
}
