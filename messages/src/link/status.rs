//! The state of links and their mirrors, as nodes report it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{CutKind, End, LeftBehind, LinkSpec};
use crate::loss::Losses;

/// A mirror's place on its way to a topic of this cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// A failback sets the records aside that the source lacks.
    Returning,
    Following,
    /// A promotion waits until the source is quiet and everything has arrived.
    Draining,
    /// A promotion has ended the copying.
    Sealed,
    /// A failover has ended the copying.
    Abandoned,
    /// A failover removes the commits after its cut.
    Cutting,
    Promoted,
}

impl Stage {
    pub const fn is_copying(self) -> bool {
        matches!(self, Self::Following | Self::Draining)
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Returning => "failing back",
            Self::Following => "mirroring",
            Self::Draining | Self::Sealed => "promoting",
            Self::Abandoned | Self::Cutting => "failing over",
            Self::Promoted => "promoted",
        }
    }
}

/// The reason why a partition is no longer copied.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    #[error("the source was truncated: it ends at offset {source_end}, and the mirror at {end}")]
    Truncated {
        end: i64,
        source_end: i64,
        /// The first offset at which the source has other records, if it has any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fork: Option<i64>,
    },
    #[error("the source has other records at offset {offset} than the mirror")]
    Diverged { offset: i64 },
    #[error("the source's topic was deleted and created again")]
    Recreated,
    #[error("the source has deleted the offsets from {end} to before {source_start}, which were not copied")]
    Overtaken { end: i64, source_start: i64 },
    #[error("the source's batch at offset {offset} cannot be stored: {problem}")]
    Invalid { offset: i64, problem: String },
}

impl Stop {
    /// The offset from which the source lacks the mirror's records, if that is the reason.
    pub const fn lost_from(&self) -> Option<i64> {
        match self {
            Self::Truncated { fork: Some(offset), .. }
            | Self::Truncated { source_end: offset, .. }
            | Self::Diverged { offset } => Some(*offset),
            _ => None,
        }
    }
}

/// One node's part of a link.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Progress {
    /// The partitions that it leads, by the mirror's name.
    pub partitions: BTreeMap<String, Vec<PartitionStatus>>,
    pub problems: Vec<String>,
    /// The last answer of the source, by this node's clock.
    pub heard_ms: Option<i64>,
    /// The time of the oldest mirror's cut, if all have one. Only the controller's leader reports it, and the rest.
    pub cut_ms: Option<i64>,
    /// The offsets that the source has added to each promoted topic.
    pub stranded: BTreeMap<String, i64>,
    /// By the mirror's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cuts: BTreeMap<String, MirrorCut>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub left_behind: BTreeMap<String, LeftBehind>,
}

/// The cut at which a failover ends a mirror.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MirrorCut {
    /// `None` if the mirror has no cut, or lacks some of its records.
    pub age_ms: Option<u64>,
    pub kind: CutKind,
    pub hold: Option<CutHold>,
}

impl MirrorCut {
    /// The source has deleted the topic, and has no other of its name.
    pub const fn is_final(&self) -> bool {
        matches!(self.kind, CutKind::Deleted) && self.hold.is_none()
    }
}

/// The reason why a mirror's cut is older than the source's last.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CutHold {
    /// The topic in trouble. Transactions tie any other held one to it.
    pub topic: String,
    pub reason: String,
    pub for_ms: u64,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartitionStatus {
    pub partition: i32,
    /// The committed end of the copy. `None` without a leader.
    pub end: Option<End>,
    pub source_end: Option<i64>,
    /// An estimate from the size of the latest records.
    pub lag_bytes: u64,
    /// The time since the source last ended where the copy ends now.
    pub lag_ms: u64,
    /// The leader has done all that this stage asks of it.
    pub finished: Option<Stage>,
    pub stop: Option<Stop>,
    /// The latest failure, while it lasts.
    pub problem: Option<String>,
    #[serde(default)]
    pub log_start: i64,
    /// The source's leader epoch in which the copy was last seen to continue the source's log.
    #[serde(default)]
    pub confirmed_epoch: Option<i32>,
    /// The copy lacks records of any cut that ends before this offset and has not arrived yet. The source has removed
    /// them first, by compaction or retention.
    #[serde(default)]
    pub whole_from: i64,
    /// The copy is behind, and its leader has seen no date that tells for how long. `lag_ms` is then a lower bound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undated: bool,
}

