//! `thalweg top`: the current activity of a cluster, from its nodes' metrics.

mod clients;
mod column;
mod drives;
mod groups;
mod live;
mod nodes;
mod report;
mod requests;
mod topics;

use std::num::NonZeroUsize;
use std::thread;
use std::time::Duration;

use clap::{Args, ValueEnum};

use self::report::{Definition, Report};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::metrics::Sampler;
use crate::{progress, watch};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The table to show
    #[arg(value_enum, default_value_t = View::Nodes)]
    view: View,
    /// Print one table and exit, as in a pipe or with --json
    #[arg(long)]
    once: bool,
    /// Time between samples, which rates and latencies cover
    #[arg(long, value_name = "SECONDS", default_value = "2", value_parser = watch::interval)]
    interval: Duration,
    /// Sort by this heading or JSON field; figures descend
    #[arg(long, value_name = "COLUMN")]
    sort: Option<String>,
    /// Show only the first N rows
    #[arg(long, value_name = "N")]
    limit: Option<NonZeroUsize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum View {
    /// Load and traffic of each node
    Nodes,
    /// Rates, errors and latency by node, API and stage
    Requests,
    /// Traffic and size of each topic
    Topics,
    /// Lag of each group, with its age and trend
    Groups,
    /// Requests, errors, reconnects and throttling of each client
    Clients,
    /// Free space, time until full and latency of each drive
    Drives,
}

impl View {
    fn definition(self) -> &'static Definition {
        match self {
            Self::Nodes => &nodes::VIEW,
            Self::Requests => &requests::VIEW,
            Self::Topics => &topics::VIEW,
            Self::Groups => &groups::VIEW,
            Self::Clients => &clients::VIEW,
            Self::Drives => &drives::VIEW,
        }
    }
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let view = arguments.view.definition();
    let sort = arguments.sort.as_deref().map(|name| view.column(name)).transpose()?;
    let mut sampler = Sampler::new(Cluster::connect(global)?);
    let first = sampler.sample(view.query)?;
    if !arguments.once && !global.json && watch::is_interactive() {
        return live::run(arguments, sort, sampler, first).map_err(|error| Failure::output(&error));
    }
    progress::show("measuring");
    thread::sleep(arguments.interval);
    let report = Report::new(view, &sampler.sample(view.query)?, arguments, sort);
    global.output().emit(&report, |report| report.text(view))
}
