//! The part of a link that runs once in its cluster, on the controller's leader.

pub(crate) mod discover;
mod drain;
mod offsets;
pub(crate) mod plan;
mod switch;
mod watch;

use std::rc::Rc;

use futures::future::join3;
use thalweg_service::tasks::unless;

use self::drain::Drain;
use self::offsets::Offsets;
use crate::Site;
use crate::limits::{OFFSETS_INTERVAL, SWITCH_INTERVAL};
use crate::node::Running;

pub(crate) async fn run<S: Site>(run: Rc<Running<S>>) {
    join3(discover::run(&run), watch::run(&run), follow_and_switch(&run)).await;
}

/// One task commits offsets, so that a late round cannot overwrite those of a switch.
async fn follow_and_switch<S: Site>(run: &Running<S>) {
    let (site, mut offsets, mut drain) = (&run.site, Offsets::default(), Drain::default());
    loop {
        if let Some(stage) = switch::due(run) {
            // The source may be gone. A step of a promotion that waits for it gives way to a failover.
            let changed = until(site, || switch::due(run) != Some(stage));
            if let Some(outcome) = unless(changed, switch::step(run, stage, &mut offsets)).await {
                run.note("the switch", outcome);
            }
            site.pause(SWITCH_INTERVAL).await;
            continue;
        }
        run.tell("the switch", None);
        let round = async {
            let began = site.now();
            let waits_for = drain.step(run).await.unwrap_or_else(|error| Some(error.to_string()));
            run.tell("the promotion waits", waits_for);
            offsets.follow(run).await;
            // Thousands of groups take seconds, and must not keep the source busy.
            site.sleep(OFFSETS_INTERVAL.max((site.now() - began).min(10 * OFFSETS_INTERVAL))).await;
        };
        unless(until(site, || switch::due(run).is_some()), round).await;
    }
}

async fn until(site: &impl Site, holds: impl Fn() -> bool) {
    while !holds() {
        site.pause(OFFSETS_INTERVAL).await;
    }
}
