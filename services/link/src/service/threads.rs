//! The threads of links. Those after the first only copy, and start with the node's first link.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join, join_all};
use thalweg_messages::link::Progress;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::{Broker, Reply};
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

use super::local::Local;
use super::{REQUESTS_QUEUED_MAX, Shared};
use crate::{Node, Share, Site as _, join_progress};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

type Work = Box<dyn FnOnce(Local) -> LocalBoxFuture<'static, ()> + Send>;

/// The first thread's handles to the others.
#[derive(Default)]
pub(super) struct Threads(RefCell<Vec<mpsc::Sender<ProgressQuery>>>);

struct ProgressQuery {
    link: String,
    reply: Reply<Progress>,
}

pub(super) fn spawn(name: String, broker: Broker, shared: Arc<Shared>, work: Work) -> io::Result<()> {
    // The thread builds its runtime, because one that is dropped within another panics.
    let (report, reported) = std::sync::mpsc::channel();
    let run = move || match tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build() {
        Ok(runtime) => {
            drop(report);
            LocalSet::new().block_on(&runtime, async { work(Local::new(broker, shared)).await });
        }
        Err(error) => drop(report.send(error)),
    };
    std::thread::Builder::new().name(name).spawn(run)?;
    reported.recv().map_or(Ok(()), Err)
}

impl Threads {
    pub(super) async fn start(&self, site: &Local, first: &Share) {
        while site.image().links.is_empty() {
            site.pause(RETRY_INTERVAL).await;
        }

        for (number, share) in first.all().enumerate().skip(1) {
            while let Err(error) = self.start_one(site, number, share.clone()) {
                tracing::error!(%error, "cannot start a thread of links, so some partitions are not copied; retrying");
                site.sleep(RETRY_INTERVAL).await;
            }
        }
    }

    fn start_one(&self, site: &Local, number: usize, share: Share) -> io::Result<()> {
        let (thread, questions) = mpsc::channel(REQUESTS_QUEUED_MAX);
        let work: Work = Box::new(move |site| Box::pin(copy(Node::new(site, share), questions)));
        spawn(format!("links-{number}"), site.broker.clone(), Arc::clone(&site.shared), work)?;
        self.0.borrow_mut().push(thread);
        Ok(())
    }

    /// Asks each thread now, because a switch must not act on an earlier report.
    pub(super) async fn progress(&self, first: &Node<Local>, link: &str) -> Progress {
        let ask = async |thread: mpsc::Sender<ProgressQuery>| {
            let (reply, replied) = oneshot::channel();
            thread.send(ProgressQuery { link: link.to_owned(), reply }).await.ok()?;
            replied.await.ok()
        };
        let threads = self.0.borrow().clone();
        let later = join_all(threads.into_iter().map(ask)).await;
        join_progress(std::iter::once(first.progress(link)).chain(later.into_iter().flatten()))
    }
}

async fn copy(node: Node<Local>, mut questions: mpsc::Receiver<ProgressQuery>) {
    let answer = async {
        while let Some(ProgressQuery { link, reply }) = questions.recv().await {
            let _asker_has_left = reply.send(node.progress(&link));
        }
    };
    join(node.run(), answer).await;
}
