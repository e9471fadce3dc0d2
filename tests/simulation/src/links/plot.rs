//! The course of a run with two sites. It copies, backs up, restores, fails over, fails back and promotes, as far as
//! its features go. All faults strike both sites and the store between these steps.
//! After healing, hosts forget and most clocks go wrong, as in a run with one cluster.

use std::time::Duration;

use thalweg_coordinator::share::STATE_TOPIC as SHARE_TOPIC;
use thalweg_messages::link::Stage;
use thalweg_storage::io::PlantedBug;
use thalweg_storage::io::sim::SimRandom;

use super::contents::WriteNumber;
use super::restores::Backup;
use super::sites::{Sites, seed_of};
use super::store::StoreBug;
use super::wire::Periods;
use super::{EAST, LinkFault, Mishap, RESTORED, STORM_STEPS_MAX, TOPICS, WEST, groups, operator, tables, teams};
use crate::draw::{Draw, Feature, Features};
use crate::model::Verdict;
use crate::run::{HOSTS, Run, current_history};
use crate::seen::{Count, Seen};
use crate::sharer;

/// Enough for a mirror to fetch and commit a batch.
const COPY_ROUNDS: usize = 20;
/// Enough for an object to leave the kept cuts, and to go two rounds without a mark.
const COLLECTION_ROUNDS: usize = 150;

#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Plot {
    pub(crate) twist: Twist,
    /// Takes the place of the usual course.
    pub(crate) mishap: Option<Mishap>,
    pub(crate) remote_bug: Option<PlantedBug>,
    pub(crate) link_bug: LinkFault,
    pub(crate) store_bug: StoreBug,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) enum Twist {
    #[default]
    None,
    /// Partitions and the metadata are recovered from minorities. That loses records, so the run only copies and uploads.
    LostMajorities,
    /// With a link, the backup is taken of the mirrors.
    BackupOfMirrors,
    /// With a link and write caching, the source loses power right before the failover, while it serves a cached batch.
    LostCache,
    /// The same happens to the compacted topic before the link begins.
    EarlyLostCache,
    /// The same happens while the link follows.
    ForkedMirror,
    /// With a link, three clusters run under an operator who gives any command at any time.
    Operator,
    /// Groups move to the mirrors. Only the tests of `groups` choose this twist and the next.
    MovedGroups,
    /// Both sites have a link with a prefix.
    ActiveActive,
    /// Spaces and delayed records meet storms and a failover. Only the tests of `teams` choose this twist.
    Teams,
    /// The linked topics have Iceberg tables. Only the tests of `tables` choose this twist.
    Tables,
}

impl Plot {
    pub(crate) fn draw(random: &mut SimRandom) -> Self {
        let twist = match random.below(8) {
            0 => Twist::LostMajorities,
            1 => Twist::BackupOfMirrors,
            2 => Twist::LostCache,
            3 => Twist::EarlyLostCache,
            4 => Twist::ForkedMirror,
            5 => Twist::Operator,
            _ => Twist::None,
        };
        Self { twist, ..Self::default() }
    }

    pub(super) fn has_operator(self, features: Features) -> bool {
        self.twist == Twist::Operator && features.has(Feature::Link)
    }

    pub(super) fn periods(self) -> Periods {
        if let Some(mishap) = self.mishap {
            return mishap.periods();
        }
        // After a recovery, unnamed objects may be needed again.
        let unnamed_retention = (self.twist != Twist::LostMajorities).then_some(Duration::from_secs(20));
        Periods { cut_retention: Duration::from_secs(6), unnamed_retention, collection_interval: None }
    }
}

