//! Two clusters with a link, a store or both. `plot` has the course of a run, this file its steps with the link, and
//! `restores` and `cuts` those with the store. `mishaps` has shorter courses, each for one rule of the store, and
//! `operator` one with three clusters.
//! The links' and the store's own code runs on every process.

mod commits;
mod contents;
mod cuts;
mod entries;
mod groups;
mod mishaps;
mod operator;
mod planted;
mod plot;
mod restores;
mod shares;
mod site;
mod sites;
mod source;
mod store;
mod tables;
mod teams;
mod wire;

use std::collections::BTreeSet;

use thalweg_cluster::controller::GROUP;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_messages::link::{
    Follow, Follows, LinkRequest, LinkSpec, LinkState, Login, SET_ASIDE_SUFFIX, Stage, Stop, Switch, SwitchKind,
};
use thalweg_messages::loss::{Consent, LossKind};
use thalweg_model::metadata::{ClusterImage, Command, Topic};
use thalweg_protocol::ErrorCode;
use thalweg_service::cut::Covers;
use uuid::Uuid;

pub(super) use self::mishaps::Mishap;
pub(super) use self::planted::LinkFault;
pub(super) use self::plot::{Plot, Twist, run};
pub(super) use self::site::{leader_of, offsets_on};
pub(super) use self::sites::Services;
use self::sites::Sites;
use crate::draw::Feature;
use crate::model::{CommittedRecord, Records, Verdict};
use crate::operator::{Cleanup, INTERNAL, cached, tiered};
use crate::seen::Count;

const LINK: &str = "link";
/// Groups commit offsets of the first. The second is compacted, if that feature is on.
const TOPICS: [&str; 2] = ["read", "table"];
const RESTORED: [&str; 2] = ["restored-read", "restored-table"];
/// The same, from a cut that is no backup.
const RESTORED_CUT: [&str; 2] = ["restored-cut-read", "restored-cut-table"];
pub(super) const READ_TOPIC_ID: Uuid = Uuid::from_u64_pair(1, 0);
const FAILOVER: SwitchKind = SwitchKind::Failover { max_age_ms: None, is_rehearsal: false };
const EAST: usize = 0;
const WEST: usize = 1;
const SITES_MAX: usize = 3;
const REPAIRS_MAX: usize = 5;
const STORM_STEPS_MAX: usize = 1500;
/// The codes of a mirror and of a fenced topic.
pub(super) const REFUSALS: [ErrorCode; 2] = [ErrorCode::LeaderNotAvailable, ErrorCode::PolicyViolation];

pub(super) fn is_linked(topic: &Topic) -> bool {
    TOPICS.contains(&&*topic.name)
}

/// Whether the usual workloads and the operator may use the topic.
pub(super) fn is_unlinked(topic: &Topic) -> bool {
    let is_reserved = topic.name.starts_with(operator::SIDE) || topic.name.ends_with(SET_ASIDE_SUFFIX);
    !topic.internal && !is_linked(topic) && topic.origin.is_none() && topic.mirror.is_none() && !is_reserved
}

fn creation(source: usize, topics: &str) -> LinkRequest {
    let spec = LinkSpec {
        name: LINK.to_owned(),
        from: source.to_string(),
        topics: topics.to_owned(),
        groups: "linked-.*,sharer-.*".to_owned(),
        prefix: String::new(),
        follows: Follows { rules: true, ..Follows::default() },
        bandwidth: None,
        replication_factor: Some(3),
    };
    LinkRequest::Create { spec, login: Login::default(), is_dry: false }
}

/// The storms cause losses of every kind. Transactions must stay whole, unless a failover is forced.
fn consent() -> Consent {
    LossKind::ALL.into_iter().filter(|kind| *kind != LossKind::SplitTransactions).collect()
}

fn switch(kind: SwitchKind) -> Switch {
    Switch { name: LINK.to_owned(), kind, topics: None, is_forced: false, accept: consent(), is_dry: false }
}

/// The request for the promoted `site`.
fn failback(site: usize) -> LinkRequest {
    LinkRequest::Failback {
        name: LINK.to_owned(),
        from: site.to_string(),
        login: Login::default(),
        accept: consent(),
        is_dry: false,
    }
}

