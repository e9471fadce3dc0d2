//! ACL checks of a request.
//!
//! Handlers call [`Context::check`] for a required permission and return its error like any other. They call
//! [`Context::is_allowed`] to omit resources that the client may not see.

use std::net::SocketAddr;
use std::sync::Arc;

use thalweg_model::security::Principal;
use thalweg_model::security::acl::{AclIndex, Authorizer, Operation, ResourceType, Rights, Subject};
use thalweg_protocol::error::ErrorCode;

use crate::cores::Shared;
use crate::request::Context;

const LOGGER: &str = "thalweg_broker::security";

/// The value of a response's authorized operations if the client did not request them.
pub const OPERATIONS_NOT_ASKED: i32 = i32::MIN;

impl Context {
    /// Whether the client may do this to the resource of this name.
    pub fn is_allowed(&self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        self.asks_authorizer(|authorizer, rules, who| authorizer.allows(rules, who, operation, resource, name))
    }

    /// The same for the cluster, which has one name.
    pub fn is_allowed_to_cluster(&self, operation: Operation) -> bool {
        self.is_allowed(operation, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// Whether the client may perform the operation on any resource of this type.
    pub fn is_allowed_somewhere(&self, operation: Operation, resource: ResourceType) -> bool {
        self.asks_authorizer(|authorizer, rules, who| authorizer.allows_some(rules, who, operation, resource))
    }

    /// Returns the resource's authorization error if the operation is denied.
    pub fn check(&self, operation: Operation, resource: ResourceType, name: &str) -> Result<(), ErrorCode> {
        if self.is_allowed(operation, resource, name) {
            return Ok(());
        }
        count_denial(&self.core.shared, &self.client.principal(), self.client.address, operation, resource, name);
        self.audit_denial(operation, resource, name);
        Err(resource.refusal())
    }

    pub fn check_topic(&self, operation: Operation, name: &str) -> Result<(), ErrorCode> {
        self.check(operation, ResourceType::Topic, name)
    }

    pub fn check_group(&self, operation: Operation, name: &str) -> Result<(), ErrorCode> {
        self.check(operation, ResourceType::Group, name)
    }

    pub fn check_transactional_id(&self, operation: Operation, name: &str) -> Result<(), ErrorCode> {
        self.check(operation, ResourceType::TransactionalId, name)
    }

    pub fn check_cluster(&self, operation: Operation) -> Result<(), ErrorCode> {
        self.check(operation, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// The client's allowed operations on a resource, as a bit set (KIP-430).
    pub fn authorized_operations(&self, resource: ResourceType, name: &str) -> i32 {
        operation_bits(resource, |operation| self.is_allowed(operation, resource, name))
    }

    /// The client's current rights, for use on another core.
    pub fn rights(&self) -> Rights {
        let Some(authorizer) = self.authorizer() else { return Rights::default() };
        let rules = self.core.view.image().security.acl_index.clone();
        Rights::new(Arc::clone(authorizer), rules, self.client.principal(), self.client.address.ip().to_canonical())
    }

    fn authorizer(&self) -> Option<&Arc<Authorizer>> {
        self.core.shared.config.authorizer.as_ref().filter(|_| !self.client.is_service_itself())
    }

    /// Without an authorizer, all operations are allowed.
    fn asks_authorizer(&self, ask: impl FnOnce(&Authorizer, &AclIndex, Subject<'_>) -> bool) -> bool {
        let Some(authorizer) = self.authorizer() else { return true };
        let principal = self.client.principal();
        let who = Subject { principal: &principal, address: self.client.address.ip().to_canonical() };
        ask(authorizer, &self.core.view.image().security.acl_index, who)
    }
}

pub(super) fn count_denial(
    shared: &Shared,
    principal: &Principal,
    client: SocketAddr,
    operation: Operation,
    resource: ResourceType,
    name: &str,
) {
    shared.metrics.requests_denied.add(1);
    tracing::debug!(target: LOGGER, %principal, %client, ?operation, ?resource, name, "denied");
}

pub(super) fn operation_bits(resource: ResourceType, is_allowed: impl Fn(Operation) -> bool) -> i32 {
    let allowed = resource.operations().iter().filter(|operation| is_allowed(**operation));
    allowed.fold(0, |bits, operation| bits | 1 << *operation as i8)
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_is_documented_what_each_api_asks_for() {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/security/acls.md"));
        let page = page.expect("the page exists");
        let missing = crate::dispatch::APIS.iter().map(|api| format!("{:?} ({})", api.key, api.key as i16));
        let missing: Vec<_> = missing.filter(|api| !page.contains(api)).collect();
        assert!(missing.is_empty(), "docs/security/acls.md says nothing of {missing:?}");
    }
}
