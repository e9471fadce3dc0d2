//! The thread that owns a node's ledger and its file.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use futures::channel::oneshot;
use thalweg_cluster::LocalNode;
use thalweg_cluster::requests::usage::{NodeUsage, UsageQuery, Writers};
use thalweg_model::metadata::ClusterImage;
use thalweg_raft_types::GroupId;

use super::file::{LedgerFile, load};
use super::ledger::{Ledger, Unsaved};
use super::tallies::Tally;

/// The thread looks at the metadata and at the file at least this often.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// The least time between two writes of the file, unless a topic was used after a long pause.
const SAVE_INTERVAL_MIN: Duration = Duration::from_secs(30);
/// A large file is written less often, so that it takes no more than this of the drive.
const SAVED_BYTES_PER_SECOND: u64 = 256 * 1024;
/// The ledger may take the node's memory divided by this.
const MEMORY_SHARE: usize = 64;
/// A drive that hangs must not hold up the node's stop.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);

enum Message {
    Tallies(Vec<Tally>),
    Sizes(Vec<(GroupId, u64)>),
    Charge(Writers, Duration),
    Query(UsageQuery, oneshot::Sender<NodeUsage>),
    Stop,
}

/// The way from the cores to the keeper. Messages arrive in their order, and no sender waits.
pub(crate) struct Inbox {
    sender: SyncSender<Message>,
    /// The keeper takes it at its start.
    receiver: Mutex<Option<Receiver<Message>>>,
    /// Tallies were dropped, because the keeper did not keep up.
    has_overflowed: AtomicBool,
    /// Held while this node asks all nodes, which bounds the memory of their answers.
    pub(crate) asking: tokio::sync::Mutex<()>,
}

