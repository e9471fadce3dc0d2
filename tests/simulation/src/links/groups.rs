//! Groups that move between two sites while the links run, with storms between their commits (ADR 0082).

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::STATE_TOPIC as SHARE_TOPIC;
use thalweg_link::{Error, answer};
use thalweg_messages::link::{Follow, Follows, GroupOffset, LinkReply, LinkRequest, Stage, SwitchKind};

use super::site::{leader_of, offsets_on};
use super::sites::Sites;
use super::{EAST, LINK, LinkFault, Plot, TOPICS, Twist, WEST, creation, following, shares, switch};
use crate::draw::{Draw, Feature, Features};
use crate::model::Verdict;
use crate::sharer;

const TOPIC: &str = TOPICS[0];
const PREFIXES: [&str; 2] = ["east.", "west."];
const PREFIXED_MIRROR: &str = "east.read";
const MOVER: &str = "linked-mover";
/// It commits only to show that a link has had a round.
const WITNESS: &str = "linked-witness";
/// Above every position that the groups commit.
const RECORDS_MIN: i64 = 30;
const STORM_STEPS_MAX: usize = 300;
const OVERWRITTEN: &str = "the link has overwritten a group that has moved";

/// A group's position in one topic of one site.
#[derive(Clone, Debug)]
struct GroupAtSite {
    site: usize,
    group: String,
    topic: &'static str,
}

impl GroupAtSite {
    fn new(site: usize, group: &str, topic: &'static str) -> Self {
        Self { site, group: group.to_owned(), topic }
    }

    fn is_share(&self) -> bool {
        self.group == sharer::group_of(EAST)
    }

    /// `None` also while no coordinator serves.
    fn offset(&self, sites: &Sites) -> Option<i64> {
        let run = &sites.runs[self.site];
        let topics = if self.is_share() {
            shares::offsets_on(&leader_of(run, SHARE_TOPIC)?, &self.group)?
        } else {
            offsets_on(&leader_of(run, OFFSETS_TOPIC)?, |id| id == self.group)?.remove(&self.group)?
        };
        Some(topics.get(self.topic)?.get(&0)?.offset)
    }

    /// As a client without a leader epoch does.
    fn commit(&self, sites: &mut Sites, offset: i64) -> Verdict {
        let at_site = self.clone();
        sites.operate(self.site, move |site| {
            let at_site = at_site.clone();
            async move {
                if at_site.is_share() {
                    return shares::alter(&site, &at_site.group, at_site.topic, offset).await;
                }
                let position = GroupOffset { offset, metadata: String::new(), has_epoch: false };
                site.store_offsets(&at_site.group, &[(at_site.topic.to_owned(), [(0, position)].into())].into()).await
            }
        })
    }

    fn await_offset(&self, sites: &mut Sites, offset: i64, failure: &str) -> Verdict {
        sites.until(&format!("{failure}: {self:?} is not at {offset}"), |sites| self.offset(sites) == Some(offset))
    }

    fn check_offset(&self, sites: &mut Sites, offset: i64, failure: &str) -> Verdict {
        sites.until("no coordinator serves", |sites| self.offset(sites).is_some())?;
        match self.offset(sites) {
            found if found == Some(offset) => Ok(()),
            found => Err(format!("{failure}: {self:?} is at {found:?}, and was at {offset}")),
        }
    }
}

