//! The checks that run whenever a site's metadata changes.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_messages::link::{LinkRequest, LinkState, Stage, Switch, SwitchKind, SwitchPlan};
use thalweg_model::metadata::{ClusterImage, Topic};
use uuid::Uuid;

use super::moves::Moves;
use super::{FIRST_SIDE_TOPICS, is_watched, source_of, takes_writes};
use crate::links::{LINK, SITES_MAX, TOPICS};
use crate::model::{Records, Verdict};
use crate::run::Run;
use crate::seen::Count;

/// Gets the plan of a promotion that was accepted.
pub(super) type Answer = Rc<Cell<Option<SwitchPlan>>>;

#[derive(Default)]
pub(crate) struct Watch {
    /// Each site's last one.
    images: [Rc<ClusterImage>; SITES_MAX],
    last_number: u64,
    /// These topics may have a second writer.
    failed_over: BTreeSet<Uuid>,
    has_unfenced: bool,
    moves: Moves,
    /// The operator has done without a cut, or has moved only one of the transactor's topics.
    may_be_torn: bool,
    /// A message or a link may have been lost, and with it the ties of commits that the middle of a chain has.
    pub(super) may_lack_ties: bool,
    pub(super) are_clients_stopped: bool,
    /// At any site. A mirror is then all that is left of the topic, as far as its link can tell.
    pub(super) deleted: BTreeSet<Uuid>,
    ever_hidden: BTreeSet<String>,
    promises: [Option<Promise>; SITES_MAX],
    /// The lowest fork of the first topic since the reader's last commit.
    pub(super) forks: [Option<i64>; SITES_MAX],
}

/// A promotion of a whole link.
struct Promise {
    answer: Answer,
    /// The source's topics before the command.
    topics: Vec<(String, Uuid)>,
}

pub(super) fn records(run: &Run, topic: &Topic) -> Records {
    run.model.records(topic.partitions[0].group).next_back().cloned().unwrap_or_default()
}

pub(super) fn values(records: &Records) -> BTreeSet<String> {
    records.committed().into_iter().map(|record| record.value).collect()
}

fn stage_of(topic: &Topic) -> Option<Stage> {
    Some(topic.mirror.as_ref()?.stage)
}

