//! Spaces (ADR 0089) and delayed redeliveries (ADR 0088) under storms, with a link, a failover and a failback.

mod delays;
mod spaces;

use thalweg_messages::link::{LinkRequest, Stage};

use super::groups::{await_share_in_cut, write_records};
use super::sites::Sites;
use super::{EAST, FAILOVER, Plot, Twist, WEST, failback, switch};
use crate::draw::{Draw, Feature, Features};
use crate::model::Verdict;

const STORM_STEPS_MAX: usize = 300;

pub(super) fn play(sites: &mut Sites) -> Verdict {
    write_records(sites)?;
    spaces::bound_the_operator(sites)?;
    spaces::define(sites, EAST, "first")?;
    sites.create_link()?;
    spaces::await_copy(sites, WEST, "first")?;

    let waiting = delays::outlast_an_outage(sites)?;
    spaces::define(sites, EAST, "second")?;
    spaces::try_deletions(sites)?;
    spaces::await_copy(sites, WEST, "second")?;

    await_share_in_cut(sites, waiting)?;
    sites.request(WEST, &LinkRequest::Switch(switch(FAILOVER)), |_| false)?;
    sites.await_promoted(WEST)?;
    delays::check_position(sites, WEST, waiting)?;

    spaces::define(sites, WEST, "third")?;
    sites.request(WEST, &failback(WEST), |_| false)?;
    sites.storm(STORM_STEPS_MAX)?;
    sites.until("the failback does not finish", |sites| sites.is_in(EAST, Stage::Following))?;
    // The old site's own space stays, until an operator gives it up.
    spaces::await_copy(sites, EAST, "second")?;
    spaces::delete(sites, EAST)?;
    spaces::await_copy(sites, EAST, "third")?;
    spaces::try_deletions(sites)
}

fn check(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut draw = Draw::plain(seed, Features::of(&[Feature::Link]));
        draw.plot = Plot { twist: Twist::Teams, ..Plot::default() };
        if let Err(failure) = draw.run().verdict {
            panic!("seed {seed}: {failure}");
        }
    }
}

#[test]
fn spaces_and_delays_outlast_elections_and_switches() {
    check(0..1);
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn spaces_and_delays_outlast_many_storms() {
    check(1..12);
}