/// A consumer group and a share group move to a standby's mirror, are handed back, and move again before a failover.
pub(super) fn move_to_standby(sites: &mut Sites) -> Verdict {
    write_records(sites)?;
    sites.create_link()?;
    let groups = [MOVER.to_owned(), sharer::group_of(EAST)];
    let [east, west] = [EAST, WEST].map(|site| groups.each_ref().map(|group| GroupAtSite::new(site, group, TOPIC)));
    let commit = |sites: &mut Sites, at_sites: &[GroupAtSite; 2], offset| {
        at_sites.iter().try_for_each(|at_site| at_site.commit(sites, offset))
    };

    commit(sites, &east, 2)?;
    west.iter().try_for_each(|at_site| at_site.await_offset(sites, 2, "a position is not copied"))?;
    commit(sites, &west, 20)?;
    sites.storm(STORM_STEPS_MAX)?;

    commit(sites, &east, 4)?;
    await_share_in_cut(sites, 4)?;
    await_rounds(sites, &GroupAtSite::new(EAST, WITNESS, TOPIC), &GroupAtSite::new(WEST, WITNESS, TOPIC))?;
    west.iter().try_for_each(|at_site| at_site.check_offset(sites, 20, OVERWRITTEN))?;
    groups.iter().try_for_each(|group| check_listed(sites, group))?;

    let hand_back = LinkRequest::HandBack { name: LINK.to_owned(), groups: groups.join(","), topics: ".*".to_owned() };
    sites.request(WEST, &hand_back, |_| false)?;
    west.iter().try_for_each(|at_site| at_site.check_offset(sites, 4, "a group is not handed back"))?;
    sites.storm(STORM_STEPS_MAX)?;
    commit(sites, &east, 3)?;
    west.iter().try_for_each(|at_site| at_site.await_offset(sites, 3, "a group is not handed back"))?;

    commit(sites, &west, 25)?;
    let rehearsal = switch(SwitchKind::Failover { max_age_ms: None, is_rehearsal: true });
    sites.request(WEST, &LinkRequest::Switch(rehearsal), |_| false)?;
    sites.storm(STORM_STEPS_MAX)?;
    sites.until("the mirrors are not promoted", |sites| sites.is_in(WEST, Stage::Promoted))?;
    west.iter().try_for_each(|at_site| at_site.check_offset(sites, 25, "a failover has overwritten a moved group"))?;

    sites.request(WEST, &LinkRequest::Follow(Follow { is_forced: true, ..following() }), |_| false)?;
    sites.storm(STORM_STEPS_MAX)?;
    west.iter().try_for_each(|at_site| at_site.await_offset(sites, 3, "`link follow` does not hand a group back"))
}

/// Both sites have a link with a prefix, and a group moves back and forth between the first site's topic and its mirror.
pub(super) fn active_active(sites: &mut Sites) -> Verdict {
    write_records(sites)?;
    for (site, source) in [(WEST, EAST), (EAST, WEST)] {
        let mut request = creation(source, TOPIC);
        if let LinkRequest::Create { spec, .. } = &mut request {
            PREFIXES[source].clone_into(&mut spec.prefix);
            spec.follows = Follows::default();
        }
        sites.request(site, &request, |image| image.links.contains_key(LINK))?;
    }
    let east = GroupAtSite::new(EAST, MOVER, TOPIC);
    let west = GroupAtSite::new(WEST, MOVER, PREFIXED_MIRROR);
    let await_both_links = |sites: &mut Sites| {
        let at_east = GroupAtSite::new(EAST, WITNESS, TOPIC);
        let at_west = GroupAtSite::new(WEST, WITNESS, PREFIXED_MIRROR);
        await_rounds(sites, &at_east, &at_west)?;
        await_rounds(sites, &at_west, &at_east)
    };

    east.commit(sites, 9)?;
    west.await_offset(sites, 9, "a position is not copied")?;
    east.commit(sites, 2)?;
    sites.storm(STORM_STEPS_MAX)?;
    west.await_offset(sites, 2, "a reset is not copied")?;
    await_both_links(sites)?;
    east.check_offset(sites, 2, "a copied position has come back")?;

    // The group continues in the west before its last commit in the east arrives.
    sites.wire.is_cut.set(true);
    east.commit(sites, 5)?;
    west.commit(sites, 12)?;
    sites.storm(STORM_STEPS_MAX)?;
    sites.wire.is_cut.set(false);
    await_both_links(sites)?;
    west.check_offset(sites, 12, OVERWRITTEN)?;
    east.await_offset(sites, 12, "a position does not return")?;

    west.commit(sites, 1)?;
    sites.storm(STORM_STEPS_MAX)?;
    await_both_links(sites)?;
    west.check_offset(sites, 1, "a returned position has undone a reset")?;

    east.commit(sites, 15)?;
    sites.storm(STORM_STEPS_MAX)?;
    west.await_offset(sites, 15, "a group cannot move back")
}

