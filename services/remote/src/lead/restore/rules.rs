//! The ACLs that would no longer protect the restored records. Sans-IO.

use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange};
use thalweg_model::security::acl::{ANY, Acl, AclFilter, ResourceType, pattern, permission};

use super::Scope;
use crate::point::Point;

pub(super) fn unenforced(point: &Point, scope: &Scope, image: &ClusterImage, config: &Config) -> Option<Loss> {
    let (subject, detail) = match (scope, &config.authorizer) {
        (Scope::Cluster, None) if point.records.iter().any(has_rules) => {
            ("the ACLs".to_owned(), "this cluster has no authorizer, so none of them holds here".to_owned())
        }
        (Scope::Topic { saved_name, restored_name }, Some(authorizer)) => {
            let (old, new) = (rules_of(image, saved_name), rules_of(image, restored_name));
            let opens = authorizer.allows_without_rules && !old.is_empty() && new.is_empty();
            if !opens && !lifts_denial(&old, &new) {
                return None;
            }
            let detail =
                format!("the ACLs that keep users from `{saved_name}` do not hold for this name; add them first");
            (format!("topic {restored_name}"), detail)
        }
        _ => return None,
    };
    Some(Loss::new(LossKind::UnknownSettings, subject, detail))
}

const fn has_rules(record: &ImageRecord) -> bool {
    matches!(record, ImageRecord::Security { change: SecurityChange::CreateAcls { .. } })
}

fn rules_of<'a>(image: &'a ClusterImage, topic: &str) -> Vec<&'a Acl> {
    let filter = AclFilter {
        resource_type: ResourceType::Topic as i8,
        resource_name: Some(topic),
        pattern_type: pattern::MATCH,
        principal: None,
        host: None,
        operation: ANY,
        permission: ANY,
    };
    let matches = filter.search(&image.security.acls, &image.security.acl_index);
    matches.acls.into_iter().map(|acl| &**acl).collect()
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
