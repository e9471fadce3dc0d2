//! Three clusters under an operator who gives any command at any time, also twice and at the wrong site. Meanwhile
//! topics are created, deleted and hidden, sites are cut off, and every site that takes writes gets some.
//!
//! | rule of docs/applications/guarantees.md | check |
//! |---|---|
//! | trouble holds up only itself | `calm::check_cuts_advance` |
//! | transactions are whole | `watch::check_whole`, `calm::check_offsets_are_whole` |
//! | at most one site takes writes, and one does | `Watch::check_writers`, `calm::check_served` |
//! | a failover fences the old site, and a rehearsal does not | `calm::check_old_sites`, `Moves::check_fences_are_wanted` |
//! | a promoted topic that is deleted stays deleted | `Moves::check_deleted_stay` |
//! | success means that everything has moved | `Watch::check_sealed`, `Watch::check_complete` |
//! | a rewind reaches all that depends on the log | `calm::check_readers`, `calm::check_nothing_lost` |
//! | a compacted mirror misses no tombstone | `tombstone::play` |
//! | the site that serves owns its state | `SimEntries::copy` |

mod calm;
mod commands;
mod moves;
mod opening;
mod tombstone;
mod watch;
pub(super) mod world;

use std::cell::Cell;
use std::rc::Rc;

use thalweg_link::answer;
use thalweg_messages::link::{LinkReply, LinkRequest};
use thalweg_model::metadata::{ClusterImage, Topic};

pub(super) use self::opening::Opening;
pub(super) use self::watch::Watch;
use super::site::SimSite;
use super::sites::Sites;
use super::source::any_core;
use super::{EAST, LINK, SITES_MAX, TOPICS, WEST, creation};
use crate::model::Verdict;
use crate::seen::Count;

/// Begins the names of the topics beside the two that one transactor ties together.
pub(super) const SIDE: &str = "side-";
const FIRST_SIDE_TOPICS: u64 = 3;
/// No transaction writes it.
const FREE_TOPIC: &str = "side-0";
/// The only topic of a second transactor, whose group has the same coordinator as the first one's.
const APART_TOPIC: &str = "side-1";
/// They are never hidden or deleted.
const HEALTHY_TOPICS: [&str; 2] = [FREE_TOPIC, APART_TOPIC];
const SIDE_TOPICS: &str = "side-[0-9]+";
/// No link copies this group, so only a rewind moves it back.
pub(super) const READER: &str = "reader";

const NORTH: usize = SITES_MAX - 1;
const COMMANDS: usize = 14;
const STORM_STEPS_MAX: usize = 500;

/// The transactional ids and groups of a site's two transactors.
pub(super) fn application_ids(site: usize) -> [String; 2] {
    [format!("linked-{site}"), format!("linked-apart-{site}")]
}

fn is_watched(topic: &Topic) -> bool {
    super::is_linked(topic) || topic.name.strip_prefix(SIDE).is_some_and(|number| number.parse::<u32>().is_ok())
}

fn takes_writes(topic: &Topic) -> bool {
    topic.active_mirror().is_none() && topic.fence.is_none()
}

fn source_of(image: &ClusterImage) -> Option<usize> {
    Some(image.links.get(LINK)?.spec.from.parse().unwrap())
}

fn expression() -> String {
    format!("{},{SIDE_TOPICS},{}", TOPICS.join(","), tombstone::TOPIC)
}

pub(super) fn play(sites: &mut Sites) -> Verdict {
    sites.create_topics()?;
    sites.watch = Some(Watch::default());
    world::start(sites)?;

    // The third site begins as a second standby, or as the end of a chain.
    let opening = sites.wire.fault.opening().or_else(|| Opening::draw(&mut sites.runs[EAST]));
    let third_source = if opening.is_some_and(Opening::needs_chain) { WEST } else { sites.runs[EAST].below(2) };
    for (site, source) in [(WEST, EAST), (NORTH, third_source)] {
        sites.request(site, &creation(source, &expression()), |image| image.links.contains_key(LINK))?;
    }
    calm::check(sites)?;
    if let Some(opening) = opening {
        opening.play(sites)?;
    }

    // Without failovers, a topic never has two writers.
    let may_fail_over = !sites.runs[EAST].random.one_in(3);
    for _ in 0..COMMANDS {
        world::change(sites);
        let (site, request) = commands::draw(sites, may_fail_over);
        let times = if sites.runs[EAST].random.one_in(4) { 2 } else { 1 };
        for _ in 0..times {
            send(sites, site, request.clone());
        }

        match sites.runs[EAST].below(8) {
            0 => sites.calm(3)?,
            1..3 => sites.calm(40)?,
            3..6 => {
                sites.watch.as_mut().unwrap().may_lack_ties = true;
                sites.storm(STORM_STEPS_MAX)?;
            }
            _ => {
                await_answers(sites)?;
                calm::check(sites)?;
            }
        }
    }

    await_answers(sites)?;
    calm::check(sites)?;
    calm::check_nothing_lost(sites)
}

fn send(sites: &mut Sites, site: usize, request: LinkRequest) {
    tracing::info!(site, ?request, "the operator gives a command");
    let promised = sites.watch.as_mut().unwrap().note_request(&sites.runs, site, &request);
    sites.runs[site].model.seen.note(Count::LinkCommands);
    let request = sites.wire.fault.alter_command(request);

    let (wire, held) = (Rc::clone(&sites.wire), Rc::clone(&sites.wire.under_way));
    let work = move |_, cores| async move {
        let reply = answer(&SimSite { site, cores, wire }, request).await;
        tracing::info!(site, ?reply, "the operator gets an answer");
        if let (Some(promised), Ok(LinkReply::Switch(plan))) = (promised, reply) {
            Cell::set(&promised, Some(plan));
        }
        drop(held);
        Ok(())
    };
    drop(sites.wire.call((site, site), any_core, work));
}

fn await_answers(sites: &mut Sites) -> Verdict {
    sites.until("a command gets no answer", |sites| Rc::strong_count(&sites.wire.under_way) == 1)
}
