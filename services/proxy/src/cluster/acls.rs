//! The ACLs of v3.

use serde::{Deserialize, Serialize};
use serde_json::json;
use thalweg_client::{Brokers as _, To, check_with_message, text};
use thalweg_model::limits::ACLS_MAX;
use thalweg_model::security::acl::{self, Operation, ResourceType, words};
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use thalweg_protocol::{Quoted, StrBytes};

use super::listing::{Address, Listing};
use crate::error::{Code, Result};
use crate::formats::json::List;
use crate::http::{Call, Reply};

/// The names of one of Kafka's enumerations, by number.
pub(super) struct Words(pub(super) &'static [&'static str]);

const RESOURCE_TYPES: Words =
    Words(&["UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"]);
const PATTERN_TYPES: Words = Words(words::PATTERN_TYPES);
const PERMISSIONS: Words = Words(words::PERMISSIONS);
pub(super) const OPERATIONS: Words = Words(words::OPERATIONS);
const FILTER_FIELDS: [&str; 7] =
    ["resource_type", "resource_name", "pattern_type", "principal", "host", "operation", "permission"];

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Acl<T> {
    resource_type: T,
    resource_name: T,
    pattern_type: T,
    principal: T,
    host: T,
    operation: T,
    permission: T,
}

impl Words {
    pub(super) fn word(&self, number: i8) -> &'static str {
        usize::try_from(number).ok().and_then(|index| self.0.get(index)).unwrap_or(&"UNKNOWN")
    }

    fn number(&self, field: &str, given: &str, wildcards: Wildcards) -> Result<i8> {
        let is_allowed = |word: &str| wildcards == Wildcards::Allowed || !["ANY", "MATCH"].contains(&word);
        let choices = || (0..).zip(self.0).skip(1).filter(|(_, word)| is_allowed(word));
        let listed = || choices().map(|(_, word)| *word).collect::<Vec<_>>().join(", ");
        let found = choices().find(|(_, word)| word.eq_ignore_ascii_case(given));
        found
            .map(|(number, _)| number)
            .ok_or_else(|| Code::BadRequest.because(format_args!("{field} must be one of {}.", listed())))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wildcards {
    Allowed,
    Refused,
}

impl Acl<&str> {
    fn add_to(&self, listing: &mut Listing<'_>, call: &Call) -> Result<()> {
        let values = [
            self.resource_type,
            self.resource_name,
            self.pattern_type,
            self.principal,
            self.host,
            self.operation,
            self.permission,
        ];
        let mut address = Address::of_cluster(call).part("acls");
        address.url += "?";
        address.url +=
            &form_urlencoded::Serializer::new(String::new()).extend_pairs(FILTER_FIELDS.iter().zip(values)).finish();
        listing.push(&address, json!(self))
    }
}

impl Acl<String> {
    fn creation(&self) -> Result<AclCreation> {
        Ok(AclCreation::default()
            .with_resource_type(RESOURCE_TYPES.number("resource_type", &self.resource_type, Wildcards::Refused)?)
            .with_resource_name(text(&self.resource_name))
            .with_resource_pattern_type(PATTERN_TYPES.number("pattern_type", &self.pattern_type, Wildcards::Refused)?)
            .with_principal(text(&self.principal))
            .with_host(text(&self.host))
            .with_operation(OPERATIONS.number("operation", &self.operation, Wildcards::Refused)?)
            .with_permission_type(PERMISSIONS.number("permission", &self.permission, Wildcards::Refused)?))
    }
}

/// `absent` stands for an enumeration that the query lacks.
fn filter_in(call: &Call, absent: &str) -> Result<DeleteAclsFilter> {
    // A misspelt field would widen the filter.
    let mut pairs = form_urlencoded::parse(call.head.uri.query().unwrap_or_default().as_bytes());
    if let Some((unknown, _)) = pairs.find(|(field, _)| !FILTER_FIELDS.contains(&&**field)) {
        return Err(Code::BadRequest.because(format_args!(
            "A filter has {}, but not {}.",
            FILTER_FIELDS.join(", "),
            Quoted(unknown)
        )));
    }
    let name = |field| -> Option<StrBytes> {
        call.query_values(field).find(|value| !value.is_empty()).map(|value| text(&value))
    };
    let number =
        |words: Words, field| words.number(field, name(field).as_deref().unwrap_or(absent), Wildcards::Allowed);
    Ok(DeleteAclsFilter::default()
        .with_resource_type_filter(number(RESOURCE_TYPES, "resource_type")?)
        .with_resource_name_filter(name("resource_name"))
        .with_pattern_type_filter(number(PATTERN_TYPES, "pattern_type")?)
        .with_principal_filter(name("principal"))
        .with_host_filter(name("host"))
        .with_operation(number(OPERATIONS, "operation")?)
        .with_permission_type(number(PERMISSIONS, "permission")?))
}

pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let filter = filter_in(call, "ANY")?;
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(filter.resource_type_filter)
        .with_resource_name_filter(filter.resource_name_filter)
        .with_pattern_type_filter(filter.pattern_type_filter)
        .with_principal_filter(filter.principal_filter)
        .with_host_filter(filter.host_filter)
        .with_operation(filter.operation)
        .with_permission_type(filter.permission_type);
    let response = call.client().call(To::Any, &request).await?;
    check_with_message("cannot list the ACLs", response.error_code, response.error_message.as_deref())?;

    let mut listing = Listing::list(call, "KafkaAcl");
    for (resource, entry) in
        response.resources.iter().flat_map(|resource| resource.acls.iter().map(move |entry| (resource, entry)))
    {
        let acl = Acl {
            resource_type: RESOURCE_TYPES.word(resource.resource_type),
            resource_name: &resource.resource_name,
            pattern_type: PATTERN_TYPES.word(resource.pattern_type),
            principal: &entry.principal,
            host: &entry.host,
            operation: OPERATIONS.word(entry.operation),
            permission: PERMISSIONS.word(entry.permission_type),
        };
        acl.add_to(&mut listing, call)?;
    }
    listing.finish()
}

