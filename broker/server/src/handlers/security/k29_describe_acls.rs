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
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

pub(crate) async fn handle(context: Context, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let response = DescribeAclsResponse::default().with_error_message(None);
    if let Err(Refused { code, message }) = check(&context) {
        return response.with_error_code(code.code()).with_error_message(Some(StrBytes::from_string(message)));
    }
    let filter = AclFilter::from(&request);
    let image = context.core.image();
    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    // The ACLs of one resource pattern are adjacent.
    for acl in image.security.acls.iter().filter(|acl| filter.matches(acl)) {
        match resources.last_mut().filter(|last| is_about(last, acl)) {
            Some(last) => last.acls.push(describe(acl)),
            None => resources.push(
                DescribeAclsResource::default()
                    .with_resource_type(acl.resource_type)
                    .with_resource_name(StrBytes::from_string(acl.resource_name.clone()))
                    .with_pattern_type(acl.pattern_type)
                    .with_acls(vec![describe(acl)]),
            ),
        }
    }
    response.with_resources(resources)
}

fn check(context: &Context) -> Result<(), Refused> {
    context.check_cluster(Operation::Describe)?;
    if context.core.shared.config.authorizer.is_none() {
        return Err(Refused::new(ErrorCode::SecurityDisabled, "No Authorizer is configured on the broker"));
    }
    Ok(())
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
