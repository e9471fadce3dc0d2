//! The cluster's part in the remote store, and the origins of restored topics (ADR 0042).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_messages::link::End;
use uuid::Uuid;

use super::{ClusterImage, Command, OWN_PRODUCER_IDS, Rejection};

/// The store may carry out the write of a sign long after later ones.
const SIGNS_REMEMBERED: usize = 64;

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
    /// The newest cut. Absent below cluster level 6, like the following fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<CutNote>,
    #[serde(default, skip_serializing_if = "SignsOfLife::is_empty")]
    pub signs: SignsOfLife,
    /// Another copy of the cluster may have written the cuts and backups up to this round.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claimed_round: Option<u64>,
}

/// Lets every node report on the newest cut, also without the store's settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CutNote {
    pub taken_ms: i64,
    /// `None` if only backups take cuts.
    pub interval_ms: Option<u64>,
    /// Zero for a whole cut.
    pub stale_partitions: usize,
    /// The date of the newest whole cut, or else of the first partial one.
    pub oldest_ms: i64,
}

/// The signs of life that this cluster may have written to the store.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignsOfLife {
    /// Counts the signs that it wrote while it knew of no other copy of itself.
    pub number: u64,
    /// Those of the latest signs, oldest first.
    pub tokens: Vec<Uuid>,
}

impl RemoteImage {
    /// `None` unless the cluster takes cuts, whatever one node's settings say. Also `None` below cluster level 6.
    pub fn cut_interval_ms(&self) -> Option<u64> {
        self.cut?.interval_ms
    }
}

impl SignsOfLife {
    fn is_empty(&self) -> bool {
        self.tokens.is_empty()
    }

    fn add(&mut self, token: Uuid, number: u64) {
        if self.tokens.contains(&token) {
            return;
        }

        self.number = self.number.max(number);
        self.tokens.push(token);
        if self.tokens.len() > SIGNS_REMEMBERED {
            self.tokens.remove(0);
        }
    }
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
    /// The id that the topic had in the store. It needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<Uuid>,
    /// It needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<OriginCut>,
    /// A link had brought some of its records. It needs cluster level 7.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_copied_records: bool,
}

/// The state of a topic in the cut from which it was restored.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OriginCut {
    pub date_ms: i64,
    /// Each partition's end, before the markers with which the restore has aborted its open transactions.
    pub ends: Vec<End>,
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
    /// Ignored unless the token is current. Requires cluster level 6, like the following commands.
    NoteCut {
        token: Uuid,
        cut: Option<CutNote>,
    },
    /// Announces a sign of life.
    Sign {
        token: Uuid,
        number: u64,
    },
    /// Takes the folder over from another copy of the cluster, whose files reach up to this round.
    Claim {
        round: u64,
    },
}

impl RemoteCommand {
    pub(super) fn assignments(&self) -> Option<&Vec<Vec<i32>>> {
        match self {
            Self::CreateTopic { assignments, .. } => Some(assignments),
            _ => None,
        }
    }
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
                remote.cut = None;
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
                self.create_topic(name.clone(), id, false, assignments, configs)?;
                // A repeated command must leave the epoch that the restore's fork has raised.
                self.change_topic(id, |topic| topic.origin = topic.origin.take().or(Some(Arc::new(origin))))?;
                self.spare_topic(id);
                self.renew_hold(&name);
            }
            RemoteCommand::EndRestore { seed } => remote.restoring = remote.restoring.filter(|it| *it != seed),
            RemoteCommand::NoteCut { token, cut } if token == remote.token => remote.cut = cut,
            RemoteCommand::Sign { token, number } => remote.signs.add(token, number),
            RemoteCommand::Claim { round } => {
                remote.round = remote.round.max(round);
                remote.claimed_round = Some(remote.round);
                remote.token = Uuid::nil();
            }
            RemoteCommand::Adopt { .. } | RemoteCommand::Begin { .. } | RemoteCommand::NoteCut { .. } => {}
        }
        Ok(())
    }
}
