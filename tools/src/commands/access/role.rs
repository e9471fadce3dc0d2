//! `thalweg role …`

use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_admin::access::check_principal;

use super::principal;
use super::rights::Rights;
use super::roles::{self, Role, Roles};
use super::rules::{self, Permission, Rules};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::{Table, count};
use crate::profiles::parse_name;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add rules to a role and its members; the first rule creates the role
    #[command(after_help = "Example:\n  thalweg role grant analyst --topic 'sales.*' --group 'reports.*' --consume")]
    Grant(Edit),
    /// Remove rules from a role and its members
    Revoke(Edit),
    /// Give users a role's rules
    Assign(Members),
    /// Take a role's rules from users, except those that their other roles have
    Unassign(Members),
    /// List roles with their members and rules
    #[command(visible_alias = "ls")]
    List,
    /// Delete a role, and take its rules from its members
    #[command(visible_alias = "rm")]
    Delete { role: String },
}

#[derive(Debug, Args)]
pub(crate) struct Edit {
    #[arg(value_parser = parse_name)]
    role: String,
    #[command(flatten)]
    rights: Rights,
}

#[derive(Debug, Args)]
pub(crate) struct Members {
    role: String,
    #[arg(required = true, value_name = "USER", value_parser = principal)]
    users: Vec<String>,
}

#[derive(Serialize)]
struct List {
    roles: Vec<Listed>,
}

#[derive(Serialize)]
struct Listed {
    name: String,
    members: Vec<String>,
    rules: Rules,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let existing = rules::list(&mut cluster)?;
    let roles = Roles::of(&existing);
    let (name, dry_run) = match command {
        Command::Grant(edit) | Command::Revoke(edit) => (&edit.role, edit.rights.dry_run),
        Command::Assign(Members { role, .. }) | Command::Unassign(Members { role, .. }) | Command::Delete { role } => {
            (role, false)
        }
        Command::List => return global.output().emit(&list(roles), text_of),
    };
    let role = match (roles.0.get(name), command) {
        (Some(role), _) => edited(role.clone(), name, command)?,
        (None, Command::Grant(_)) => edited(Role::default(), name, command)?,
        (None, _) => return Err(unknown(name, &roles)),
    };
    match command {
        Command::Grant(edit) => super::unknown::note_in_rules(&mut cluster, &edit.rights.rules("", Permission::Allow)?),
        Command::Assign(it) => {
            super::unknown::note_users(&mut cluster, it.users.iter().filter_map(|it| it.strip_prefix("User:")))
        }
        _ => {}
    }
    let applied = rules::apply(&mut cluster, roles.change(&existing, name, &role), dry_run)?;
    global.output().emit(&applied, |applied| {
        let (rules, members) = (count(role.rules.len() as u64, "rule"), count(role.members.len() as u64, "member"));
        format!("role {name}: {rules}, {members}\n{}", applied.text())
    })
}

fn edited(mut role: Role, name: &str, command: &Command) -> Result<Role, Failure> {
    match command {
        Command::Grant(edit) => role.rules.extend(edit.rights.rules(&roles::principal(name), Permission::Allow)?),
        Command::Revoke(edit) => {
            let is_selected = edit.rights.selection();
            if !edit.rights.names_resources() || !role.rules.iter().any(&is_selected) {
                return Err(Failure::new(format!("no rule of role `{name}` matches"))
                    .hint("name the resource as `thalweg role list` shows it; `thalweg role delete` removes all"));
            }
            role.rules.retain(|rule| !is_selected(rule));
        }
        Command::Assign(Members { users, .. }) => {
            users.iter().try_for_each(|user| check_principal(user)).map_err(|why| Failure::usage(why.to_string()))?;
            role.members.extend(users.iter().cloned());
        }
        Command::Unassign(members) => {
            if let Some(stranger) = members.users.iter().find(|user| !role.members.contains(*user)) {
                return Err(Failure::new(format!("{stranger} does not have role `{name}`"))
                    .hint("`thalweg role list` shows the members"));
            }
            role.members.retain(|member| !members.users.contains(member));
        }
        Command::Delete { .. } => role = Role::default(),
        Command::List => {}
    }
    Ok(role)
}

fn unknown(name: &str, roles: &Roles) -> Failure {
    let hint = suggestion(name, roles.0.keys().map(String::as_str))
        .unwrap_or_else(|| format!("`thalweg role list` shows all roles; `thalweg role grant {name} …` creates it"));
    Failure::new(format!("there is no role `{name}`")).hint(hint)
}

fn list(roles: Roles) -> List {
    let listed =
        |(name, role): (_, Role)| Listed { name, members: role.members.into_iter().collect(), rules: role.rules };
    List { roles: roles.0.into_iter().map(listed).collect() }
}

fn text_of(list: &List) -> String {
    let paragraph = |role: &Listed| {
        let mut table = Table::new(["permission", "operation", "resource", "host"]);
        role.rules.iter().for_each(|rule| table.row(rule.cells().into_iter().skip(1)));
        let members = if role.members.is_empty() { "no members".to_owned() } else { role.members.join(", ") };
        format!("role {}: {members}\n{}", role.name, table.render())
    };
    if list.roles.is_empty() {
        return "there are no roles; `thalweg role grant` creates one".to_owned();
    }
    list.roles.iter().map(paragraph).collect::<Vec<_>>().join("\n")
}
