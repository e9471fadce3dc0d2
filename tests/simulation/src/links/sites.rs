//! Two or three runs side by side, with the workloads of the linked topics.

use std::ops::Range;
use std::rc::Rc;

use futures::FutureExt as _;
use thalweg_link::{Result, answer};
use thalweg_messages::link::LinkRequest;
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_service::cluster::Cluster as _;

use super::operator::Watch;
use super::site::{SimSite, Threads};
use super::source::any_core;
use super::store::SimStore;
use super::wire::Wire;
use super::{EAST, SITES_MAX, TOPICS, Twist, WEST};
use crate::client::Client;
use crate::disturbances::{Hazards, WrongClocks};
use crate::draw::{Draw, Feature, Features};
use crate::machine::FreeSpace;
use crate::model::Verdict;
use crate::run::{HOSTS, Run, current_history};
use crate::transactor::Transactor;

/// The limit for a wait without faults.
const ROUNDS_MAX: usize = 3000;
const SCRUB_ROUNDS: usize = 100;
/// The ids of each site's clients.
const PRODUCERS_PER_SITE: i64 = 1 << 20;

pub(super) struct Sites {
    pub(super) runs: Vec<Run>,
    pub(super) features: Features,
    /// The sites that run. Time stands still at any other.
    pub(super) active: Range<usize>,
    /// Storms are left out.
    pub(super) is_sheltered: bool,
    pub(super) wire: Rc<Wire>,
    pub(super) store: Option<Rc<SimStore>>,
    pub(super) workloads: [Option<Workload>; SITES_MAX],
    pub(super) clocks: Vec<Option<WrongClocks>>,
    /// The transactors of each site under an operator.
    pub(super) applications: [Vec<Transactor>; SITES_MAX],
    /// Set while three sites run under an operator.
    pub(super) watch: Option<Watch>,
}

pub(super) struct Workload {
    clients: Vec<Client>,
    transactor: Transactor,
    /// It begins no further transaction.
    pub(super) is_ending: bool,
}

/// The link's and the store's tasks at one site.
#[derive(Clone)]
pub(crate) struct Services {
    site: usize,
    wire: Rc<Wire>,
    store: Option<Rc<SimStore>>,
}

impl Services {
    pub(crate) fn stop_cuts(&self) {
        self.wire.has_backups.set(false);
    }

    /// Starts the tasks of processes that lack them, and delivers requests.
    pub(crate) fn connect(&self, run: &mut Run) {
        for process in run.machines.iter().filter_map(|machine| machine.live.as_ref()) {
            let site = || SimSite { site: self.site, cores: process.cores.clone(), wire: Rc::clone(&self.wire) };
            if let Some(store) = &self.store {
                store.is_calm.set(run.is_calm);
                store.connect(site());
            }

            if let Some(lake) = self.wire.lake.get() {
                lake.connect(site(), run.is_calm);
            }

            let mut nodes = self.wire.nodes.borrow_mut();
            let known = nodes.entry((self.site, process.first().birth.node)).or_default();
            if run.has(Feature::Link) && known.strong_count() == 0 {
                let node = Rc::new(Threads::new(&site()));
                *known = Rc::downgrade(&node);
                process.first().spawn_task(async move { node.run().await });
            }
        }
        self.wire.deliver(self.site, run);
    }
}

pub(super) fn transact(run: &mut Run, transactor: &mut Transactor) -> Verdict {
    let cores: Vec<_> = run.cores().cloned().collect();
    let image = run.model.image();
    transactor.step(&cores, &image, &mut run.random, &mut run.model)?;
    (0..HOSTS.len()).try_for_each(|at| run.turn(at))
}

pub(super) const fn seed_of(draw: &Draw, site: usize) -> u64 {
    if site <= WEST { 2 * draw.seed + site as u64 } else { !draw.seed }
}

