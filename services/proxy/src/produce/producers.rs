//! One idempotent producer for each user. Concurrent requests share its batches, also those from different hosts.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::driver::Producer;
use thalweg_client::producer::Config;
use thalweg_model::security::Principal;
use thalweg_service::{Broker, Caller};

use super::allowance::Allowance;
use crate::NAME;
use crate::error::{Code, Result};
use crate::limits::{NODE_TIMEOUT, RETRY_PAUSE, RETRYING_TIME_MAX};

/// Each producer leaves its id in the partitions' state, so one outlives the usual pauses of a log agent.
const IDLE_TIME_MAX: Duration = Duration::from_secs(600);
/// A producer never forgets a topic.
const TOPICS_MAX: usize = 2000;

pub(crate) struct Producers {
    by_user: RefCell<HashMap<(Principal, IpAddr), Rc<Shared>>>,
    /// The node's budget for unwritten records.
    unwritten_bytes: usize,
}

/// Requests keep it until their records have outcomes, also after it was replaced.
pub(super) struct Shared {
    pub(super) producer: Producer,
    /// A replacement keeps it.
    pub(super) unwritten: Rc<Allowance>,
    /// Later requests get a fresh producer.
    pub(super) is_retired: Cell<bool>,
    used: Cell<Instant>,
}

impl Producers {
    pub(crate) fn new(unwritten_bytes: usize) -> Self {
        Self { by_user: RefCell::default(), unwritten_bytes }
    }

    pub(super) fn of(&self, broker: &Broker, caller: Caller) -> Result<Rc<Shared>> {
        let key = (caller.principal, caller.address.ip());
        let known = self.by_user.borrow().get(&key).cloned();
        let unwritten = match known {
            Some(known) if known.is_usable() => {
                known.used.set(Instant::now());
                return Ok(known);
            }
            Some(outdated) => Rc::clone(&outdated.unwritten),
            None => {
                self.make_room(broker)?;
                Rc::new(Allowance::new(self.unwritten_bytes))
            }
        };

        let client =
            broker.client_with(NAME, Caller { principal: key.0.clone(), address: caller.address }, NODE_TIMEOUT);
        let fresh = Rc::new(Shared {
            producer: Producer::start(&client, config()),
            unwritten,
            is_retired: Cell::new(false),
            used: Cell::new(Instant::now()),
        });
        self.by_user.borrow_mut().insert(key, Rc::clone(&fresh));
        Ok(fresh)
    }

    /// A producer may connect to every node. All together get a quarter of the proxy's connections.
    fn make_room(&self, broker: &Broker) -> Result<()> {
        let host = broker.host();
        let producers_max =
            host.config().file_shares().proxy_cluster_connections() / 4 / (host.image().brokers.len() + 1);
        let mut all = self.by_user.borrow_mut();
        if all.len() <= producers_max {
            return Ok(());
        }
        let idle = all.iter().filter(|(_, shared)| Rc::strong_count(shared) == 1);
        let oldest = idle.min_by_key(|(_, shared)| shared.used.get()).map(|(key, _)| key.clone());
        all.remove(
            &oldest
                .ok_or_else(|| Code::Unavailable.because("Too many users are writing through this node. Try again."))?,
        );
        Ok(())
    }

    pub(crate) fn close_idle(&self) {
        let mut all = self.by_user.borrow_mut();
        all.retain(|_, shared| shared.used.get().elapsed() < IDLE_TIME_MAX);
        all.values().for_each(|shared| shared.unwritten.forget_idle_topics());
    }
}

impl Shared {
    fn is_usable(&self) -> bool {
        !self.is_retired.get() && self.producer.topics_count() <= TOPICS_MAX
    }
}

fn config() -> Config {
    Config {
        // A batch fills while the one before it is in flight.
        linger: Duration::ZERO,
        isolates_invalid: true,
        // The proxy's own budgets apply.
        buffer_size_bytes: usize::MAX,
        retry_backoff: RETRY_PAUSE,
        request_timeout: NODE_TIMEOUT,
        delivery_timeout: RETRYING_TIME_MAX,
        // A frozen leader gives no error.
        metadata_age_max: Duration::from_secs(1),
        ..Config::default()
    }
}