fn following() -> Follow {
    Follow {
        name: LINK.to_owned(),
        from: None,
        login: None,
        topics: None,
        is_forced: false,
        accept: consent(),
        is_dry: false,
    }
}

impl Sites {
    fn records(&self, site: usize, topic: &str) -> Records {
        let model = &self.runs[site].model;
        let group = model.image().topic(topic).map(|topic| topic.partitions[0].group);
        group.and_then(|group| model.records(group).next_back().cloned()).unwrap_or_default()
    }

    fn is_in(&self, site: usize, stage: Stage) -> bool {
        self.runs[site].model.image().mirrors(LINK).filter(|(_, mirror)| mirror.stage == stage).count() == TOPICS.len()
    }

    /// Whether each of the topics is compacted.
    fn compacted(&self) -> [bool; 2] {
        [false, self.features.has(Feature::Compaction)]
    }

    fn start(&mut self) -> Verdict {
        self.until("the sites do not start", |sites| {
            let mut is_done = true;
            for run in &mut sites.runs[sites.active.clone()] {
                let image = run.model.image();
                is_done &= image.brokers.len() == 4 && INTERNAL.iter().all(|name| image.topic(name).is_some());
                run.operate().unwrap();
            }
            is_done
        })
    }

    /// All drawn features meet on these topics. A compacted one cannot be tiered.
    fn create_topics(&mut self) -> Verdict {
        self.start()?;
        self.until("the topics are not created", |sites| {
            let run = &sites.runs[EAST];
            let image = run.model.image();
            let mut wanted = TOPICS.into_iter().zip([Cleanup::OnRequest, Cleanup::Compaction]).zip(0..);
            let Some(((name, cleanup), at)) = wanted.find(|((name, _), _)| image.topic(name).is_none()) else {
                return true;
            };
            let id = Uuid::from_u128(READ_TOPIC_ID.as_u128() + at as u128);
            let assignments = vec![vec![at, at + 1, at + 2]];
            let name = name.to_owned();
            let cleanup = cleanup.within(sites.features);
            let mut configs = cleanup.configs(1000);
            if run.has(Feature::Caching) {
                configs.extend(cached());
            }
            if run.has(Feature::Tiering) && cleanup != Cleanup::Compaction {
                configs.extend(tiered());
            }
            let create = Command::CreateTopic { name, id, internal: false, assignments, configs };
            run.leader(GROUP).into_iter().for_each(|core| core.tell_controller(vec![create.clone()]));
            false
        })
    }

    fn create_link(&mut self) -> Verdict {
        let request = creation(EAST, &TOPICS.join(","));
        self.request(WEST, &request, |image| image.links.contains_key(LINK))
    }

    /// Whether the link has a cut of each mirror's present copy, and the share group's position.
    fn has_cut(&self, site: usize) -> bool {
        let image = self.runs[site].model.image();
        let Some((link, cut)) = image.links.get(LINK).and_then(|link| Some((link, self.wire.cut_of(link.id)?))) else {
            return false;
        };
        let covers = Covers::new(&cut, link);
        let has_position = cut.shares.values().any(|topics| topics.contains_key(TOPICS[0]));
        TOPICS.iter().all(|name| image.topic(name).is_some_and(|topic| covers.of(topic).is_some()))
            && (has_position || !self.features.has(Feature::ShareGroups))
    }

    /// Whether a mirror has stopped at a cached batch that its source has lost.
    fn has_stopped_at_fork(&self, site: usize) -> bool {
        let image = self.runs[site].model.image();
        let mut stops = image.mirrors(LINK).filter_map(|(_, mirror)| mirror.partitions[0].stop.as_ref());
        self.features.has(Feature::Caching)
            && stops.any(|stop| matches!(stop, Stop::Diverged { .. } | Stop::Truncated { .. }))
    }

    /// Waits for `is_done`, and sends the mirrors that stop at a fork back to it, as an operator does.
    fn repair_until(&mut self, site: usize, failure: &str, is_done: impl Fn(&Self) -> bool) -> Verdict {
        for _ in 0..REPAIRS_MAX {
            self.until(failure, |sites| is_done(sites) || sites.has_stopped_at_fork(site))?;
            if !self.has_stopped_at_fork(site) {
                return Ok(());
            }
            let has_no_stop = |image: &ClusterImage| image.mirrors(LINK).all(|(_, it)| it.partitions[0].stop.is_none());
            self.request(site, &LinkRequest::Follow(following()), has_no_stop)?;
            self.runs[site].model.seen.note(Count::Repairs);
        }
        Err(format!("{failure}, because the mirrors keep stopping"))
    }

