//! The user that a consumer acts for. A later request's token may name other groups than the first one's.

use std::cell::RefCell;
use std::sync::Arc;

use thalweg_client::driver::Client;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::acl::Rights;
use thalweg_service::{Broker, Caller};

use crate::NAME;
use crate::budget::Budget;
use crate::limits::NODE_TIMEOUT;

pub(super) struct Access {
    pub(super) broker: Broker,
    /// For what the consumer keeps: records, partitions and names.
    pub(super) memory: Budget,
    caller: RefCell<Caller>,
    client: RefCell<Client>,
}

impl Access {
    pub(super) fn new(broker: &Broker, memory: Budget, caller: &Caller) -> Self {
        let client = broker.client_with(NAME, caller.clone(), NODE_TIMEOUT);
        Self { broker: broker.clone(), memory, caller: RefCell::new(caller.clone()), client: RefCell::new(client) }
    }

    /// Further joins, commits and connections have this caller's groups.
    pub(super) fn follow(&self, caller: &Caller) {
        if caller.principal.group_names() != self.user_groups() {
            self.client.replace(self.broker.client_with(NAME, caller.clone(), NODE_TIMEOUT));
            self.caller.replace(caller.clone());
        }
    }

    pub(super) fn user_groups(&self) -> Vec<String> {
        self.caller.borrow().principal.group_names()
    }

    pub(super) fn client(&self) -> Client {
        self.client.borrow().clone()
    }

    pub(super) fn rights(&self) -> Rights {
        self.broker.rights(&self.caller.borrow())
    }

    pub(super) fn image(&self) -> Arc<ClusterImage> {
        self.broker.host().image()
    }
}
