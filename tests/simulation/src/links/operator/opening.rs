//! The first commands of a run. They build a situation that random commands reach too seldom, and a few check its outcome.

use thalweg_messages::link::{Follow, LinkRequest, Switch, SwitchKind};
use thalweg_messages::loss::LossKind;
use thalweg_model::metadata::{Command, LinkChange};

use super::{NORTH, await_answers, calm, commands, send, tombstone, world};
use crate::draw::Feature;
use crate::links::sites::Sites;
use crate::links::{EAST, FAILOVER, LINK, LinkFault, TOPICS, WEST, failback, following, switch};
use crate::model::Verdict;
use crate::run::Run;

/// Enough for records in each topic, and for several transactions.
const WORK_ROUNDS: usize = 100;
/// No transaction writes it, and no check needs it.
const RESET_TOPIC: &str = "side-2";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Opening {
    /// A standby fails over while one of the transactor's topics is in trouble.
    Trouble,
    /// The end of a chain does so, after the middle was promoted.
    TroubleInChain,
    /// A standby is promoted while the clients are stopped, so its source is quiet even without a fence.
    PlannedSwitch,
    /// A standby is promoted right after its source has created a topic.
    LateTopic,
    /// A failover is undone after the standby has taken records, and a group has read them.
    Rehearsal,
    /// A link's tasks start again after a rule that they have copied was revoked.
    Revocation,
    /// A failback and `link follow` overlap.
    Crossing,
    /// A standby fails over after its source has lost power, and with it a cached batch that was copied.
    LostCache,
    /// A standby fails over while it is cut off, and then reaches its source again.
    Outage,
    /// One topic is promoted, and deleted.
    Reset,
    /// A standby misses a tombstone of a compacted topic.
    Tombstone,
}

impl Opening {
    const ALL: [Self; 11] = [
        Self::Trouble,
        Self::TroubleInChain,
        Self::PlannedSwitch,
        Self::LateTopic,
        Self::Rehearsal,
        Self::Revocation,
        Self::Crossing,
        Self::LostCache,
        Self::Outage,
        Self::Reset,
        Self::Tombstone,
    ];

    /// Half of the runs have none, unless `SIMULATION_OPENING` names one.
    pub(super) fn draw(run: &mut Run) -> Option<Self> {
        let drawn = Self::ALL.get(run.below(2 * Self::ALL.len())).copied();
        let Ok(name) = std::env::var("SIMULATION_OPENING") else { return drawn };
        Some(Self::ALL.into_iter().find(|opening| format!("{opening:?}") == name).expect("no opening has this name"))
    }

    pub(super) fn needs_chain(self) -> bool {
        self == Self::TroubleInChain
    }

    pub(super) fn play(self, sites: &mut Sites) -> Verdict {
        let failover = LinkRequest::Switch(switch(FAILOVER));
        let promotion = LinkRequest::Switch(switch(SwitchKind::Promotion { quiet_ms: 0 }));
        let follow = LinkRequest::Follow(Follow { is_forced: true, ..following() });

        match self {
            Self::Trouble => {
                work_in_trouble(sites, EAST)?;
                command(sites, WEST, failover)
            }
            Self::TroubleInChain => {
                work_in_trouble(sites, WEST)?;
                command(sites, WEST, promotion)?;
                command(sites, NORTH, failover)
            }
            Self::PlannedSwitch => {
                sites.watch.as_mut().unwrap().are_clients_stopped = true;
                command(sites, WEST, promotion)?;
                sites.watch.as_mut().unwrap().are_clients_stopped = false;
                Ok(())
            }
            Self::LateTopic => {
                let number = sites.watch.as_mut().unwrap().next_number();
                world::add_topic(sites, number)?;
                command(sites, WEST, promotion)
            }
            Self::Rehearsal => {
                fail_over_without_consent(sites)?;
                let rehearsal = SwitchKind::Failover { max_age_ms: None, is_rehearsal: true };
                command(sites, WEST, LinkRequest::Switch(switch(rehearsal)))?;
                sites.calm_rounds(WORK_ROUNDS)?;
                calm::check(sites)?;
                command(sites, WEST, follow)
            }
            Self::Revocation => {
                world::revoke_a_rule(sites, WEST);
                let alteration = commands::alteration(&mut sites.runs[WEST]);
                command(sites, WEST, alteration)
            }
            Self::LostCache => {
                let watch = sites.watch.as_mut().unwrap();
                watch.may_lack_ties = true;
                watch.are_clients_stopped = true;
                sites.lose_cache(TOPICS[1])?;
                sites.watch.as_mut().unwrap().are_clients_stopped = false;

                sites.calm_rounds(WORK_ROUNDS)?;
                calm::check(sites)?;
                command(sites, WEST, failover)
            }
            Self::Outage => {
                sites.watch.as_mut().unwrap().may_lack_ties = true;
                sites.wire.isolated.set(Some(WEST));
                command(sites, WEST, failover)
            }
            Self::Tombstone if sites.features.has(Feature::Compaction) => tombstone::play(sites),
            Self::Tombstone => Ok(()),
            Self::Reset => reset_promoted_topic(sites),
            Self::Crossing => {
                command(sites, WEST, failover)?;
                send(sites, WEST, failback(WEST));
                sites.calm(10)?;
                command(sites, WEST, follow)
            }
        }
    }
}

/// The source serves. The watch is not told of the command, which must have no effect.
fn fail_over_without_consent(sites: &mut Sites) -> Verdict {
    let usual = switch(FAILOVER);
    let kinds = LossKind::ALL.into_iter().filter(|kind| usual.accept.accepts(*kind) && *kind != LossKind::LiveSource);
    let request = LinkRequest::Switch(Switch { accept: kinds.collect(), is_forced: true, ..usual });
    let request = sites.wire.fault.alter_command(request);

    sites.operate(WEST, move |site| {
        let request = request.clone();
        async move {
            let _ = thalweg_link::answer(&site, request).await;
            Ok(())
        }
    })?;
    sites.calm_rounds(WORK_ROUNDS)?;

    if sites.runs[WEST].model.image().mirrors(LINK).any(|(topic, _)| topic.is_failed_over()) {
        return Err("a failover has left a source that serves, without consent".to_owned());
    }
    Ok(())
}

fn reset_promoted_topic(sites: &mut Sites) -> Verdict {
    let promotion = switch(SwitchKind::Promotion { quiet_ms: 0 });
    command(sites, WEST, LinkRequest::Switch(Switch { topics: Some(RESET_TOPIC.to_owned()), ..promotion }))?;

    let Some(id) = sites.runs[WEST].model.image().topic(RESET_TOPIC).map(|topic| topic.id) else { return Ok(()) };
    world::tell(&sites.runs[WEST], Command::DeleteTopic { id });
    if sites.wire.fault == LinkFault::ForgottenDeletion {
        let forget = LinkChange::Readmit { link: LINK.to_owned(), topics: vec![RESET_TOPIC.to_owned()] };
        world::tell(&sites.runs[WEST], forget.into());
    }
    sites.calm_rounds(WORK_ROUNDS)?;
    calm::check(sites)
}

fn work_in_trouble(sites: &mut Sites, source: usize) -> Verdict {
    world::hide(sites, source, TOPICS[1]);
    sites.calm_rounds(WORK_ROUNDS)?;
    calm::check(sites)
}

fn command(sites: &mut Sites, site: usize, request: LinkRequest) -> Verdict {
    send(sites, site, request);
    await_answers(sites)?;
    calm::check(sites)
}