    /// Deletes records at the source that the mirror has.
    fn delete_records(&mut self) {
        let arrived = self.records(WEST, TOPICS[0]).end() as usize;
        let offset = self.runs[EAST].below(arrived + 1) as i64;
        self.delete_records_before(offset);
    }

    /// The highest offset that DeleteRecords was asked for.
    fn deleted_end(&self) -> i64 {
        let model = &self.runs[EAST].model;
        model.requested_start(model.image().topic(TOPICS[0]).unwrap().partitions[0].group)
    }

    fn delete_records_before(&mut self, offset: i64) {
        let run = &self.runs[EAST];
        if let Some((core, topic)) = leader_of(run, TOPICS[0]).zip(run.model.image().topic(TOPICS[0])) {
            core.delete_records(topic.partitions[0].group, thalweg_protocol::KafkaOffset(offset));
        }
    }

    /// A mirror has the batches of one of its source's histories, at their offsets. Like any consumer, it may also
    /// have read cached batches that are not committed. Nothing else may follow those.
    fn check_offsets(&self, site: usize) -> Verdict {
        let source = &self.runs[1 - site].model;
        let image = source.image();
        for (topic, is_compacted) in TOPICS.into_iter().zip(self.compacted()) {
            let Some(original) = image.topic(topic) else { continue };
            let mirror = self.records(site, topic);
            let mirror = mirror.without_tail(|batch| source.is_only_cached(original.partitions[0].group, batch));
            // The old site keeps its own batches up to the end of the copy that was promoted.
            let from = original.mirror.as_ref().filter(|_| site == EAST).map_or(0, |it| it.partitions[0].end.offset);
            let outcomes =
                source.records(original.partitions[0].group).map(|it| mirror.mirrors(it, from, is_compacted));
            outcomes
                .reduce(Result::or)
                .unwrap_or(Ok(()))
                .map_err(|what| format!("the mirror of {topic} has {what}"))?;
        }
        Ok(())
    }

    fn committed_offset(&mut self, site: usize, group: &str, topic: &str) -> Result<Option<i64>, String> {
        let mut offsets = None;
        self.until("no coordinator serves", |sites| {
            offsets = leader_of(&sites.runs[site], OFFSETS_TOPIC).and_then(|core| offsets_on(&core, |id| id == group));
            offsets.is_some()
        })?;
        Ok(offsets.unwrap().get(group).and_then(|topics| Some(topics.get(topic)?[&0].offset)))
    }

    /// The first site's transactions that are committed at `site`. Each must be in both topics, and the group's offset
    /// must be that of the last one.
    fn check_cut(&mut self, site: usize, read_topic: &str, topics: [Records; 2]) -> Verdict {
        let [read, table] = topics.each_ref().map(|records| {
            let transactional = records.committed().into_iter().filter(|record| record.is_transactional);
            transactional
                .filter_map(|record| record.value.strip_prefix("linked-0 ")?.parse().ok())
                .collect::<Vec<i64>>()
        });
        if read != table {
            return Err(format!("the cut has the transactions {read:?} in one topic, and {table:?} in the other"));
        }
        let found = self.committed_offset(site, "linked-0", read_topic)?;
        // Aborted transactions raise the number, and may leave no records.
        let end = topics[0].end();
        match read.last() {
            last if found.as_ref() == last || last.is_some_and(|last| found <= Some(*last) && *last >= end - 1) => {
                Ok(())
            }
            last => Err(format!("the cut ends with transaction {last:?}, and its group's offset is {found:?}")),
        }
    }

