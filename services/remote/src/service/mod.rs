//! The remote store of a node in `thalwegd`. Its tasks run on the thread `remote`, and its requests on `remote-io`.

mod backend;
mod credentials;
mod directory;
mod failure;
mod files;
mod http;
mod site;
mod source;
mod store;

use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, join3};
use thalweg_messages::remote::{StoreReply, StoreRequest};
use thalweg_raft_types::remote::{PageRef, RemoteSegment, SegmentList};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::figures::StoreFigures;
use thalweg_service::hooks::{Refused, StoreHook};
use thalweg_service::tasks::spawn_local;
use thalweg_service::{Broker, Reply};
use thalweg_storage::log::{AbortedTransaction, RemoteError, RemoteReader, WantedBlock};
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

pub use self::files::open_files;
use self::site::{Local, read_keys};
use self::source::Stores;
use crate::settings::RemoteSettings;
use crate::{Error, Node, Result};

/// The client id, and the name in the audit log.
const NAME: &str = "remote";
const IO_THREADS: usize = 2;
/// The threads for the files of a directory store.
const BLOCKING_THREADS_MAX: usize = 16;
/// The store's threads yield a shared CPU to the cores.
const NICENESS: i32 = 10;
/// Operators' further requests are refused.
const REQUESTS_IN_PROGRESS_MAX: usize = 64;
const FIGURES_INTERVAL: Duration = Duration::from_secs(1);

/// A log warms up a bounded number of offsets, and every other read has a client waiting for it.
enum Message {
    Block(Box<WantedBlock>, Reply<Result<Option<Bytes>>>),
    Aborted(RemoteSegment, Reply<Result<Vec<AbortedTransaction>>>),
    Page(PageRef, Reply<Result<Arc<SegmentList>>>),
    Request(StoreRequest, Reply<Result<StoreReply>>),
}

/// The broker's handle to the thread.
#[derive(Clone)]
struct Remote {
    messages: mpsc::UnboundedSender<Message>,
    figures: Arc<Mutex<StoreFigures>>,
}

/// Starts the store's threads, if the node has a store.
pub fn start(broker: Broker) -> Result<(), String> {
    if broker.host().config().remote.has_url {
        let remote = Remote::start(broker.clone())?;
        broker.host().hooks().store.get_or_init(|| Box::new(remote));
    }
    Ok(())
}

fn be_nice() {
    // Without it, only the latency on a busy host suffers.
    let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICENESS);
}

impl Remote {
    /// Does not contact the store.
    ///
    /// # Errors
    /// When a setting or a file that it names is wrong, or a thread cannot start.
    fn start(broker: Broker) -> Result<Self, String> {
        let no_thread = |error| format!("cannot start the threads of the remote store: {error}");
        let mut io = tokio::runtime::Builder::new_multi_thread();
        io.worker_threads(IO_THREADS).max_blocking_threads(BLOCKING_THREADS_MAX).thread_name("remote-io");
        let io = io.on_thread_start(be_nice).enable_io().enable_time().build().map_err(no_thread)?;
        let settings = broker.host().config().service::<RemoteSettings>().clone();
        let connections = broker.host().config().file_shares().store;
        let store = Stores::open(&settings, connections, io.handle().clone()).map_err(|error| error.to_string())?;
        let keys = read_keys(&settings)?;
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build().map_err(no_thread)?;
        let ((messages, queued), figures) = (mpsc::unbounded_channel(), Arc::default());
        let published = Arc::clone(&figures);
        let thread = move || {
            be_nice();
            let start = async { run(Local::new(broker, store, keys), queued, &published).await };
            LocalSet::new().block_on(&runtime, start);
            drop(io);
        };
        std::thread::Builder::new().name(NAME.to_owned()).spawn(thread).map_err(no_thread)?;
        Ok(Self { messages, figures })
    }

    fn send<T: 'static>(
        &self,
        message: impl FnOnce(Reply<Result<T>>) -> Message,
    ) -> LocalBoxFuture<'static, Result<T>> {
        let (reply, replied) = oneshot::channel();
        // The reply is then dropped.
        let _ = self.messages.send(message(reply));
        replied.map(|reply| reply.unwrap_or_else(|_| Err(Error::stopping()))).boxed_local()
    }
}

impl StoreHook for Remote {
    fn ask(&self, request: StoreRequest) -> LocalBoxFuture<'_, Result<StoreReply, Refused>> {
        self.send(|reply| Message::Request(request, reply)).map(|reply| Ok(reply?)).boxed_local()
    }

    fn reader(&self) -> Rc<dyn RemoteReader> {
        Rc::new(self.clone())
    }

    fn figures(&self) -> StoreFigures {
        self.figures.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl RemoteReader for Remote {
    fn block(&self, wanted: WantedBlock) -> LocalBoxFuture<'static, Result<Option<Bytes>, RemoteError>> {
        self.send(|reply| Message::Block(Box::new(wanted), reply)).map(|read| Ok(read?)).boxed_local()
    }

    fn page(&self, page: PageRef) -> LocalBoxFuture<'static, Result<Arc<SegmentList>, RemoteError>> {
        self.send(|reply| Message::Page(page, reply)).map(|read| Ok(read?)).boxed_local()
    }

    fn aborted(&self, segment: RemoteSegment) -> LocalBoxFuture<'static, Result<Vec<AbortedTransaction>, RemoteError>> {
        self.send(|reply| Message::Aborted(segment, reply)).map(|read| Ok(read?)).boxed_local()
    }
}

async fn run(site: Local, mut messages: mpsc::UnboundedReceiver<Message>, figures: &Mutex<StoreFigures>) {
    let (node, in_progress) = (Node::new(site.clone()), Rc::new(()));
    let serve = async {
        while let Some(message) = messages.recv().await {
            let node = Rc::clone(&node);
            match message {
                Message::Block(wanted, reply) => {
                    spawn_local(async move { drop(reply.send(node.block(*wanted).await)) })
                }
                Message::Aborted(segment, reply) => {
                    spawn_local(async move { drop(reply.send(node.aborted(segment).await)) })
                }
                Message::Page(page, reply) => spawn_local(async move { drop(reply.send(node.page(&page).await)) }),
                // An operator's request waits for those between nodes, so those are never refused.
                Message::Request(request, reply)
                    if Rc::strong_count(&in_progress) > REQUESTS_IN_PROGRESS_MAX
                        && !matches!(request, StoreRequest::Node(_)) =>
                {
                    let _ =
                        reply.send(Err(Error::Unavailable("this node has too many requests for the store".to_owned())));
                    continue;
                }
                Message::Request(request, reply) => {
                    let place = Rc::clone(&in_progress);
                    spawn_local(async move { drop((reply.send(node.answer(request).await), place)) })
                }
            };
        }
    };
    let work = async {
        while !site.is_ready() {
            site.sleep(Duration::from_millis(50)).await;
        }
        node.run().await;
    };
    let upkeep = async {
        loop {
            node.tell("keys and credentials", site.renew().err());
            let ((upload_memory_bytes, read_memory_bytes), counters) = (node.used_bytes(), node.counters());
            let (status, unsaved_for) = (node.status(), node.unsaved_for());
            *figures.lock().unwrap_or_else(PoisonError::into_inner) = StoreFigures {
                status,
                unsaved_for,
                counters,
                gauges: node.gauges(),
                upload_memory_bytes,
                read_memory_bytes,
            };
            site.sleep(FIGURES_INTERVAL).await;
        }
    };
    join3(serve, work, upkeep).await;
}
