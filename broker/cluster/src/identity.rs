//! A node's cluster identity, stored in `meta.properties` from its first start.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_model::config::listeners::HostPort;
use thalweg_model::metadata::Generation;
use thalweg_protocol::NodeId;
use thalweg_raft::raft_id;
use uuid::Uuid;

use crate::generations::Lineage;

/// A cluster, and how this node entered it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// No two clusters have the same. See [`Self::unique_id`].
    pub id: String,
    /// The first voters of the controller's group, in order of their node ids.
    pub founders: Vec<Founder>,
    /// The index of the controller log entry that added this node; zero for a founder.
    #[serde(default)]
    pub joined_at: u64,
    /// The generation of this node's metadata.
    #[serde(default, skip_serializing_if = "Generation::is_first")]
    pub generation: Generation,
    /// The generation of a recovery that this node missed, until it discards its own metadata. Never sent to peers.
    #[serde(skip)]
    pub outlived_by: Generation,
}

/// One of the nodes that formed the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Founder {
    pub node_id: i32,
    /// The directory id at founding. The same node id with another directory id has lost its Raft state.
    pub directory_id: Uuid,
    /// The advertised address of `thalweg.rpc.listener`.
    pub address: String,
}

const FOUNDERS: &str = "thalweg.founders";
const JOINED_AT: &str = "thalweg.joined.at";
const GENERATION: &str = "thalweg.generation";
const OUTLIVED_BY: &str = "thalweg.outlived.by";

impl ClusterIdentity {
    pub const ID: &str = "cluster.id";
    /// The identity's keys in `meta.properties`.
    pub const KEYS: [&str; 5] = [Self::ID, FOUNDERS, JOINED_AT, GENERATION, OUTLIVED_BY];

    /// The identity of a newly founded cluster.
    pub fn founded(id: String, founders: Vec<Founder>) -> Self {
        Self { id, founders, joined_at: 0, generation: Generation::default(), outlived_by: Generation::default() }
    }

    /// A chosen id repeats after a wipe, so nodes and directories know their cluster as `CHOSEN+RANDOM`.
    pub fn unique_id(chosen: Option<&str>, random: &str) -> String {
        chosen.map_or_else(|| random.to_owned(), |chosen| format!("{chosen}+{random}"))
    }

    /// The id that clients see.
    pub fn public_id(&self) -> &str {
        self.id.split_once('+').map_or(&self.id, |(chosen, _)| chosen)
    }

    pub fn lineage(&self) -> Lineage {
        Lineage { generation: self.generation, outlived_by: self.outlived_by, joined_at: self.joined_at }
    }

    #[must_use]
    pub fn with(self, Lineage { generation, outlived_by, joined_at }: Lineage) -> Self {
        Self { joined_at, generation, outlived_by, ..self }
    }

    /// Whether this node, with this directory, is one of the founders.
    pub fn is_founder(&self, node: NodeId, directory: Uuid) -> bool {
        self.founders.iter().any(|one| one.node_id == node.0 && one.directory_id == directory)
    }

    /// The initial voters and learners of the controller's group on this node. A node that joined starts as a learner,
    /// even if its id belonged to a founder.
    pub fn first_members(&self, node: NodeId) -> (Vec<u64>, Vec<u64>) {
        // A group needs a voter, so a sole founder stays one. Its `votes_from` holds it back, as in a partition.
        let joined = self.joined_at > 0 && self.founders.iter().any(|one| one.node_id != node.0);
        let founders = self.founders.iter().map(|one| NodeId(one.node_id));
        let voters = founders.filter(|one| !joined || *one != node).map(raft_id).collect();
        (voters, if joined { vec![raft_id(node)] } else { Vec::new() })
    }

    /// The lines of `meta.properties`.
    pub fn properties(&self) -> BTreeMap<&'static str, String> {
        let founders: Vec<String> = self.founders.iter().map(Founder::text).collect();
        let mut properties = BTreeMap::new();
        properties.insert(Self::ID, self.id.clone());
        if self.founders.len() > 1 || self.joined_at > 0 {
            properties.insert(FOUNDERS, founders.join(","));
        }
        if self.joined_at > 0 {
            properties.insert(JOINED_AT, self.joined_at.to_string());
        }
        for (key, generation) in [(GENERATION, self.generation), (OUTLIVED_BY, self.outlived_by)] {
            if !generation.is_first() {
                properties.insert(key, generation.to_string());
            }
        }
        properties
    }

    /// Parses `meta.properties`. Returns `None` if the node has no cluster yet. If the file lists no founders, `me` is
    /// the only one.
    pub fn from_properties(properties: &BTreeMap<String, String>, me: &Founder) -> Result<Option<Self>, String> {
        let Some(id) = properties.get(Self::ID) else { return Ok(None) };
        let founders = match properties.get(FOUNDERS) {
            None => vec![me.clone()],
            Some(list) => list.split(',').map(Founder::parse).collect::<Result<_, _>>()?,
        };
        let joined_at = match properties.get(JOINED_AT) {
            None => 0,
            Some(index) => index.parse().map_err(|_| format!("{JOINED_AT}={index} is not an index"))?,
        };
        let (generation, outlived_by) = (generation(properties, GENERATION)?, generation(properties, OUTLIVED_BY)?);
        Ok(Some(Self { id: id.clone(), founders, joined_at, generation, outlived_by }))
    }
}