impl Inbox {
    pub(crate) fn new(cores: usize) -> Self {
        let (sender, receiver) = sync_channel(32 + 4 * cores);
        Self {
            sender,
            receiver: Mutex::new(Some(receiver)),
            has_overflowed: AtomicBool::new(false),
            asking: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn add(&self, tallies: Vec<Tally>) {
        if self.sender.try_send(Message::Tallies(tallies)).is_err() {
            self.has_overflowed.store(true, Ordering::Relaxed);
        }
    }

    /// Passes on the sizes of all partitions that this node leads. The next measurement makes up for a dropped one.
    pub(crate) fn add_sizes(&self, sizes: Vec<(GroupId, u64)>) {
        let _ = self.sender.try_send(Message::Sizes(sizes));
    }

    /// Charges the writers of all nodes for the last sizes.
    pub(crate) fn charge(&self, writers: Writers, span: Duration) {
        let _ = self.sender.try_send(Message::Charge(writers, span));
    }

    /// `None` if the keeper does not keep up, or has stopped.
    pub(crate) async fn ask(&self, query: UsageQuery) -> Option<NodeUsage> {
        let (sender, answer) = oneshot::channel();
        self.sender.try_send(Message::Query(query, sender)).ok()?;
        answer.await.ok()
    }
}

pub(crate) struct Keeper {
    inbox: Arc<Inbox>,
    thread: JoinHandle<()>,
}

/// The state of the keeper's thread.
struct Books {
    node: Arc<LocalNode>,
    ledger: Ledger,
    file: LedgerFile,
    /// The image of the last look.
    image: Arc<ClusterImage>,
    saved_at: Instant,
    /// Grows with the file.
    pause_after_save: Duration,
    is_failing: bool,
}

impl Keeper {
    /// `image` returns the node's newest image.
    pub(crate) fn start(
        inbox: &Arc<Inbox>,
        node: Arc<LocalNode>,
        image: impl Fn() -> Arc<ClusterImage> + Send + 'static,
    ) -> Result<Self, String> {
        let receiver = inbox.receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let receiver = receiver.expect("a node starts once");
        let own_inbox = Arc::clone(inbox);
        let run = move || Books::open(node).run(&receiver, &own_inbox, &image);

        let thread = thread::Builder::new().name("accounts".to_owned()).spawn(run);
        let thread = thread.map_err(|error| format!("cannot start the thread for accounts: {error}"))?;
        Ok(Self { inbox: Arc::clone(inbox), thread })
    }

    /// Saves the ledger. Call it after the cores have stopped.
    pub(crate) fn close(self) {
        let deadline = Instant::now() + STOP_TIME_MAX;
        let mut is_told = false;
        while !self.thread.is_finished() && Instant::now() < deadline {
            is_told = is_told || self.inbox.sender.try_send(Message::Stop).is_ok();
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Books {
    fn open(node: Arc<LocalNode>) -> Self {
        let file = LedgerFile::in_dir(&node.config.log_dirs.first().cloned().unwrap_or_default());
        let ledger = load(&node.config.log_dirs, node.config.node_id.0, node.clock.date().0);

        let image = Arc::default();
        Self {
            node,
            ledger,
            file,
            image,
            saved_at: Instant::now(),
            pause_after_save: Duration::ZERO,
            is_failing: false,
        }
    }

    fn run(mut self, receiver: &Receiver<Message>, inbox: &Inbox, newest_image: &dyn Fn() -> Arc<ClusterImage>) {
        // The file must not go on saying that the node has stopped cleanly.
        self.save(self.node.clock.date().0, false);

        // The image of two looks ago. A core may still have tallies of topics that were deleted since.
        let mut older = Arc::<ClusterImage>::default();
        let mut turned_at = Instant::now();
        loop {
            let message = match receiver.recv_timeout(LOOK_INTERVAL) {
                Ok(message) => Some(message),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let image = newest_image();
            let now_ms = self.node.clock.date().0;
            // Until then the image can lack topics.
            if self.node.ready.load(Ordering::Acquire) {
                self.ledger.follow(&image, now_ms);
            }
            if inbox.has_overflowed.swap(false, Ordering::Relaxed) {
                self.ledger.note_loss(
                    format!("node {} had more clients than it could count", self.node.config.node_id),
                    now_ms,
                );
            }

            match message {
                Some(Message::Tallies(tallies)) => self.ledger.add(tallies, &[&image, &self.image, &older], now_ms),
                Some(Message::Sizes(sizes)) => self.ledger.set_sizes(&sizes, &image),
                Some(Message::Charge(writers, span)) => self.ledger.charge(&writers, span, &image, now_ms),
                Some(Message::Query(query, sender)) => drop(sender.send(self.ledger.answer(&query))),
                Some(Message::Stop) => return self.save(now_ms, true),
                None => {}
            }
            if turned_at.elapsed() >= LOOK_INTERVAL {
                older = std::mem::replace(&mut self.image, image);
                turned_at = Instant::now();
            }

            self.ledger.keep_within(self.budget_bytes(), now_ms);
            if self.is_save_due() {
                self.save(now_ms, false);
            }
        }
    }

    fn budget_bytes(&self) -> usize {
        self.node.config.memory_bytes / MEMORY_SHARE
    }

    fn is_save_due(&self) -> bool {
        let pause = match self.ledger.unsaved() {
            Unsaved::Nothing => return false,
            Unsaved::Use if !self.is_failing => LOOK_INTERVAL,
            Unsaved::Use | Unsaved::Figures => SAVE_INTERVAL_MIN,
        };
        self.saved_at.elapsed() >= pause.max(self.pause_after_save)
    }

    fn save(&mut self, now_ms: i64, is_final: bool) {
        // A node that has never served leaves its directory as it was.
        if self.ledger.unsaved() == Unsaved::Nothing && !self.file.path().exists() {
            return;
        }

        self.ledger.enforce_budget(self.budget_bytes(), now_ms);
        let saved = self.file.save(&self.ledger, now_ms, is_final);
        self.saved_at = Instant::now();
        match &saved {
            Ok(size_bytes) => {
                self.ledger.note_saved();
                self.pause_after_save = Duration::from_secs(size_bytes / SAVED_BYTES_PER_SECOND);
            }
            Err(error) if !self.is_failing => {
                let path = self.file.path().display();
                tracing::warn!(%path, %error, "cannot save the accounts; a restart would lose their latest part");
            }
            Err(_) => {}
        }
        self.is_failing = saved.is_err();
    }
}