/// A copy that lags by this much is no state that its source has had together with the other copies.
pub const STALE_LAG_MS: u64 = 120_000;

impl PartitionStatus {
    /// Whether `lag_ms` covers the time before the present leader too.
    pub const fn has_known_lag(&self) -> bool {
        self.source_end.is_some() && !self.is_undated
    }

    /// Whether it may have been far behind when its link last heard the source, `silent_ms` ago.
    pub fn may_be_stale(&self, silent_ms: Option<u64>) -> bool {
        !self.has_known_lag() || self.lag_ms.saturating_sub(silent_ms.unwrap_or(0)) > STALE_LAG_MS
    }

    /// In offsets.
    pub fn lag(&self) -> Option<i64> {
        Some((self.source_end? - self.end?.offset).max(0))
    }

    /// A copy that has all known records, and yet lags in time, has not heard from its source.
    fn is_lag_current(&self) -> bool {
        self.problem.is_none() && self.lag().is_some_and(|offsets| offsets > 0 || self.lag_ms == 0)
    }
}

/// A source answers at least every two seconds.
const SILENCE_MAX_MS: u64 = 6000;

/// The lag of several partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lag {
    pub offsets: i64,
    pub bytes: u64,
    pub ms: u64,
    /// Otherwise the offsets and the bytes are lower bounds.
    pub is_current: bool,
    /// Otherwise the time is a lower bound too.
    pub has_all_leaders: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MirrorStatus {
    pub name: String,
    pub stage: Stage,
    pub partitions: Vec<PartitionStatus>,
    /// The offsets that the source has beyond the promoted copy.
    pub stranded: i64,
    #[serde(default)]
    pub cut: Option<MirrorCut>,
    /// A failover has promoted it, so it may lack records of its source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed_over: bool,
}

