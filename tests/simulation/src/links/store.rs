//! An object store with faults, and a simulated process as the site of the remote store's tasks.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::{Deref, Range};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use thalweg_messages::remote::{NodeRequest, StoreReply, StoreRequest};
use thalweg_protocol::NodeId;
use thalweg_raft_types::remote::{PageRef, RemoteSegment, SegmentList};
use thalweg_raft_types::{GroupId, Term};
use thalweg_remote::{Error, Listing, Node, PageToken, Progress, Result, Site, Store, Stored};
use thalweg_replica::orders::remote::{Done, Inventory, Order, Standing};
use thalweg_replica::orders::{self, recovery};
use thalweg_replica::replication::remote;
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::io::sim::SimRandom;
use thalweg_storage::log::{AbortedTransaction, RemoteError, RemoteReader, WantedBlock};
use thalweg_storage::object::Keys;

use super::contents::{Contents, is_object};
use super::site::{SimSite, first_core};
use crate::model::{Observation, StoredEnd};
use crate::process::SimCore;

type Nodes = BTreeMap<(usize, NodeId), Weak<Node<StoreSite>>>;

/// A planted bug, which the checks must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum StoreBug {
    #[default]
    None,
    /// Collections do not see other clusters' holds.
    NoHolds,
    /// Objects have no index of aborted transactions.
    NoAborts,
}

/// The state that both sites share.
pub(super) struct SimStore {
    pub(super) contents: RefCell<Contents>,
    /// The time that each upload of an object takes.
    pub(super) upload_time: Cell<Duration>,
    pub(super) is_calm: Cell<bool>,
    pub(super) is_away: Cell<bool>,
    pub(super) deleted: Cell<usize>,
    pub(super) blocks_read: Cell<usize>,
    /// Writes that have timed out, and that may still arrive.
    late: RefCell<Vec<(String, Bytes)>>,
    nodes: RefCell<Nodes>,
    random: RefCell<SimRandom>,
    bug: StoreBug,
}

#[derive(Clone)]
pub(super) struct StoreSite(SimSite, Rc<SimStore>);

impl SimStore {
    pub(super) fn new(seed: u64, bug: StoreBug) -> Rc<Self> {
        let (contents, upload_time, is_calm, is_away, deleted, blocks_read, late, nodes) = Default::default();
        let random = RefCell::new(SimRandom::new(seed));
        Rc::new(Self { contents, upload_time, is_calm, is_away, deleted, blocks_read, late, nodes, random, bug })
    }

    pub(super) fn node(&self, site: usize, node: NodeId) -> Option<Rc<Node<StoreSite>>> {
        self.nodes.borrow().get(&(site, node))?.upgrade()
    }

    /// Starts the tasks of a process that lacks them.
    pub(super) fn connect(self: &Rc<Self>, site: SimSite) {
        let key = (site.site, NodeId(site.node()));
        if self.node(key.0, key.1).is_none() {
            let node = Node::new(StoreSite(site.clone(), Rc::clone(self)));
            self.nodes.borrow_mut().insert(key, Rc::downgrade(&node));
            site.cores
                .iter()
                .for_each(|core| core.store.set_remote_reader(Rc::new(Reader(Rc::downgrade(&node), Rc::clone(self)))));
            site.spawn(async move { node.run().await });
        }
    }

    fn happens(&self, one_in: u64) -> bool {
        !self.is_calm.get() && self.random.borrow_mut().one_in(one_in)
    }

    pub(super) fn standing(&self) -> String {
        let nodes = self.nodes.borrow();
        nodes
            .iter()
            .map(|(key, node)| format!("\n store at {key:?}: {:?}", node.upgrade().map(|it| it.status())))
            .collect()
    }
}

fn failed() -> Error {
    Error::Unavailable("the store fails".to_owned())
}

impl StoreSite {
    /// A request may fail before it takes effect, or after.
    async fn request<T>(&self, effect: impl FnOnce(&mut Contents) -> Result<T>) -> Result<T> {
        let store = &self.1;
        if store.happens(8) {
            self.sleep(Duration::from_millis(if store.happens(10) { 3000 } else { 100 })).await;
        }
        if store.is_away.get() || store.happens(40) {
            return Err(failed());
        }
        let late = store.late.borrow_mut().pop_if(|_| store.random.borrow_mut().one_in(20));
        if let Some((path, bytes)) = late {
            store.contents.borrow_mut().put(path, bytes);
        }
        let outcome = effect(&mut store.contents.borrow_mut());
        if store.happens(40) { Err(failed()) } else { outcome }
    }
}

impl Store for StoreSite {
    async fn put(&self, path: &str, pieces: Vec<Bytes>, _: &Progress) -> Result<()> {
        let store = &self.1;
        let bytes = Bytes::from(pieces.concat());
        if is_object(path) {
            self.sleep(store.upload_time.get()).await;
            if store.happens(20) {
                store.late.borrow_mut().push((path.to_owned(), bytes));
                // The store may also acknowledge what it does not have.
                return if store.happens(2) { Ok(()) } else { Err(failed()) };
            }
        }

        self.request(|contents| {
            tracing::debug!(site = self.site, node = self.node(), path, "the store gets a file");
            contents.put(path.to_owned(), bytes);
            Ok(())
        })
        .await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>, _: &Progress) -> Result<Bytes> {
        let object = self.request(|contents| contents.get(path).ok_or_else(|| Error::Missing(path.to_owned()))).await?;
        Ok(range.map_or(object.clone(), |range| object.slice(range.start as usize..range.end as usize)))
    }

