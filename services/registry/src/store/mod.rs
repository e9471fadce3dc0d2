//! The topic `_schemas`: this node's copy of its state, and conditional appends to it.

mod barrier;
mod reader;
mod rival;
mod writer;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use thalweg_client::driver::Client;
use thalweg_model::metadata::Topic;
use thalweg_service::Broker;
use thalweg_service::figures::Figure;
use tokio::sync::Notify;
use uuid::Uuid;

use self::barrier::Barrier;
use self::rival::Rivals;
pub(crate) use self::writer::Appended;
use self::writer::Turn;
use crate::limits::CALL_TIMEOUT;
use crate::model::State;
use crate::settings::RegistrySettings;

const TOPIC: &str = thalweg_messages::topics::SCHEMAS_TOPIC;
/// Marks our records. Its value tells a writer whether an append with an unknown outcome was stored.
const HEADER: &[u8] = b"thalweg";

#[derive(Clone, Default)]
pub(crate) struct Snapshot {
    pub(crate) state: State,
    /// False until the topic has been read to its end, or is known not to exist.
    pub(crate) is_loaded: bool,
    /// Nil if the topic does not exist.
    topic: Uuid,
    /// The offset after the last record in `state`.
    end: i64,
    /// The number of this process's last append in `state`.
    last_own: u64,
    /// The offset of the last record without our header.
    last_foreign: Option<i64>,
}

impl Snapshot {
    pub(crate) fn is_at(&self, other: &Self) -> bool {
        (self.topic, self.end) == (other.topic, other.end)
    }
}

pub(crate) struct Store {
    broker: Broker,
    client: Client,
    snapshot: ArcSwap<Snapshot>,
    published: Notify,
    /// Set once somebody needs the state.
    is_wanted: AtomicBool,
    wakes: Notify,
    barrier: Barrier,
    turn: tokio::sync::Mutex<Turn>,
    rivals: Rivals,
    /// The first half of this process's header values.
    incarnation: [u8; 8],
    pub(crate) state_bytes_max: usize,
    pub(crate) skipped_records: Figure,
}

impl Store {
    pub(crate) fn new(broker: Broker) -> Self {
        Self {
            client: broker.own_client(crate::NAME, CALL_TIMEOUT),
            snapshot: ArcSwap::default(),
            published: Notify::new(),
            is_wanted: AtomicBool::new(false),
            wakes: Notify::new(),
            barrier: Barrier::default(),
            turn: Default::default(),
            rivals: Rivals::default(),
            incarnation: Uuid::new_v4().as_u64_pair().1.to_be_bytes(),
            state_bytes_max: broker.host().config().service::<RegistrySettings>().memory_bytes,
            skipped_records: Figure::default(),
            broker,
        }
    }

    pub(crate) async fn run(&self) {
        while !self.is_wanted.load(Ordering::Acquire) {
            self.wakes.notified().await;
        }
        futures::join!(self.read(), self.watch_rivals());
    }

    /// Starts the reader, or makes it look for the topic now.
    pub(crate) fn wake(&self) {
        self.is_wanted.store(true, Ordering::Release);
        self.wakes.notify_one();
    }

    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.load_full()
    }

    /// Lends the snapshot without a write to shared memory.
    pub(crate) fn with_snapshot<T>(&self, look: impl FnOnce(&Snapshot) -> T) -> T {
        look(&self.snapshot.load())
    }

    fn publish(&self, snapshot: Snapshot) {
        self.snapshot.store(Arc::new(snapshot));
        self.published.notify_waiters();
    }

    async fn await_snapshot(&self, is_enough: impl Fn(&Snapshot) -> bool) -> Arc<Snapshot> {
        loop {
            let (published, snapshot) = (self.published.notified(), self.snapshot());
            if is_enough(&snapshot) {
                return snapshot;
            }
            published.await;
        }
    }

    /// Whether a failover may have ended the topic's copy, here or at an earlier site, and the snapshot has no later record.
    pub(crate) fn is_after_failover(&self, snapshot: &Snapshot) -> bool {
        let succession = self.topic().map(|topic| topic.succession).unwrap_or_default();
        succession.may_lack_records() && succession.copy_end == Some(snapshot.end)
    }

    /// The topic in this node's metadata.
    fn topic(&self) -> Option<Arc<Topic>> {
        self.broker.host().image().topic(TOPIC).cloned()
    }
}
