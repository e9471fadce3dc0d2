//! The operator's choice of a command.

use thalweg_protocol::link::{Alteration, Follow, LinkRequest, LinkState, Switch, SwitchKind};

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
    let site = sites.runs[EAST].below(SITES_MAX);
    let state = sites.runs[site].model.image().links.get(LINK).map(|link| link.state);
    let run = &mut sites.runs[EAST];

    let suitable: &[Verb] = match state {
        _ if run.random.one_in(3) => &ALL,
        None => &[Create],
        Some(LinkState::Active) => &[Promote, Promote, FailOver, FailOver, Verb::Follow, Alter],
        Some(LinkState::Promoted) => &[FailBack, FailBack, Verb::Follow, Cancel],
        Some(LinkState::FailedOver | LinkState::Turned) => &[FailBack, Verb::Follow],
    };
    let allowed = suitable.iter().copied().filter(|verb| may_fail_over || !matches!(verb, FailOver | Unfence));
    let verb = run.any(&allowed.collect::<Vec<_>>()).unwrap();
    (site, request(run, site, verb))
}

fn request(run: &mut Run, site: usize, verb: Verb) -> LinkRequest {
    let name = LINK.to_owned();
    // It may be the site itself.
    let other = run.below(SITES_MAX);
    let topics = match run.below(6) {
        0 => Some(TOPICS.join(",")),
        1 => Some(SIDE_TOPICS.to_owned()),
        _ => None,
    };
    let (is_forced, is_dry) = (run.random.one_in(6), run.random.one_in(10));
    let switching = |kind| LinkRequest::Switch(Switch { topics: topics.clone(), is_forced, is_dry, ..switch(kind) });

    match verb {
        Create => creation(other, &expression()),
        // Any change restarts the link's tasks.
        Alter => {
            let alteration = Alteration { bandwidth: Some(1 << (30 + run.below(20))), ..Alteration::default() };
            LinkRequest::Alter { name, alteration }
        }
        Delete => LinkRequest::Delete { name, with_mirrors: run.random.one_in(3) },
        Promote => switching(SwitchKind::Promotion { quiet_ms: run.random.below(2) * 2000 }),
        Cancel => LinkRequest::Cancel { name },
        FailOver => switching(SwitchKind::Failover { max_age_ms: run.random.one_in(4).then_some(5000) }),
        FailBack => failback(if run.random.one_in(8) { other } else { site }),
        Verb::Follow => {
            let from = run.random.one_in(2).then(|| other.to_string());
            LinkRequest::Follow(Follow { from, topics, is_forced: !is_forced, is_dry, ..following() })
        }
        Resume => LinkRequest::Resume { name, topics: expression() },
        Unfence => LinkRequest::Unfence { topics: expression() },
    }
}

/// Two sites that are told at the same moment to follow each other both do. docs/reference/known-issues.md has that.
pub(super) const fn gives_up_writes(request: &LinkRequest) -> bool {
    matches!(request, LinkRequest::Follow(_) | LinkRequest::Failback { .. })
}
