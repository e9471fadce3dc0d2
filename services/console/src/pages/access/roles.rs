//! Roles, with their rules and members.

use thalweg_admin::access::principal;
use thalweg_admin::access::roles::{self, Role, Roles};
use thalweg_admin::access::rules::{Permission, Rules};

use super::{may_alter, page, rules, user_of};
use crate::http::Reply;
use crate::params::{self, address};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Command, Done, Field, Figure, Form, Link, Page, Plan, Table, format};
use crate::visit::Visit;

const LIST: &str = "access/roles";

fn path(role: &str, rest: &str) -> String {
    params::path(LIST, role) + rest
}

/// A role among all rules.
struct Found<'a> {
    name: &'a str,
    role: Role,
    existing: Rules,
}

impl<'a> Found<'a> {
    async fn named(visit: &'a Visit) -> Result<Self> {
        let (name, existing) = (visit.name(), rules::required(visit).await?);
        let role = Roles::of(&existing).0.remove(name).ok_or_else(|| Problem::unknown("role", name, []))?;
        Ok(Self { name, role, existing })
    }

    /// The plan to make the role as `self.role` says.
    fn plan<'v>(&self, visit: &'v Visit, command: Command) -> Plan<'v> {
        let change = Roles::of(&self.existing).change(&self.existing, self.name, &self.role);
        let done = match self.role.rules.is_empty() && self.role.members.is_empty() {
            true => Done::new(format!("Role `{}` is deleted.", self.name)).then(LIST),
            false => Done::new(format!("Role `{}` is changed.", self.name)).then(path(self.name, "")),
        };
        rules::plan(visit, command, change, done)
    }
}

fn back(visit: &Visit) -> Link {
    Link::new(visit.name(), path(visit.name(), ""))
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let Some(existing) = rules::existing(visit).await? else {
        return Ok(page(visit).notices([rules::without_authorizer()]).reply(visit));
    };
    let roles: Vec<_> = Roles::of(&existing).0.into_iter().collect();
    let table = Table::new("Roles", &roles)
        .text("Role", |(name, _)| Cell::link(name, path(name, "")))
        .text("Members", |(_, role)| Cell::text(format::some(role.members.iter().map(|it| user_of(it)))))
        .number("Rules", |(_, role)| Cell::count(Figure::count(role.rules.len())))
        .searchable()
        .sorted("role")
        .empty("No roles yet", "A role gives the same rules to several users. Its first rule creates it.");
    let page = page(visit).action(may_alter(visit), Link::new("Create role", "access/grant-to-role").primary());
    Ok(page.block(table.html(visit)).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let Found { name, role, .. } = Found::named(visit).await?;
    let (may, own, members) =
        (may_alter(visit), role.rules.iter().collect::<Vec<_>>(), role.members.iter().collect::<Vec<_>>());
    let own = rules::columns(Table::new("Rules", &own))
        .actions(|it| [may.then(|| Link::new("Revoke", rules::address_of(&path(name, "/revoke"), it)).danger())])
        .link(may.then(|| Link::new("Add rule", address("access/grant-to-role", &[("role", name)]))))
        .section();
    let members = Table::new("Members", &members)
        .text("User", |it| Cell::text(user_of(it)))
        .actions(|it| [may.then(|| Link::new("Remove", address(&path(name, "/unassign"), &[("user", it)])).danger())])
        .link(may.then(|| Link::new("Add member", path(name, "/assign"))))
        .empty("No members yet", "Each member gets the role's rules.")
        .section();
    let page = Page::new(name)
        .under(Link::new("Roles", LIST))
        .action(may, Link::new("Delete", path(name, "/delete")).danger());
    Ok(page.blocks([own.html(visit), members.html(visit)]).reply(visit))
}

pub(crate) async fn grant(visit: &Visit) -> Result<Reply> {
    let plan = async {
        let (name, existing) = (visit.form.required("role")?, rules::required(visit).await?);
        if !name.starts_with(|it: char| it.is_ascii_alphanumeric())
            || !name.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
        {
            return Err(Problem::invalid(
                "A role's name is a letter or digit, and then letters, digits, `.`, `_` or `-`.",
            ));
        }
        let (rule, mut role) = (
            rules::entered(&visit.form, roles::principal(name), Permission::Allow)?,
            Roles::of(&existing).0.remove(name).unwrap_or_default(),
        );
        let command = rules::with_options(Command::new("role grant").operand(name), &rule);
        role.rules.insert(rule);
        Ok(Found { name, role, existing }
            .plan(visit, command)
            .effect(format!("Role `{name}` and its members get the rule.")))
    };
    Form::new("Add a rule to a role", "Add rule", Link::new("Roles", LIST))
        .field(Field::text("role", "Role").required().hint("The first rule creates it."))
        .fields(rules::fields())
        .run(visit, plan)
        .await
}

pub(crate) async fn revoke(visit: &Visit) -> Result<Reply> {
    let mut found = Found::named(visit).await?;
    let rule = rules::addressed(visit, &found.role.rules)?.clone();
    found.role.rules.remove(&rule);
    let plan = found.plan(visit, rules::with_options(Command::new("role revoke").operand(found.name), &rule));
    let plan = plan
        .effect("The role and its members lose the rule, unless another of their roles has it.")
        .confirms(found.name);
    Form::new("Revoke a rule of the role", "Revoke rule", back(visit)).run(visit, async { Ok(plan) }).await
}

pub(crate) async fn assign(visit: &Visit) -> Result<Reply> {
    let mut found = Found::named(visit).await?;
    let plan = async move {
        let user = visit.form.required("user")?;
        let member = principal(user).map_err(Problem::invalid)?;
        thalweg_admin::access::check_principal(&member).map_err(|why| Problem::invalid(format!("{why}.")))?;
        found.role.members.insert(member);
        let plan = found.plan(visit, Command::new("role assign").operand(found.name).operand(user));
        Ok(plan.effect(format!("`{user}` gets the rules of role `{}`.", found.name)))
    };
    Form::new("Add a member", "Add member", back(visit))
        .field(Field::text("user", "User").required())
        .run(visit, plan)
        .await
}

pub(crate) async fn unassign(visit: &Visit) -> Result<Reply> {
    let (mut found, member) = (Found::named(visit).await?, visit.query.raw("user").unwrap_or_default());
    if !found.role.members.remove(member) {
        return Err(Problem::unknown("member", user_of(member), []));
    }
    let plan = found.plan(visit, Command::new("role unassign").operand(found.name).operand(user_of(member)));
    let plan = plan
        .effect(format!("`{}` loses the role's rules, except those of its other roles.", user_of(member)))
        .confirms(user_of(member));
    Form::new("Remove a member", "Remove member", back(visit)).run(visit, async { Ok(plan) }).await
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let found = Found { role: Role::default(), ..Found::named(visit).await? };
    let plan = found.plan(visit, Command::new("role delete").operand(found.name));
    let plan =
        plan.effect("The role's members lose its rules, except those of their other roles.").confirms(found.name);
    Form::new("Delete the role", "Delete role", back(visit)).run(visit, async { Ok(plan) }).await
}
