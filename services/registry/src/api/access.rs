//! Rights and modes. A subject has the access rules of its topic, and a context those of the cluster.

use std::cell::Cell;

use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_service::Denial;

use super::Call;
use crate::error::{Code, Error, Result, refuse};
use crate::model::{Association, Config, Subject};

/// The versions that a request may still look at, in its search for one that the user may read.
pub(crate) struct Visits(Cell<usize>);

impl Visits {
    pub(crate) const fn at_most(count: usize) -> Self {
        Self(Cell::new(count))
    }

    /// If so, the request's outcome is void.
    pub(crate) const fn are_used_up(&self) -> bool {
        self.0.get() == 0
    }

    pub(super) fn take(&self) -> bool {
        self.0.update(|left| left.saturating_sub(1));
        !self.are_used_up()
    }
}

impl Call<'_> {
    pub(super) fn may_see(&self, subject: &Subject) -> bool {
        self.may_see_topic(subject.topic())
    }

    /// An association names a topic besides its subject.
    pub(super) fn may_see_association(&self, Association { key, .. }: &Association) -> bool {
        self.may_see(&key.subject) && self.may_see_topic(&key.resource_name)
    }

    fn may_see_topic(&self, topic: &str) -> bool {
        self.request.granted_topic.as_deref() == Some(topic)
            || self.setting.rights.allow(Operation::Describe, ResourceType::Topic, topic)
    }

    /// The config without an alias that names a hidden subject.
    pub(super) fn shown_config(&self, scope: &Subject, mut config: Config) -> Config {
        config.alias.take_if(|alias| self.hides_alias(scope, alias));
        config
    }

    pub(super) fn hides_alias(&self, scope: &Subject, alias: &str) -> bool {
        !alias.is_empty() && !self.may_see(&scope.sibling(alias))
    }

    /// Who may see a schema may also read those that it refers to, because it is useless without them.
    /// False once the request has used up its visits.
    pub(super) fn may_read(&self, subject: &Subject, version: i32) -> bool {
        if self.may_see(subject) {
            return true;
        }
        // A depth-first search. Each version is decided once for a request, however many searches pass it.
        let mut readable = self.readable.borrow_mut();
        let start = (subject.clone(), version);
        if let Some(known) = readable.get(&start) {
            return *known;
        }
        let mut path = vec![(self.state.referrers(&start), start.clone())];
        readable.insert(start, false);

        while let Some((referrers, _)) = path.last_mut() {
            let Some((referrer, version)) = referrers.next() else {
                path.pop();
                continue;
            };
            if !self.setting.visits.take() {
                return false;
            }

            let version_key = (referrer.clone(), version.number);
            match readable.get(&version_key) {
                Some(false) => {}
                None if !self.may_see(referrer) => {
                    readable.insert(version_key.clone(), false);
                    path.push((self.state.referrers(&version_key), version_key));
                }
                Some(true) | None => {
                    readable.extend(path.into_iter().map(|(_, version_key)| (version_key, true)));
                    return true;
                }
            }
        }
        false
    }

    pub(super) fn require(&self, operation: Operation, subject: &Subject) -> Result<()> {
        self.require_on(operation, ResourceType::Topic, subject.topic())
    }

    pub(super) fn require_topic(&self, operation: Operation, topic: &str) -> Result<()> {
        self.require_on(operation, ResourceType::Topic, topic)
    }

    /// The right to global settings and to choose ids.
    pub(super) fn require_operator(&self) -> Result<()> {
        self.require_on(Operation::AlterConfigs, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// The right to change a subject's or a context's settings.
    pub(super) fn require_configurer(&self, scope: &Subject) -> Result<()> {
        if scope.is_context() { self.require_operator() } else { self.require(Operation::AlterConfigs, scope) }
    }

    fn require_on(&self, operation: Operation, resource: ResourceType, name: &str) -> Result<()> {
        if self.setting.rights.allow(operation, resource, name) {
            return Ok(());
        }
        // An alias or an association can lead to a topic that the request has not named.
        let is_hidden = resource == ResourceType::Topic && !self.may_see_topic(name);
        let target =
            if is_hidden { "a Topic that it may not describe".to_owned() } else { format!("{resource:?} '{name}'") };
        let message = format!("User is denied operation {operation:?} on {target}.");
        let denial = Denial { operation, resource, name: name.to_owned() };
        Err(Error { denial: Some(Box::new(denial)), ..Code::Denied.because(message) })
    }

    pub(super) fn require_writable(&self, subject: &Subject) -> Result<()> {
        if self.state.mode_in_scope(subject).is_read_only() {
            refuse!(NotPermitted, "{} is in read-only mode", described(subject));
        }
        Ok(())
    }

    /// The subject of the path, or the one that it is an alias of, if the user has this right to it.
    pub(super) fn subject(&self, operation: Operation) -> Result<Subject> {
        let subject = self.state.unaliased(&self.request.subject());
        self.require(operation, &subject).map(|()| subject)
    }
}

pub(super) fn described(subject: &Subject) -> String {
    if subject.is_context() { format!("Context {}", subject.context_name()) } else { format!("Subject {subject}") }
}