fn generation(properties: &BTreeMap<String, String>, key: &str) -> Result<Generation, String> {
    let Some(text) = properties.get(key) else { return Ok(Generation::default()) };
    Generation::parse(text).ok_or_else(|| format!("{key}={text} is not number@node or number@node@date"))
}

impl Founder {
    /// `node@host:port/directory id`
    fn text(&self) -> String {
        format!("{}@{}/{}", self.node_id, self.address, thalweg_protocol::uuid_text(self.directory_id.as_bytes()))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let parsed = || {
            let (node, rest) = text.trim().split_once('@')?;
            let (address, directory) = rest.rsplit_once('/')?;
            HostPort::parse(address).ok()?;
            Some(Self {
                node_id: node.parse().ok().filter(|id| *id >= 0)?,
                directory_id: Uuid::from_bytes(thalweg_protocol::parse_uuid(directory)?),
                address: address.to_owned(),
            })
        };
        parsed().ok_or_else(|| format!("{FOUNDERS}: {text} is not node@host:port/directory"))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn founder(node_id: i32) -> Founder {
        Founder {
            node_id,
            directory_id: Uuid::from_u128(0x1000 + node_id as u128),
            address: format!("10.0.0.{node_id}:9094"),
        }
    }

    fn written(identity: &ClusterIdentity) -> BTreeMap<String, String> {
        identity.properties().into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    #[test]
    fn two_clusters_with_one_chosen_id_differ_only_for_nodes() {
        let [one, other] = ["a", "b"]
            .map(|random| ClusterIdentity::founded(ClusterIdentity::unique_id(Some("prod"), random), Vec::new()));
        assert_ne!(one.id, other.id);
        assert_eq!([one.public_id(), other.public_id()], ["prod"; 2]);
    }

    #[test]
    fn what_is_written_is_read() {
        let mut identity = ClusterIdentity::founded("abc".into(), vec![founder(1), founder(2), founder(3)]);
        let read = ClusterIdentity::from_properties(&written(&identity), &founder(9)).unwrap();
        assert_eq!(read, Some(identity.clone()));
        identity.joined_at = 77;
        let read = ClusterIdentity::from_properties(&written(&identity), &founder(9)).unwrap();
        assert_eq!(read, Some(identity.clone()));
        identity.generation = Generation { date: 0, number: 2, node: 3 };
        identity.outlived_by = Generation { date: 221_500_803, number: 3, node: 1 };
        let read = ClusterIdentity::from_properties(&written(&identity), &founder(9)).unwrap();
        assert_eq!(read, Some(identity));
    }

    #[test]
    fn a_node_that_founded_alone_says_only_its_cluster() {
        let alone = ClusterIdentity::founded("abc".into(), vec![founder(0)]);
        assert_eq!(written(&alone), BTreeMap::from([("cluster.id".to_owned(), "abc".to_owned())]));
        assert_eq!(ClusterIdentity::from_properties(&written(&alone), &founder(0)).unwrap(), Some(alone));
        assert_eq!(ClusterIdentity::from_properties(&BTreeMap::new(), &founder(0)).unwrap(), None);
    }

    #[test]
    fn damaged_founders_and_generations_are_an_error_that_names_them() {
        let properties = |founders: &str| {
            BTreeMap::from([
                ("cluster.id".to_owned(), "abc".to_owned()),
                ("thalweg.founders".to_owned(), founders.to_owned()),
            ])
        };
        for bad in
            ["", "1@h:1", "x@h:1/AAAAAAAAAAAAAAAAAAAAAA", "1@h/AAAAAAAAAAAAAAAAAAAAAA", "-1@h:1/AAAAAAAAAAAAAAAAAAAAAA"]
        {
            let error = ClusterIdentity::from_properties(&properties(bad), &founder(0)).unwrap_err();
            assert!(error.contains("thalweg.founders"), "{error}");
        }
        let mut damaged = written(&ClusterIdentity::founded("abc".into(), vec![founder(1)]));
        damaged.insert("thalweg.generation".into(), "2".into());
        assert!(ClusterIdentity::from_properties(&damaged, &founder(1)).unwrap_err().contains("thalweg.generation=2"));
    }

    #[test]
    fn who_joined_is_a_learner_even_if_an_earlier_life_of_it_founded() {
        let mut identity = ClusterIdentity::founded("abc".into(), vec![founder(1), founder(2), founder(3)]);
        assert_eq!(identity.first_members(NodeId(2)), (vec![2, 3, 4], vec![]));
        identity.joined_at = 5;
        assert_eq!(identity.first_members(NodeId(2)), (vec![2, 4], vec![3]));
        assert_eq!(identity.first_members(NodeId(7)), (vec![2, 3, 4], vec![8]));
        assert!(identity.is_founder(NodeId(2), founder(2).directory_id));
        assert!(!identity.is_founder(NodeId(2), founder(3).directory_id));
    }
}