pub(super) fn write_records(sites: &mut Sites) -> Verdict {
    sites.create_topics()?;
    sites.start_workload(EAST);
    sites.until("no records are written", |sites| sites.records(EAST, TOPIC).end() >= RECORDS_MIN)?;
    sites.workloads[EAST] = None;
    Ok(())
}

/// Waits until two further positions have been copied. The link has then had a whole round.
fn await_rounds(sites: &mut Sites, from: &GroupAtSite, to: &GroupAtSite) -> Verdict {
    sites.until("no coordinator serves", |sites| {
        leader_of(&sites.runs[from.site], OFFSETS_TOPIC).is_some_and(|core| offsets_on(&core, |_| false).is_some())
    })?;
    let before = from.offset(sites).unwrap_or(0);
    for offset in [before + 1, before + 2] {
        from.commit(sites, offset)?;
        to.await_offset(sites, offset, "a position is not copied")?;
    }
    Ok(())
}

pub(super) fn await_share_in_cut(sites: &mut Sites, offset: i64) -> Verdict {
    sites.until("no cut has the share group's position", |sites| {
        let image = sites.runs[WEST].model.image();
        let cut = sites.wire.cut_of(image.links[LINK].id).unwrap_or_default();
        let mut positions = cut.shares.values().filter_map(|topics| topics.get(TOPIC)?.get(&0));
        positions.any(|position| position.offset == offset)
    })
}

/// The site's own committer has moved too.
fn check_listed(sites: &mut Sites, group: &str) -> Verdict {
    let group = group.to_owned();
    sites.operate(WEST, move |site| {
        let group = group.clone();
        async move {
            match answer(&site, LinkRequest::Status { name: None }).await? {
                LinkReply::Status(links) if links[0].moved_groups.contains_key(&group) => Ok(()),
                _ => Err(Error::Unavailable(format!("the status does not list {group}, which has moved"))),
            }
        }
    })
}

fn play(seed: u64, twist: Twist, link_bug: LinkFault) -> Verdict {
    let mut draw = Draw::plain(seed, Features::of(&[Feature::Link]));
    draw.plot = Plot { twist, link_bug, ..Plot::default() };
    draw.run().verdict
}

/// The course must pass as it is, and fail with each of these bugs.
fn assert_found(twist: Twist, bugs: &[(LinkFault, &str)]) {
    const SEEDS: u64 = 4;

    for seed in 0..SEEDS {
        if let Err(failure) = play(seed, twist, LinkFault::None) {
            panic!("{twist:?}, seed {seed}: {failure}");
        }
    }
    for (bug, sign) in bugs {
        let finds = |seed| play(seed, twist, *bug).is_err_and(|failure| failure.contains(sign));
        assert!((0..SEEDS).any(finds), "no seed finds {bug:?} in {twist:?}");
    }
}

#[test]
fn groups_that_move_keep_their_positions() {
    if let Err(failure) = play(0, Twist::MovedGroups, LinkFault::None) {
        panic!("{failure}");
    }
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_of_moved_groups() {
    let bugs = [(LinkFault::IgnoredMoves, OVERWRITTEN), (LinkFault::NoHandBack, "is not handed back")];
    assert_found(Twist::MovedGroups, &bugs);
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_in_active_active() {
    let bugs = [(LinkFault::IgnoredMoves, OVERWRITTEN), (LinkFault::OnlyRaising, "a reset is not copied")];
    assert_found(Twist::ActiveActive, &bugs);
}
