//! `thalweg acl …`

use clap::{Args, Subcommand};
use serde::Serialize;

use super::rights::{Resources, Rights};
use super::roles::{self, Roles};
use super::rules::{self, Applied, Change, Permission, Rule, Rules};
use super::{principal, unknown};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, or_dash};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Allow operations to users
    #[command(after_help = "Examples:
  thalweg acl grant alice --topic orders --produce
  thalweg acl grant bob --topic 'sales.*' --group reports --consume
  thalweg acl grant monitor --cluster --topic '*' --group '*' --operation describe,describe-configs")]
    Grant(Create),
    /// Forbid operations to users, whatever other rules allow
    Deny(Create),
    /// Delete rules
    Revoke(Revoke),
    /// List rules; with a user or a resource, those that apply to it
    #[command(visible_alias = "ls")]
    List(List),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// A user's name, a certificate's subject, Group:NAME, or `*` for everyone
    #[arg(required = true, value_name = "USER", value_parser = principal)]
    users: Vec<String>,
    #[command(flatten)]
    rights: Rights,
}

#[derive(Debug, Args)]
pub(crate) struct Revoke {
    /// Users, as `thalweg acl list` shows them
    #[arg(required = true, value_name = "USER")]
    users: Vec<String>,
    /// The rules for any resource
    #[arg(long)]
    all: bool,
    /// Delete rules that deny, instead of rules that allow
    #[arg(long)]
    denials: bool,
    #[command(flatten)]
    rights: Rights,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(value_name = "USER", value_parser = principal)]
    users: Vec<String>,
    #[command(flatten)]
    resources: Resources,
}

#[derive(Serialize)]
struct Listing<'a> {
    rules: Vec<Listed<'a>>,
}

#[derive(Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    rule: &'a Rule,
    roles: Vec<&'a str>,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Grant(arguments) => create(global, arguments, Permission::Allow),
        Command::Deny(arguments) => create(global, arguments, Permission::Deny),
        Command::Revoke(arguments) => revoke(global, arguments),
        Command::List(arguments) => list(global, arguments),
    }
}

fn create(global: &Global, Create { users, rights }: &Create, permission: Permission) -> Result<(), Failure> {
    let mut wanted = Rules::new();
    for user in users {
        wanted.extend(rights.rules(user, permission)?);
    }
    let mut cluster = Cluster::connect(global)?;
    unknown::note_in_rules(&mut cluster, &wanted);
    let created = rules::missing(&mut cluster, &wanted)?;
    let applied = rules::apply(&mut cluster, Change { created, ..Change::default() }, rights.dry_run)?;
    global.output().emit(&applied, Applied::text)
}

fn revoke(global: &Global, Revoke { users, all, denials, rights }: &Revoke) -> Result<(), Failure> {
    if *all == rights.names_resources() {
        return Err(Failure::usage("name either resources or --all").hint("for example: --topic orders --produce"));
    }
    let mut cluster = Cluster::connect(global)?;
    // A rule that another tool has made can have a principal of any form.
    let principals: Vec<String> = users.iter().flat_map(|user| [user.clone(), format!("User:{user}")]).collect();
    let existing = rules::of_principals(&mut cluster, &principals)?;
    let is_selected = rights.selection();
    let deleted = existing.iter().filter(|rule| {
        principals.contains(&rule.principal) && (rule.permission == Permission::Deny) == *denials && is_selected(rule)
    });
    let change = Change { deleted: deleted.cloned().collect(), ..Change::default() };
    if change.deleted.is_empty() {
        return Err(Failure::new("no rule matches, so nothing was revoked")
            .hint("name the user and the resource as `thalweg acl list` shows them; rules that deny need --denials"));
    }
    if change.deleted.iter().any(roles::is_record) {
        return Err(Failure::new("these rules record a role, whose members would keep their copies")
            .hint("use `thalweg role revoke` or `thalweg role unassign`"));
    }
    let roles = Roles::of(&existing);
    if let Some((rule, role)) = change.deleted.iter().find_map(|rule| Some((rule, roles.sources(rule).next()?))) {
        let user = &rule.principal;
        return Err(Failure::new(format!("the rule of {user} for {} comes from role `{role}`", rule.resource.text()))
            .hint(format!("thalweg role unassign {role} {user}")));
    }
    global.output().emit(&rules::apply(&mut cluster, change, rights.dry_run)?, Applied::text)
}

fn list(global: &Global, List { users, resources }: &List) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let principals: Vec<String> = users.iter().cloned().chain(["User:*".to_owned()]).collect();
    let existing =
        if users.is_empty() { rules::list(&mut cluster)? } else { rules::of_principals(&mut cluster, &principals)? };
    let (roles, resources) = (Roles::of(&existing), resources.list());
    let shown = existing.iter().filter(|rule| {
        !roles::is_record(rule)
            && (users.is_empty() || principals.contains(&rule.principal))
            && (resources.is_empty() || resources.iter().any(|resource| rule.resource.covers(resource)))
    });
    let listing = Listing { rules: shown.map(|rule| Listed { rule, roles: roles.sources(rule).collect() }).collect() };
    global.output().emit(&listing, |listing| {
        let mut table = Table::new(["principal", "permission", "operation", "resource", "host", "roles"]);
        for Listed { rule, roles } in &listing.rules {
            table.row(rule.cells().into_iter().chain([or_dash((!roles.is_empty()).then(|| roles.join(",")))]));
        }
        table.render()
    })
}
