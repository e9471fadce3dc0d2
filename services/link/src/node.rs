//! The links of one node, and the state that a link's tasks share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use thalweg_messages::link::{Problem, Progress};
use thalweg_model::metadata::Link;
use thalweg_service::tasks::Task;

use crate::copy::Copier;
use crate::notes::Notes;
use crate::{Result, Share, Site, lead};

const INTERVAL: Duration = Duration::from_millis(250);
/// Without links, only a change of the image matters.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// A node's links on one of its threads.
pub struct Node<S: Site> {
    site: S,
    links: RefCell<BTreeMap<Arc<str>, Started<S>>>,
    share: Share,
}

struct Started<S: Site> {
    run: Rc<Running<S>>,
    copier: Rc<Copier<S>>,
    _copying: Task,
    leading: Option<Task>,
}

/// One link on this node.
pub(crate) struct Running<S: Site> {
    pub(crate) site: S,
    pub(crate) source: S::Source,
    /// Its state may be out of date. Any other change restarts the tasks.
    pub(crate) link: Arc<Link>,
    pub(crate) heard_ms: Cell<Option<i64>>,
    pub(crate) notes: RefCell<Notes>,
}

impl<S: Site> Node<S> {
    pub fn new(site: S, share: Share) -> Self {
        Self { site, links: RefCell::default(), share }
    }

    pub async fn run(&self) {
        loop {
            let is_idle = self.site.image().links.is_empty();
            let leads =
                !is_idle && self.share.is_first() && self.site.members().await.controller == Some(self.site.node());
            self.reconcile(leads);
            self.site.pause(if self.links.borrow().is_empty() { IDLE_INTERVAL } else { INTERVAL }).await;
        }
    }

    fn reconcile(&self, leads: bool) {
        let image = self.site.image();
        let mut links = self.links.borrow_mut();
        links.retain(|name, _| image.links.get(name).is_some_and(|link| self.share.works_for(link.id)));

        for (name, link) in image.links.iter().filter(|(_, link)| self.share.works_for(link.id)) {
            let old = links.get(name).map(|started| Rc::clone(&started.run)).filter(|run| run.link.id == link.id);
            if old.as_ref().is_none_or(|run| Link { state: link.state, ..Link::clone(&run.link) } != **link) {
                links.insert(Arc::clone(name), self.start(link, old.and_then(|run| run.heard_ms.get())));
            }
        }

        for started in links.values_mut().filter(|started| started.leading.is_some() != leads) {
            started.run.notes.take();
            started.leading = leads.then(|| Task::spawn(&self.site, lead::run(Rc::clone(&started.run))));
        }
    }

    fn start(&self, link: &Arc<Link>, heard_ms: Option<i64>) -> Started<S> {
        let run = Rc::new(Running {
            site: self.site.clone(),
            source: self.site.source(link),
            link: Arc::clone(link),
            heard_ms: Cell::new(heard_ms),
            notes: RefCell::default(),
        });
        let copier = Rc::new(Copier::new(Rc::clone(&run), self.share.clone()));
        Started { _copying: Task::spawn(&self.site, Rc::clone(&copier).run()), run, copier, leading: None }
    }

    /// This thread's part of a link.
    pub fn progress(&self, link: &str) -> Progress {
        let links = self.links.borrow();
        let Some(Started { run, copier, .. }) = links.get(link) else { return Progress::default() };

        let noted = run.notes.borrow().progress(&run.link, &self.site.image(), self.site.now(), self.site.date_ms());
        Progress { partitions: copier.partitions(), heard_ms: run.heard_ms.get(), ..noted }
    }

    /// The bytes that each link has received on this node.
    pub fn received_bytes(&self, link: &str) -> u64 {
        self.links.borrow().get(link).map_or(0, |started| started.copier.received_bytes())
    }
}

/// A node's report, from those of its threads in order. The later threads only copy.
pub fn join_progress(threads: impl IntoIterator<Item = Progress>) -> Progress {
    let mut threads = threads.into_iter();
    let mut all = threads.next().unwrap_or_default();
    for Progress { partitions, mut problems, heard_ms, .. } in threads {
        for (topic, partitions) in partitions {
            all.partitions.entry(topic).or_default().extend(partitions);
        }
        problems.retain(|problem| !all.problems.contains(problem));
        all.problems.extend(problems);
        all.heard_ms = all.heard_ms.max(heard_ms);
    }
    all
}

impl<S: Site> Running<S> {
    pub(crate) fn name(&self) -> &str {
        &self.link.spec.name
    }

    pub(crate) fn note_heard(&self) {
        self.heard_ms.set(Some(self.site.date_ms()));
    }

    /// Keeps a failure for the status until the next success, and logs its beginning.
    pub(crate) fn note<T>(&self, kind: Problem, outcome: Result<T>) -> Option<T> {
        let problems = &mut self.notes.borrow_mut().problems;
        match outcome {
            Ok(value) => {
                problems.remove(&kind);
                Some(value)
            }
            Err(error) => {
                if problems.insert(kind, error.to_string()).is_none() {
                    tracing::warn!(link = self.name(), %error, "a link has a problem: {}", kind.title());
                }
                None
            }
        }
    }

    /// Like [`Self::note`], for a wait that is in order.
    pub(crate) fn tell(&self, kind: Problem, text: Option<String>) {
        let problems = &mut self.notes.borrow_mut().problems;
        match text {
            Some(text) => problems.insert(kind, text),
            None => problems.remove(&kind),
        };
    }
}
