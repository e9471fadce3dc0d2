//! The first stage of a promotion: it checks, fences the source, and waits until everything has arrived. Sans-IO.
//!
//! All its topics go on together, because a transaction may span them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_messages::link::{End, MetadataVersion, Stage};
use thalweg_model::metadata::{LinkChange, Topic};
use uuid::Uuid;

use super::obstacle::{Inspection, Obstacle, Sight, SourcePartition};
use crate::Error;
use crate::limits::{FENCE_LAG_MAX, OBSTACLE_PATIENCE};
use crate::remote::{self, FenceOrder};
use crate::status::{Seen, View};

#[derive(Debug)]
pub(super) enum Verdict {
    Wait(String),
    Fence(FenceOrder),
    /// `lessons` bring the mirrors' generations up to their sources'.
    Seal {
        lessons: Vec<LinkChange>,
        ends: Vec<(Uuid, Vec<End>)>,
    },
    Cancel(String),
}

/// The source's end of each partition, by the mirror's name.
type SourceEnds = BTreeMap<String, Vec<Option<i64>>>;

#[derive(Default)]
pub(super) struct Drain {
    /// The draining mirrors, each with the version at which it began. The other fields are about these.
    mirrors: Vec<(Uuid, MetadataVersion)>,
    keeps_transactions: bool,
    is_fenced: bool,
    blocked_since: Option<Instant>,
    /// The ends at the last look, and the first round after one that gave them.
    quiet: Option<(SourceEnds, Option<Instant>)>,
}