impl Watch {
    pub(super) const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number + FIRST_SIDE_TOPICS
    }

    pub(super) fn note_hidden(&mut self, topic: &str) {
        self.ever_hidden.insert(topic.to_owned());
    }

    pub(super) fn note_request(&mut self, runs: &[Run], site: usize, request: &LinkRequest) -> Option<Answer> {
        let image = runs[site].model.image();
        self.moves.note_request(site, request);
        match request {
            LinkRequest::Unfence { .. } => self.has_unfenced = true,
            LinkRequest::Switch(Switch { kind: SwitchKind::Failover { .. }, is_forced, is_dry: false, .. }) => {
                self.may_be_torn |= is_forced;
            }
            LinkRequest::Switch(Switch { topics: None, is_dry: false, .. })
                if image.links.get(LINK)?.state == LinkState::Active =>
            {
                let source = runs[source_of(&image)?].model.image();
                let topics = source.topics.values().filter(|topic| is_watched(topic));
                let topics = topics.map(|topic| (topic.name.to_string(), topic.id)).collect();
                return Some(Rc::clone(
                    &self.promises[site].insert(Promise { answer: Answer::default(), topics }).answer,
                ));
            }
            _ => {}
        }
        None
    }

    pub(in crate::links) fn observe(&mut self, runs: &mut [Run], site: usize) -> Verdict {
        let image = runs[site].model.image();
        if image.version == self.images[site].version {
            return Ok(());
        }
        let before = std::mem::replace(&mut self.images[site], Rc::clone(&image));
        self.note_changes(site, &before, &image);
        self.moves.observe(&self.images, site, &before)?;

        let stage_before = |topic: &Topic| before.topic_by_id(topic.id).and_then(|topic| stage_of(topic));
        let has_entered = |topic: &Topic, stage| stage_of(topic) == Some(stage) && stage_before(topic) != Some(stage);
        for (topic, _) in image.mirrors(LINK) {
            if has_entered(topic, Stage::Sealed) {
                self.check_sealed(runs, site, topic)?;
                runs[site].model.seen.note(Count::Seals);
            }
            if matches!(stage_of(topic), Some(Stage::Abandoned | Stage::Cutting)) {
                self.failed_over.insert(topic.id);
            }
            runs[site].model.seen.add(Count::Returns, has_entered(topic, Stage::Returning));
        }

        if let [Some(first), Some(second)] = TOPICS.map(|name| image.topic(name))
            && [first, second].iter().all(|topic| stage_of(topic) == Some(Stage::Promoted))
            && [first, second].iter().any(|topic| has_entered(topic, Stage::Promoted))
            && !self.may_be_torn
        {
            check_whole(&runs[site], [first, second]).map_err(|what| format!("at site {site}, {what}"))?;
            runs[site].model.seen.note(Count::WholeSwitches);
        }
        self.check_complete(site, &image)?;
        self.check_writers()
    }

    fn note_changes(&mut self, site: usize, before: &ClusterImage, image: &ClusterImage) {
        for topic in before.topics.values().filter(|topic| is_watched(topic) && image.topic_by_id(topic.id).is_none()) {
            self.deleted.insert(topic.id);
            self.may_be_torn |= TOPICS.contains(&&*topic.name);
        }

        let is_switched = |name| {
            let is_copy = |stage: Stage| stage.is_copying() || stage == Stage::Returning;
            image.topic(name).is_some_and(|topic| !stage_of(topic).is_some_and(is_copy))
        };
        self.may_be_torn |= is_switched(TOPICS[0]) != is_switched(TOPICS[1]);

        let link_of = |image: &ClusterImage| image.links.get(LINK).map(|link| link.id);
        let mirror = image.topic(TOPICS[0]).and_then(|topic| topic.mirror.as_ref());
        if link_of(before) != link_of(image) {
            self.forks[site] = None;
            self.may_lack_ties |= link_of(before).is_some();
        }
        if let Some(mirror) = mirror.filter(|mirror| mirror.stage == Stage::Returning) {
            let fork = mirror.partitions[0].end.offset;
            self.forks[site] = Some(self.forks[site].map_or(fork, |earlier| earlier.min(fork)));
        }
    }

    /// A topic that the old site takes writes for, although a failover should have fenced it.
    pub(super) fn unfenced_original(&self) -> Option<String> {
        if self.has_unfenced { None } else { self.moves.second_writer(&self.images) }
    }

    fn check_writers(&self) -> Verdict {
        if self.has_unfenced {
            return Ok(());
        }
        let mut writers = BTreeMap::new();
        for (site, image) in self.images.iter().enumerate() {
            let writable = image.topics.values().filter(|topic| is_watched(topic) && takes_writes(topic));
            for topic in writable.filter(|topic| !self.failed_over.contains(&topic.id)) {
                if let Some(other) = writers.insert(topic.id, site) {
                    return Err(format!("sites {other} and {site} both take writes for {}", topic.name));
                }
            }
        }
        Ok(())
    }

    /// A sealed mirror has every record of its source, which takes no further one.
    fn check_sealed(&self, runs: &[Run], site: usize, topic: &Topic) -> Verdict {
        let source = source_of(&self.images[site]).unwrap();
        let image = runs[source].model.image();
        let is_excused = self.has_unfenced || self.deleted.contains(&topic.id);
        let Some(original) = image.topic_by_id(topic.id).filter(|_| !is_excused) else { return Ok(()) };
        // It has been told to follow another site since the link's last look.
        if original.active_mirror().is_some() {
            return Ok(());
        }

        let name = &topic.name;
        if takes_writes(original) {
            return Err(format!("site {site} has sealed {name}, whose source takes writes"));
        }
        match values(&records(&runs[source], original)).difference(&values(&records(&runs[site], topic))).next() {
            Some(value) => Err(format!("site {site} has sealed {name} without `{value}`")),
            None => Ok(()),
        }
    }

    /// A promoted link has each topic of its source, or has named it.
    fn check_complete(&mut self, site: usize, image: &ClusterImage) -> Verdict {
        let is_promoted = image.links.get(LINK).is_some_and(|link| link.state == LinkState::Promoted)
            && image.mirrors(LINK).all(|(_, mirror)| mirror.stage == Stage::Promoted);
        let Some(Promise { answer, topics }) = self.promises[site].take_if(|_| is_promoted) else { return Ok(()) };
        let Some(plan) = answer.take() else { return Ok(()) };

        let is_excused = |name: &String, id| {
            plan.left_behind.contains_key(name) || self.ever_hidden.contains(name) || self.deleted.contains(id)
        };
        match topics.iter().find(|(name, id)| image.topic_by_id(*id).is_none() && !is_excused(name, id)) {
            Some((name, _)) => Err(format!("site {site} is promoted without {name}, and has not said so")),
            None => Ok(()),
        }
    }
}

fn check_whole(run: &Run, topics: [&Topic; 2]) -> Verdict {
    let [first, second] = topics.map(|topic| {
        let copy = records(run, topic).before(topic.mirror.as_ref().unwrap().partitions[0].end.offset);
        let committed = copy.committed().into_iter().filter(|record| record.is_transactional);
        committed.map(|record| record.value).collect::<BTreeSet<_>>()
    });
    match first.symmetric_difference(&second).next() {
        Some(value) => Err(format!("the cut has the transaction `{value}` in only one topic")),
        None => Ok(()),
    }
}
