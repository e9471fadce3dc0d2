//! The users with passwords, and those that rules name.

use std::collections::BTreeMap;

use thalweg_admin::access::roles::Roles;
use thalweg_admin::access::users::{self, Hashes, MECHANISMS};
use thalweg_admin::lists::only;
use thalweg_client::To;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::Operation;
use thalweg_model::security::sasl::Mechanism as Offered;
use thalweg_protocol::scram::Mechanism;

use super::{may_alter, page, rules};
use crate::http::Reply;
use crate::params::{self, address};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Command, Done, Field, Figure, Form, Link, Plan, Table, Tone, format};
use crate::visit::{On, Visit};

#[derive(Default)]
struct User {
    /// Those of SCRAM.
    mechanisms: Vec<&'static str>,
    is_in_settings: bool,
    is_super: bool,
    roles: Vec<String>,
    rules: usize,
}

fn back() -> Link {
    Link::new("Users", "access")
}

async fn all(visit: &Visit) -> Result<Vec<(String, User)>> {
    let (mut all, config) = (BTreeMap::<String, User>::new(), visit.console.broker.host().config());
    for (name, mechanisms) in users::list(&mut visit.client(), To::Any).await? {
        all.entry(name).or_default().mechanisms = mechanisms.iter().map(|mechanism| mechanism.name()).collect();
    }
    for name in config.sasl.listeners.iter().flatten().flat_map(|sasl| sasl.users.names()) {
        all.entry(name.to_owned()).or_default().is_in_settings = true;
    }
    let super_users = config.authorizer.iter().flat_map(|authorizer| &authorizer.super_users);
    for principal in super_users.filter(|principal| principal.kind == Principal::USER) {
        all.entry(principal.name.clone()).or_default().is_super = true;
    }
    let rules = rules::existing(visit).await?.unwrap_or_default();
    for name in rules.iter().filter_map(|rule| rule.principal.strip_prefix("User:")).filter(|name| *name != "*") {
        all.entry(name.to_owned()).or_default().rules += 1;
    }
    for (role, members) in Roles::of(&rules).0.into_iter().map(|(name, role)| (name, role.members)) {
        for name in members.iter().filter_map(|member| member.strip_prefix("User:")) {
            all.entry(name.to_owned()).or_default().roles.push(role.clone());
        }
    }
    Ok(all.into_iter().collect())
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let users = all(visit).await?;
    let login = |user: &User| match (user.mechanisms.as_slice(), user.is_in_settings) {
        ([], false) => Cell::none().note("a certificate or a token, if any"),
        (mechanisms, is_in_settings) => {
            Cell::text(format::some(mechanisms.iter().chain(is_in_settings.then_some(&"PLAIN"))))
        }
    };
    let change = |name: &str, user: &User, label, rest| {
        (may_alter(visit) && !user.mechanisms.is_empty())
            .then(|| Link::new(label, params::path("access/users", name) + rest))
    };
    let rules = |name: &str| address("access/rules", &[("q", name)]);
    let table = Table::new("Users", &users)
        .text("User", |(name, _)| Cell::text(name))
        .text("Logs in with", |(_, user)| login(user))
        .text("Roles", |(_, user)| {
            if user.is_super { Cell::badge("Super user", Tone::Warn) } else { Cell::text(format::some(&user.roles)) }
        })
        .number("Rules", |(name, user)| {
            Cell::count(Figure::count(user.rules)).linked((user.rules > 0).then(|| rules(name)))
        })
        .actions(|(name, user)| {
            [
                change(name, user, "Change password", "/password"),
                change(name, user, "Delete", "/delete").map(Link::danger),
            ]
        })
        .searchable()
        .sorted("user")
        .empty(
            "No users yet",
            "Users log in on a listener with SASL (docs/security/tls-and-users.md). Choose Create user to add one.",
        );
    let page = page(visit).action(may_alter(visit), Link::new("Create user", "access/create-user").primary());
    Ok(page.block(table.html(visit)).reply(visit))
}

/// The mechanisms of a user, if it exists.
async fn known(visit: &Visit, name: &str) -> Result<Option<Vec<Mechanism>>> {
    visit.require(Operation::Alter, On::Cluster)?;
    Ok(users::list(&mut visit.client(), To::Any).await?.remove(name))
}