/// Gives the counts also after a failure.
pub(crate) fn run(draw: &Draw, seen: &mut Seen) -> Verdict {
    let mut sites = Sites::new(draw);
    let verdict = match draw.plot.mishap {
        Some(mishap) => mishap.play(&mut sites, draw),
        None if draw.plot.has_operator(draw.features) => operator::play(&mut sites),
        None if draw.plot.twist == Twist::MovedGroups => groups::move_to_standby(&mut sites),
        None if draw.plot.twist == Twist::ActiveActive => groups::active_active(&mut sites),
        None if draw.plot.twist == Twist::Teams => teams::play(&mut sites),
        None if draw.plot.twist == Twist::Tables => tables::play(&mut sites, draw),
        None => sites.play(draw),
    };

    for run in &sites.runs {
        *seen = run.model.seen.clone().and(seen);
        seen.add(Count::Rewinds, run.model.rewinds());
        seen.add(Count::ShareReads, run.sharer.reads);
    }
    if let Some(store) = &sites.store {
        seen.add(Count::RemoteReads, store.blocks_read.get());
        seen.add(Count::Collected, store.deleted.get());
    }
    verdict
}

impl Sites {
    fn play(&mut self, draw: &Draw) -> Verdict {
        let twist = draw.plot.twist;
        let has_link = self.features.has(Feature::Link);
        self.set_up(twist)?;
        if twist == Twist::LostMajorities || self.active.len() == 1 {
            (0..4).try_for_each(|_| self.stormy_stretch())?;
            self.heal()?;
            self.outlast_forgetting(draw)?;
            return self.outlast_wrong_clocks();
        }
        self.stormy_stretch()?;

        let mut backup = None;
        if self.features.has(Feature::Backups) {
            if let Some(cut) = self.any_cut(EAST, WriteNumber::default()) {
                self.restore_whole_cut(EAST, cut)?;
            }
            let site = if has_link && twist == Twist::BackupOfMirrors { WEST } else { EAST };
            backup = Some(self.back_up_and_restore(site)?);
        }
        if has_link {
            self.fail_over_and_back(twist)?;
        } else {
            self.stormy_stretch()?;
        }
        if let Some(backup) = &backup {
            let restored = self.check_restored(backup)?;
            self.runs[EAST].model.seen.note(Count::Restores);
            let whole = self.check_cut(backup.restoring_site(), RESTORED[0], restored);
            let kind = if backup.restoring_site() == EAST { "mirrors" } else { "originals" };
            whole.map_err(|what| format!("in a backup of the {kind}, {what}"))?;
        }
        self.heal()?;

        self.outlast_forgetting(draw)?;
        if let Some(backup) = &backup {
            // The model does not check the reads of restored topics.
            self.check_restored(backup)?;
        }

        // A month may pass afterwards.
        self.check_share_positions(backup.as_ref())?;
        self.outlast_wrong_clocks()
    }

    pub(super) fn set_up(&mut self, twist: Twist) -> Verdict {
        self.create_topics()?;
        self.start_workload(EAST);
        self.start_share_group()?;

        if twist == Twist::EarlyLostCache && self.features.has(Feature::Caching) {
            self.calm(20)?;
            self.lose_cache(TOPICS[1])?;
        }

        // The link may begin with a compacted or tiered log.
        self.calm(100)?;
        self.storm(STORM_STEPS_MAX)?;
        if self.features.has(Feature::Link) { self.create_link() } else { Ok(()) }
    }

    pub(super) fn start_share_group(&mut self) -> Verdict {
        if !self.features.has(Feature::ShareGroups) {
            return Ok(());
        }
        self.until("the share group gets no position", |sites| {
            sites.runs[EAST].application().unwrap();
            sites.runs[EAST].sharer.kept > 0
        })
    }

    pub(super) fn stormy_stretch(&mut self) -> Verdict {
        self.calm(60)?;

        let is_store_away = self.runs[EAST].random.one_in(4);
        self.store.iter().for_each(|store| store.is_away.set(is_store_away));
        self.storm(STORM_STEPS_MAX)?;
        self.store.iter().for_each(|store| store.is_away.set(false));

        self.check_offsets(WEST)?;
        self.check_lists()
    }

