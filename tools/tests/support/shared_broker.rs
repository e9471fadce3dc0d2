//! One `thalwegd` for all tests that run at the same time; the last of them stops it.
//!
//! `THALWEG_TEST_BOOTSTRAP=HOST:PORT` has the tests talk to a broker that runs already, Apache Kafka for example.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use thalweg_testkit::{Broker, Options};

static SHARED: Mutex<Weak<SharedBroker>> = Mutex::new(Weak::new());
static NAMES: AtomicU32 = AtomicU32::new(0);

pub(crate) enum SharedBroker {
    Own(Box<Broker>),
    /// The address of one that was running already.
    External(String),
}

/// A name that no other test uses, also on a broker that outlives this run.
pub(crate) fn unique(name: &str) -> String {
    format!("{name}-{}-{}", std::process::id(), NAMES.fetch_add(1, Ordering::Relaxed))
}

pub(crate) fn broker() -> Arc<SharedBroker> {
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    shared.upgrade().unwrap_or_else(|| {
        let broker = Arc::new(match std::env::var("THALWEG_TEST_BOOTSTRAP") {
            Ok(bootstrap) => SharedBroker::External(bootstrap),
            Err(_) => SharedBroker::Own(Box::new(Broker::start(Options::default()))),
        });
        *shared = Arc::downgrade(&broker);
        broker
    })
}

impl SharedBroker {
    pub(crate) fn bootstrap(&self) -> &str {
        match self {
            Self::Own(broker) => broker.bootstrap(),
            Self::External(bootstrap) => bootstrap,
        }
    }

    /// Whether it is a Kafka before 2.8, which has no topic ids and reports fewer details.
    pub(crate) fn is_old(&self) -> bool {
        let apis = || super::thalweg(self.bootstrap(), &["cluster", "info", "--apis"]).ok();
        matches!(self, Self::External(_)) && !apis().contains("DescribeCluster")
    }
}
