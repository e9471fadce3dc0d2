//! The topic names that a command takes or frees, and those that have changed lately.

use std::sync::Arc;

use thalweg_messages::link::Stage;

use super::{ClusterImage, Command, ForkStep, LinkChange, RemoteCommand};

const TOPIC_CHANGES_MAX: usize = 64;

/// A topic was created, extended or deleted.
#[derive(Clone)]
pub(super) struct TopicChange {
    name: Arc<str>,
    /// [`ClusterImage::topics_version`] before the change.
    version_before: u64,
}

impl Command {
    /// The name of the topic that this command creates.
    pub fn created_name(&self) -> Option<&str> {
        let change = match self {
            Self::CreateTopic { name, .. } => return Some(name),
            Self::ChangeLink { change: LinkChange::AddMirror { mirror, .. } } => return Some(&mirror.name),
            Self::ChangeRemote { change } => change,
            Self::Fork { step: ForkStep::Remote(change), .. } => change,
            _ => return None,
        };
        match change {
            RemoteCommand::CreateTopic { name, .. } => Some(name),
            _ => None,
        }
    }
}

impl ClusterImage {
    pub(super) fn note_topic_change(&mut self, name: &Arc<str>) {
        if self.topic_changes.len() == TOPIC_CHANGES_MAX {
            self.topic_changes.pop_front();
        }
        self.topic_changes.push_back(TopicChange { name: Arc::clone(name), version_before: self.topics_version });
        self.topics_version = self.version;
    }

    /// Whether a selected topic may have been created, extended or deleted after an earlier [`Self::topics_version`].
    /// The time does not depend on the size of the selection.
    pub fn may_topics_differ(&self, since_version: u64, is_selected: impl Fn(&str) -> bool) -> bool {
        if since_version == self.topics_version {
            return false;
        }
        for change in self.topic_changes.iter().rev() {
            if is_selected(&change.name) {
                return true;
            }
            if change.version_before == since_version {
                return false;
            }
        }
        // The earlier changes are forgotten.
        true
    }

    /// The names of the topics that the command deletes, unless it is rejected.
    pub fn deleted_names(&self, command: &Command) -> Vec<Arc<str>> {
        match command {
            Command::DeleteTopic { id } => self.names.get(id).into_iter().cloned().collect(),
            Command::ChangeLink { change: LinkChange::Delete { link, with_mirrors: true } } => {
                let copies = self.mirrors(link).filter(|(_, mirror)| mirror.stage != Stage::Promoted);
                copies.map(|(topic, _)| Arc::clone(&topic.name)).collect()
            }
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use uuid::Uuid;

    use super::*;

    fn create(number: usize) -> Command {
        Command::CreateTopic {
            name: number.to_string(),
            id: Uuid::from_u128(number as u128),
            internal: false,
            assignments: vec![vec![1]],
            configs: BTreeMap::new(),
        }
    }

    /// Whether topic 1 may differ after these commands.
    fn may_differ_after(commands: impl IntoIterator<Item = Command>) -> bool {
        let mut image = ClusterImage::default();
        assert!(image.apply(create(1)).is_ok());
        let version = image.topics_version;
        for command in commands {
            assert!(image.apply(command).is_ok());
        }
        image.may_topics_differ(version, |name| name == "1")
    }

    #[test]
    fn only_a_selected_or_forgotten_change_counts() {
        let id = Uuid::from_u128(1);
        let extend = Command::AddPartitions { id, existing: 1, assignments: vec![vec![1]] };
        assert!(may_differ_after([create(2), extend, create(3)]));
        assert!(may_differ_after([Command::DeleteTopic { id }, create(2)]));

        assert!(!may_differ_after([]));
        assert!(!may_differ_after((2..).take(TOPIC_CHANGES_MAX).map(create)));
        assert!(may_differ_after((2..).take(TOPIC_CHANGES_MAX + 1).map(create)));
    }
}
