//! The visitors' connections to the nodes. They outlast a request, because live pages ask every second and because a
//! quota throttles a connection.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use thalweg_client::driver::Client;
use thalweg_model::security::Principal;
use thalweg_service::{Broker, Caller};

use crate::limits::{CLIENTS_KEPT_MAX, READ_TIMEOUT};

const IDLE_MAX: Duration = Duration::from_secs(30);

/// A node handles a connection's requests in order, so fetches would delay other pages.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    Pages,
    Records,
}

#[derive(Default)]
pub(crate) struct Clients(RefCell<HashMap<(Principal, IpAddr, Purpose), Kept>>);

struct Kept {
    client: Client,
    used: Instant,
}

impl Clients {
    pub(crate) fn of(&self, broker: &Broker, caller: &Caller, purpose: Purpose) -> Client {
        let (mut kept, key) = (self.0.borrow_mut(), (caller.principal.clone(), caller.address.ip(), purpose));
        let known = kept.remove(&key).map(|known| known.client);
        let client = known.unwrap_or_else(|| broker.client_with(crate::NAME, caller.clone(), READ_TIMEOUT));
        // A client may connect to every node. Idle ones get a quarter of the connections of services.
        let connections = broker.host().config().file_shares().service_connections() / 4;
        if kept.len() < CLIENTS_KEPT_MAX.min(connections.div_ceil(broker.host().image().brokers.len().max(1))) {
            kept.insert(key, Kept { client: client.clone(), used: Instant::now() });
        }
        client
    }

    pub(crate) async fn close_idle(&self) {
        loop {
            tokio::time::sleep(IDLE_MAX).await;
            self.0.borrow_mut().retain(|_, kept| kept.used.elapsed() < IDLE_MAX);
        }
    }
}
