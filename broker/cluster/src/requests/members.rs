//! The requests by which nodes find, join and leave the controller's group.

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::Generation;
use uuid::Uuid;

use crate::identity::ClusterIdentity;

/// A node's description of itself. It is requested by address, because node ids are not known yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hello {
    pub node_id: i32,
    pub directory_id: Uuid,
    /// The advertised peer address.
    pub address: String,
    /// The entries of `controller.quorum.bootstrap.servers`, sorted.
    pub bootstrap: Vec<String>,
    pub cluster: Option<ClusterIdentity>,
}

/// A join request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Joining {
    pub node_id: i32,
    pub directory_id: Uuid,
    pub address: String,
    /// The lowest generation that the node will join. Lower ones are outdated.
    #[serde(default, skip_serializing_if = "Generation::is_first")]
    pub generation: Generation,
}

impl Joining {
    pub(crate) fn of(hello: &Hello, generation: Generation) -> Self {
        let Hello { node_id, directory_id, address, .. } = hello.clone();
        Self { node_id, directory_id, address, generation }
    }
}

/// A node's target role in the controller's group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    Voter,
    Learner,
    /// Permanently removed from the group.
    Out,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Placing {
    pub node: i32,
    /// The node's directory id; `None` matches any.
    pub directory: Option<Uuid>,
    pub standing: Standing,
}