impl Drain {
    /// Starts again if the promotion is another one, or has other topics or another consent.
    pub(super) fn follow(&mut self, mirrors: &[Seen<'_>]) {
        let keeps_transactions = mirrors.iter().any(|seen| seen.mirror.keeps_transactions);
        let mirrors: Vec<_> = mirrors.iter().map(|seen| (seen.topic.id, seen.mirror.changed)).collect();
        if mirrors != self.mirrors || keeps_transactions != self.keeps_transactions {
            *self = Self { mirrors, keeps_transactions, ..Self::default() };
        }
    }

    pub(super) const fn is_fenced(&self) -> bool {
        self.is_fenced
    }

    pub(super) fn note_fenced(&mut self) {
        self.is_fenced = true;
        self.quiet = None;
    }

    pub(super) fn judge(&mut self, view: &View, inspection: &Inspection) -> Verdict {
        let link = &view.link;
        let mirrors = view.in_stage(Stage::Draining);
        if let Some(obstacle) = Obstacle::find(link, &mirrors, inspection) {
            return self.judge_obstacle(view, &obstacle);
        }

        let is_present =
            |seen: &&Seen<'_>| matches!(inspection.topics.get(seen.source_name), Some(Sight::Present { .. }));
        let present: Vec<Seen<'_>> = mirrors.iter().filter(is_present).copied().collect();
        if link.is_thalweg && !self.is_fenced {
            if let Some(seen) = present.iter().find(|seen| is_far_behind(seen)) {
                self.blocked_since = None;
                return Verdict::Wait(format!("for `{}` to catch up before its source is fenced", seen.status.name));
            }

            let topics: Vec<&Topic> = present.iter().map(|seen| seen.topic).collect();
            // A promotion repeats one claim, so the source can tell that an operator has lifted it.
            let began = mirrors.iter().map(|seen| seen.mirror.changed).max().filter(|version| !version.is_unknown());
            let as_of = began.unwrap_or(MetadataVersion(view.image.version));
            let order = FenceOrder::new(link, &topics, inspection.roles.as_ref(), as_of, true);
            return Verdict::Fence(FenceOrder { keeps_transactions: self.keeps_transactions, ..order });
        }
        if let Some(open) = present.iter().find(|seen| is_unfenced(seen, inspection)) {
            self.is_fenced = false;
            return self.judge_obstacle(view, &Obstacle::Unfenced(open.source_name.to_owned()));
        }
        if self.keeps_transactions
            && let Some(open) = present.iter().find(|seen| has_open_transaction(seen, inspection))
        {
            return self.judge_obstacle(view, &Obstacle::OpenTransaction(open.source_name.to_owned()));
        }
        self.blocked_since = None;

        let is_quiet = self.note_ends(view, &mirrors, inspection);
        if let Some(reason) = present.iter().find_map(|seen| missing(view, seen, inspection)) {
            return Verdict::Wait(reason);
        }
        if !is_quiet {
            return Verdict::Wait("for the source to be quiet; stop its producers".to_owned());
        }

        assert!(self.is_fenced || !link.is_thalweg, "a promotion seals before its fence");
        seal(&mirrors, inspection)
    }

    /// For a fence that has failed.
    pub(super) fn judge_refusal(&mut self, view: &View, error: &Error) -> Verdict {
        if remote::is_final(error) {
            return self.judge_obstacle(view, &Obstacle::FenceRefused(error.to_string()));
        }
        Verdict::Wait(format!("cannot fence the source: {error}"))
    }

    /// A source that cannot be fenced takes writes anyway, so its promotion may wait for any time.
    fn judge_obstacle(&mut self, view: &View, obstacle: &Obstacle) -> Verdict {
        self.quiet = None;
        let has_lasted = view.now >= *self.blocked_since.get_or_insert(view.now) + OBSTACLE_PATIENCE;
        let ends_promotion = view.link.is_thalweg && (obstacle.is_final() || has_lasted);
        if ends_promotion { Verdict::Cancel(obstacle.to_string()) } else { Verdict::Wait(obstacle.to_string()) }
    }

    /// Returns whether the source has had these ends for the promotion's quiet time.
    fn note_ends(&mut self, view: &View, mirrors: &[Seen<'_>], inspection: &Inspection) -> bool {
        let mut ends = SourceEnds::new();
        for seen in mirrors {
            let partitions = partitions_of(seen, inspection);
            ends.insert(seen.status.name.clone(), partitions.iter().map(|partition| partition.end).collect());
        }

        // A view's time is before its own look, and after that of the round before.
        let quiet_time = Duration::from_millis(mirrors.iter().map(|seen| seen.mirror.quiet_ms).max().unwrap_or(0));
        match &mut self.quiet {
            Some((before, since)) if *before == ends => view.now >= *since.get_or_insert(view.now) + quiet_time,
            other => {
                *other = Some((ends, None));
                false
            }
        }
    }
}

fn partitions_of<'a>(seen: &Seen<'_>, inspection: &'a Inspection) -> &'a [SourcePartition] {
    match inspection.topics.get(seen.source_name) {
        Some(Sight::Present { partitions, .. }) => partitions,
        _ => &[],
    }
}

fn has_open_transaction(seen: &Seen<'_>, inspection: &Inspection) -> bool {
    partitions_of(seen, inspection).iter().any(|partition| partition.stable < partition.end)
}

/// No site takes writes from the fence until the copy has caught up.
fn is_far_behind(seen: &Seen<'_>) -> bool {
    seen.status.partitions.iter().any(|partition| {
        partition.lag().is_some_and(|offsets| offsets > 0) && Duration::from_millis(partition.lag_ms) > FENCE_LAG_MAX
    })
}

/// Another link's fence is an obstacle, so any fence is this link's.
fn is_unfenced(seen: &Seen<'_>, inspection: &Inspection) -> bool {
    inspection.roles.as_ref().is_some_and(|roles| roles.get(seen.source_name).is_none_or(|role| role.fence.is_none()))
}

/// The first reason why a mirror may not have all of its source.
fn missing(view: &View, seen: &Seen<'_>, inspection: &Inspection) -> Option<String> {
    let name = &seen.status.name;
    let mut theirs = partitions_of(seen, inspection).to_vec();
    if let Some(fenced) = &inspection.fenced {
        let Some(ends) = fenced.get(seen.source_name).filter(|ends| ends.len() == theirs.len()) else {
            return Some(format!("for the leaders of `{}` at the source to confirm the fence", seen.source_name));
        };
        for (partition, end) in theirs.iter_mut().zip(ends) {
            *partition = SourcePartition { end: Some(end.offset), stable: Some(end.stable), ..*partition };
        }
    }

    for (index, source) in theirs.iter().enumerate() {
        let own = seen.status.partitions.get(index);
        let end = own.and_then(|status| status.end).map_or(0, |end| end.offset);
        let source_end = source.end.unwrap_or(i64::MAX);
        if end != source_end {
            return Some(format!("for {name}-{index}, which ends at offset {end} and its source at {source_end}"));
        }

        let is_compared = own.and_then(|status| status.confirmed_epoch) >= source.epoch;
        if end > 0 && !is_compared {
            return Some(format!("for {name}-{index} to be compared with the source's leader"));
        }
        // No transaction may commit at the source afterwards. With consent, a fenced source aborts them itself.
        if view.link.is_thalweg && source.stable != source.end {
            return Some("for the source to end its open transactions".to_owned());
        }
    }
    None
}

fn seal(mirrors: &[Seen<'_>], inspection: &Inspection) -> Verdict {
    let mut lessons = Vec::new();
    let mut ends = Vec::new();
    for seen in mirrors {
        let generation = remote::generation(inspection.roles.as_ref(), seen.source_name);
        if generation > seen.topic.succession.generation {
            lessons.push(LinkChange::Learn { id: seen.topic.id, generation });
        }

        let own =
            seen.status.partitions.iter().map(|status| status.end.expect("a partition without an end is an obstacle"));
        ends.push((seen.topic.id, own.collect()));
    }
    Verdict::Seal { lessons, ends }
}
