//! DescribeAcls
//!
//! Behaviour: returns the ACLs that match the filter, grouped by resource pattern. Returns SECURITY_DISABLED without an
//! authorizer.
//!
//! Version notes:
//! - v1 pattern types (KIP-290), v2 flexible, v3 the resource type USER (KIP-373)

use thalweg_model::security::acl::{Acl, AclFilter, Operation};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use thalweg_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

pub(crate) async fn handle(context: Context, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let describing = move |view: &View| {
        let mut response = DescribeAclsResponse::default().with_error_message(None);
        match describe_all(view, &AclFilter::from(&request)) {
            Ok(resources) => response.resources = resources,
            Err(refused) => refused.write(&mut response.error_code, &mut response.error_message),
        }
        response
    };
    context.compute(context.core.image().security.acls.len(), describing).await
}

fn describe_all(view: &View, filter: &AclFilter<'_>) -> Result<Vec<DescribeAclsResource>, Refused> {
    view.check_cluster(Operation::Describe)?;
    if view.shared.config.authorizer.is_none() {
        return Err(Refused::new(ErrorCode::SecurityDisabled, "No Authorizer is configured on the broker"));
    }

    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    // The ACLs of one resource pattern are adjacent.
    for acl in view.image.security.search_acls(filter).acls {
        let description = describe(acl);
        view.allowance.pay_for(&description)?;
        if let Some(last) = resources.last_mut().filter(|last| is_about(last, acl)) {
            last.acls.push(description);
            continue;
        }

        let resource = DescribeAclsResource::default()
            .with_resource_type(acl.resource_type)
            .with_resource_name(StrBytes::from_string(acl.resource_name.clone()))
            .with_pattern_type(acl.pattern_type);
        view.allowance.pay_for(&resource)?;
        resources.push(resource.with_acls(vec![description]));
    }
    Ok(resources)
}

fn is_about(resource: &DescribeAclsResource, acl: &Acl) -> bool {
    (resource.resource_type, resource.pattern_type) == (acl.resource_type, acl.pattern_type)
        && resource.resource_name.as_str() == acl.resource_name
}

fn describe(acl: &Acl) -> AclDescription {
    AclDescription::default()
        .with_principal(StrBytes::from_string(acl.principal.clone()))
        .with_host(StrBytes::from_string(acl.host.clone()))
        .with_operation(acl.operation)
        .with_permission_type(acl.permission)
}
