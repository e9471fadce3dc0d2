//! The first commands of a run. They build a situation that random commands reach too seldom, and add no check.

use thalweg_messages::link::{Follow, LinkRequest, SwitchKind};

use super::{NORTH, await_answers, calm, commands, send, world};
use crate::links::sites::Sites;
use crate::links::{EAST, TOPICS, WEST, failback, following, switch};
use crate::model::Verdict;
use crate::run::Run;

/// Enough for records in each topic, and for several transactions.
const WORK_ROUNDS: usize = 100;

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
}

impl Opening {
    const ALL: [Self; 8] = [
        Self::Trouble,
        Self::TroubleInChain,
        Self::PlannedSwitch,
        Self::LateTopic,
        Self::Rehearsal,
        Self::Revocation,
        Self::Crossing,
        Self::LostCache,
    ];

    /// Half of the runs have none.
    pub(super) fn draw(run: &mut Run) -> Option<Self> {
        Self::ALL.get(run.below(2 * Self::ALL.len())).copied()
    }

    pub(super) fn needs_chain(self) -> bool {
        self == Self::TroubleInChain
    }

    pub(super) fn play(self, sites: &mut Sites) -> Verdict {
        let failover = LinkRequest::Switch(switch(SwitchKind::Failover { max_age_ms: None }));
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
                command(sites, WEST, failover)?;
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
            Self::Crossing => {
                command(sites, WEST, failover)?;
                send(sites, WEST, failback(WEST));
                sites.calm(10)?;
                command(sites, WEST, follow)
            }
        }
    }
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
