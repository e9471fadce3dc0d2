//! A client's permissions, for cores that do not hold its connection.

use std::net::IpAddr;
use std::sync::Arc;

use super::{AclIndex, Authorizer, Operation, ResourceType, Subject};
use crate::security::Principal;

/// A snapshot of a client's permissions. The default allows everything.
#[derive(Clone, Default, Debug)]
pub struct Rights(Option<Arc<Known>>);

#[derive(Debug)]
struct Known {
    authorizer: Arc<Authorizer>,
    rules: AclIndex,
    principal: Arc<Principal>,
    address: IpAddr,
}

impl Rights {
    pub fn new(authorizer: Arc<Authorizer>, rules: AclIndex, principal: Arc<Principal>, address: IpAddr) -> Self {
        Self(Some(Arc::new(Known { authorizer, rules, principal, address })))
    }

    /// Whether the operation is allowed on at least one possible resource of this type.
    pub fn allow_some(&self, operation: Operation, resource: ResourceType) -> bool {
        self.0.as_ref().is_none_or(|known| {
            let Known { authorizer, rules, principal, address } = &**known;
            authorizer.allows_some(rules, Subject { principal, address: *address }, operation, resource)
        })
    }

    pub fn allow(&self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|known| {
            let Known { authorizer, rules, principal, address } = &**known;
            authorizer.allows(rules, Subject { principal, address: *address }, operation, resource, name)
        })
    }
}
