//! The links of a node in `thalwegd`, on threads of their own.

mod access;
mod brokers;
mod dial;
mod drill;
mod fenced;
mod fetch_connection;
mod kafka;
mod keys;
mod local;
mod source;
mod store;
mod threads;

use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::{LocalBoxFuture, join5};
use thalweg_messages::link::{LinkReply, LinkRequest, Stage};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::figures::LinkFigures;
use thalweg_service::hooks::{LinksHook, Refused};
use thalweg_service::tasks::spawn_local;
use thalweg_service::{Broker, Reply};
use tokio::sync::{Notify, mpsc, oneshot};

use self::local::Local;
use crate::limits::CORES_PER_THREAD;
use crate::{Error, Node, Result, Share, Site as _, operate};

/// The client id, and the name in the audit log.
pub(crate) const NAME: &str = "link";
/// Further requests wait on their connections.
const REQUESTS_QUEUED_MAX: usize = 16;
const REQUESTS_IN_PROGRESS_MAX: usize = 64;
const FIGURES_INTERVAL: Duration = Duration::from_secs(1);

/// The broker's handle to the first thread.
struct Links {
    requests: mpsc::Sender<(LinkRequest, Reply<Result<LinkReply>>)>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    image_changed: Notify,
    figures: Mutex<Vec<LinkFigures>>,
    brokers: brokers::KnownBrokers,
}

/// Starts the first thread of links.
pub fn start(broker: Broker) -> Result<(), String> {
    let links = Links::start(broker.clone()).map_err(|error| format!("cannot start the thread of links: {error}"))?;
    broker.host().hooks().links.get_or_init(|| Box::new(links));
    Ok(())
}

impl Links {
    fn start(broker: Broker) -> io::Result<Self> {
        let (requests, queued) = mpsc::channel(REQUESTS_QUEUED_MAX);
        let shared = Arc::<Shared>::default();
        let links = Self { requests, shared: Arc::clone(&shared) };

        threads::spawn("links".to_owned(), broker, shared, Box::new(|site| Box::pin(run(site, queued))))?;
        Ok(links)
    }
}

impl LinksHook for Links {
    fn ask(&self, request: LinkRequest) -> LocalBoxFuture<'_, Result<LinkReply, Refused>> {
        Box::pin(async move {
            let (reply, replied) = oneshot::channel();
            self.requests.send((request, reply)).await.map_err(|_| Error::stopping())?;
            Ok(replied.await.map_err(|_| Error::stopping())??)
        })
    }

    fn note_image(&self) {
        self.shared.image_changed.notify_waiters();
    }

    fn figures(&self) -> Vec<LinkFigures> {
        self.shared.figures.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

async fn run(site: Local, mut requests: mpsc::Receiver<(LinkRequest, Reply<Result<LinkReply>>)>) {
    let share = Share::first_of(site.settings().cores.div_ceil(CORES_PER_THREAD));
    let node = Rc::new(Node::new(site.clone(), share.clone()));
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
            spawn_local(async move { drop((reply.send(answer(&site, request).await), place)) });
        }
    };
    let work = async {
        while !site.broker.host().is_ready() {
            site.pause(Duration::from_millis(100)).await;
        }
        let threads = site.threads.start(&site, &share);
        join5(node.run(), threads, upkeep(&site, &node), fenced::run(&site), brokers::run(&site)).await;
    };
    futures::future::join(serve, work).await;
}

async fn answer(site: &Local, request: LinkRequest) -> Result<LinkReply> {
    match request {
        LinkRequest::Node(request) => site.answer_node(request).await,
        LinkRequest::Drill { name } => drill::run(site, &name).await.map(LinkReply::Drill),
        request => operate::answer(site, request).await,
    }
}

/// Publishes the figures, and keeps the keys.
async fn upkeep(site: &Local, node: &Node<Local>) {
    loop {
        let image = site.image();
        let is_leading = !image.links.is_empty() && site.is_controller().await;
        let mut figures = Vec::new();
        for name in image.links.keys() {
            figures.push(LinkFigures {
                link: name.to_string(),
                is_copying: image.mirrors(name).any(|(_, mirror)| mirror.stage != Stage::Promoted),
                is_leading,
                received_bytes: node.received_bytes(name),
                progress: site.threads.progress(node, name).await,
            });
        }
        *site.shared.figures.lock().unwrap_or_else(PoisonError::into_inner) = figures;
        keys::keep(site, &image).await;
        if image.links.is_empty() {
            site.pause(60 * FIGURES_INTERVAL).await
        } else {
            site.sleep(FIGURES_INTERVAL).await
        }
    }
}
