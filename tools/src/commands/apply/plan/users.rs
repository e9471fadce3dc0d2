//! The SCRAM credentials of the section `users`.

use std::collections::BTreeMap;

use thalweg_admin::access::users::{self, Change, Hashes, Users};
use thalweg_client::To;
use thalweg_protocol::scram::Mechanism;

use super::{Action, Batch, Difference, Plan, Result, Site};
use crate::cluster::{wait, wait_each};
use crate::commands::apply::file::users::User;
use crate::progress;

/// A user with a password in the file. All of its mechanisms get the password, so the old one works with none.
struct Login<'a> {
    name: &'a str,
    user: &'a User,
    password: &'a str,
    /// The user's mechanisms in the cluster.
    has: Vec<Mechanism>,
    lacking: Vec<Mechanism>,
}

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.users else { return Ok(()) };
    let existing = wait(users::list(site.cluster.brokers(), To::Any))?;
    plan.known_users.extend(existing.keys().cloned());

    let mut logins = Vec::new();
    for (name, user) in wanted {
        logins.extend(Login::of(name, user, existing.get(name).cloned().unwrap_or_default())?);
    }
    plan_passwords(plan, site, logins)?;
    prune(plan, wanted, existing);
    Ok(())
}

fn plan_passwords<'a>(plan: &mut Plan<'a>, site: &mut Site, logins: Vec<Login<'a>>) -> Result<()> {
    let complete = logins.iter().filter(|login| login.lacking.is_empty());
    let complete: Vec<_> = complete.map(|login| (login.name, login.password)).collect();
    let compared = wait(users::have_passwords(site.cluster.brokers(), &complete))?;
    let has_password: BTreeMap<&str, Option<bool>> = complete.iter().map(|(name, _)| *name).zip(compared).collect();

    let mut others = Batch::new();
    for login in logins {
        match has_password.get(login.name) {
            Some(Some(true)) => {}
            Some(None) => plan.warnings.push(format!(
                "{}: the password of `{}` stays as it is: comparing it needs Thalweg 0.4, and the right to alter the cluster",
                login.user.location, login.name
            )),
            _ if plan.own_user.as_deref() == Some(login.name) => {
                plan.own_password = Batch::of(vec![login.difference()], login).into_step(set_passwords);
            }
            _ => others.push(vec![login.difference()], login),
        }
    }
    plan.add_all(others, set_passwords);
    Ok(())
}

fn set_passwords(site: &mut Site, logins: &[Login<'_>]) -> Vec<Result<()>> {
    let mut changes = Vec::new();
    for login in logins {
        progress::show(format!("hashed {} of {} passwords", changes.len(), logins.len()));
        let mechanisms = [login.has.as_slice(), &login.lacking].concat();
        changes.push(Change::password(login.name, Hashes::of(login.password, &mechanisms), &[]));
    }
    let outcomes = wait_each(users::alter(site.cluster.brokers(), &changes));
    logins.iter().zip(outcomes).map(|(login, outcome)| outcome.map_err(login.user.location.blame())).collect()
}

fn prune(plan: &mut Plan<'_>, wanted: &BTreeMap<String, User>, mut existing: Users) {
    let mut removals = Batch::new();
    for (name, user) in wanted {
        let extra = without(&existing.remove(name).unwrap_or_default(), &user.mechanisms);
        let is_own = plan.own_user.as_ref() == Some(name);
        if !is_own && !user.mechanisms.is_empty() && !extra.is_empty() {
            removals.push(vec![Action::Delete.of("mechanism", name, names(&extra))], Change::removal(name, &extra));
        }
    }

    existing.retain(|name, _| !plan.keeps_user(name) && !plan.spared.keeps_user(name));
    plan.pruned_users.extend(existing.keys().cloned());
    for (name, has) in existing {
        removals.push(vec![Action::Delete.of("user", &name, names(&has))], Change::removal(&name, &has));
    }
    plan.prune_all(removals, |site, removals| wait_each(users::alter(site.cluster.brokers(), removals)));
}

impl<'a> Login<'a> {
    /// `None` for a user who keeps its password.
    fn of(name: &'a str, user: &'a User, has: Vec<Mechanism>) -> Result<Option<Self>> {
        let lacking = if has.is_empty() && user.mechanisms.is_empty() {
            vec![Mechanism::Sha512]
        } else {
            without(&user.mechanisms, &has)
        };
        match &user.password {
            Some(password) => Ok(Some(Self { name, user, password: password.reveal()?, has, lacking })),
            None if lacking.is_empty() => Ok(None),
            None => {
                let problem =
                    format!("user `{name}` has no login with {} yet, so it needs a password", names(&lacking));
                Err(user.location.fail(problem).hint("add password: {file: PATH} or password: {env: VARIABLE}"))
            }
        }
    }

    fn difference(&self) -> Difference {
        if self.has.is_empty() {
            Action::Create.of("user", self.name, names(&self.lacking))
        } else if self.lacking.is_empty() {
            Action::Alter.of("user", self.name, "password")
        } else {
            Action::Alter.of("user", self.name, format!("password, also for {}", names(&self.lacking)))
        }
    }
}

fn without(all: &[Mechanism], others: &[Mechanism]) -> Vec<Mechanism> {
    all.iter().copied().filter(|mechanism| !others.contains(mechanism)).collect()
}

fn names(mechanisms: &[Mechanism]) -> String {
    mechanisms.iter().map(|mechanism| mechanism.name()).collect::<Vec<_>>().join(", ")
}
