//! `thalweg log level …`: the log levels of running nodes.

use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_messages::diagnostics::{DiagnosticsReply, DiagnosticsRequest, LevelSource, Logger};
use thalweg_protocol::error::ErrorCode;

use crate::cluster::Cluster;
use crate::diagnostics::{self, Target};
use crate::failure::Failure;
use crate::global::Global;
use crate::output::{Table, or_dash};
use crate::time;

#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    action: Option<Action>,
    /// Only these nodes, separated by commas [default: all]
    #[arg(long = "node", global = true, value_name = "ID", value_delimiter = ',')]
    nodes: Vec<i32>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the levels that are set
    Show {
        /// Also show loggers that inherit their level
        #[arg(long)]
        all: bool,
    },
    /// Set a logger's level until the node restarts
    Set {
        /// `root`, or a module such as thalweg_broker::net
        logger: String,
        /// The most detailed level to write
        #[arg(value_parser = ["off", "error", "warn", "info", "debug", "trace"], ignore_case = true)]
        level: String,
        /// Reset the level after this time, such as 90s or 10m
        #[arg(long = "for", value_name = "DURATION", value_parser = duration_ms)]
        expires_in_ms: Option<u64>,
    },
    /// Restore the levels that the node started with
    Reset {
        /// Only this logger
        logger: Option<String>,
    },
}

#[derive(Serialize)]
struct Levels {
    nodes: Vec<NodeLevels>,
}

#[derive(Serialize)]
struct NodeLevels {
    node: Option<i32>,
    loggers: Vec<Logger>,
}

fn duration_ms(text: &str) -> Result<u64, &'static str> {
    let ms = time::parse_duration(text).and_then(|ms| u64::try_from(ms).ok());
    ms.filter(|ms| *ms > 0).ok_or("expected a duration such as 90s, 10m or 2h")
}

/// A node that fails does not keep the change from the others.
pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let request = match &arguments.action {
        None | Some(Action::Show { .. }) => DiagnosticsRequest::Loggers,
        Some(Action::Set { logger, level, expires_in_ms }) => DiagnosticsRequest::SetLogLevel {
            logger: logger.clone(),
            level: level.to_uppercase(),
            expires_in_ms: *expires_in_ms,
        },
        Some(Action::Reset { logger }) => DiagnosticsRequest::ResetLogLevel { logger: logger.clone() },
    };
    let shows_all = matches!(arguments.action, Some(Action::Show { all: true }));
    let (mut nodes, mut failures) = (Vec::new(), Vec::new());
    for target in diagnostics::targets(global, &mut Cluster::connect(global)?, &arguments.nodes)? {
        match ask(global, &target, &request) {
            Ok(mut loggers) => {
                loggers.retain(|logger| shows_all || logger.source != LevelSource::Inherited);
                nodes.push(NodeLevels { node: target.node, loggers });
            }
            Err(failure) => failures.push((target, failure)),
        }
    }
    if !nodes.is_empty() {
        global.output().emit(&Levels { nodes }, text_of)?;
    }
    combine(&failures).map_or(Ok(()), Err)
}

fn ask(global: &Global, target: &Target, request: &DiagnosticsRequest) -> Result<Vec<Logger>, Failure> {
    match diagnostics::ask(&mut target.connect(global)?, request.clone())? {
        DiagnosticsReply::Loggers(loggers) => Ok(loggers),
        _ => Err(diagnostics::unexpected_response()),
    }
}

fn combine(failures: &[(Target, Failure)]) -> Option<Failure> {
    let reasons: Vec<_> = failures.iter().map(|(target, failure)| format!("{target}: {failure}")).collect();
    let all = Failure::new(reasons.join("; "));
    Some(match failures.first()?.1.code() {
        Some(code @ ErrorCode::InvalidConfig) => {
            all.with_code(code).hint("`thalweg log level show --all` lists the loggers")
        }
        Some(code) => all.with_code(code),
        None => all,
    })
}

fn text_of(levels: &Levels) -> String {
    let mut table = Table::new(["node", "logger", "level", "source", "expires"]);
    for NodeLevels { node, loggers } in &levels.nodes {
        for logger in loggers {
            let source = format!("{:?}", logger.source).to_lowercase();
            let expires = or_dash(logger.expires_in_ms.map(|ms| format!("in {} s", ms.div_ceil(1000))));
            table.row([or_dash(*node), logger.name.clone(), logger.level.clone(), source, expires]);
        }
    }
    table.render()
}
