//! One request, with its visitor's identity and rights.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use hyper::HeaderMap;
use serde::de::DeserializeOwned;
use thalweg_client::driver::Client;
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_model::security::acl::{Acl, Operation, ResourceType, Rights, permission};
use thalweg_service::{Caller, Denial};

use crate::Console;
use crate::clients::Purpose;
use crate::limits::CHANGE_TIMEOUT;
use crate::login::{Identity, Pass};
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::ui::Review;

pub(crate) struct Visit {
    pub(crate) console: Rc<Console>,
    pub(crate) caller: Caller,
    pub(crate) identity: Identity,
    pub(crate) pass: Pass,
    pub(crate) rights: Rights,
    pub(crate) headers: HeaderMap,
    /// Without the base, and still percent-encoded.
    pub(crate) path: String,
    /// The path's parameters.
    pub(crate) names: Vec<String>,
    pub(crate) query: Params,
    /// The value that forms must send back.
    pub(crate) token: String,
    pub(crate) is_post: bool,
    pub(crate) form: Params,
    pub(crate) review: Review,
    /// An uploaded file.
    pub(crate) file: Bytes,
}

/// Something that access rules name.
#[derive(Clone, Copy)]
pub(crate) enum On<'a> {
    Cluster,
    Topic(&'a str),
    Group(&'a str),
    Transaction(&'a str),
}

impl<'a> On<'a> {
    const fn resource(self) -> (ResourceType, &'a str) {
        match self {
            Self::Cluster => (ResourceType::Cluster, ResourceType::CLUSTER_NAME),
            Self::Topic(name) => (ResourceType::Topic, name),
            Self::Group(name) => (ResourceType::Group, name),
            Self::Transaction(name) => (ResourceType::TransactionalId, name),
        }
    }
}

impl Visit {
    /// The path's first parameter.
    pub(crate) fn name(&self) -> &str {
        self.names.first().map_or("", String::as_str)
    }

    /// The visitor's client. A change gets connections of its own, which wait longer.
    pub(crate) fn client(&self) -> Client {
        let Console { broker, clients, .. } = &*self.console;
        if self.is_post {
            broker.client_with(crate::NAME, self.caller.clone(), CHANGE_TIMEOUT)
        } else {
            clients.of(broker, &self.caller, Purpose::Pages)
        }
    }

    pub(crate) fn image(&self) -> Arc<ClusterImage> {
        self.console.broker.host().image()
    }

    pub(crate) fn may(&self, operation: Operation, on: On<'_>) -> bool {
        let (resource, name) = on.resource();
        self.rights.allow(operation, resource, name)
    }

    pub(crate) fn may_see(&self, on: On<'_>) -> bool {
        self.may(Operation::Describe, on)
    }

    /// Whether a rule or a role covers every name, and no denial excepts one. It tells nothing of the names that exist.
    pub(crate) fn sees_all(&self, on: fn(&'static str) -> On<'static>) -> bool {
        let (image, (resource, all)) = (self.image(), on("*").resource());
        let may_see = |name: &str| self.rights.allow(Operation::Describe, resource, name);

        // Where names without rules are open to all, any rule can close one.
        let is_open = self.console.broker.host().config().authorizer.as_ref().is_some_and(|it| it.allows_without_rules);
        let may_hide = |acl: &&Arc<Acl>| is_open || acl.permission == permission::DENY;
        let rules = image.security.acls.iter().filter(|acl| acl.resource_type == resource as i8);
        may_see(all) && rules.filter(may_hide).all(|acl| may_see(&acl.resource_name))
    }

    pub(crate) fn sees_all_topics(&self) -> bool {
        self.sees_all(On::Topic)
    }

    /// Whether to offer a change. The broker decides on the change itself.
    pub(crate) fn may_change(&self, operation: Operation, on: On<'_>) -> bool {
        !self.console.settings.is_read_only && self.may(operation, on)
    }

    /// A denial is audited.
    pub(crate) fn require(&self, operation: Operation, on: On<'_>) -> Result<()> {
        if self.may(operation, on) {
            return Ok(());
        }
        let (resource, name) = on.resource();
        let denial = Denial { operation, resource, name: name.to_owned() };
        self.console.broker.host().note_denial(crate::NAME, &self.caller, &denial);
        let what = match on {
            On::Cluster => "the cluster".to_owned(),
            On::Topic(name) => format!("topic `{name}`"),
            On::Group(name) => format!("group `{name}`"),
            On::Transaction(name) => format!("transactional id `{name}`"),
        };
        Err(Problem::denied(format!("You lack the right `{operation:?}` on {what}.")))
    }

    /// A topic in this node's metadata. A change then depends on its id.
    pub(crate) fn topic(&self, name: &str) -> Result<Arc<Topic>> {
        let image = self.image();
        let found = self.require(Operation::Describe, On::Topic(name)).ok().and_then(|()| image.topic(name).cloned());
        self.review.depends_on(&found.as_ref().map(|topic| topic.id));
        let visible = image.topics.keys().map(|name| &**name).filter(|name| self.may_see(On::Topic(name)));
        found.ok_or_else(|| Problem::unknown("topic", name, visible))
    }

    /// Calls the schema registry as the visitor.
    pub(crate) async fn registry<T: DeserializeOwned>(&self, method: &str, target: &str, body: Vec<u8>) -> Result<T> {
        let body = self.console.registry()?.request(self.caller.clone(), method, target, body).await?;
        serde_json::from_slice(&body)
            .map_err(|error| Problem::busy(format!("The registry's answer is unreadable: {error}")))
    }
}
