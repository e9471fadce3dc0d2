//! The topic `_schemas`: this node's copy of its state, and conditional appends to it.

mod barrier;
mod reader;
mod rival;
mod writer;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use thalweg_client::driver::Client;
use thalweg_model::metadata::{Fork, ForkNumber, Topic};
use thalweg_protocol::TimestampMs;
use thalweg_service::Broker;
use thalweg_service::figures::Figure;
use tokio::sync::Notify;
use uuid::Uuid;

use self::barrier::Barrier;
use self::rival::Rivals;
pub(crate) use self::writer::Appended;
use self::writer::WriterState;
use crate::limits::CALL_TIMEOUT;
use crate::model::{IdGap, State};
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
    /// The fork whose history `state` has.
    fork: ForkNumber,
    /// The offset after the last record in `state`.
    end: i64,
    /// The number of this process's last append in `state`.
    last_own: u64,
    /// The offset of the last record without our header.
    last_foreign: Option<i64>,
}

impl Snapshot {
    pub(crate) fn is_at(&self, other: &Self) -> bool {
        (self.topic, self.fork, self.end) == (other.topic, other.fork, other.end)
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
    writer_state: tokio::sync::Mutex<WriterState>,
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
            writer_state: Default::default(),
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

    /// `None` unless the snapshot ends where another history may have gone on.
    pub(crate) fn id_gap(&self, snapshot: &Snapshot) -> Option<IdGap> {
        let ends_at_fork = |topic: &Topic| last_fork(topic).is_some_and(|fork| fork.kept_end.0 == snapshot.end);
        // A planned promotion is no fork, but the source may have forked without a change since.
        let ends_at_switch = |topic: &Topic| topic.succession.copy_end == Some(snapshot.end);
        let has_forked = self.topic().is_some_and(|topic| ends_at_fork(&topic) || ends_at_switch(&topic));

        // The other history may have registered its first schema after the cut.
        let image = self.broker.host().image();
        let has_other_history = image.last_fork().max(image.last_recovery()) != ForkNumber::NONE;
        let lacks_first = snapshot.end == 0 && (has_other_history || image.has_had_links());

        let date = TimestampMs(self.broker.host().date_ms());
        (has_forked || lacks_first).then(|| IdGap::new(date, Uuid::new_v4().as_fields().0))
    }

    /// The number of the topic's last fork.
    fn fork(&self) -> ForkNumber {
        self.topic().and_then(|topic| last_fork(&topic)).map_or(ForkNumber::NONE, |fork| fork.number)
    }

    /// The topic in this node's metadata.
    fn topic(&self) -> Option<Arc<Topic>> {
        self.broker.host().image().topic(TOPIC).cloned()
    }
}

fn last_fork(topic: &Topic) -> Option<Fork> {
    topic.partitions.first()?.forks.last().copied()
}