impl MirrorStatus {
    pub fn is_stopped(&self) -> bool {
        self.stage != Stage::Promoted && self.partitions.iter().any(|partition| partition.stop.is_some())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkState {
    Active,
    /// All mirrors are promoted, or about to be. The link takes no further topics.
    Promoted,
    FailedOver,
    /// A failback has made the old source a mirror of this cluster.
    Turned,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LinkStatus {
    pub spec: LinkSpec,
    pub state: LinkState,
    pub source_cluster: String,
    /// The source gives consistent cuts.
    pub has_cuts: bool,
    /// The ages of the source's last answer, and of the oldest mirror's cut if all have one.
    pub silent_ms: Option<u64>,
    pub cut_age_ms: Option<u64>,
    pub problems: Vec<String>,
    pub mirrors: Vec<MirrorStatus>,
    /// The source's matching topics without a mirror.
    #[serde(default)]
    pub left_behind: BTreeMap<String, LeftBehind>,
    /// The groups whose positions belong to this site, each with those mirrors.
    #[serde(default)]
    pub moved_groups: BTreeMap<String, BTreeSet<String>>,
}

impl LinkStatus {
    pub fn partitions(&self) -> impl Iterator<Item = (&MirrorStatus, &PartitionStatus)> {
        self.mirrors.iter().flat_map(|mirror| mirror.partitions.iter().map(move |partition| (mirror, partition)))
    }

    /// `None` without partitions.
    pub fn lag_of<'a>(&self, partitions: impl IntoIterator<Item = &'a PartitionStatus>) -> Option<Lag> {
        let mut partitions = partitions.into_iter().peekable();
        partitions.peek()?;

        let mut lag = Lag { offsets: 0, bytes: 0, ms: 0, is_current: !self.is_source_silent(), has_all_leaders: true };
        for partition in partitions {
            lag.offsets += partition.lag().unwrap_or(0);
            lag.bytes += partition.lag_bytes;
            lag.ms = lag.ms.max(partition.lag_ms);
            lag.is_current &= partition.is_lag_current();
            lag.has_all_leaders &= partition.end.is_some();
        }
        Some(lag)
    }

    fn is_source_silent(&self) -> bool {
        self.state == LinkState::Active && self.silent_ms.is_none_or(|ms| ms > SILENCE_MAX_MS)
    }

    /// The reasons why the link may not be copying, although it reports no problem.
    pub fn doubts(&self) -> Vec<String> {
        let mut doubts = Vec::new();
        let is_unled = |(mirror, it): &(&MirrorStatus, &PartitionStatus)| mirror.stage.is_copying() && it.end.is_none();
        let unled = self.partitions().filter(is_unled).count();
        if unled > 0 {
            doubts.push(format!("no leader reports on {unled} of the mirrors' partitions, so their lag is unknown"));
        }
        let is_unheard = |(mirror, it): (&MirrorStatus, &PartitionStatus)| {
            let is_copied = mirror.stage.is_copying() && it.stop.is_none() && it.problem.is_none();
            is_copied && it.lag().is_none_or(|offsets| offsets == 0) && it.lag_ms > SILENCE_MAX_MS
        };
        if self.is_source_silent() || self.partitions().any(is_unheard) {
            doubts.push("a broker of the source does not answer, so the lag may be larger than it seems".to_owned());
        }
        doubts
    }

    /// The problems of the link, of its promoted topics and of its partitions.
    pub fn all_problems(&self) -> Vec<String> {
        let stranded = self.mirrors.iter().filter(|mirror| mirror.stranded > 0).map(|MirrorStatus { name, stranded, .. }| {
            let offsets = if *stranded == 1 { "offset" } else { "offsets" };
            format!("the source has {stranded} {offsets} of `{name}` that this cluster lacks; a producer may still write there")
        });
        let own = self.partition_problems().into_iter().map(|(place, text)| format!("{place}: {text}"));
        self.problems.iter().cloned().chain(stranded).chain(own).collect()
    }

    /// The stops and failures of partitions. Those with the same text are named together.
    fn partition_problems(&self) -> Vec<(String, String)> {
        let mut places = BTreeMap::<String, (String, usize)>::new();
        for (mirror, it) in self.partitions().filter(|(mirror, _)| mirror.stage != Stage::Promoted) {
            if let Some(text) = it.stop.as_ref().map(|stop| format!("stopped: {stop}")).or_else(|| it.problem.clone()) {
                places.entry(text).or_insert_with(|| (format!("{}-{}", mirror.name, it.partition), 0)).1 += 1;
            }
        }
        let name = |(first, count)| if count > 1 { format!("{first} and {} more", count - 1) } else { first };
        places.into_iter().map(|(text, place)| (name(place), text)).collect()
    }

    /// The state in a word or two.
    pub fn state_name(&self) -> &'static str {
        let switching = self.mirrors.iter().find(|it| !matches!(it.stage, Stage::Following | Stage::Promoted));
        switching.map(|mirror| mirror.stage.name()).unwrap_or(match self.state {
            LinkState::Active => "mirroring",
            LinkState::Promoted => "promoted",
            LinkState::FailedOver => "failed over",
            LinkState::Turned => "turned around",
        })
    }
}

/// What a link would do.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Plan {
    pub source_cluster: String,
    pub topics: Vec<PlannedTopic>,
    /// The matching topics that get no mirror, each with the reason.
    pub skipped: BTreeMap<String, String>,
    #[serde(default)]
    pub losses: Losses,
    pub notes: Vec<String>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlannedTopic {
    pub name: String,
    pub partitions: usize,
    pub replication_factor: usize,
    /// The offsets to copy.
    pub offsets: i64,
    pub settings: BTreeMap<String, String>,
    /// The source's settings that this cluster lacks or refuses.
    pub dropped_settings: Vec<String>,
    /// For a failback: each partition with offsets that the source lacks, their first one, and their end.
    pub beyond: Vec<(i32, i64, i64)>,
}

/// The result of a failover on a topic of its own, beside the state of the real link.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Drill {
    /// From the order to fail over until a record is acknowledged here.
    pub recovery_time_ms: u64,
    /// The time for which the source had acknowledged records that had not arrived when that order was given, or
    /// `link_behind_ms` if that is more.
    pub recovery_point_ms: u64,
    pub written: u64,
    pub lost: u64,
    /// The real link's longest lag, or the age of its oldest cut.
    pub link_behind_ms: u64,
    /// Those of a failover of the real link now.
    #[serde(default)]
    pub losses: Losses,
    pub problems: Vec<String>,
}
