//! The ACLs of the sections `rules` and `roles`.

use thalweg_admin::access::roles::{self, Roles};
use thalweg_admin::access::rules::{Change, Permission, Rule, Rules};

use super::{Action, Batch, Plan, Pruning, Result, Site};
use crate::cluster::wait;

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let file = plan.file;
    let locations =
        [file.rules.as_ref().map(|rules| &rules.location), file.roles.as_ref().map(|roles| &roles.location)];
    let Some(location) = locations.into_iter().flatten().next() else { return Ok(()) };
    let Some(existing) = site.rules()? else {
        if wanted(plan, &Rules::new(), Pruning::On, &Roles::default()).is_empty() {
            return Ok(());
        }
        return Err(location
            .fail("the cluster has no authorizer, so no rule would apply")
            .hint("set authorizer.class.name: docs/security/acls.md"));
    };

    let spared = Roles::of(&existing.iter().filter(|rule| plan.spared.has_rule(rule)).cloned().collect());
    let staying = staying(plan, &existing, &spared);
    let created = in_order_of_creation(wanted(plan, &existing, plan.pruning, &spared).difference(&existing));
    if let Some(unmeant) = created.iter().find(|rule| rule.permission == Permission::Allow && !staying.contains(rule)) {
        let [principal, _, operation, resource, _] = unmeant.cells();
        let problem = format!(
            "{principal} would get {operation} on {resource}, because a role has members or rules beyond the file"
        );
        return Err(location
            .fail(problem)
            .hint("add those to the file, or delete them with --prune; `thalweg role` removes spared ones"));
    }
    plan.add_all(batch_of(Action::Create, created), |site, created| {
        let outcomes = apply(site, &Change { created: created.to_vec(), deleted: Vec::new() });
        outcomes.into_iter().map(|outcome| outcome.map_err(location.blame())).collect()
    });

    if plan.linked.has_rules {
        plan.warnings.push("a link copies rules to this cluster, so none counts as extra".to_owned());
        return Ok(());
    }
    let mut deleted =
        in_order_of_creation(existing.difference(&staying).filter(|rule| !is_kept(plan, &rule.principal)));
    deleted.reverse();
    deleted.retain(|rule| !plan.spared.keeps_rule(rule));
    plan.known_users.extend(existing.iter().map(|rule| name_of(&rule.principal).to_owned()));
    plan.pruned_users.extend(deleted.iter().map(|rule| name_of(&rule.principal).to_owned()));
    // `prune_all` turns the order round.
    plan.prune_all(batch_of(Action::Delete, deleted).reversed(), |site, deleted| {
        apply(site, &Change { created: Vec::new(), deleted: deleted.to_vec() })
    });
    Ok(())
}

/// Returns an outcome for each rule. After a failure, the cluster's list tells which ones are changed.
fn apply(site: &mut Site, change: &Change) -> Vec<Result<()>> {
    let rules = change.created.iter().map(|rule| (rule, true)).chain(change.deleted.iter().map(|rule| (rule, false)));
    let Err(failure) = wait(change.apply(site.cluster.brokers())) else { return rules.map(|_| Ok(())).collect() };

    let present = site.rules().ok().flatten();
    let outcome = |(rule, is_wanted): (&Rule, bool)| {
        let is_changed = present.as_ref().is_some_and(|present| present.contains(rule) == is_wanted);
        Err(if is_changed { failure.clone().into_late() } else { failure.clone() })
    };
    rules.map(outcome).collect()
}

/// The ACLs that are no extras. A role's spared members and rules add denials to them, but no grants.
fn staying(plan: &Plan<'_>, existing: &Rules, spared: &Roles) -> Rules {
    let mut staying = wanted(plan, existing, Pruning::On, &Roles::default());
    let denials =
        wanted(plan, existing, Pruning::On, spared).into_iter().filter(|rule| rule.permission == Permission::Deny);
    // The report lists those that are spared themselves.
    staying.extend(denials.filter(|rule| !plan.spared.has_rule(rule)));
    staying
}

/// The file's ACLs, and the existing ones of a section that it lacks.
fn wanted(plan: &Plan<'_>, existing: &Rules, pruning: Pruning, spared: &Roles) -> Rules {
    let existing_roles = Roles::of(existing);
    let of_existing_roles = existing_roles.acls();

    let mut all = Rules::new();
    match &plan.file.rules {
        Some(rules) => all.clone_from(&rules.value),
        None => all.extend(existing.difference(&of_existing_roles).cloned()),
    }
    match &plan.file.roles {
        Some(roles) => all.extend(with_extras(plan, roles.value.clone(), &existing_roles, pruning, spared).acls()),
        None => all.extend(existing.intersection(&of_existing_roles).cloned()),
    }
    all
}

/// All members of a role have all its rules, also the members and rules that stay beyond the file.
fn with_extras(plan: &Plan<'_>, mut roles: Roles, existing: &Roles, pruning: Pruning, spared: &Roles) -> Roles {
    for (name, role) in &mut roles.0 {
        let Some(existing) = existing.0.get(name) else { continue };
        role.members
            .extend(existing.members.iter().filter(|member| pruning == Pruning::Off || is_kept(plan, member)).cloned());
        if pruning == Pruning::Off {
            role.rules.extend(existing.rules.iter().cloned());
        }
        if let Some(spared) = spared.0.get(name) {
            role.members.extend(spared.members.iter().cloned());
            role.rules.extend(spared.rules.iter().cloned());
        }
    }
    roles
}

fn is_kept(plan: &Plan<'_>, principal: &str) -> bool {
    plan.keeps_user(name_of(principal))
}

/// The name by which `keep` knows a rule's principal.
fn name_of(principal: &str) -> &str {
    let principal = principal.strip_prefix(roles::MEMBER).unwrap_or(principal);
    principal.strip_prefix("User:").unwrap_or(principal)
}

/// A role's records precede their copies, and denials precede grants. An interrupted run thus opens nothing.
fn in_order_of_creation<'a>(rules: impl Iterator<Item = &'a Rule>) -> Vec<Rule> {
    let mut rules: Vec<_> = rules.cloned().collect();
    rules.sort_by_key(|rule| (!roles::is_record(rule), rule.permission));
    rules
}

fn batch_of(action: Action, rules: Vec<Rule>) -> Batch<Rule> {
    let one = |rule: &Rule| {
        let [principal, permission, operation, resource, host] = rule.cells();
        let from = if host == "*" { String::new() } else { format!(" from {host}") };
        match roles::membership(rule) {
            Some((role, member)) => action.of("member", &roles::principal(role), member),
            None => action.of("rule", &principal, format!("{permission} {operation} on {resource}{from}")),
        }
    };
    let mut batch = Batch::new();
    rules.into_iter().for_each(|rule| batch.push(vec![one(&rule)], rule));
    batch
}
