//! Lists ACLs, and applies and shows a change of them.

use serde::Serialize;
use thalweg_admin::access::rules;
pub(super) use thalweg_admin::access::rules::{
    Change, Operation, Pattern, Permission, Resource, ResourceType, Rule, Rules,
};
use thalweg_client::To;

use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::Table;

pub(super) fn list(cluster: &mut Cluster) -> Result<Rules, Failure> {
    wait(rules::list(cluster.brokers(), To::Any))
}

/// At least the rules of these principals, and the records of their roles.
pub(super) fn of_principals(cluster: &mut Cluster, principals: &[String]) -> Result<Rules, Failure> {
    wait(thalweg_admin::access::rules_with_roles(cluster.brokers(), principals))
}

pub(super) fn missing(cluster: &mut Cluster, wanted: &Rules) -> Result<Vec<Rule>, Failure> {
    wait(rules::missing(cluster.brokers(), To::Any, wanted))
}

#[derive(Serialize)]
pub(super) struct Applied {
    #[serde(flatten)]
    change: Change,
    dry_run: bool,
}

pub(super) fn apply(cluster: &mut Cluster, change: Change, dry_run: bool) -> Result<Applied, Failure> {
    if !dry_run {
        wait(change.apply(cluster.brokers()))?;
    }
    Ok(Applied { change, dry_run })
}

impl Applied {
    pub(super) fn text(&self) -> String {
        let mut table = Table::new(["change", "principal", "permission", "operation", "resource", "host"]);
        for (change, rules) in [("+", &self.change.created), ("-", &self.change.deleted)] {
            rules.iter().for_each(|rule| table.row([change.to_owned()].into_iter().chain(rule.cells())));
        }
        match (self.change.is_empty(), self.dry_run) {
            (true, _) => "nothing to change".to_owned(),
            (false, true) => table.render() + "nothing was changed: run without --dry-run to apply this",
            (false, false) => table.render(),
        }
    }
}
