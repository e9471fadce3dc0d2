//! The links of a node in `thalwegd`, on a thread of their own.

mod access;
mod dial;
mod drill;
mod fenced;
mod kafka;
mod keys;
mod lane;
mod local;
mod requests;
mod store;

use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join4;
use thalweg_model::metadata::Command;
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::link::{CutStep, LinkReply, LinkRequest, Progress, Stage, Survey};
use thalweg_raft_types::GroupId;
use thalweg_service::Broker;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};

pub use self::local::Local;
use crate::{Done, Error, Members, Node, Order, Placing, Result, Site as _};

/// The client id, and the name in the audit log.
pub const NAME: &str = "link";
/// Further requests wait on their connections.
const REQUESTS_QUEUED_MAX: usize = 16;
const REQUESTS_IN_PROGRESS_MAX: usize = 64;
const FIGURES_INTERVAL: Duration = Duration::from_secs(1);

type Reply<T> = oneshot::Sender<T>;

/// What links ask of the cores. Each task has one job in flight at most.
pub enum Job {
    Order { group: GroupId, epoch: LeaderEpoch, order: Order, reply: Reply<Result<Done>> },
    Submit { commands: Vec<Command>, reply: Reply<Result<()>> },
    Place { wanted: Vec<Placing>, reply: Reply<Vec<Result<Vec<Vec<i32>>, String>>> },
    Members { reply: Reply<Members> },
    Survey { step: CutStep, reply: Reply<Survey> },
}

/// The broker's handle to the thread.
pub struct Links {
    requests: mpsc::Sender<(LinkRequest, Reply<Result<LinkReply>>)>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    image_changed: Notify,
    figures: Mutex<Vec<Figures>>,
}

/// This node's part of a link, for metrics.
#[derive(Clone)]
pub struct Figures {
    pub link: String,
    /// The link has mirrors that it copies.
    pub is_copying: bool,
    pub is_leading: bool,
    pub received_bytes: u64,
    pub progress: Progress,
}

impl Links {
    /// # Errors
    /// When the thread cannot start.
    pub fn start(broker: Broker, jobs: mpsc::UnboundedSender<Job>) -> io::Result<Self> {
        let ((requests, queued), shared) = (mpsc::channel(REQUESTS_QUEUED_MAX), Arc::<Shared>::default());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let own = Arc::clone(&shared);
        let run = move || {
            LocalSet::new().block_on(&runtime, async { run(Local::new(NAME, broker, jobs, own), queued).await })
        };
        std::thread::Builder::new().name("links".to_owned()).spawn(run)?;
        Ok(Self { requests, shared })
    }

    /// The caller has checked the user's rights.
    ///
    /// # Errors
    /// The reason for a refusal.
    pub async fn ask(&self, request: LinkRequest) -> Result<LinkReply> {
        let (reply, replied) = oneshot::channel();
        self.requests.send((request, reply)).await.map_err(|_| stopping())?;
        replied.await.map_err(|_| stopping())?
    }

    pub fn note_image(&self) {
        self.shared.image_changed.notify_waiters();
    }

    pub fn figures(&self) -> Vec<Figures> {
        self.shared.figures.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

fn stopping() -> Error {
    Error::Unavailable("this node is shutting down".to_owned())
}

async fn run(site: Local, mut requests: mpsc::Receiver<(LinkRequest, Reply<Result<LinkReply>>)>) {
    let node = Rc::new(Node::new(site.clone()));
    site.adopt(&node);
    let serve = async {
        let in_progress = Rc::new(());
        while let Some((request, reply)) = requests.recv().await {
            // An operator's request waits for those between nodes, so those are never refused.
            if Rc::strong_count(&in_progress) > REQUESTS_IN_PROGRESS_MAX && !matches!(request, LinkRequest::Node(_)) {
                let _ = reply.send(Err(Error::Unavailable("this node has too many requests for links".to_owned())));
                continue;
            }
            let (site, place) = (site.clone(), Rc::clone(&in_progress));
            spawn_local(async move { drop((reply.send(requests::answer(&site, request).await), place)) });
        }
    };
    let work = async {
        while !site.broker.host().is_ready() {
            site.pause(Duration::from_millis(100)).await;
        }
        join4(node.run(), upkeep(&site, &node), access::run(&site, &node), fenced::run(&site)).await;
    };
    futures::future::join(serve, work).await;
}

/// Publishes the figures, and keeps the keys.
async fn upkeep(site: &Local, node: &Node<Local>) {
    loop {
        let image = site.image();
        let is_leading = !image.links.is_empty() && site.is_controller().await;
        let figures = image.links.keys().map(|name| Figures {
            link: name.to_string(),
            is_copying: image.mirrors(name).any(|(_, mirror)| mirror.stage != Stage::Promoted),
            is_leading,
            received_bytes: node.received_bytes(name),
            progress: node.progress(name),
        });
        let figures = figures.collect();
        *site.shared.figures.lock().unwrap_or_else(PoisonError::into_inner) = figures;
        keys::keep(site, &image).await;
        if image.links.is_empty() {
            site.pause(60 * FIGURES_INTERVAL).await
        } else {
            site.sleep(FIGURES_INTERVAL).await
        }
    }
}
