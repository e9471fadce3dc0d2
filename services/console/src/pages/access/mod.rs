//! Users, rules, roles and quotas, the clients and transactions at work, and the audit log.

pub(crate) mod audit;
pub(crate) mod check;
pub(crate) mod clients;
pub(crate) mod quotas;
pub(crate) mod roles;
pub(crate) mod rules;
pub(crate) mod transactions;
pub(crate) mod users;

use thalweg_model::security::acl::Operation;

use crate::ui::{Link, Page};
use crate::visit::{On, Visit};

/// The heading and the tabs that these pages share.
fn page(visit: &Visit) -> Page {
    let (sees, sees_settings) = (visit.may_see(On::Cluster), visit.may(Operation::DescribeConfigs, On::Cluster));
    Page::new("Access")
        .tab(sees, Link::new("Users", "access"))
        .tab(sees, Link::new("Rules", "access/rules"))
        .tab(sees, Link::new("Roles", "access/roles"))
        .tab(sees, Link::new("Check", "access/check"))
        .tab(sees_settings, Link::new("Quotas", "access/quotas"))
        .tab(sees_settings, Link::new("Clients", "access/clients"))
        .tab(true, Link::new("Transactions", "access/transactions"))
        .tab(sees, Link::new("Audit log", "access/audit"))
}

/// The right to change users and rules.
fn may_alter(visit: &Visit) -> bool {
    visit.may_change(Operation::Alter, On::Cluster)
}

/// As commands take it.
fn user_of(principal: &str) -> &str {
    principal.strip_prefix("User:").unwrap_or(principal)
}
