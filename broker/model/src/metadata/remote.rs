//! The cluster's part in the remote store, and the origins of restored topics (docs/adr/0042-remote-store.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ClusterImage, Command, OWN_PRODUCER_IDS, Rejection};

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteImage {
    /// Names the cluster's folder in the store. It is random, so that clusters with one id share none.
    pub owner: Option<u64>,
    /// Earlier folders, whose objects an operator has given up.
    pub lost: Vec<u64>,
    /// The last round that has begun. It is a time in milliseconds, and always rises.
    pub round: u64,
    /// Identifies the attempt that has begun it.
    pub token: Uuid,
    /// The seed of an unfinished restore.
    pub restoring: Option<u64>,
}

/// Where a restored topic's earlier records are.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    /// Names the file with the partitions' remote segments.
    pub seed: u64,
    /// The offset at which each partition continues.
    pub ends: Vec<i64>,
    /// No restored batch has a higher leader epoch.
    pub epoch: i32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum RemoteCommand {
    /// Takes a folder, if the cluster still has `replaces`.
    Adopt {
        owner: u64,
        replaces: Option<u64>,
    },
    /// Begins a round, and so ends any other.
    Begin {
        token: Uuid,
        now_ms: u64,
    },
    /// Begins a restore from the seed of this round. `producer_ids` is a random one of [`OWN_PRODUCER_IDS`].
    Restore {
        token: Uuid,
        producer_ids: Option<i64>,
    },
    CreateTopic {
        name: String,
        id: Uuid,
        assignments: Vec<Vec<i32>>,
        configs: BTreeMap<String, String>,
        origin: Origin,
    },
    EndRestore {
        seed: u64,
    },
}

impl From<RemoteCommand> for Command {
    fn from(change: RemoteCommand) -> Self {
        Self::ChangeRemote { change }
    }
}

impl ClusterImage {
    pub(super) fn change_remote(&mut self, change: RemoteCommand) -> Result<(), Rejection> {
        let remote = &mut self.remote;
        let overtaken = || Err(Rejection::Remote("another node has taken over the work on the store".to_owned()));
        match change {
            RemoteCommand::Adopt { owner, replaces } if remote.owner == replaces => {
                remote.lost.extend(remote.owner.replace(owner));
                (remote.token, remote.restoring) = (Uuid::nil(), None);
            }
            RemoteCommand::Begin { token, now_ms } if token != remote.token => {
                (remote.token, remote.round) = (token, now_ms.max(remote.round + 1));
            }
            RemoteCommand::Restore { token, .. } if token != remote.token => return overtaken(),
            RemoteCommand::Restore { producer_ids, .. } => {
                remote.restoring = Some(remote.round);
                if let Some(first) = producer_ids.filter(|_| !self.has_had_links()) {
                    self.next_producer_id = first.clamp(OWN_PRODUCER_IDS.start, OWN_PRODUCER_IDS.end);
                }
            }
            RemoteCommand::CreateTopic { origin, .. } if remote.restoring != Some(origin.seed) => return overtaken(),
            RemoteCommand::CreateTopic { name, id, assignments, configs, origin } => {
                self.create_topic(name, id, false, assignments, configs)?;
                self.change_topic(id, |topic| topic.origin = Some(Arc::new(origin)))?;
            }
            RemoteCommand::EndRestore { seed } => remote.restoring = remote.restoring.filter(|it| *it != seed),
            RemoteCommand::Adopt { .. } | RemoteCommand::Begin { .. } => {}
        }
        Ok(())
    }
}