async fn named(visit: &Visit) -> Result<Vec<Mechanism>> {
    known(visit, visit.name()).await?.ok_or_else(|| Problem::unknown("user", visit.name(), []))
}

fn with_password<'a>(
    visit: &'a Visit,
    command: Command,
    name: &'a str,
    has: Vec<Mechanism>,
    wanted: Vec<Mechanism>,
) -> Plan<'a> {
    let apply = async move {
        let password = visit.form.raw("password").unwrap_or_default().to_owned();
        if password.is_empty() || visit.form.raw("again") != Some(&password) {
            return Err(Problem::invalid("The passwords are empty or differ. Nothing was changed."));
        }
        let hashes = visit.console.workers.run(move || Hashes::of(&password, &wanted)).await;
        only(users::alter(&mut visit.client(), &[users::Change::password(name, hashes, &has)]).await)?;
        Ok(Done::new(format!("User `{name}` {}.", if has.is_empty() { "is created" } else { "has another password" })))
    };
    Plan::new(command, apply)
        .secret(Field::password("password", "Password"))
        .secret(Field::password("again", "Password again"))
}

/// The mechanisms of SCRAM that this node's listeners have.
fn offered(visit: &Visit) -> Vec<&'static str> {
    let config = visit.console.broker.host().config();
    let all = config.sasl.listeners.iter().flatten().flat_map(|sasl| &sasl.mechanisms);
    all.filter_map(|(it, _)| if let Offered::Scram(scram) = it { Some(scram.name()) } else { None }).collect()
}

pub(crate) async fn create(visit: &Visit) -> Result<Reply> {
    let plan = async {
        let name = visit.form.required("name")?;
        if known(visit, name).await?.is_some() {
            return Err(Problem::invalid(format!("User `{name}` exists already.")));
        }
        let mechanism = visit.form.get("mechanism").and_then(Mechanism::parse).unwrap_or(Mechanism::Sha512);
        let command = Command::new("user create").operand(name).option("--mechanism", [mechanism.name()]);
        let login = if offered(visit).contains(&mechanism.name()) {
            format!("User `{name}` can log in with {}.", mechanism.name())
        } else {
            format!("No listener of this node offers {}, so `{name}` cannot log in with it here.", mechanism.name())
        };
        let plan = with_password(visit, command, name, Vec::new(), vec![mechanism]);
        Ok(plan.effect(login).effect("Its rights come from rules and roles."))
    };
    let mechanisms = MECHANISMS.map(|(mechanism, _)| (mechanism.name(), mechanism.name()));
    Form::new("Create a user", "Create user", back())
        .field(Field::text("name", "Name").required())
        .field(
            Field::choice("mechanism", "Mechanism", mechanisms)
                .value(offered(visit).into_iter().max().unwrap_or(Mechanism::Sha512.name())),
        )
        .run(visit, plan)
        .await
}

pub(crate) async fn set_password(visit: &Visit) -> Result<Reply> {
    let (name, has) = (visit.name(), named(visit).await?);
    let plan = with_password(visit, Command::new("user password").operand(name), name, has.clone(), has)
        .effect(format!("The old password of `{name}` stops working, and its sessions in the console end."))
        .effect("Its open Kafka connections continue.");
    Form::new("Change the password", "Change password", back()).run(visit, async { Ok(plan) }).await
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let (name, has) = (visit.name(), named(visit).await?);
    // A user that was created again has another salt.
    visit.image().security.scram_of(name).for_each(|(_, credential)| visit.review.depends_on(&credential.salt));
    let apply = async {
        only(users::alter(&mut visit.client(), &[users::Change::removal(name, &has)]).await)?;
        Ok(Done::new(format!("User `{name}` is deleted.")))
    };
    let plan = Plan::new(Command::new("user delete").operand(name), apply)
        .effect(format!("`{name}` can no longer log in, and its sessions in the console end."))
        .effect(
            "Its open Kafka connections continue. Its rules stay, and a later user of this name would inherit them.",
        )
        .confirms(name);
    Form::new("Delete the user", "Delete user", back()).run(visit, async { Ok(plan) }).await
}
