//! Converts an image to and from the records of a controller snapshot.
//!
//! The format is documented in `docs/internals/formats/controller-snapshot.md`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_messages::admin::NodeState;
use thalweg_messages::space::Space;
use thalweg_messages::spared::SparedItem;
use thalweg_protocol::{LeaderEpoch, PartitionIndex};
use thalweg_raft_types::{GroupId, Incarnation, RaftIndex, Term};
use uuid::Uuid;

use super::links::Moved;
use super::{
    Branch, Broker, ClusterImage, ClusterLevel, Endpoint, Fence, Forks, Generation, LeftSource, Link, LostHistory,
    Marks, Mirror, MovedBy, MovedName, Origin, PartitionInfo, Recovery, RemoteImage, Seat, SecurityChange, Succession,
    Table, TableLocation, Topic,
};

type Configs = BTreeMap<String, String>;

/// One record of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "snake_case", deny_unknown_fields)]
pub enum ImageRecord {
    /// Counters and other cluster-wide values.
    Counters {
        version: u64,
        topics_version: u64,
        next_group: u64,
        next_producer_id: i64,
        level: ClusterLevel,
        /// The levels of Kafka's features, by name.
        features: BTreeMap<String, i16>,
        #[serde(default, skip_serializing_if = "Generation::is_first")]
        generation: Generation,
        /// One for each generation.
        #[serde(default, skip_serializing_if = "Vec::is_empty", rename = "forks")]
        branches: Vec<Branch>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        secrets_key: Option<String>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        are_voters_chosen: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deleted_epoch: Option<i32>,
    },
    Broker {
        node_id: i32,
        endpoints: Vec<Endpoint>,
        rack: Option<String>,
        rpc: Option<String>,
        directory_id: Uuid,
        /// Absent for an active node.
        #[serde(default, skip_serializing_if = "is_active")]
        state: NodeState,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_full: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_owed_vote: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        absent_after: Option<u64>,
    },
    Topic {
        name: String,
        id: Uuid,
        internal: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_factor_chosen: bool,
        configs: Configs,
        #[serde(default, skip_serializing_if = "Marks::is_empty")]
        marks: Marks,
        partitions: Vec<PartitionRecord>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mirror: Option<Box<Mirror>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fence: Option<Fence>,
        #[serde(default, skip_serializing_if = "Succession::is_empty")]
        succession: Succession,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<Origin>,
    },
    /// Absent until the cluster uses a remote store.
    Remote {
        remote: RemoteImage,
    },
    Link {
        link: Link,
    },
    /// Absent below cluster level 7.
    Moved {
        name: MovedName,
        by: MovedBy,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        left: Option<LeftSource>,
    },
    /// `node_id` is null for the default of all brokers.
    BrokerConfigs {
        node_id: Option<i32>,
        configs: Configs,
    },
    GroupConfigs {
        group: String,
        configs: Configs,
    },
    ClientMetrics {
        name: String,
        configs: Configs,
    },
    /// A change that recreates part of the security image. Absent below cluster level 3.
    Security {
        change: SecurityChange,
    },
    /// Absent below cluster level 7.
    Spared {
        items: Vec<SparedItem>,
    },
    /// It follows the topics, whose partitions it counts. Absent below cluster level 7.
    Space {
        space: Space,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_full: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        link: Option<String>,
    },
    /// It follows its topic, which it holds. Absent below cluster level 7, like the next one.
    Table {
        table: Box<Table>,
    },
    DroppedTable {
        id: Uuid,
        location: TableLocation,
    },
    DeletedIncarnation {
        group: u64,
        incarnation: u64,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionRecord {
    group: u64,
    replicas: Vec<ReplicaRecord>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    adding: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removing: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    settled: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    kept_of: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    displaced: Vec<i32>,
    founders: Vec<i32>,
    assigned: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pinned: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unconfirmed: bool,
    /// Absent until the first recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recovery: Option<RecoveryRecord>,
    /// Absent below cluster level 7.
    #[serde(default, skip_serializing_if = "Forks::is_empty")]
    forks: Forks,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecoveryRecord {
    incarnation: u64,
    term: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    awaits_store: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    awaits_fork: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost: Option<LostHistory>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplicaRecord {
    node: i32,
    home: Uuid,
    /// Absent until the group admits the replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    votes_from: Option<u64>,
}

fn is_active(state: &NodeState) -> bool {
    *state == NodeState::Active
}

impl ClusterImage {
    /// The image as records, in the same order on every node. Leadership is not included.
    pub fn records(&self) -> impl Iterator<Item = ImageRecord> {
        // Exhaustive, so that a new field does not compile until it is handled here.
        let Self {
            version,
            topics,
            names: _,
            lookalikes: _,
            brokers,
            broker_configs,
            level,
            features,
            client_metrics,
            group_configs,
            security,
            secrets_key,
            are_voters_chosen,
            links,
            moved,
            remote,
            spaces,
            tables,
            spared,
            groups: _,
            topics_version,
            topic_changes: _,
            deleted_incarnations,
            deleted_epoch,
            next_group,
            next_producer_id,
            generation,
            branches,
            forked: _,
        } = self;
        let counters = ImageRecord::Counters {
            version: *version,
            topics_version: *topics_version,
            next_group: *next_group,
            next_producer_id: *next_producer_id,
            level: *level,
            features: features.clone(),
            generation: *generation,
            branches: branches.clone(),
            secrets_key: secrets_key.clone(),
            are_voters_chosen: *are_voters_chosen,
            deleted_epoch: (deleted_epoch.0 > 0).then_some(deleted_epoch.0),
        };
        let deleted_incarnations = deleted_incarnations
            .iter()
            .map(|(group, incarnation)| ImageRecord::DeletedIncarnation { group: group.0, incarnation: incarnation.0 });
        let brokers = brokers.values().map(|broker| {
            let Broker { node_id, endpoints, rack, rpc, directory_id, state, is_full, is_owed_vote, absent_after } =
                Broker::clone(broker);
            let absent_after = absent_after.map(|group| group.0);
            ImageRecord::Broker {
                node_id,
                endpoints,
                rack,
                rpc,
                directory_id,
                state,
                is_full,
                is_owed_vote,
                absent_after,
            }
        });
        let topics = topics.values().map(|topic| {
            let Topic {
                id,
                name,
                internal,
                is_factor_chosen,
                partitions,
                configs,
                marks,
                mirror,
                fence,
                succession,
                origin,
                table_hold: _,
            } = topic.as_ref();
            let partitions = partitions.iter().map(PartitionRecord::of).collect();
            let (name, configs) = (name.to_string(), configs.clone());
            let (mirror, fence) = (mirror.as_deref().cloned().map(Box::new), fence.as_deref().cloned());
            let origin = origin.as_deref().cloned();
            let (id, internal, succession) = (*id, *internal, *succession);
            let marks = marks.clone();
            let is_factor_chosen = *is_factor_chosen;
            ImageRecord::Topic {
                name,
                id,
                internal,
                is_factor_chosen,
                configs,
                marks,
                partitions,
                mirror,
                fence,
                succession,
                origin,
            }
        });
        let broker_configs = broker_configs
            .iter()
            .map(|(node_id, configs)| ImageRecord::BrokerConfigs { node_id: *node_id, configs: (**configs).clone() });
        let group_configs = group_configs.iter().map(|(group, configs)| ImageRecord::GroupConfigs {
            group: group.to_string(),
            configs: (**configs).clone(),
        });
        let client_metrics = client_metrics
            .iter()
            .map(|(name, configs)| ImageRecord::ClientMetrics { name: name.to_string(), configs: (**configs).clone() });
        std::iter::once(counters)
            .chain(brokers)
            .chain(topics)
            .chain(broker_configs)
            .chain(group_configs)
            .chain(client_metrics)
            .chain(security.records())
            .chain(links.values().map(|link| ImageRecord::Link { link: Link::clone(link) }))
            .chain(moved.iter().map(|(name, &Moved { by, left })| ImageRecord::Moved { name: name.clone(), by, left }))
            .chain(remote.owner.map(|_| ImageRecord::Remote { remote: remote.clone() }))
            .chain(super::spared::records(spared))
            .chain(spaces.iter().map(|info| ImageRecord::Space {
                space: Space::clone(&info.space),
                is_full: info.is_full,
                link: info.link.clone(),
            }))
            .chain(tables.records())
            .chain(deleted_incarnations)
    }

    /// Adds one snapshot record to an image being restored.
    pub fn restore(&mut self, record: ImageRecord) {
        match record {
            ImageRecord::Counters {
                version,
                topics_version,
                next_group,
                next_producer_id,
                level,
                features,
                generation,
                branches,
                secrets_key,
                are_voters_chosen,
                deleted_epoch,
            } => {
                self.deleted_epoch = LeaderEpoch(deleted_epoch.unwrap_or(0));
                self.are_voters_chosen = are_voters_chosen;
                (self.version, self.topics_version) = (version, topics_version);
                (self.next_group, self.next_producer_id) = (next_group, next_producer_id);
                (self.level, self.features) = (level, features);
                (self.generation, self.branches, self.secrets_key) = (generation, branches, secrets_key);
            }
            ImageRecord::Broker {
                node_id,
                endpoints,
                rack,
                rpc,
                directory_id,
                state,
                is_full,
                is_owed_vote,
                absent_after,
            } => {
                let absent_after = absent_after.map(GroupId);
                let broker =
                    Broker { node_id, endpoints, rack, rpc, directory_id, state, is_full, is_owed_vote, absent_after };
                self.brokers.insert(node_id, Arc::new(broker));
            }
            ImageRecord::Topic {
                name,
                id,
                internal,
                is_factor_chosen,
                configs,
                marks,
                partitions,
                mirror,
                fence,
                succession,
                origin,
            } => {
                let name: Arc<str> = name.into();
                for (index, partition) in (0..).map(PartitionIndex).zip(&partitions) {
                    self.groups.insert(GroupId(partition.group), (Arc::clone(&name), index));
                    if let Some(fork) = partition.forks.last() {
                        self.forked.insert((fork.number, GroupId(partition.group)));
                    }
                }
                self.add_name(id, &name);
                let partitions = partitions.into_iter().map(PartitionRecord::into_info).collect();
                let (mirror, fence, origin) = (mirror.map(Arc::from), fence.map(Arc::new), origin.map(Arc::new));
                let topic = Topic {
                    id,
                    name,
                    internal,
                    is_factor_chosen,
                    partitions,
                    configs,
                    marks,
                    mirror,
                    fence,
                    succession,
                    origin,
                    table_hold: None,
                };
                self.topics.insert(Arc::clone(&topic.name), Arc::new(topic));
            }
            ImageRecord::Space { space, is_full, link } => self.insert_space(space, is_full, link),
            ImageRecord::Table { table } => self.insert_table(*table),
            ImageRecord::DroppedTable { id, location } => _ = self.tables.dropped.insert(id, location),
            ImageRecord::Spared { items } => self.spared.extend(items),
            ImageRecord::DeletedIncarnation { group, incarnation } => {
                self.deleted_incarnations.insert(GroupId(group), Incarnation(incarnation));
            }
            ImageRecord::Moved { name, by, left } => _ = self.moved.insert(name, Moved { by, left }),
            ImageRecord::Remote { remote } => self.remote = remote,
            ImageRecord::Link { link } => {
                self.links.insert(link.spec.name.as_str().into(), Arc::new(link));
            }
            ImageRecord::BrokerConfigs { node_id, configs } => {
                self.broker_configs.insert(node_id, Arc::new(configs));
            }
            ImageRecord::GroupConfigs { group, configs } => {
                self.group_configs.insert(group.into(), Arc::new(configs));
            }
            ImageRecord::Security { change } => {
                // The change was valid when it first entered the image.
                let _ = self.security.apply(change);
            }
            ImageRecord::ClientMetrics { name, configs } => {
                self.client_metrics.insert(name.into(), Arc::new(configs));
            }
        }
    }

    /// Carries leaders and in-sync replicas over into a restored image, because the controller's log lacks them.
    pub fn keep_leadership_of(&mut self, known: &Self) {
        for known in known.topics.values() {
            // Another line of the metadata may have given the same name and group ids to another topic.
            let Some(topic) = self.topics.get_mut(&known.name).filter(|topic| topic.id == known.id) else { continue };
            for (info, known) in Arc::make_mut(topic).partitions.iter_mut().zip(&known.partitions) {
                let is_same_recovery = known.recovery.incarnation == info.recovery.incarnation
                    && known.recovery.term == info.recovery.term;
                if known.group == info.group && known.founders == info.founders && is_same_recovery {
                    info.leadership = Arc::clone(&known.leadership);
                }
            }
        }
    }
}

impl PartitionRecord {
    fn of(info: &PartitionInfo) -> Self {
        let replica = |(node, seat): (&i32, &Seat)| ReplicaRecord {
            node: *node,
            home: seat.home,
            votes_from: seat.votes_from.map(|index| index.0),
        };
        let PartitionInfo {
            group,
            replicas,
            seats,
            adding,
            removing,
            settled,
            kept_of,
            displaced,
            founders,
            assigned,
            is_unconfirmed,
            is_pinned,
            recovery,
            forks,
            leadership: _,
        } = info;
        Self {
            group: group.0,
            replicas: replicas.iter().zip(seats).map(replica).collect(),
            adding: adding.clone(),
            removing: removing.clone(),
            settled: settled.clone(),
            kept_of: kept_of.clone(),
            displaced: displaced.clone(),
            founders: founders.clone(),
            assigned: *assigned,
            pinned: *is_pinned,
            unconfirmed: *is_unconfirmed,
            recovery: (*recovery != Recovery::default()).then_some(RecoveryRecord {
                incarnation: recovery.incarnation.0,
                term: recovery.term.0,
                awaits_store: recovery.awaits_store,
                awaits_fork: recovery.awaits_fork,
                lost: recovery.lost,
            }),
            forks: forks.clone(),
        }
    }

    fn into_info(self) -> PartitionInfo {
        let seat = |replica: &ReplicaRecord| Seat { home: replica.home, votes_from: replica.votes_from.map(RaftIndex) };
        PartitionInfo {
            group: GroupId(self.group),
            seats: self.replicas.iter().map(seat).collect(),
            replicas: self.replicas.iter().map(|replica| replica.node).collect(),
            adding: self.adding,
            removing: self.removing,
            settled: self.settled,
            kept_of: self.kept_of,
            displaced: self.displaced,
            founders: self.founders,
            assigned: self.assigned,
            is_unconfirmed: self.unconfirmed,
            is_pinned: self.pinned,
            recovery: self.recovery.map_or_else(Recovery::default, |record| Recovery {
                incarnation: Incarnation(record.incarnation),
                term: Term(record.term),
                awaits_store: record.awaits_store,
                awaits_fork: record.awaits_fork,
                lost: record.lost,
            }),
            forks: self.forks,
            leadership: Arc::default(),
        }
    }
}
