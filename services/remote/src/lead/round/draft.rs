//! One attempt at a cut. A partition has its bounds and later its segments, or else its trouble. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thalweg_messages::link::{Bounds, GroupOffsets};
use thalweg_messages::remote::SavedEnd;
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_service::cut::LocalPositions;
use thalweg_storage::io::PlantedBug;

use crate::point::{Catalog, SavedPartition, Stale};
use crate::{Error, Result};

/// The records of a topic that a cut has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Coverage {
    UpToCut,
    /// The topic forbids further uploads.
    Uploaded,
}

impl Coverage {
    /// `None` for a topic that a restore creates empty, or not at all.
    pub(super) fn of(topic: &Topic, settings: &Config) -> Option<Self> {
        if !may_be_uploaded(topic) {
            return None;
        }
        let config = settings.topic_config(&topic.configs);
        if config.remote_storage_enable && config.remote_copy_disable {
            return Some(Self::Uploaded);
        }

        // A restore brings a tiered topic's records back in any case, so they must end at the cut.
        (config.backup_enable || config.remote_storage_enable).then_some(Self::UpToCut)
    }
}

/// Why a cut cannot have a partition as it is now.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum Trouble {
    #[error("it has no leader, or its leader is busy or has changed")]
    NoLeader,
    #[error("it lacks the marker of a commit")]
    Unmarked,
    #[error("a deletion, compaction or an election has overtaken its upload")]
    Overtaken,
    #[error("its upload has failed: {0:.300}")]
    Upload(String),
    #[error("its leader cannot upload: {0:.300}")]
    Node(String),
    #[error("its link has no usable cut: {0:.300}")]
    Link(String),
}

/// A partition at the cut, before its upload.
pub(super) struct Wanted {
    pub(super) node: i32,
    pub(super) term: Term,
    pub(super) coverage: Coverage,
    pub(super) bounds: Bounds,
    /// As [`SavedPartition::open`].
    pub(super) open: Vec<(i64, i64)>,
    /// For a mirror that is stopped or held back, or whose link's cut is old.
    pub(super) stale: Option<Stale>,
}

#[derive(Default)]
pub(super) struct Draft {
    pub(super) image: Arc<ClusterImage>,
    pub(super) taken_ms: i64,
    /// The nodes that answer.
    pub(super) nodes: Vec<i32>,
    pub(super) topics: BTreeMap<String, Coverage>,
    /// Those among them that only tiering keeps in the store.
    pub(super) excluded: BTreeSet<String>,
    /// The mirrors among them that may have transactions in part.
    pub(super) loose: BTreeSet<String>,
    pub(super) wanted: BTreeMap<GroupId, Wanted>,
    pub(super) saved: BTreeMap<GroupId, SavedPartition>,
    /// Also those of the coordinators' partitions.
    pub(super) troubles: BTreeMap<GroupId, Trouble>,
    /// The sum of the ends of the mirrors whose links have no cut.
    pub(super) copy_progress: i64,
    pub(super) groups: GroupOffsets,
    /// As [`crate::point::Point::coordinator_ends`].
    pub(super) coordinator_ends: BTreeMap<u64, i64>,
    /// Also those in topics that the cut lacks.
    pub(super) commits: Vec<thalweg_messages::link::Commit>,
    /// Those among `groups` that a link's cut does not replace.
    pub(super) local_positions: LocalPositions,
}

impl Wanted {
    pub(super) const fn end(&self, group: GroupId) -> SavedEnd {
        SavedEnd { group: group.0, term: self.term.0, end: self.bounds.end }
    }

    /// The partition as of the cut, from its leader's state after the uploads.
    fn accept(self, mut saved: SavedPartition) -> Result<SavedPartition, Trouble> {
        let is_up_to_cut = self.coverage == Coverage::UpToCut;
        if is_up_to_cut && saved.end != self.bounds.end.offset {
            return Err(Trouble::NoLeader);
        }
        if saved.start > self.bounds.start && !PlantedBug::LateLogStarts.is_planted() {
            return Err(Trouble::Overtaken);
        }

        // A mirror may still have records that its source had deleted at the cut.
        saved.start = saved.start.max(self.bounds.start).min(saved.end);
        saved.segments = saved.segments.slice(KafkaOffset(saved.start), KafkaOffset(saved.end));
        let open = if is_up_to_cut { self.open } else { saved.open };
        Ok(SavedPartition { open, stale: self.stale, ..saved })
    }
}

impl Draft {
    pub(super) fn add_trouble(&mut self, group: GroupId, trouble: Trouble) {
        self.wanted.remove(&group);
        self.troubles.entry(group).or_insert(trouble);
    }

    /// The Raft groups whose uploads a trim, retention or compaction may have overtaken.
    pub(super) fn overtaken(&self) -> impl Iterator<Item = u64> {
        let failed = self.troubles.iter().filter(|(_, trouble)| matches!(trouble, Trouble::Overtaken));
        failed.map(|(group, _)| group.0)
    }

    /// The ends up to which a node must upload.
    pub(super) fn ends(&self, node: i32) -> Vec<SavedEnd> {
        let led = self.wanted.iter().filter(|(_, wanted)| wanted.node == node && wanted.coverage == Coverage::UpToCut);
        led.map(|(group, wanted)| wanted.end(*group)).collect()
    }

    /// Takes a catalog for each of [`Self::nodes`]. Every wanted partition is then saved or in trouble.
    ///
    /// Fails if all nodes have failed, which is the store's trouble.
    pub(super) fn add_catalogs(&mut self, catalogs: Vec<Result<Catalog>>) -> Result<()> {
        if catalogs.iter().all(Result::is_err) {
            return Err(catalogs.into_iter().find_map(Result::err).unwrap_or(Error::Moved));
        }

        let mut led = BTreeMap::new();
        let mut failed_groups = BTreeMap::new();
        let mut failed_nodes = BTreeMap::new();
        for (node, catalog) in self.nodes.iter().zip(catalogs) {
            match catalog {
                Ok(catalog) => {
                    led.extend(catalog.led.into_iter().map(|(group, term, saved)| ((group, term), saved)));
                    failed_groups.extend(catalog.failed.into_iter().map(|(group, why)| (group, Trouble::Upload(why))));
                    failed_groups.extend(catalog.overtaken.into_iter().map(|group| (group, Trouble::Overtaken)));
                }
                Err(error) => drop(failed_nodes.insert(*node, error.to_string())),
            }
        }

        for (group, wanted) in std::mem::take(&mut self.wanted) {
            let outcome = if let Some(saved) = led.remove(&(group.0, wanted.term.0)) {
                wanted.accept(saved)
            } else if let Some(why) = failed_nodes.get(&wanted.node) {
                Err(Trouble::Node(why.clone()))
            } else {
                Err(failed_groups.remove(&group.0).unwrap_or(Trouble::NoLeader))
            };
            match outcome {
                Ok(saved) => drop(self.saved.insert(group, saved)),
                Err(trouble) => self.add_trouble(group, trouble),
            }
        }
        Ok(())
    }
}