pub(crate) async fn create(call: &Call) -> Result<Reply> {
    create_all(call, &[call.json()?]).await
}

pub(crate) async fn create_batch(call: &Call) -> Result<Reply> {
    #[derive(Deserialize)]
    struct Request {
        data: List<Acl<String>>,
    }

    create_all(call, &call.json::<Request>()?.data.0).await.map(|reply| reply.status(204))
}

/// A refusal means that nothing was created. CreateAcls itself would create the valid entries.
async fn create_all(call: &Call, acls: &[Acl<String>]) -> Result<Reply> {
    let creations: Vec<_> = acls.iter().map(Acl::creation).collect::<Result<_>>()?;
    call.require(Operation::Alter, ResourceType::Cluster, ResourceType::CLUSTER_NAME)?;
    require_acceptable(call, &creations)?;

    let request = CreateAclsRequest::default().with_creations(creations);
    let results = call.client().call(To::Any, &request).await?.results;
    let created = results.iter().filter(|result| result.error_code == 0).count();
    for result in &results {
        match check_with_message("cannot create an ACL", result.error_code, result.error_message.as_deref()) {
            Ok(()) => {}
            Err(error) if created == 0 => return Err(error.into()),
            // Another request has used up the room meanwhile.
            Err(error) => {
                let all = results.len();
                return Err(Code::Failed.because(format_args!("Only {created} of {all} ACLs were created: {error}")));
            }
        }
    }
    Ok(Reply::empty(201))
}

/// Fails if the broker would refuse an entry.
fn require_acceptable(call: &Call, creations: &[AclCreation]) -> Result<()> {
    let refusal = |why: String| Code::RefusedByKafka.because(format_args!("No ACL was created. {why}"));
    let image = call.proxy.broker.host().image();
    let mut count = image.security.acls.len();
    for (index, creation) in creations.iter().enumerate() {
        let valid = acl::Acl::try_from(creation).map_err(|invalid| refusal(format!("Entry {index}: {invalid}")))?;
        if image.security.acls.contains(&valid) {
            continue;
        }
        count += 1;
        if count > ACLS_MAX {
            return Err(refusal(format!("A cluster can have at most {ACLS_MAX} ACLs: delete unused ones.")));
        }
    }
    Ok(())
}

/// The query must spell out each enumeration, so a bare request deletes nothing.
pub(crate) async fn delete(call: &Call) -> Result<Reply> {
    // A script's unset variable would widen the filter.
    if let Some(field) = FILTER_FIELDS.iter().find(|field| call.query_values(field).any(|value| value.is_empty())) {
        return Err(
            Code::BadRequest.because(format_args!("{field} is empty. Give it a value, or leave it out to match all."))
        );
    }
    let request = DeleteAclsRequest::default().with_filters(vec![filter_in(call, "")?]);
    let mut listing = Listing::list(call, "KafkaAcl");
    for result in call.client().call(To::Any, &request).await?.filter_results {
        check_with_message("cannot delete the ACLs", result.error_code, result.error_message.as_deref())?;
        for gone in &result.matching_acls {
            check_with_message("cannot delete an ACL", gone.error_code, gone.error_message.as_deref())?;
            let acl = Acl {
                resource_type: RESOURCE_TYPES.word(gone.resource_type),
                resource_name: &gone.resource_name,
                pattern_type: PATTERN_TYPES.word(gone.pattern_type),
                principal: &gone.principal,
                host: &gone.host,
                operation: OPERATIONS.word(gone.operation),
                permission: PERMISSIONS.word(gone.permission_type),
            };
            acl.add_to(&mut listing, call).map_err(|error| {
                let count = result.matching_acls.len();
                error.code.because(format_args!("All {count} matching ACLs are deleted, but their list is too long."))
            })?;
        }
    }
    listing.finish()
}
