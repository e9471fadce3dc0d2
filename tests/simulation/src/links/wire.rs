//! Requests of links, to their own cluster and to the other. They are delayed, reordered and lost.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use futures::channel::oneshot;
use thalweg_link::{Error, Node, Result};
use thalweg_model::config::Config;
use thalweg_protocol::NodeId;
use thalweg_protocol::link::Cut;
use uuid::Uuid;

use super::LinkFault;
use super::site::SimSite;
use crate::process::SimCore;
use crate::run::Run;

type Call = Box<dyn FnOnce(&mut Run)>;
type Nodes = BTreeMap<(usize, NodeId), Weak<Node<SimSite>>>;

/// The state that both sites share. It outlives their processes.
#[derive(Default)]
pub(super) struct Wire {
    pub(super) fault: LinkFault,
    pub(super) has_backups: Cell<bool>,
    settings: RefCell<BTreeMap<NodeId, Arc<Config>>>,
    /// Nothing passes between the sites.
    pub(super) is_cut: Cell<bool>,
    /// Each with its target's site, and whether it comes from the other.
    calls: RefCell<Vec<(usize, bool, Call)>>,
    /// Stands for `__thalweg_links`.
    pub(super) cuts: RefCell<BTreeMap<Uuid, Cut>>,
    /// The links of each site's hosts. They end with their processes.
    pub(super) nodes: RefCell<Nodes>,
}

impl Wire {
    pub(super) fn new(fault: LinkFault, has_backups: bool) -> Rc<Self> {
        Rc::new(Self { fault, has_backups: Cell::new(has_backups), ..Self::default() })
    }

    /// The settings of a node's services. The store gets cuts only with backups.
    pub(super) fn settings_of(&self, core: &SimCore) -> Arc<Config> {
        if self.has_backups.get() {
            return Arc::clone(&core.config);
        }
        let without_cuts = || {
            let mut config = Config::clone(&core.config);
            config.remote.cut_interval = None;
            Arc::new(config)
        };
        Arc::clone(self.settings.borrow_mut().entry(core.birth.node).or_insert_with(without_cuts))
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
        self.calls.borrow_mut().push((to, from != to, Box::new(call)));
        async move { answer.await.unwrap_or_else(|_| Err(unanswered())) }
    }

    /// Delivers all calls to a calm site, and some of those to another.
    pub(super) fn deliver(&self, site: usize, run: &mut Run) {
        for (to, is_remote, call) in self.calls.take() {
            if to != site || !run.is_calm && !run.random.one_in(4) {
                self.calls.borrow_mut().push((to, is_remote, call));
            } else if !(is_remote && self.is_cut.get() || !run.is_calm && run.random.one_in(50)) {
                call(run);
            }
        }
    }
}

pub(super) fn unanswered() -> Error {
    Error::Unavailable("no response".to_owned())
}
