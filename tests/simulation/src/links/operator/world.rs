//! All that happens beside the operator's commands.

use std::rc::Rc;

use thalweg_cluster::controller::GROUP;
use thalweg_link::Subject;
use thalweg_model::metadata::Command;
use thalweg_protocol::records::BatchBuilder;
use uuid::Uuid;

use super::{APART_TOPIC, FIRST_SIDE_TOPICS, HEALTHY_TOPICS, SIDE, application_ids, is_watched, takes_writes};
use crate::clock::BEGIN;
use crate::draw::Feature;
use crate::links::site::SimSite;
use crate::links::sites::{Sites, transact};
use crate::links::source::any_core;
use crate::links::{EAST, SITES_MAX, TOPICS};
use crate::model::Verdict;
use crate::operator::{Cleanup, cached};
use crate::run::Run;
use crate::transactor::Transactor;

pub(super) fn start(sites: &mut Sites) -> Verdict {
    (0..FIRST_SIDE_TOPICS).try_for_each(|number| add_topic(sites, number))?;
    sites.wire.entries.borrow_mut().grant(EAST);
    for site in (0..SITES_MAX).filter(|_| sites.features.has(Feature::Transactions)) {
        let [tying, apart] = application_ids(site);
        // Links may move their groups.
        let both = [Transactor::new(tying, &TOPICS), Transactor::new(apart, &[APART_TOPIC])];
        sites.applications[site] = both.map(Transactor::without_fetches).into();
    }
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

pub(in crate::links) fn tell(run: &Run, command: Command) {
    run.leader(GROUP).into_iter().for_each(|core| core.tell_controller(vec![command.clone()]));
}

pub(super) fn change(sites: &mut Sites) {
    let site = sites.runs[EAST].below(SITES_MAX);
    let (run, wire) = (&mut sites.runs[site], &sites.wire);
    let image = run.model.image();
    let topics: Vec<_> =
        image.topics.values().filter(|topic| is_watched(topic) && !HEALTHY_TOPICS.contains(&&*topic.name)).collect();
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
    /// A transactor begins only where all of its topics take writes.
    pub(in crate::links) fn work_anywhere(&mut self, site: usize) -> Verdict {
        let are_stopped = self.watch.as_ref().unwrap().are_clients_stopped;
        if !are_stopped {
            self.produce_anywhere(site);
        }

        let run = &mut self.runs[site];
        let image = run.model.image();
        let is_writable = |name: &&str| image.topic(name).is_some_and(|topic| takes_writes(topic));
        for transactor in &mut self.applications[site] {
            if !transactor.is_idle() || !are_stopped && transactor.linked().iter().all(is_writable) {
                transact(run, transactor)?;
            }
        }
        Ok(())
    }

    fn produce_anywhere(&mut self, site: usize) {
        let run = &mut self.runs[site];
        let image = run.model.image();
        let topics: Vec<_> = image.topics.values().filter(|topic| is_watched(topic)).collect();
        let Some(topic) = run.any(&topics).filter(|_| run.random.one_in(8)) else { return };
        let text = format!("site {site} record {}", self.watch.as_mut().unwrap().next_number());
        let mut builder = BatchBuilder::new();
        builder.push(BEGIN, Some(text.as_bytes()), Some(text.as_bytes()), &[]).unwrap();

        let (name, batch, wire) = (topic.name.to_string(), builder.build().unwrap().freeze(), Rc::clone(&self.wire));
        let work = move |_, cores| async move { SimSite { site, cores, wire }.produce(&name, batch).await };
        drop(self.wire.call((site, site), any_core, work));
    }
}