    fn back_up_and_restore(&mut self, site: usize) -> Result<Backup, String> {
        if site == WEST {
            self.until("the mirrors are not created", |sites| sites.is_in(WEST, Stage::Following))?;
        }
        let backup = self.back_up(site)?;
        self.stormy_stretch()?;
        self.restore(&backup)?;

        // The first site goes on, and lets go of all that the second needs. With a link, the failover deletes records.
        self.delete_backup(&backup)?;
        if !self.features.has(Feature::Link) {
            self.delete_records_before(backup.ends[0]);
            self.calm_rounds(COLLECTION_ROUNDS)?;
            self.check_lists()?;
        }
        Ok(backup)
    }

    fn fail_over_and_back(&mut self, twist: Twist) -> Verdict {
        if twist == Twist::ForkedMirror && self.features.has(Feature::Caching) {
            self.follow()?;
            self.lose_cache(TOPICS[1])?;
            self.calm(100)?;
        }
        self.follow()?;
        if twist == Twist::LostCache && self.features.has(Feature::Caching) {
            self.lose_cache(TOPICS[0])?;
        }
        self.fail_over()?;
        self.check_lists()?;

        self.start_workload(WEST);
        self.calm(60)?;
        self.storm(STORM_STEPS_MAX)?;

        self.fail_back()?;
        self.check_lists()
    }

    pub(super) fn lose_cache(&mut self, topic: &str) -> Verdict {
        let workload = self.workloads[EAST].take();
        self.calm_rounds(4 * COPY_ROUNDS)?;
        self.workloads[EAST] = workload;

        let source = &mut self.runs[EAST];
        let image = source.model.image();
        let history = current_history(&image, image.topic(topic).unwrap().partitions[0].group).unwrap();
        source.skip_transactional_producer();
        let mut client = source.new_client(history);
        source.produce(&mut client)?;

        // The source's clocks stand still, so the batch stays in memory.
        for _ in 0..COPY_ROUNDS {
            let source = &mut self.runs[EAST];
            (0..HOSTS.len()).try_for_each(|at| source.write(at, None))?;
            while let Some(envelope) = source.network.take_first() {
                source.deliver(envelope)?;
            }
            self.connect(EAST);
            self.runs[WEST].calm_round()?;
            self.connect(WEST);
        }
        self.runs[EAST].end_processes(true)
    }

    fn heal(&mut self) -> Verdict {
        self.workloads = Default::default();
        self.wire.is_cut.set(true);
        for site in self.active.clone() {
            // Healing starts processes, and reads from the store.
            self.run_alone(site, Run::heal)?;
        }
        self.check_lists()
    }

    /// Healing has stopped the cuts. They resume here, so that collections meet the host that has forgotten.
    fn outlast_forgetting(&mut self, draw: &Draw) -> Verdict {
        self.wire.has_backups.set(self.features.has(Feature::Backups));
        for site in self.active.clone() {
            self.run_alone(site, |run| run.outlast_forgetting(seed_of(draw, site), draw.fault))?;
        }
        self.wire.has_backups.set(false);
        self.check_lists()
    }

    /// Must come last: a month may pass, in which groups' offsets and transactions' markers rightly expire.
    fn outlast_wrong_clocks(&mut self) -> Verdict {
        for site in self.active.clone() {
            if let Some(mut clocks) = self.clocks[site].take() {
                self.run_alone(site, |run| clocks.conclude(run))?;
            }
        }
        self.check_lists()
    }

    fn check_share_positions(&mut self, backup: Option<&Backup>) -> Verdict {
        if let Some(backup) = backup.filter(|backup| backup.has_share_group) {
            self.check_share_position(backup.restoring_site(), RESTORED[0], "restored")?;
        }
        if self.features.has(Feature::Link) {
            self.check_share_position(WEST, TOPICS[0], "promoted")?;
        }
        Ok(())
    }