    /// Every record that `before` had committed is still in its place, or set aside, or was deleted on request.
    fn check_set_aside(&mut self, before: &[Records; 2], deleted_end: i64) -> Verdict {
        for (topic, before) in TOPICS.into_iter().zip(before) {
            let kept: BTreeSet<_> = self.records(EAST, topic).committed().into_iter().collect();
            let aside = self.records(EAST, &format!("{topic}{SET_ASIDE_SUFFIX}")).committed();
            self.runs[EAST].model.seen.add(Count::SetAside, aside.len());
            // Compaction removes records without transactions, whose keys repeat.
            let keeps_all = !self.features.has(Feature::Compaction);
            let must_stay = |record: &CommittedRecord| {
                if topic == TOPICS[0] { record.offset >= deleted_end } else { record.is_transactional || keeps_all }
            };
            let is_lost = |record: &CommittedRecord| {
                !kept.contains(record) && aside.iter().all(|other| other.value != record.value)
            };

            if let Some(CommittedRecord { offset, .. }) = before.committed().into_iter().filter(must_stay).find(is_lost)
            {
                return Err(format!("the failback has dropped offset {offset} of {topic}"));
            }
        }
        Ok(())
    }

    fn await_promoted(&mut self, site: usize) -> Verdict {
        self.storm(STORM_STEPS_MAX)?;
        self.until("the mirrors are not promoted", |sites| sites.is_in(site, Stage::Promoted))
    }

    /// Copies until the mirrors have a cut, and somewhat further.
    fn follow(&mut self) -> Verdict {
        let needs_cut = self.wire.fault != LinkFault::NoCut;
        self.repair_until(WEST, "no cut arrives", |sites| {
            sites.is_in(WEST, Stage::Following) && sites.has_cut(WEST) == needs_cut
        })?;
        self.calm(60)?;
        self.delete_records();
        self.storm(STORM_STEPS_MAX / 3)?;
        self.check_offsets(WEST)
    }

    fn fail_over(&mut self) -> Verdict {
        self.wire.is_cut.set(true);
        self.request(WEST, &LinkRequest::Switch(switch(FAILOVER)), |_| false)?;
        self.await_promoted(WEST)?;
        self.runs[WEST].model.seen.note(Count::Failovers);

        // A coordinator that is down does not delay the failover.
        let link = self.runs[WEST].model.image().links.get(LINK).unwrap().id;
        self.until("a group does not get the cut's offsets", |sites| !sites.wire.owes_offsets(link))?;
        self.check_cut(WEST, TOPICS[0], TOPICS.map(|topic| self.records(WEST, topic)))?;
        self.check_repeated_commits(EAST, WEST)
    }

    /// A storm may cancel the promotion. It is then given again.
    fn promote(&mut self, site: usize) -> Verdict {
        let promotion = LinkRequest::Switch(switch(SwitchKind::Promotion { quiet_ms: 0 }));
        let is_stopped = |image: &ClusterImage| image.mirrors(LINK).any(|(_, it)| it.partitions[0].stop.is_some());
        for attempt in 0..REPAIRS_MAX {
            self.repair_until(site, "the mirrors do not follow", |sites| sites.is_in(site, Stage::Following))?;
            self.request(site, &promotion, is_stopped)?;
            if attempt == 0 {
                self.storm(STORM_STEPS_MAX)?;
            }

            let is_cancelled = |sites: &Self| {
                sites.runs[site].model.image().links[LINK].state == LinkState::Active
                    && sites.is_in(site, Stage::Following)
            };
            self.until("the mirrors are not promoted", |sites| {
                sites.is_in(site, Stage::Promoted) || is_cancelled(sites)
            })?;
            if !is_cancelled(self) {
                return Ok(());
            }
        }
        Err(format!("each promotion is cancelled{}", self.standing()))
    }

    fn fail_back(&mut self) -> Verdict {
        self.workloads[EAST] = None;
        self.wire.is_cut.set(false);

        let before = TOPICS.map(|topic| self.records(EAST, topic));
        let deleted_end = self.deleted_end();
        self.request(WEST, &failback(WEST), |_| false)?;
        self.storm(STORM_STEPS_MAX)?;
        self.until("the failback does not finish", |sites| sites.is_in(EAST, Stage::Following))?;
        self.storm(STORM_STEPS_MAX)?;

        self.workloads[WEST].iter_mut().for_each(|workload| workload.is_ending = true);
        self.promote(EAST)?;
        self.check_offsets(EAST)?;
        for topic in TOPICS {
            let [east, west] = [EAST, WEST].map(|site| self.records(site, topic).committed().last().cloned());
            if east != west {
                return Err(format!("the promoted {topic} ends with {east:?}, and its source with {west:?}"));
            }
        }
        self.check_repeated_commits(WEST, EAST)?;
        self.check_set_aside(&before, deleted_end)
    }
}
