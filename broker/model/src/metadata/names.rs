//! The topic names that a command takes or frees.

use std::sync::Arc;

use thalweg_messages::link::Stage;

use super::{ClusterImage, Command, ForkStep, LinkChange, RemoteCommand};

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