    /// A share group without a position begins at the end of the log, and so skips its backlog.
    fn check_share_position(&mut self, site: usize, topic: &str, kind: &str) -> Verdict {
        if !self.features.has(Feature::ShareGroups) {
            return Ok(());
        }
        let id = self.runs[site].model.image().topic(topic).unwrap().id;
        let state = self.on_leader(site, SHARE_TOPIC, move |core| async move {
            let group = core.internal(SHARE_TOPIC).ok_or("no topic")?;
            let answer =
                core.ask(&core.shards.shares, group, move |shard, token, _| shard.read(&sharer::key(EAST, id), token));
            match answer.ok_or("no coordinator")?.await {
                Ok(Ok(state)) => Ok(state),
                _ => Err("no response".to_owned()),
            }
        })?;
        state.map(drop).ok_or_else(|| format!("the share group has no position in the {kind} topic"))
    }
}

fn assert_found(plot: Plot, features: &[Feature], sign: &str) {
    let finds = |seed| {
        let mut draw = Draw::plain(seed, Features::of(features));
        draw.plot = plot;
        let failure = draw.run().verdict.err().unwrap_or_default();
        println!("seed {seed}: {}", failure.lines().next().unwrap_or("no failure"));
        failure.contains(sign)
    };
    let seed = (0..60).find(|seed| finds(*seed)).unwrap_or_else(|| panic!("no seed finds {plot:?}"));
    println!("{plot:?}: seed {seed}");
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_of_links() {
    for (link_bug, sign) in [
        (LinkFault::SkippedOffsets, "the mirror of"),
        (LinkFault::NoCut, "the cut "),
        (LinkFault::NothingSetAside, "the failback has dropped"),
    ] {
        assert_found(Plot { link_bug, ..Plot::default() }, &[Feature::Link, Feature::Transactions], sign);
    }
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_of_commits() {
    for (link_bug, sign) in [
        (LinkFault::NoCommits, "a repeated commit fails"),
        (LinkFault::NextEpochs, "a repeated commit succeeds without its records"),
    ] {
        assert_found(Plot { link_bug, ..Plot::default() }, &[Feature::Link, Feature::Transactions], sign);
    }
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_under_an_operator() {
    for (link_bug, sign) in [
        (LinkFault::NoTies, "the cut of a healthy topic is held back"),
        (LinkFault::NoTiesInChain, "at site 2, the cut of a healthy topic is held back"),
        (LinkFault::TiedCoordinators, "the cut of a healthy topic is held back: side-1"),
        (LinkFault::UntiedGroups, "and its group's offset is"),
        (LinkFault::NoCut, "in only one topic"),
        (LinkFault::UntiedChain, "in only one topic"),
        (LinkFault::NoAnnouncement, "no site takes writes for"),
        (LinkFault::NoFence, "whose source takes writes"),
        (LinkFault::NoDiscovery, "and has not said so"),
        (LinkFault::GroupsStayAhead, "a group stays beyond the fork"),
        (LinkFault::NothingSetAside, "has dropped"),
        (LinkFault::ForgottenRules, "has brought the revoked"),
    ] {
        let plot = Plot { link_bug, twist: Twist::Operator, ..Plot::default() };
        assert_found(plot, &[Feature::Link, Feature::Transactions], sign);
    }
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_after_a_switch() {
    for (link_bug, sign) in [
        (LinkFault::LastingTombstones, "whose tombstone it has missed"),
        (LinkFault::ForgottenDeletion, "mirrors the deleted"),
        (LinkFault::UnfencedOldSite, "the old site takes writes after a failover"),
        (LinkFault::FencingRehearsal, "its operator has not asked for that"),
        (LinkFault::UnaskedFailover, "its operator has not asked for that"),
    ] {
        let plot = Plot { link_bug, twist: Twist::Operator, ..Plot::default() };
        assert_found(plot, &[Feature::Link, Feature::Compaction], sign);
    }
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_of_the_store() {
    let features = [Feature::Tiering, Feature::Backups, Feature::Compaction, Feature::Transactions];
    for (store_bug, sign) in [(StoreBug::NoHolds, "the store lacks"), (StoreBug::NoAborts, "although its marker is")] {
        assert_found(Plot { store_bug, ..Plot::default() }, &features, sign);
    }
}
