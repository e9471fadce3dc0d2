//! CreateAcls
//!
//! Behaviour: creates the valid ACLs and rejects each invalid one separately. Creating an existing ACL has no effect.
//! The response is sent once this node enforces the ACLs, and other nodes follow shortly. Returns SECURITY_DISABLED
//! without an authorizer. A long list takes effect in steps, its denials first.
//!
//! Version notes:
//! - v1 pattern types (KIP-290), v2 flexible, v3 the resource type USER (KIP-373)

use thalweg_model::limits::{ACLS_MAX, ACLS_PER_COMMAND_MAX, ACLS_PER_REQUEST_MAX};
use thalweg_model::metadata::{Command, SecurityChange, SecurityImage};
use thalweg_model::security::acl::{Acl, Operation, permission};
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::create_acls_response::AclCreationResult;
use thalweg_protocol::messages::{CreateAclsRequest, CreateAclsResponse};

use crate::handlers::capacity::MetadataCapacity;
use crate::handlers::changes::Changes;
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

struct Plan {
    results: Vec<AclCreationResult>,
    changes: Changes,
    /// The positions in `results` of each command's ACLs.
    slots: Vec<Vec<usize>>,
}

pub(crate) async fn handle(context: Context, request: CreateAclsRequest) -> CreateAclsResponse {
    let Plan { mut results, changes, slots } =
        context.compute(request.creations.len(), move |view| plan(view, &request.creations)).await;

    let fail = |command: usize, refused: Refused| {
        for slot in slots.get(command).into_iter().flatten() {
            if let Some(result) = results.get_mut(*slot) {
                *result = told(Err(refused.clone()));
            }
        }
    };
    changes.commit(&context.core, fail).await;
    CreateAclsResponse::default().with_results(results)
}

fn plan(view: &View, creations: &[AclCreation]) -> Plan {
    let (outcomes, acls) = match check_right(view, creations.len()) {
        Ok(()) => read_all(&view.image.security, creations),
        Err(refused) => (vec![Err(refused); creations.len()], Vec::new()),
    };

    let valid_slots = outcomes.iter().enumerate().filter(|(_, outcome)| outcome.is_ok()).map(|(slot, _)| slot);
    let mut valid: Vec<(usize, Acl)> = valid_slots.zip(acls).collect();
    // No step may grant what a later one denies.
    valid.sort_by_key(|(_, acl)| acl.permission != permission::DENY);
    let (slots, acls): (Vec<usize>, Vec<Acl>) = valid.into_iter().unzip();

    let results = outcomes.into_iter().map(|outcome| told(outcome.map_err(|refused| view.brief(refused))));
    Plan {
        results: results.collect(),
        changes: in_commands(&acls, |acls| SecurityChange::CreateAcls { acls }),
        slots: slots.chunks(ACLS_PER_COMMAND_MAX).map(<[usize]>::to_vec).collect(),
    }
}

/// Returns the validation result for each entry, and the valid ACLs.
fn read_all(security: &SecurityImage, creations: &[AclCreation]) -> (Vec<Result<(), Refused>>, Vec<Acl>) {
    let mut capacity = MetadataCapacity::new("ACLs", security.acls.len(), ACLS_MAX);
    let mut acls = Vec::new();
    let mut take = |creation: &AclCreation| -> Result<(), Refused> {
        let acl = read(creation)?;
        if !security.acls.contains(&acl) {
            capacity.take()?;
        }
        acls.push(acl);
        Ok(())
    };
    let results = creations.iter().map(&mut take).collect();
    (results, acls)
}

/// The checks shared by CreateAcls and DeleteAcls.
pub(super) fn check_right(view: &View, count: usize) -> Result<(), Refused> {
    view.check_cluster(Operation::Alter)?;
    if view.shared.config.authorizer.is_none() {
        return Err(Refused::new(ErrorCode::SecurityDisabled, "No Authorizer is configured."));
    }
    if count > ACLS_PER_REQUEST_MAX {
        let message = format!("The request has more than {ACLS_PER_REQUEST_MAX} ACLs or filters: split it.");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

/// One command for each chunk of ACLs, to keep the controller's log entries small.
pub(super) fn in_commands(acls: &[Acl], change: fn(Vec<Acl>) -> SecurityChange) -> Changes {
    acls.chunks(ACLS_PER_COMMAND_MAX).map(|part| Command::from(change(part.to_vec()))).collect()
}

fn read(creation: &AclCreation) -> Result<Acl, Refused> {
    Acl::try_from(creation).map_err(|invalid| Refused::new(ErrorCode::InvalidRequest, invalid.to_string()))
}

fn told(outcome: Result<(), Refused>) -> AclCreationResult {
    let mut result = AclCreationResult::default();
    if let Err(refused) = outcome {
        refused.write(&mut result.error_code, &mut result.error_message);
    }
    result
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use thalweg_model::security::acl::{ANY, ResourceType, pattern};
    use thalweg_protocol::StrBytes;

    use super::*;

    fn creation() -> AclCreation {
        AclCreation::default()
            .with_resource_type(ResourceType::Topic as i8)
            .with_resource_name(StrBytes::from_static_str("t"))
            .with_resource_pattern_type(pattern::PREFIXED)
            .with_principal(StrBytes::from_static_str("User:alice"))
            .with_host(StrBytes::from_static_str("*"))
            .with_operation(Operation::Read as i8)
            .with_permission_type(permission::ALLOW)
    }

    #[test]
    fn rules_that_cannot_be_are_refused_in_kafkas_words() {
        assert_eq!(read(&creation()).unwrap().principal, "User:alice");
        let text = StrBytes::from_static_str;
        for (creation, expected) in [
            (creation().with_resource_type(4), "The only valid name for the CLUSTER resource is kafka-cluster"),
            (creation().with_resource_name(text("")), "Invalid empty resource name"),
            (creation().with_resource_type(ANY), "Invalid resourceType ANY"),
            (creation().with_resource_type(8), "Invalid resourceType UNKNOWN"),
            (creation().with_resource_pattern_type(pattern::MATCH), "Invalid patternType MATCH"),
            (creation().with_operation(ANY), "Invalid operation ANY"),
            (creation().with_permission_type(0), "Invalid permissionType UNKNOWN"),
            (creation().with_principal(text("alice")), "Could not parse principal from `alice`"),
            (creation().with_host(StrBytes::from_string("x".repeat(1_025))), "longer than 1024 bytes"),
        ] {
            let refused = read(&creation).unwrap_err();
            assert_eq!(refused.code, ErrorCode::InvalidRequest);
            assert!(refused.message.contains(expected), "{}", refused.message);
        }
    }

    #[test]
    fn a_cluster_has_only_so_many_rules() {
        let named = |name| creation().with_resource_name(StrBytes::from_string(name));
        let mut security = SecurityImage::default();
        let known: Vec<AclCreation> = (0..ACLS_MAX - 1).map(|index| named(index.to_string())).collect();
        let acls = known.iter().map(|creation| read(creation).unwrap()).collect();
        security.create_acls(acls);

        let asked = [known[0].clone(), named("last".to_owned()), named("more".to_owned()), known[1].clone()];
        let (results, new) = read_all(&security, &asked);
        let codes: Vec<_> = results.into_iter().map(|result| result.err().map(|refused| refused.code)).collect();
        assert_eq!(codes, [None, None, Some(ErrorCode::PolicyViolation), None]);
        // What is known here may just have been deleted elsewhere.
        assert_eq!(new, [0, 1, 3].map(|index| read(&asked[index]).unwrap()));
    }
}
