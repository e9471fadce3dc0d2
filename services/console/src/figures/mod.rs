//! The cluster's figures, from its nodes' own metrics. The console reads them for itself, once for all visitors.
//!
//! The history is read all the time. The other figures are read only while pages request them.

mod history;
mod reach;
pub(crate) mod services;
mod sheet;
mod watch;

use std::rc::Rc;
use std::time::Duration;

use thalweg_admin::health::Health;
use thalweg_client::driver::Client;
use thalweg_client::metadata::known;
use thalweg_messages::link::LinkStatus;
use thalweg_service::Broker;

pub(crate) use self::history::{History, Point};
pub(crate) use self::reach::quorum;
use self::sheet::Fold::{Max, Rate, Sum};
use self::sheet::Survey;
pub(crate) use self::sheet::{Row, Sheet, missing_groups};
pub(crate) use self::watch::Latest;
use self::watch::Watch;

/// A node that hangs delays the figures of all others by this much.
const TIMEOUT: Duration = Duration::from_secs(3);

const TOPICS: Survey = Survey {
    detail: "topic",
    labels: &["topic"],
    metrics: &[
        ("topic_size_bytes", Sum),
        ("topic_produced_bytes_total", Rate),
        ("topic_produced_records_total", Rate),
        ("topic_fetched_bytes_total", Rate),
        ("topic_under_replicated_partitions", Sum),
        // Each node reports this for the whole cluster.
        ("topic_leaderless_partitions", Max),
    ],
};

/// The members and the unmeasured partitions have no topic. While a coordinator moves, two nodes can report a group.
const GROUPS: Survey = Survey {
    detail: "topic",
    labels: &["topic", "group"],
    metrics: &[
        ("group_lag_records", Max),
        ("group_lag_seconds", Max),
        ("group_members", Max),
        ("group_unmeasured_partitions", Max),
        ("group_uncommitted_records", Max),
        ("group_deleted_unread_records", Max),
    ],
};

const NODES: Survey = Survey {
    detail: "node",
    labels: &[sheet::NODE, "core", "dir"],
    metrics: &[
        ("produced_bytes_total", Rate),
        ("fetched_bytes_total", Rate),
        ("process_start_time_seconds", Max),
        ("process_resident_memory_bytes", Sum),
        ("core_busy_seconds_total", Rate),
        ("partitions", Sum),
        ("leaders", Sum),
        ("connections", Sum),
        ("drive_size_bytes", Sum),
        ("drive_free_bytes", Sum),
        ("drive_log_bytes", Sum),
        ("drive_written_bytes_total", Rate),
        ("drive_read_bytes_total", Rate),
    ],
};

/// A last error has no user, and the other metrics have no error.
const CLIENTS: Survey = Survey {
    detail: "node",
    labels: &["error", "address", "user", "client_id"],
    metrics: &[
        ("clients_connections", Sum),
        ("clients_requests_total", Rate),
        ("clients_failed_requests_total", Rate),
        ("clients_request_bytes_total", Rate),
        ("clients_response_bytes_total", Rate),
        ("clients_throttled_seconds_total", Rate),
        ("clients_last_errors", Sum),
    ],
};

pub(crate) struct Figures {
    pub(crate) history: Rc<History>,
    pub(crate) health: Rc<Watch<Health>>,
    pub(crate) links: Rc<Watch<Vec<LinkStatus>>>,
    pub(crate) store: Rc<Watch<services::Store>>,
    pub(crate) topics: Rc<Watch<Sheet>>,
    pub(crate) groups: Rc<Watch<Sheet>>,
    pub(crate) nodes: Rc<Watch<Sheet>>,
    pub(crate) clients: Rc<Watch<Sheet>>,
    client: Client,
}

impl Figures {
    pub(crate) fn start(broker: &Broker) -> Self {
        // A node handles a connection's requests in order, so each has its own.
        let client = || broker.own_client(crate::NAME, TIMEOUT);
        let sheets = |survey: &'static Survey| {
            let broker = broker.clone();
            Watch::new(client(), Duration::from_secs(5), move |client, last| {
                Box::pin(survey.take(client, last, broker.host().has_controller()))
            })
        };
        // These answers wait for a node that hangs.
        let patient = || broker.own_client(crate::NAME, 3 * TIMEOUT);
        Self {
            history: History::start(broker.clone(), client()),
            health: Watch::new(client(), Duration::from_secs(2), |mut client, _| {
                Box::pin(async move {
                    let controller = quorum(&client).await.and_then(|quorum| known(quorum.leader_id.0));
                    Ok(Health::with_controller(&mut client, controller).await?)
                })
            }),
            links: Watch::new(patient(), Duration::from_secs(2), |client, _| Box::pin(services::links(client))),
            // Listings are billed.
            store: Watch::new(patient(), Duration::from_secs(15), |client, _| Box::pin(services::store(client))),
            topics: sheets(&TOPICS),
            groups: sheets(&GROUPS),
            nodes: sheets(&NODES),
            clients: sheets(&CLIENTS),
            client: client(),
        }
    }

    /// The console's own client, which has all rights.
    pub(crate) fn client(&self) -> Client {
        self.client.fork()
    }

    /// The second value tells whether the nodes' lists have all groups or transactions of this internal topic.
    pub(crate) async fn list_at_coordinators<T>(&self, topic: &str, list: impl Future<Output = T>) -> (T, bool) {
        reach::list_at_coordinators(&mut self.client.clone(), topic, list).await
    }

    /// Whether each partition of this internal topic has a leader.
    pub(crate) async fn has_coordinators(&self, topic: &str) -> bool {
        reach::has_coordinators(&mut self.client.clone(), topic).await.unwrap_or(false)
    }
}