impl Sites {
    pub(super) fn new(draw: &Draw) -> Self {
        let Draw { seed, features, plot, .. } = *draw;
        let count = if plot.has_operator(features) { SITES_MAX } else { 2 };
        let mut runs: Vec<Run> = (0..count).map(|site| draw.cluster(seed_of(draw, site))).collect();
        for (site, run) in runs.iter_mut().enumerate() {
            let suits = |hazards: Hazards| match plot.twist {
                Twist::LostMajorities => hazards.loses_majorities || site != EAST,
                _ => !hazards.loses_majorities,
            };
            while !suits(run.hazards) {
                run.hazards = Hazards::choose(&mut run.random);
            }
            run.next_producer = run.next_producer.max(PRODUCERS_PER_SITE * site as i64);
            run.sharer.site = site;
        }
        let clocks =
            (0..count).map(|site| WrongClocks::draw(seed_of(draw, site), draw.fault, runs[site].hazards)).collect();

        Self {
            runs,
            features,
            // Tiering alone leaves the second cluster nothing to do.
            active: if features.has(Feature::Link) || features.has(Feature::Backups) { 0..count } else { 0..1 },
            is_sheltered: false,
            wire: Wire::new(plot.link_bug, features.has(Feature::Backups), plot.periods()),
            store: features.has_store().then(|| SimStore::new(seed, plot.store_bug)),
            workloads: Default::default(),
            applications: Default::default(),
            watch: None,
            clocks,
        }
    }

    /// The transactor's group is `linked-SITE`.
    pub(super) fn start_workload(&mut self, site: usize) {
        let run = &mut self.runs[site];
        let mut clients = Vec::new();
        let image = run.model.image();
        for topic in TOPICS {
            run.skip_transactional_producer();
            clients.push(
                run.new_client(current_history(&image, image.topic(topic).unwrap().partitions[0].group).unwrap()),
            );
        }
        let transactor = Transactor::new(format!("linked-{site}"), &TOPICS);
        self.workloads[site] = Some(Workload { clients, transactor, is_ending: false });
    }

    /// Starts other clients, and the stopped workload's transactor again.
    pub(super) fn restart_workload(&mut self, site: usize, stopped: Workload) {
        self.start_workload(site);
        self.workloads[site].as_mut().unwrap().transactor = stopped.transactor.restarted();
    }

    fn work(&mut self, site: usize) -> Verdict {
        if self.watch.is_some() {
            return self.work_anywhere(site);
        }
        let Some(workload) = &mut self.workloads[site] else { return Ok(()) };
        let run = &mut self.runs[site];
        if run.random.one_in(4) && !workload.clients.is_empty() {
            let at = run.below(workload.clients.len());
            // A client that loses a cached batch is replaced.
            run.skip_transactional_producer();
            return run.produce(&mut workload.clients[at]);
        }
        if !run.has(Feature::Transactions) || workload.is_ending && workload.transactor.is_idle() {
            return Ok(());
        }
        transact(run, &mut workload.transactor)
    }

    pub(super) fn services(&self, site: usize) -> Services {
        Services { site, wire: Rc::clone(&self.wire), store: self.store.clone() }
    }

    pub(super) fn connect(&mut self, site: usize) {
        self.services(site).connect(&mut self.runs[site]);
    }

    fn observe(&mut self, site: usize) -> Verdict {
        self.watch.as_mut().map_or(Ok(()), |watch| watch.observe(&mut self.runs, site))
    }

    /// Runs one site with its link's and its store's tasks, while the other stands still.
    pub(super) fn run_alone(&mut self, site: usize, work: impl FnOnce(&mut Run) -> Verdict) -> Verdict {
        self.runs[site].services = Some(self.services(site));
        let verdict = work(&mut self.runs[site]);
        self.runs[site].services = None;
        verdict.map_err(|what| format!("at site {site}, {what}"))
    }

    /// Runs one site without faults, while the other stands still.
    pub(super) fn sheltered<T>(&mut self, site: usize, work: impl FnOnce(&mut Self) -> T) -> T {
        let active = std::mem::replace(&mut self.active, site..site + 1);
        let was_sheltered = std::mem::replace(&mut self.is_sheltered, true);
        let outcome = work(self);
        self.active = active;
        self.is_sheltered = was_sheltered;
        outcome
    }

    /// Up to so many steps with all faults, at each site.
    pub(super) fn storm(&mut self, steps_max: usize) -> Verdict {
        if self.is_sheltered {
            return Ok(());
        }
        self.runs.iter_mut().for_each(|run| run.is_calm = false);
        for _ in 0..self.runs[0].below(steps_max) {
            for site in self.active.clone() {
                if let Some(clocks) = &mut self.clocks[site] {
                    clocks.disturb(&mut self.runs[site]);
                }
                self.runs[site].step().map_err(|what| format!("at site {site}, {what}"))?;
                self.connect(site);
                self.observe(site)?;
                if self.runs[site].random.one_in(6) {
                    self.work(site)?;
                }
            }
        }
        Ok(())
    }

