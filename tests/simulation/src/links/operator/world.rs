//! All that happens beside the operator's commands.

use std::rc::Rc;

use thalweg_cluster::controller::GROUP;
use thalweg_link::Subject;
use thalweg_model::metadata::Command;
use thalweg_protocol::records::BatchBuilder;
use uuid::Uuid;

use super::{FREE_TOPIC, SIDE, is_watched, takes_writes};
use crate::clock::BEGIN;
use crate::draw::Feature;
use crate::links::site::SimSite;
use crate::links::sites::Sites;
use crate::links::source::any_core;
use crate::links::{EAST, SITES_MAX, TOPICS};
use crate::model::Verdict;
use crate::operator::{Cleanup, cached};
use crate::run::Run;

pub(super) fn start(sites: &mut Sites) -> Verdict {
    (0..2).try_for_each(|number| add_topic(sites, number))?;
    sites.wire.entries.borrow_mut().grant(EAST);
    (0..SITES_MAX).for_each(|site| sites.start_transactor(site));
    sites.calm(30)
}

/// At the first site.
pub(super) fn add_topic(sites: &mut Sites, number: u64) -> Verdict {
    sites.until("a topic is not created", |sites| {
        let run = &sites.runs[EAST];
        let exists = run.model.image().topic(&format!("{SIDE}{number}")).is_some();
        if !exists {
            create(run, number);
        }
        exists
    })
}

pub(super) fn hide(sites: &mut Sites, site: usize, topic: &str) {
    tracing::info!(site, topic, "a topic is hidden");
    sites.watch.as_mut().unwrap().note_hidden(topic);
    sites.wire.hidden.borrow_mut().insert((site, topic.to_owned()));
}

fn create(run: &Run, number: u64) {
    let mut configs = Cleanup::OnRequest.configs(1000);
    if run.has(Feature::Caching) {
        configs.extend(cached());
    }
    let (name, id) = (format!("{SIDE}{number}"), Uuid::from_u64_pair(1, 100 + number));
    tell(run, Command::CreateTopic { name, id, internal: false, assignments: vec![vec![0, 1, 2]], configs });
}

fn tell(run: &Run, command: Command) {
    run.leader(GROUP).into_iter().for_each(|core| core.tell_controller(vec![command.clone()]));
}

pub(super) fn change(sites: &mut Sites) {
    let site = sites.runs[EAST].below(SITES_MAX);
    let (run, wire) = (&mut sites.runs[site], &sites.wire);
    let image = run.model.image();
    let topics: Vec<_> =
        image.topics.values().filter(|topic| is_watched(topic) && *topic.name != *FREE_TOPIC).collect();
    let watch = sites.watch.as_mut().unwrap();

    match (run.below(12), run.any(&topics)) {
        (0 | 1, Some(topic)) => hide(sites, site, &topic.name),
        (2 | 8, _) => wire.hidden.borrow_mut().clear(),
        (3, Some(topic)) if topic.name.starts_with(SIDE) => tell(run, Command::DeleteTopic { id: topic.id }),
        (4 | 5, _) if image.topic(TOPICS[0]).is_some_and(|topic| takes_writes(topic)) => {
            create(run, watch.next_number())
        }
        (6, _) => {
            watch.may_lack_ties = true;
            wire.isolated.set(Some(site));
        }
        (7, _) => wire.entries.borrow_mut().grant(site),
        _ => wire.isolated.set(None),
    }
}

/// For a time in which no link is writing rules.
pub(super) fn revoke_a_rule(sites: &mut Sites, site: usize) {
    let rules: Vec<String> = sites.wire.entries.borrow().of(site, Subject::Rules).into_keys().collect();
    if let Some(rule) = sites.runs[EAST].any(&rules) {
        sites.wire.entries.borrow_mut().revoke(site, &rule);
    }
}

impl Sites {
    /// Sends a record to any topic of the site. The transactor begins only where both of its topics take writes.
    pub(in crate::links) fn work_anywhere(&mut self, site: usize) {
        let run = &mut self.runs[site];
        let image = run.model.image();
        let are_stopped = self.watch.as_ref().unwrap().are_clients_stopped;
        if let Some(workload) = &mut self.workloads[site] {
            workload.is_ending =
                are_stopped || !TOPICS.iter().all(|name| image.topic(name).is_some_and(|topic| takes_writes(topic)));
        }

        let topics: Vec<_> = image.topics.values().filter(|topic| is_watched(topic)).collect();
        let Some(topic) = run.any(&topics).filter(|_| !are_stopped && run.random.one_in(8)) else { return };
        let text = format!("site {site} record {}", self.watch.as_mut().unwrap().next_number());
        let mut builder = BatchBuilder::new();
        builder.push(BEGIN, Some(text.as_bytes()), Some(text.as_bytes()), &[]).unwrap();

        let (name, batch, wire) = (topic.name.to_string(), builder.build().unwrap().freeze(), Rc::clone(&self.wire));
        let work = move |_, cores| async move { SimSite { site, cores, wire }.produce(&name, batch).await };
        drop(self.wire.call((site, site), any_core, work));
    }
}
