//! One file per command.

pub(crate) mod audit;
pub(crate) mod cluster;
pub(crate) mod completion;
pub(crate) mod config;
pub(crate) mod consume;
pub(crate) mod debug;
pub(crate) mod group;
pub(crate) mod log;
pub(crate) mod node;
pub(crate) mod produce;
pub(crate) mod top;
pub(crate) mod topic;
pub(crate) mod txn;

use crate::cli::{Cli, Command};
use crate::failure::Failure;

pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    let global = cli.global;
    match cli.command {
        Command::Topic(command) => topic::run(&global, command),
        Command::Produce(arguments) => produce::run(&global, &arguments),
        Command::Consume(arguments) => consume::run(&global, &arguments),
        Command::Group(command) => group::run(&global, command),
        Command::Txn(command) => txn::run(&global, command),
        Command::Cluster(command) => cluster::run(&global, &command),
        Command::Node(command) => node::run(&global, &command),
        Command::Top(arguments) => top::run(&global, &arguments),
        Command::Config(command) => config::run(&global, command),
        Command::Audit(arguments) => audit::run(&global, arguments),
        Command::Log(command) => log::run(&global, &command),
        Command::Debug(command) => debug::run(&global, &command),
        Command::Completion(arguments) => completion::run(&arguments),
    }
}