    /// Runs rounds without faults until `is_done`.
    pub(super) fn until(&mut self, failure: &str, mut is_done: impl FnMut(&mut Self) -> bool) -> Verdict {
        self.within(ROUNDS_MAX, failure, &mut is_done)
    }

    pub(super) fn within(
        &mut self,
        rounds_max: usize,
        failure: &str,
        is_done: &mut dyn FnMut(&mut Self) -> bool,
    ) -> Verdict {
        for run in &mut self.runs[self.active.clone()] {
            run.machines.iter_mut().for_each(|machine| machine.leave_room(FreeSpace::Plenty, &mut run.random));
            run.end_faults();
        }
        for round in 1..=rounds_max {
            if is_done(self) {
                return Ok(());
            }
            for site in self.active.clone() {
                self.runs[site].calm_round().map_err(|what| format!("at site {site}, {what}"))?;
                self.connect(site);
                self.observe(site)?;
                (0..2).try_for_each(|_| self.work(site))?;
                if round.is_multiple_of(SCRUB_ROUNDS) {
                    (0..HOSTS.len()).try_for_each(|at| self.runs[site].scrub(at))?;
                }
            }
        }
        Err(format!("{failure}{}", self.standing()))
    }

    pub(super) fn calm(&mut self, rounds_max: usize) -> Verdict {
        let rounds = self.runs[0].below(rounds_max);
        self.calm_rounds(rounds)
    }

    pub(super) fn calm_rounds(&mut self, rounds: usize) -> Verdict {
        let mut left = rounds + 1;
        self.until("", |_| {
            left -= 1;
            left == 0
        })
    }

    /// Repeats an operator's request on any node of a site until it succeeds.
    pub(super) fn operate<F: Future<Output = Result<()>> + 'static>(
        &mut self,
        site: usize,
        request: impl Fn(SimSite) -> F + Clone + 'static,
    ) -> Verdict {
        let mut pending = None;
        let mut last = String::new();
        let outcome = self.until("an operator's request fails", |sites| {
            let answer = pending.get_or_insert_with(|| {
                let (wire, request) = (sites.wire.clone(), request.clone());
                sites
                    .wire
                    .call((site, site), any_core, move |_, cores| async move {
                        let site = SimSite { site, cores, wire };
                        site.submit(vec![Command::nothing()]).await?;
                        request(site).await
                    })
                    .boxed_local()
            });
            let Some(outcome) = answer.now_or_never() else { return false };
            pending = None;
            outcome.map_err(|error| last = error.to_string()).is_ok()
        });
        outcome.map_err(|what| format!("{last}: {what}"))
    }

    /// Repeats a request until it succeeds, or until the site's metadata makes it needless.
    pub(super) fn request(
        &mut self,
        site: usize,
        request: &LinkRequest,
        is_needless: impl Fn(&ClusterImage) -> bool + Clone + 'static,
    ) -> Verdict {
        let request = request.clone();
        self.operate(site, move |site| {
            let (request, is_needless) = (request.clone(), is_needless(&site.image()));
            async move { if is_needless { Ok(()) } else { answer(&site, request).await.map(drop) } }
        })
    }

    pub(super) fn standing(&self) -> String {
        let mut text = self.store.as_ref().map(|store| store.standing()).unwrap_or_default();
        for (key, node) in self.wire.nodes.borrow().iter() {
            text += &format!("\n links of {key:?}: {:?}", node.upgrade().map(|node| node.progress(super::LINK)));
        }
        for (site, image) in self.runs.iter().map(|run| run.model.image()).enumerate() {
            text += &format!(
                "\n site {site}: {:?}",
                image.links.get(super::LINK).map(|link| (link.state, &link.spec.from))
            );
            for topic in image.topics.values().filter(|topic| topic.mirror.is_some() || topic.fence.is_some()) {
                text += &format!("\n  {}: {:?} {:?} {:?}", topic.name, topic.fence, topic.succession, topic.mirror);
            }
        }
        text + &self.runs.iter().map(Run::standing).collect::<String>()
    }
}
