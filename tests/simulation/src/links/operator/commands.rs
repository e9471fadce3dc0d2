//! The operator's choice of a command.

use thalweg_messages::link::{Alteration, Follow, LinkRequest, LinkState, Switch, SwitchKind};
use thalweg_messages::loss::Consent;

use super::{SIDE_TOPICS, expression};
use crate::links::sites::Sites;
use crate::links::{EAST, LINK, SITES_MAX, TOPICS, creation, failback, following, switch};
use crate::run::Run;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Create,
    Alter,
    Delete,
    Promote,
    Cancel,
    FailOver,
    FailBack,
    Follow,
    Resume,
    Unfence,
}

use Verb::{Alter, Cancel, Create, Delete, FailBack, FailOver, Promote, Resume, Unfence};

const ALL: [Verb; 10] = [Create, Alter, Delete, Promote, Cancel, FailOver, FailBack, Verb::Follow, Resume, Unfence];

/// Most commands suit the state of their site, so that a run gets through several switches.
pub(super) fn draw(sites: &mut Sites, may_fail_over: bool) -> (usize, LinkRequest) {
    let images: Vec<_> = sites.runs.iter().map(|run| run.model.image()).collect();
    let state_of = |site: usize| images[site].links.get(LINK).map(|link| link.state);
    let has_switched = |site: &usize| matches!(state_of(*site), Some(LinkState::Promoted | LinkState::FailedOver));
    let switched: Vec<usize> = (0..SITES_MAX).filter(has_switched).collect();

    let run = &mut sites.runs[EAST];
    let any_site = run.below(SITES_MAX);
    let site = run.any(&switched).filter(|_| run.random.one_in(2)).unwrap_or(any_site);
    let suitable: &[Verb] = match state_of(site) {
        _ if run.random.one_in(4) => &ALL,
        None if images[site].topic(TOPICS[0]).is_none() => &[Create],
        // A link of its own keeps a site from being failed back to.
        None => &[Promote, FailBack, Verb::Follow],
        Some(LinkState::Active) => &[Promote, Promote, FailOver, FailOver, Verb::Follow, Alter],
        Some(LinkState::Promoted | LinkState::FailedOver) => &[FailBack, FailBack, Verb::Follow],
        Some(LinkState::Turned) => &[FailBack, Verb::Follow],
    };
    let allowed = suitable.iter().copied().filter(|verb| may_fail_over || !matches!(verb, FailOver | Unfence));
    let verb = run.any(&allowed.collect::<Vec<_>>()).unwrap();
    (site, request(run, site, verb))
}

/// Any change restarts the link's tasks. A mirror goes on when the expression no longer matches it.
pub(super) fn alteration(run: &mut Run) -> LinkRequest {
    let topics = if run.random.one_in(2) { expression() } else { format!("{},{SIDE_TOPICS}", TOPICS[0]) };
    let alteration =
        Alteration { topics: Some(topics), bandwidth: Some(1 << (30 + run.below(20))), ..Alteration::default() };
    LinkRequest::Alter { name: LINK.to_owned(), alteration }
}

fn request(run: &mut Run, site: usize, verb: Verb) -> LinkRequest {
    let name = LINK.to_owned();
    // It may be the site itself.
    let other = run.below(SITES_MAX);
    let topics = match run.below(10) {
        0 => Some(TOPICS.join(",")),
        1 => Some(SIDE_TOPICS.to_owned()),
        _ => None,
    };
    let (is_forced, is_dry) = (run.random.one_in(6), run.random.one_in(10));
    let switching = |kind| LinkRequest::Switch(Switch { topics: topics.clone(), is_forced, is_dry, ..switch(kind) });

    match verb {
        Create => creation(other, &expression()),
        Alter => alteration(run),
        Delete => LinkRequest::Delete { name, with_mirrors: run.random.one_in(3), accept: Consent::default() },
        Promote => switching(SwitchKind::Promotion { quiet_ms: run.random.below(2) * 2000 }),
        Cancel => LinkRequest::Cancel { name },
        FailOver => switching(SwitchKind::Failover {
            max_age_ms: run.random.one_in(4).then_some(5000),
            is_rehearsal: run.random.one_in(3),
        }),
        FailBack => failback(if run.random.one_in(8) { other } else { site }),
        Verb::Follow => {
            let from = run.random.one_in(3).then(|| other.to_string());
            LinkRequest::Follow(Follow { from, topics, is_forced: !is_forced, is_dry, ..following() })
        }
        Resume => LinkRequest::Resume { name, topics: expression() },
        Unfence => LinkRequest::Unfence { topics: expression() },
    }
}
