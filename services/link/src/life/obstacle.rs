//! The reasons against a promotion, which are checked before its fence and again before its seal. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::link::{FencedEnds, Roles, Stage, Stop};
use thalweg_model::metadata::Link;
use uuid::Uuid;

use crate::status::Seen;

/// One look at the source.
#[derive(Default, Debug)]
pub(crate) struct Inspection {
    /// By name at the source.
    pub(crate) topics: BTreeMap<String, Sight>,
    /// The matching topics that are about to get a mirror.
    pub(crate) unmirrored: Vec<String>,
    /// `None` if the source does not tell them.
    pub(crate) roles: Option<Roles>,
    pub(crate) fenced: Option<FencedEnds>,
}

#[derive(Clone, Debug)]
pub(crate) enum Sight {
    Deleted,
    Hidden,
    Present { id: Uuid, partitions: Vec<SourcePartition> },
}

/// A partition without a leader has no offsets.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct SourcePartition {
    pub(crate) end: Option<i64>,
    pub(crate) stable: Option<i64>,
    pub(crate) epoch: Option<i32>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("{topic}-{partition} is stopped: {stop}; resume or delete the mirror, or fail over")]
    Stopped { topic: String, partition: i32, stop: Stop },
    #[error("the link's user cannot see the source of `{0}`; grant it the rights, or delete the mirror")]
    Hidden(String),
    #[error(
        "the source has deleted `{0}`, so no fence keeps another standby from taking it over too; delete the mirror, or \
         keep it with `thalweg link failover --topics`"
    )]
    Deleted(String),
    #[error("the source of `{0}` is a mirror itself; promote it there first, or fail over")]
    SourceIsMirror(String),
    #[error(
        "link `{link}` of another cluster has taken `{topic}` over; `thalweg link follow --from` mirrors that cluster. \
         If that has deleted the topic, delete or unfence it at the source"
    )]
    TakenOver { topic: String, link: String },
    #[error("the source of `{0}` has records in further partitions; run `thalweg link alter --follow partitions`")]
    IgnoredPartitions(String),
    #[error("the source refuses its fence: {0}")]
    FenceRefused(String),
    #[error("an operator has unfenced the source of `{0}`")]
    Lifted(String),

    #[error("{topic}-{partition} has no leader here or at the source")]
    Leaderless { topic: String, partition: i32 },
    #[error("{topic}-{partition} is not copied: {problem}")]
    Failing { topic: String, partition: i32, problem: String },
    #[error("`{0}` lacks partitions of its source")]
    MissingPartitions(String),
    #[error("the source's `{0}` has no mirror yet")]
    Unmirrored(String),
    #[error("the source's `{0}` has lost its fence")]
    Unfenced(String),
    #[error(
        "a transaction is open in the source's `{0}`, and Flink may have prepared it; stop its producer, or repeat the \
         promotion with `--accept open-transactions`"
    )]
    OpenTransaction(String),
}

impl Obstacle {
    /// Only an operator can remove such a one.
    pub(crate) const fn is_final(&self) -> bool {
        !matches!(
            self,
            Self::Leaderless { .. }
                | Self::Failing { .. }
                | Self::MissingPartitions(_)
                | Self::Unmirrored(_)
                | Self::Unfenced(_)
                | Self::OpenTransaction(_)
        )
    }

    /// A final obstacle comes before any other.
    pub(crate) fn find(link: &Link, mirrors: &[Seen<'_>], inspection: &Inspection) -> Option<Self> {
        let of_mirrors = mirrors.iter().filter_map(|seen| Self::of(link, seen, inspection));
        let unmirrored = inspection.unmirrored.first().cloned().map(Self::Unmirrored);
        of_mirrors.chain(unmirrored).min_by_key(|obstacle| !obstacle.is_final())
    }

    fn of(link: &Link, seen: &Seen<'_>, inspection: &Inspection) -> Option<Self> {
        let topic = seen.status.name.clone();
        let own = &seen.status.partitions;
        if let Some((partition, stop)) = own.iter().find_map(|status| Some((status.partition, status.stop.clone()?))) {
            return Some(Self::Stopped { topic, partition, stop });
        }

        let theirs = match inspection.topics.get(seen.source_name) {
            Some(Sight::Deleted) if link.is_thalweg => return Some(Self::Deleted(topic)),
            // The mirror is all that is left of the topic.
            Some(Sight::Deleted) => {
                let silent = own.iter().find(|status| status.end.is_none())?;
                return Some(Self::Leaderless { topic, partition: silent.partition });
            }
            Some(Sight::Hidden) | None => return Some(Self::Hidden(topic)),
            Some(Sight::Present { id, .. }) if is_other_topic(*id, seen.mirror.source_id) => {
                return Some(Self::Stopped { topic, partition: 0, stop: Stop::Recreated });
            }
            Some(Sight::Present { partitions, .. }) => partitions,
        };

        if let Some(role) = inspection.roles.as_ref().and_then(|roles| roles.get(seen.source_name)) {
            if role.mirrors.is_some() {
                return Some(Self::SourceIsMirror(topic));
            }
            if let Some(owner) = role.fence.as_ref().filter(|owner| !owner.is(link.id, &link.spec.name)) {
                return Some(Self::TakenOver { topic, link: owner.name.clone() });
            }

            // The link itself lifts a fence only while the mirror follows.
            let began = Some(seen.mirror.changed).filter(|it| seen.mirror.stage == Stage::Draining && !it.is_unknown());
            let has_fenced =
                role.claim.zip(began).is_some_and(|(claim, began)| claim.link == link.id && claim.as_of >= began);
            if has_fenced && role.fence.is_none() {
                return Some(Self::Lifted(topic));
            }
        }

        // Empty partitions count too, because their number decides where a key goes.
        if link.spec.follows.partitions && theirs.len() > own.len() {
            return Some(Self::MissingPartitions(topic));
        }
        if theirs.iter().skip(own.len()).any(|partition| partition.end != Some(0)) {
            return Some(Self::IgnoredPartitions(topic));
        }
        for (index, status) in own.iter().enumerate() {
            let partition = status.partition;
            if status.end.is_none() || theirs.get(index).is_some_and(|source| source.end.is_none()) {
                return Some(Self::Leaderless { topic, partition });
            }
            if let Some(problem) = status.problem.clone() {
                return Some(Self::Failing { topic, partition, problem });
            }
        }
        None
    }
}

/// A source without topic ids cannot tell.
pub(crate) fn is_other_topic(found: Uuid, known: Uuid) -> bool {
    found != known && !found.is_nil() && !known.is_nil()
}
