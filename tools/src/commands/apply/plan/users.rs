//! The SCRAM credentials of the section `users`.

use thalweg_admin::access::users::{self, Hashes};
use thalweg_client::To;
use thalweg_protocol::scram::Mechanism;

use super::{Action, Plan, Result, Site, Step};
use crate::cluster::wait;
use crate::commands::apply::file::users::User;

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.users else { return Ok(()) };
    let mut existing = wait(users::list(site.cluster.brokers(), To::Any))?;
    plan.known_users.extend(existing.keys().cloned());

    for (name, user) in wanted {
        let has = existing.remove(name).unwrap_or_default();
        let is_own = plan.own_user.as_ref() == Some(name);
        match set_password(plan, site, name, user, &has)? {
            step if is_own => plan.own_password = step,
            step => plan.additions.extend(step),
        }

        let extra = without(&has, &user.mechanisms);
        if !is_own && !user.mechanisms.is_empty() && !extra.is_empty() {
            plan.prune(vec![Action::Delete.of("mechanism", name, names(&extra))], move |site| {
                wait(users::remove(site.cluster.brokers(), name, |mechanism| extra.contains(mechanism)))
            });
        }
    }

    existing.retain(|name, _| !plan.keeps_user(name) && !plan.spared.keeps_user(name));
    plan.pruned_users.extend(existing.keys().cloned());
    for (name, has) in existing {
        plan.prune(vec![Action::Delete.of("user", &name, names(&has))], move |site| {
            wait(users::delete(site.cluster.brokers(), &name, &has))
        });
    }
    Ok(())
}

/// `has` are the user's mechanisms in the cluster. All of them get the password, so the old one works with none.
fn set_password<'a>(
    plan: &mut Plan<'a>,
    site: &mut Site,
    name: &'a str,
    user: &'a User,
    has: &[Mechanism],
) -> Result<Option<Step<'a>>> {
    let lacking = if has.is_empty() && user.mechanisms.is_empty() {
        vec![Mechanism::Sha512]
    } else {
        without(&user.mechanisms, has)
    };
    let password = match &user.password {
        Some(password) => password.reveal()?,
        None if lacking.is_empty() => return Ok(None),
        None => {
            let problem = format!("user `{name}` has no login with {} yet, so it needs a password", names(&lacking));
            return Err(user.place.fail(problem).hint("add password: {file: PATH} or password: {env: VARIABLE}"));
        }
    };

    let difference = if has.is_empty() {
        Action::Create.of("user", name, names(&lacking))
    } else if !lacking.is_empty() {
        Action::Alter.of("user", name, format!("password, also for {}", names(&lacking)))
    } else {
        match wait(users::has_password(site.cluster.brokers(), name, password))? {
            Some(false) => Action::Alter.of("user", name, "password"),
            Some(true) => return Ok(None),
            None => {
                plan.warnings.push(format!(
                    "{}: the password of `{name}` stays as it is: comparing it needs Thalweg 0.4, and the right to alter the cluster",
                    user.place
                ));
                return Ok(None);
            }
        }
    };

    let all = [has, &lacking].concat();
    let work = move |site: &mut Site| {
        wait(users::set_password(site.cluster.brokers(), name, Hashes::of(password, &all), &[]))
            .map_err(user.place.blame())
    };
    Ok(Some(Step { differences: vec![difference], work: Box::new(work) }))
}

fn without(all: &[Mechanism], others: &[Mechanism]) -> Vec<Mechanism> {
    all.iter().copied().filter(|mechanism| !others.contains(mechanism)).collect()
}

fn names(mechanisms: &[Mechanism]) -> String {
    mechanisms.iter().map(|mechanism| mechanism.name()).collect::<Vec<_>>().join(", ")
}
