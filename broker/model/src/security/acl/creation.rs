//! The validation of a new ACL. The checks and messages are those of Kafka's `AclApis` and `AclControlManager`.

use thalweg_protocol::Quoted;
use thalweg_protocol::messages::create_acls_request::AclCreation;

use super::{ANY, Acl, Operation, ResourceType, pattern, permission};
use crate::limits::ACL_TEXT_LENGTH_MAX;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidAcl {
    #[error("The only valid name for the CLUSTER resource is {}", ResourceType::CLUSTER_NAME)]
    ClusterName,
    #[error("Invalid empty resource name")]
    EmptyName,
    #[error("Invalid {field} {given}")]
    Number { field: &'static str, given: &'static str },
    #[error(
        "Could not parse principal from `{0}` (no colon is present separating the principal type from the principal \
         name)"
    )]
    Principal(String),
    #[error("A name in an ACL is longer than {ACL_TEXT_LENGTH_MAX} bytes.")]
    TooLong,
}

impl TryFrom<&AclCreation> for Acl {
    type Error = InvalidAcl;

    fn try_from(creation: &AclCreation) -> Result<Self, InvalidAcl> {
        let name = creation.resource_name.as_str();
        if creation.resource_type == ResourceType::Cluster as i8 && name != ResourceType::CLUSTER_NAME {
            return Err(InvalidAcl::ClusterName);
        }
        if name.is_empty() {
            return Err(InvalidAcl::EmptyName);
        }

        let numbers = [
            ("resourceType", creation.resource_type, 2, ResourceType::LAST),
            ("patternType", creation.resource_pattern_type, pattern::LITERAL, pattern::PREFIXED),
            ("operation", creation.operation, 2, Operation::LAST),
            ("permissionType", creation.permission_type, permission::DENY, permission::ALLOW),
        ];
        if let Some((field, given, ..)) = numbers.into_iter().find(|(_, given, min, max)| !(min..=max).contains(&given))
        {
            let given = match given {
                ANY => "ANY",
                pattern::MATCH => "MATCH",
                _ => "UNKNOWN",
            };
            return Err(InvalidAcl::Number { field, given });
        }

        let principal = creation.principal.as_str();
        if !principal.contains(':') {
            return Err(InvalidAcl::Principal(Quoted(principal).to_string()));
        }
        if [name, principal, creation.host.as_str()].iter().any(|text| text.len() > ACL_TEXT_LENGTH_MAX) {
            return Err(InvalidAcl::TooLong);
        }
        Ok(Self {
            resource_type: creation.resource_type,
            resource_name: name.to_owned(),
            pattern_type: creation.resource_pattern_type,
            principal: principal.to_owned(),
            host: creation.host.to_string(),
            operation: creation.operation,
            permission: creation.permission_type,
        })
    }
}
