//! The ACLs that would no longer protect the restored records. Sans-IO.

use thalweg_messages::link::set_aside;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange};
use thalweg_model::security::acl::{ANY, Acl, AclFilter, ResourceType, pattern, permission};

use super::Scope;
use crate::point::Point;

/// The point must still have the cut's ACLs.
pub(super) fn unenforced(point: &Point, scope: &Scope, image: &ClusterImage, config: &Config) -> Option<Loss> {
    let was_closed = point.surroundings.as_ref().is_some_and(|surroundings| surroundings.denies_without_rules);
    let is_open = config.authorizer.as_ref().is_none_or(|authorizer| authorizer.allows_without_rules);
    let loss = |subject: String, detail: &str| Some(Loss::new(LossKind::UnknownSettings, subject, detail));

    let Scope::Topic { saved_name, restored_name } = scope else {
        let detail = match &config.authorizer {
            None if was_closed || saved_rules(point).next().is_some() => {
                "this cluster has no authorizer, so none of them holds here"
            }
            Some(_) if was_closed && is_open => {
                "this cluster has allow.everyone.if.no.acl.found, which opens each name without an ACL"
            }
            _ => return None,
        };
        return loss("the ACLs".to_owned(), detail);
    };

    let present = || image.security.acls.iter().map(|acl| &**acl);
    // The ACLs may have been deleted with the topic, or be those of another cluster.
    let old = rules_of(saved_name, present().chain(saved_rules(point)));
    let new = if config.authorizer.is_some() { rules_of(restored_name, present()) } else { Vec::new() };
    let opens = is_open && new.is_empty() && (was_closed || !old.is_empty());
    if !opens && !lifts_denial(&old, &new) {
        return None;
    }
    let detail = match config.authorizer {
        Some(_) => {
            format!("the ACLs that have kept users from `{saved_name}` do not hold for this name; add them first")
        }
        None => format!("this cluster has no authorizer, and users were kept from `{saved_name}`"),
    };
    loss(format!("topic {restored_name}"), &detail)
}

fn saved_rules(point: &Point) -> impl Iterator<Item = &Acl> {
    let lists = point.records.iter().filter_map(|record| match record {
        ImageRecord::Security { change: SecurityChange::CreateAcls { acls } } => Some(acls),
        _ => None,
    });
    lists.flatten()
}

/// The rules of its original count for a topic that a switch has set aside.
fn rules_of<'a>(topic: &str, acls: impl Iterator<Item = &'a Acl>) -> Vec<&'a Acl> {
    let covers = |name: &str, acl: &Acl| {
        let filter = AclFilter {
            resource_type: ResourceType::Topic as i8,
            resource_name: Some(name),
            pattern_type: pattern::MATCH,
            principal: None,
            host: None,
            operation: ANY,
            permission: ANY,
        };
        filter.matches(acl)
    };
    let is_inherited = |acl: &Acl| set_aside::originals(topic).any(|original| covers(original.stem, acl));
    acls.filter(|acl| covers(topic, acl) || is_inherited(acl)).collect()
}

/// A name that no rule allows anybody needs no denial.
fn lifts_denial(old: &[&Acl], new: &[&Acl]) -> bool {
    let is_repeated = |denial: &Acl| {
        new.iter().any(|rule| {
            rule.permission == permission::DENY
                && rule.principal == denial.principal
                && rule.host == denial.host
                && rule.operation == denial.operation
        })
    };
    let allows_anybody = new.iter().any(|rule| rule.permission == permission::ALLOW);
    allows_anybody && old.iter().any(|rule| rule.permission == permission::DENY && !is_repeated(rule))
}
