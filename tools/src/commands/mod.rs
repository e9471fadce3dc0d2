//! One file per command.

pub(crate) mod access;
pub(crate) mod apply;
pub(crate) mod audit;
pub(crate) mod cert;
pub(crate) mod cluster;
pub(crate) mod completion;
pub(crate) mod config;
pub(crate) mod debug;
pub(crate) mod drive;
pub(crate) mod elect;
pub(crate) mod group;
pub(crate) mod host;
pub(crate) mod kubernetes;
pub(crate) mod link;
pub(crate) mod manual;
pub(crate) mod node;
pub(crate) mod profile;
pub(crate) mod quarantine;
pub(crate) mod reassign;
pub(crate) mod remote;
pub(crate) mod schema;
pub(crate) mod space;
pub(crate) mod table;
pub(crate) mod top;
pub(crate) mod topic;
pub(crate) mod txn;
pub(crate) mod usage;

pub(crate) use thalweg_tools_base::commands::{consume, log, produce};

use crate::cli::{Cli, Command};
use crate::failure::Failure;

pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    let mut global = cli.global;
    // A missing profile must not block the commands that repair it.
    if !matches!(cli.command, Command::Profile(_) | Command::Completion(_) | Command::Manual(_) | Command::Host(_)) {
        crate::profiles::apply(&mut global)?;
    }
    match cli.command {
        Command::Topic(command) => topic::run(&global, command),
        Command::Produce(arguments) => produce::run(&global, &arguments),
        Command::Consume(arguments) => consume::run(&global, &arguments),
        Command::Schema(arguments) => schema::run(&global, &arguments),
        Command::Group(command) => group::run(&global, command),
        Command::Txn(command) => txn::run(&global, command),
        Command::Cluster(command) => cluster::run(&global, &command),
        Command::Link(command) => link::run(&global, &command),
        Command::Remote(command) => remote::run(&global, &command),
        Command::Backup(command) => remote::backup::run(&global, &command),
        Command::Node(command) => node::run(&global, &command),
        Command::Reassign(command) => reassign::run(&global, command),
        Command::Drive(command) => drive::run(&global, &command),
        Command::Quarantine(command) => quarantine::run(&global, &command),
        Command::Elect(arguments) => elect::run(&global, &arguments),
        Command::User(command) => access::user::run(&global, &command),
        Command::Acl(command) => access::acl::run(&global, &command),
        Command::Role(command) => access::role::run(&global, &command),
        Command::Quota(command) => access::quota::run(&global, &command),
        Command::Space(command) => space::run(&global, &command),
        Command::Table(command) => table::run(&global, &command),
        Command::Usage(arguments) => usage::run(&global, &arguments),
        Command::Apply(arguments) => apply::run(&global, &arguments),
        Command::Export(arguments) => apply::export::run(&global, &arguments),
        Command::Token(command) => access::token::run(&global, &command),
        Command::Cert(command) => cert::run(&global, &command),
        Command::Host(command) => host::run(&global, &command),
        Command::Kubernetes(command) => kubernetes::run(&global, &command),
        Command::Profile(command) => profile::run(&global, command),
        Command::Manual(arguments) => manual::run(&arguments),
        Command::Top(arguments) => top::run(&global, &arguments),
        Command::Config(command) => config::run(&global, command),
        Command::Audit(arguments) => audit::run(&global, arguments),
        Command::Log(command) => log::run(&global, &command),
        Command::Debug(command) => debug::run(&global, &command),
        Command::Completion(arguments) => completion::run(&arguments),
    }
}
