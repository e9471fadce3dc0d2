//! Requests of links, to their own cluster and to others. They are delayed, reordered and lost.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use thalweg_link::{Error, Record, Result};
use thalweg_messages::link::Cut;
use thalweg_model::config::Config;
use thalweg_protocol::NodeId;
use thalweg_remote::RemoteSettings;
use uuid::Uuid;

use super::LinkFault;
use super::entries::SimEntries;
use super::site::Threads;
use super::tables::{self, Lake};
use crate::process::SimCore;
use crate::run::Run;

type Call = Box<dyn FnOnce(&mut Run)>;
type Nodes = BTreeMap<(usize, NodeId), Weak<Threads>>;

/// The store's periods in one run, which lasts minutes. `None` leaves the default.
#[derive(Clone, Copy, Default)]
pub(super) struct Periods {
    pub(super) cut_retention: Duration,
    pub(super) unnamed_retention: Option<Duration>,
    pub(super) collection_interval: Option<Duration>,
}

/// The state that all sites share. It outlives their processes.
#[derive(Default)]
pub(super) struct Wire {
    pub(super) fault: LinkFault,
    pub(super) has_backups: Cell<bool>,
    periods: Periods,
    settings: RefCell<BTreeMap<NodeId, Arc<Config>>>,
    /// The second site runs on copies of the first one's drives, and so has its id.
    pub(super) has_twins: Cell<bool>,
    /// Nothing passes between the sites.
    pub(super) is_cut: Cell<bool>,
    /// Nothing passes between this site and the others.
    pub(super) isolated: Cell<Option<usize>>,
    /// The topics of each site that links' users cannot see.
    pub(super) hidden: RefCell<BTreeSet<(usize, String)>>,
    /// Each command of the operator holds a clone until it has ended at every site, with its answer or its process.
    pub(super) under_way: Rc<()>,
    pub(super) entries: RefCell<SimEntries>,
    /// Each with the sites of its target and its sender.
    calls: RefCell<Vec<(usize, usize, Call)>>,
    /// Stands for `__thalweg_links`.
    pub(super) records: RefCell<BTreeMap<(Uuid, Record), Bytes>>,
    /// The links of each site's hosts. They end with their processes.
    pub(super) nodes: RefCell<Nodes>,
    /// Set if the run has tables.
    pub(super) lake: OnceCell<Rc<Lake>>,
}

impl Wire {
    pub(super) fn new(fault: LinkFault, has_backups: bool, periods: Periods) -> Rc<Self> {
        Rc::new(Self { fault, has_backups: Cell::new(has_backups), periods, ..Self::default() })
    }

    /// The settings of a node's services. The store gets cuts only with backups.
    pub(super) fn settings_of(&self, core: &SimCore) -> Arc<Config> {
        let has_backups = self.has_backups.get();
        let mut known = self.settings.borrow_mut();
        if let Some(config) = known.get(&core.birth.node)
            && config.remote.cut_interval.is_some() == has_backups
        {
            return Arc::clone(config);
        }

        let mut config = Config::clone(&core.config);
        if !has_backups {
            config.remote.cut_interval = None;
        }

        let mut remote = config.service::<RemoteSettings>().clone();
        remote.cut_retention = self.periods.cut_retention;
        remote.unnamed_retention = self.periods.unnamed_retention.unwrap_or(remote.unnamed_retention);
        remote.collection_interval = self.periods.collection_interval.unwrap_or(remote.collection_interval);
        config.set_service(remote);

        config.set_service(tables::settings());

        let config = Arc::new(config);
        known.insert(core.birth.node, Arc::clone(&config));
        config
    }

    /// Runs `work` on the core that `find` chooses at the site `to`.
    pub(super) fn call<T: 'static, F: Future<Output = Result<T>> + 'static>(
        &self,
        (from, to): (usize, usize),
        find: impl FnOnce(&mut Run) -> Option<SimCore> + 'static,
        work: impl FnOnce(SimCore, Vec<SimCore>) -> F + 'static,
    ) -> impl Future<Output = Result<T>> + 'static {
        let (sender, answer) = oneshot::channel();
        let call = move |run: &mut Run| {
            let Some(core) = find(run) else { return };
            let cores = run.cores().filter(|other| other.birth.node == core.birth.node).cloned().collect();
            let work = work(core.clone(), cores);
            core.spawn_task(async move { drop(sender.send(work.await)) });
        };
        self.calls.borrow_mut().push((to, from, Box::new(call)));
        async move { answer.await.unwrap_or_else(|_| Err(unanswered())) }
    }

    pub(super) fn cut_of(&self, link: Uuid) -> Option<Cut> {
        self.records.borrow().get(&(link, Record::Cut)).map(|bytes| serde_json::from_slice(bytes).unwrap())
    }

    /// Whether a failover has stored offsets that it could not commit yet.
    pub(super) fn owes_offsets(&self, link: Uuid) -> bool {
        self.records.borrow().get(&(link, Record::Positions)).is_some_and(|bytes| {
            let books: serde_json::Value = serde_json::from_slice(bytes).unwrap();
            !books["consumers"]["owed"].as_object().unwrap().is_empty()
        })
    }

    fn separates(&self, from: usize, to: usize) -> bool {
        from != to && (self.is_cut.get() || self.isolated.get().is_some_and(|site| site == from || site == to))
    }

    pub(super) fn drop_calls(&self, site: usize) {
        self.calls.borrow_mut().retain(|(to, ..)| *to != site);
    }

    /// Delivers all calls to a calm site, and some of those to another.
    pub(super) fn deliver(&self, site: usize, run: &mut Run) {
        for (to, from, call) in self.calls.take() {
            if to != site || !run.is_calm && !run.random.one_in(4) {
                self.calls.borrow_mut().push((to, from, call));
            } else if !(self.separates(from, to) || !run.is_calm && run.random.one_in(50)) {
                call(run);
            }
        }
    }
}

pub(super) fn unanswered() -> Error {
    Error::Unavailable("no response".to_owned())
}
