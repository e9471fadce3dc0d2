//! This cluster, as its remote store reaches it: the cores through jobs, and other nodes as a Kafka client.

use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use thalweg_client::driver::Client;
use thalweg_client::{Brokers as _, To};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::remote::{NodeRequest, StoreReply, StoreRequest};
use thalweg_protocol::ErrorCode;
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::orders::remote::{Done, Inventory, Order, Standing};
use thalweg_service::cluster::{Cluster as _, LocalCluster};
use thalweg_service::{Broker, Job};
use thalweg_storage::object::Keys;

use super::NAME;
use super::source::Stores;
use crate::settings::RemoteSettings;
use crate::{Error, Result, Site};

const PEER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(super) struct Local(Rc<State>);

struct State {
    cluster: LocalCluster,
    broker: Broker,
    peers: Client,

    store: Stores,
    keys: RefCell<Arc<Keys>>,
}

pub(super) fn read_keys(settings: &RemoteSettings) -> Result<Keys, String> {
    let Some(path) = &settings.key_file else { return Ok(Keys::default()) };
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    let keys = bytes.and_then(|bytes| Keys::parse(&thalweg_protocol::unicode::decode_lossy(&bytes)));
    keys.map_err(|why| format!("cannot use thalweg.remote.key.file {}: {why}", path.display()))
}

impl Deref for Local {
    type Target = LocalCluster;

    fn deref(&self) -> &Self::Target {
        &self.0.cluster
    }
}

impl Local {
    pub(super) fn new(broker: Broker, store: Stores, keys: Keys) -> Self {
        let cluster = LocalCluster::new(NAME, broker.clone());
        let (peers, keys) = (broker.own_client(NAME, PEER_TIMEOUT), RefCell::new(Arc::new(keys)));
        Self(Rc::new(State { cluster, broker, peers, store, keys }))
    }

    pub(super) fn is_ready(&self) -> bool {
        self.0.broker.host().is_ready()
    }

    /// Reads the files of keys and credentials again. After a failure the earlier ones stay in use.
    pub(super) fn renew(&self) -> Result<(), String> {
        let keys = read_keys(self.settings().service()).map(|keys| drop(self.0.keys.replace(Arc::new(keys))));
        self.0.store.renew().map_err(|error| error.to_string()).and(keys)
    }
}

impl Site for Local {
    type Store = Stores;

    fn store(&self) -> &Stores {
        &self.0.store
    }

    fn keys(&self) -> Arc<Keys> {
        Arc::clone(&self.0.keys.borrow())
    }

    async fn scan(&self, topic: Option<&str>) -> Result<Vec<Standing>> {
        let topic = topic.map(str::to_owned);
        Ok(self.0.broker.ask_cores(|reply| Job::Scan { topic, reply }).await??)
    }

    async fn inventory(&self) -> Result<Inventory> {
        Ok(self.0.broker.ask_cores(|reply| Job::Inventory { reply }).await??)
    }

    async fn ask_leader(&self, group: GroupId, term: Term, order: Order) -> Result<Done> {
        Ok(self.0.broker.ask_cores(|reply| Job::Upload { group, term, order, reply }).await??)
    }

    async fn ask_peer(&self, node: i32, request: NodeRequest) -> Result<StoreReply> {
        let request = AdminRequest::Store(Box::new(StoreRequest::Node(request)));
        let reply = self.0.peers.clone().call_admin(To::Node(node), &request).await;
        match reply.map_err(|error| Error::Unavailable(error.to_string()))? {
            Some(AdminReply::Store(reply)) => Ok(*reply),
            Some(AdminReply::Refused { code, message }) if code == ErrorCode::InvalidRequest.code() => {
                Err(Error::Invalid(message))
            }
            Some(AdminReply::Refused { message, .. }) => Err(Error::Unavailable(message)),
            _ => Err(Error::unexpected_reply()),
        }
    }
}
