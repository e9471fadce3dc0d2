//! The table of the metrics that have one value for the whole node.

use std::fmt::Write as _;

use super::per_core::CoreMetrics;
use super::throttled::Throttled;
use super::{Counter, Gauge, write_header};
use crate::peer::Traffic;

macro_rules! node_metrics {
    ($($field:ident: $kind:ident = $name:literal, $help:literal;)*) => {
        /// Shared by all cores and the admin thread.
        #[derive(Default)]
        pub struct Metrics {
            $(#[doc = $help] pub $field: $kind,)*
            pub throttled: Throttled,
            pub peers: Traffic,
            pub per_core: Vec<CoreMetrics>,
        }

        fn render_rows(metrics: &Metrics, text: &mut String) {$(
            write_header(text, $name, $help, $kind::TYPE);
            let _ = writeln!(text, "thalweg_{} {}", $name, metrics.$field.get());
        )*}
    };
}

node_metrics! {
    requests: Counter = "requests_total", "Requests received";
    request_bytes: Counter = "request_bytes_total", "Bytes of requests received";
    produced_batches: Counter = "produced_batches_total", "Record batches accepted";
    produced_bytes: Counter = "produced_bytes_total", "Bytes of record batches accepted";
    fetched_bytes: Counter = "fetched_bytes_total", "Bytes of record batches sent to consumers";
    connections_opened: Counter = "connections_opened_total", "Connections accepted";
    connections_refused: Counter = "connections_refused_total", "Connections refused by a limit";
    requests_denied: Counter = "requests_denied_total", "Operations denied by ACLs";
    connections_throttled: Counter = "connections_throttled_total", "Connections closed by the rate quota of their address";
    connections_moved: Counter = "connections_moved_total", "Moves of connections to the core that owns their partitions";
    migrations: Counter = "migrations_total", "Migrations of replicas from a busy core to an idle one";
    authentications: Counter = "authentications_total", "Clients authenticated by SASL";
    authentications_failed: Counter = "authentications_failed_total", "Clients that failed to authenticate";
    dead_letters: Counter = "dead_letters_total", "Records written to dead-letter queues of share groups";
    dead_letters_failed: Counter = "dead_letters_failed_total", "Records that could not be written to their dead-letter queue";
    peer_refused: Counter = "peer_refused_total", "Connections refused on the listener for other nodes";
    brokers: Gauge = "brokers", "Brokers registered in the cluster";
    metadata_leaderless: Gauge = "metadata_leaderless", "1 if this node knows no leader of the controller";
    metadata_recoveries: Gauge = "metadata_recoveries", "Forced recoveries of the metadata after a lost majority";
    metadata_lost_votes: Gauge = "metadata_lost_votes", "Nodes that lost their data and have not regained their controller vote";
}

impl Metrics {
    pub fn new(cores: usize) -> Self {
        Self { per_core: (0..cores).map(|_| CoreMetrics::default()).collect(), ..Self::default() }
    }

    /// Prometheus' text format.
    pub fn render(&self) -> String {
        let mut text = String::new();
        render_rows(self, &mut text);
        self.peers.render(&mut text);
        self.throttled.render(&mut text);
        CoreMetrics::render(&self.per_core, &mut text);
        text
    }
}