    async fn head(&self, path: &str) -> Result<Stored> {
        self.request(|contents| contents.head(path).ok_or_else(|| Error::Missing(path.to_owned()))).await
    }

    async fn list(&self, folder: &str, from: Option<PageToken>) -> Result<Listing> {
        let is_hidden = self.1.bug == StoreBug::NoHolds && folder.ends_with("holds");
        self.request(|contents| Ok(if is_hidden { Listing::default() } else { contents.list(folder, from) })).await
    }

    async fn delete(&self, paths: Vec<String>, _: &Progress) -> Result<()> {
        self.request(|contents| {
            tracing::debug!(site = self.site, node = self.node(), ?paths, "the store deletes files");
            let gone = paths.iter().filter(|path| contents.remove(path) && is_object(path)).count();
            self.1.deleted.update(|count| count + gone);
            Ok(())
        })
        .await
    }
}

impl Deref for StoreSite {
    type Target = SimSite;

    fn deref(&self) -> &SimSite {
        &self.0
    }
}

impl Site for StoreSite {
    type Store = Self;

    fn store(&self) -> &Self {
        self
    }

    fn keys(&self) -> Arc<Keys> {
        Arc::default()
    }

    async fn scan(&self, topic: Option<&str>) -> Result<Vec<Standing>> {
        Ok(self.cores.iter().flat_map(|core| remote::scan(core, topic)).collect())
    }

    async fn inventory(&self) -> Result<Inventory> {
        let mut all = Inventory::default();
        self.cores.iter().for_each(|core| all.add(remote::inventory(core)));
        Ok(all)
    }

    async fn ask_leader(&self, group: GroupId, term: Term, order: Order) -> Result<Done> {
        let (owner, (sender, done)) = (self.owner(group), oneshot::channel());
        self.spawn(async move {
            drop(sender.send(execute(&owner, group, term, order).await));
            owner.touch(group);
        });
        match done.await.map_err(|_| Error::Moved)?? {
            Done::Aborts(_, stable) if self.1.bug == StoreBug::NoAborts => Ok(Done::Aborts(Vec::new(), stable)),
            done => Ok(done),
        }
    }

    async fn ask_peer(&self, node: i32, request: NodeRequest) -> Result<StoreReply> {
        let (store, site) = (Rc::clone(&self.1), self.site);
        let work = move |_, _| async move {
            let peer = store.node(site, NodeId(node)).ok_or_else(super::wire::unanswered)?;
            Ok(peer.answer(StoreRequest::Node(request)).await)
        };
        self.call(site, move |run| first_core(run, node), work).await?
    }
}

/// Tells the model what a recovery takes from the store.
async fn execute(core: &SimCore, group: GroupId, term: Term, order: Order) -> orders::Result<Done> {
    let Order::Recovery(recovery::Order::Relist(stored) | recovery::Order::Restart { stored, .. }) = &order else {
        return remote::execute(core, group, term, order).await;
    };
    let start = stored.start.0;
    let end = StoredEnd { offset: stored.end.0, epoch: stored.last_epoch() };
    tracing::debug!(%group, start, ?end, "a recovery has found records in the store");

    // The first poll changes the log, and a crash may come before the second.
    let log_end = || core.store.log(group).map(|log| log.borrow().next_offset());
    let end_before = log_end();
    let mut execution = pin!(remote::execute(core, group, term, order));
    let outcome = execution.as_mut().now_or_never();

    if !matches!(outcome, Some(Err(orders::OrderError::Moved))) {
        let history = core.history(group).unwrap();
        core.observe(Observation::StoredStart(history, start));
        if log_end() != end_before {
            core.observe(Observation::Restarted(history, end));
            core.note_closed(group);
        }
    }
    match outcome {
        Some(outcome) => outcome,
        None => execution.await,
    }
}

struct Reader(Weak<Node<StoreSite>>, Rc<SimStore>);

impl RemoteReader for Reader {
    fn block(&self, wanted: WantedBlock) -> LocalBoxFuture<'static, Result<Option<Bytes>, RemoteError>> {
        let node = self.0.upgrade();
        self.1.blocks_read.update(|count| count + 1);
        async move { Ok(node.ok_or_else(failed)?.block(wanted).await?) }.boxed_local()
    }

    fn page(&self, page: PageRef) -> LocalBoxFuture<'static, Result<Arc<SegmentList>, RemoteError>> {
        let node = self.0.upgrade();
        async move { Ok(node.ok_or_else(failed)?.page(&page).await?) }.boxed_local()
    }

    fn aborted(&self, segment: RemoteSegment) -> LocalBoxFuture<'static, Result<Vec<AbortedTransaction>, RemoteError>> {
        let node = self.0.upgrade();
        async move { Ok(node.ok_or_else(failed)?.aborted(segment).await?) }.boxed_local()
    }
}
