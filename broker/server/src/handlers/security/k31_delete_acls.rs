//! DeleteAcls
//!
//! Behaviour: deletes and returns every ACL that matches a filter. Returns SECURITY_DISABLED without an authorizer.
//!
//! Version notes:
//! - v1 pattern types (KIP-290), v2 flexible, v3 the resource type USER (KIP-373)

use std::collections::BTreeSet;
use std::sync::Arc;

use thalweg_model::limits::ACLS_PER_REQUEST_MAX;
use thalweg_model::metadata::{SecurityChange, SecurityImage};
use thalweg_model::security::acl::{Acl, AclFilter};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use thalweg_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::k30_create_acls::{carry_out, check_right};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

/// The ACLs that match a filter.
type Found = Result<Vec<Arc<Acl>>, Refused>;

pub(crate) async fn handle(context: Context, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let image = context.core.image();
    let allowed = check_right(&context, request.filters.len());
    let mut doomed = BTreeSet::new();
    let mut found: Vec<Found> = Vec::with_capacity(request.filters.len());
    for filter in &request.filters {
        let matched = allowed.clone().and_then(|()| find(&image.security, &filter.into(), &mut doomed));
        found.push(matched);
    }
    let doomed = doomed.iter().map(|acl| Acl::clone(acl)).collect();
    if let Err(refused) = carry_out(&context, doomed, |acls| SecurityChange::DeleteAcls { acls }).await {
        found.iter_mut().filter(|found| found.is_ok()).for_each(|found| *found = Err(refused.clone()));
    }
    DeleteAclsResponse::default().with_filter_results(found.into_iter().map(told).collect())
}

fn find(security: &SecurityImage, filter: &AclFilter<'_>, doomed: &mut BTreeSet<Arc<Acl>>) -> Found {
    filter.check().map_err(|why| Refused::new(ErrorCode::InvalidRequest, why))?;
    let matched: Vec<_> = security.acls.iter().filter(|acl| filter.matches(acl)).cloned().collect();
    let new = matched.iter().filter(|acl| !doomed.contains(*acl)).count();
    if doomed.len() + new > ACLS_PER_REQUEST_MAX {
        let message = format!("Cannot remove more than {ACLS_PER_REQUEST_MAX} acls in a single delete operation.");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    doomed.extend(matched.iter().cloned());
    Ok(matched)
}

fn told(found: Found) -> DeleteAclsFilterResult {
    match found {
        Ok(acls) => {
            let acls = acls.iter().map(|acl| matching(acl)).collect();
            DeleteAclsFilterResult::default().with_error_message(None).with_matching_acls(acls)
        }
        Err(Refused { code, message }) => DeleteAclsFilterResult::default()
            .with_error_code(code.code())
            .with_error_message(Some(StrBytes::from_string(message))),
    }
}

fn matching(acl: &Acl) -> DeleteAclsMatchingAcl {
    let text = |text: &String| StrBytes::from_string(text.clone());
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type)
        .with_resource_name(text(&acl.resource_name))
        .with_pattern_type(acl.pattern_type)
        .with_principal(text(&acl.principal))
        .with_host(text(&acl.host))
        .with_operation(acl.operation)
        .with_permission_type(acl.permission)
}
