//! Validates a group's dead-letter topic, as Kafka's `ShareGroupDLQStateManager.validateDlqTopic` does.

/// The prefix of internal topics.
const INTERNAL: &str = "__";

/// The settings that decide whether a topic can be a dead-letter queue.
#[derive(Clone, Copy, Debug)]
pub struct Rules<'a> {
    /// `errors.deadletterqueue.topic.name` of the group; empty for none.
    pub name: &'a str,
    /// `errors.deadletterqueue.topic.name.prefix`
    pub prefix: &'a str,
    /// `errors.deadletterqueue.auto.create.topics.enable`
    pub may_create: bool,
    /// `errors.deadletterqueue.group.enable` of the topic, if it exists.
    pub topic: Option<bool>,
}

/// The status of a valid dead-letter topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Queue {
    Exists,
    /// The topic must be created first.
    Missing,
}

/// The reason that a group has no usable dead-letter queue.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    #[error("the group's errors.deadletterqueue.topic.name is not set")]
    None,
    #[error("names of dead-letter queues must not begin with {INTERNAL}")]
    Internal,
    #[error("errors.deadletterqueue.group.enable is not set for the topic")]
    NotEnabled,
    #[error("the topic does not exist, and errors.deadletterqueue.auto.create.topics.enable is off")]
    Missing,
    #[error("the topic's name does not begin with {0} (errors.deadletterqueue.topic.name.prefix)")]
    Prefix(String),
}

impl Rules<'_> {
    pub fn queue(&self) -> Result<Queue, Refusal> {
        if self.name.is_empty() {
            return Err(Refusal::None);
        }
        if self.name.starts_with(INTERNAL) {
            return Err(Refusal::Internal);
        }
        let queue = match self.topic {
            Some(true) => Queue::Exists,
            Some(false) => return Err(Refusal::NotEnabled),
            None if self.may_create => Queue::Missing,
            None => return Err(Refusal::Missing),
        };
        if !self.name.starts_with(self.prefix) {
            return Err(Refusal::Prefix(self.prefix.to_owned()));
        }
        Ok(queue)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_must_be_allowed_or_may_be_created() {
        let usual = Rules { name: "dlq.a", prefix: "dlq.", may_create: false, topic: Some(true) };
        for (rules, queue) in [
            (usual, Ok(Queue::Exists)),
            (Rules { name: "a", prefix: "", ..usual }, Ok(Queue::Exists)),
            (Rules { may_create: true, topic: None, ..usual }, Ok(Queue::Missing)),
            (Rules { topic: None, ..usual }, Err(Refusal::Missing)),
            (Rules { may_create: true, topic: Some(false), ..usual }, Err(Refusal::NotEnabled)),
            (Rules { name: "a", ..usual }, Err(Refusal::Prefix("dlq.".to_owned()))),
            (Rules { name: "__a", prefix: "", ..usual }, Err(Refusal::Internal)),
            (Rules { name: "", prefix: "", ..usual }, Err(Refusal::None)),
        ] {
            assert_eq!(rules.queue(), queue, "{rules:?}");
        }
    }
}
