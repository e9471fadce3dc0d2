//! Runs the comparison on the broker's first core, and reports a disagreement in the log, in health and as a metric.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use thalweg_cluster::clocks::{Answer, ClockHost, Comparison, NodeClock, ROUND_INTERVAL, compare, host_date};
use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_coordinator::CLOCK_TOLERANCE_MS;
use thalweg_messages::admin::Concern;
use thalweg_protocol::{NodeId, TimestampMs};

use crate::cores::{Core, Shared};

const SUBJECT: &str = "clock";
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// A mere lack of answers is reported after this time. It is usual while a cluster starts.
const SILENCE_TIME_MAX: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
const NODES_NAMED_MAX: usize = 3;

impl ClockHost for Core {
    fn node_clock(&self) -> &NodeClock {
        &self.shared.clock
    }

    fn host_date(&self) -> TimestampMs {
        host_date()
    }

    fn other_nodes(&self) -> Vec<NodeId> {
        // Live founders count before they have registered. The directory also keeps those that were removed.
        let mut nodes = BTreeSet::new();
        nodes.extend(self.shared.directory.nodes());
        nodes.retain(|node| self.peers.is_up(*node));
        if let Some(controller) = &self.controller {
            nodes.extend(controller.image().brokers.keys().copied().map(NodeId));
        }

        nodes.remove(&self.shared.config.node_id);
        nodes.into_iter().collect()
    }

    async fn ask_date(&self, node: NodeId) -> Answer {
        let has_connected = self.peers.known_levels(node).is_some();
        if !has_connected {
            return Answer::Silent;
        }

        match ask_peer(self, node, PeerRequest::Date, ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Date(date_ms)) => Answer::Date(TimestampMs(date_ms)),
            _ => Answer::Silent,
        }
    }
}

/// Returns after the first round, so that a node with a wrong clock has the cluster's date before it serves.
pub(crate) async fn start(core: &Core) {
    let mut comparison = Comparison::default();
    compare(core, &mut comparison).await;

    core.in_background(run(core.clone(), comparison));
}

async fn run(core: Core, mut comparison: Comparison) {
    let mut reporter = Reporter { agreed_at: Instant::now(), warned_at: None };

    loop {
        if let Some(answers) = compare(&core, &mut comparison).await {
            reporter.report(&core.shared, &answers);
        }
        thalweg_reactor::sleep(ROUND_INTERVAL).await;
    }
}

struct Reporter {
    agreed_at: Instant,
    warned_at: Option<Instant>,
}

impl Reporter {
    fn report(&mut self, shared: &Shared, answers: &[(NodeId, Answer)]) {
        if shared.clock.now().is_agreed {
            return self.report_agreement(shared);
        }

        let differences = describe_differences(host_date(), answers);
        let problem = match &differences {
            Some(differences) => format!("this node's clock is {differences}"),
            None if self.agreed_at.elapsed() < SILENCE_TIME_MAX => return,
            None => "too few nodes confirm this node's clock".to_owned(),
        };
        let message = format!(
            "{problem}; deletions by age wait until it agrees with most nodes': check the hosts' time daemons, and \
             start or remove nodes that are down"
        );

        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            tracing::warn!("{message}");
            self.warned_at = Some(Instant::now());
        }
        shared.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: differences.is_some() });
        shared.metrics.clock_disagrees.set(1);
    }

    fn report_agreement(&mut self, shared: &Shared) {
        self.agreed_at = Instant::now();

        if self.warned_at.take().is_some() {
            tracing::info!("this node's clock agrees with most nodes' again");
            shared.concerns.clear(SUBJECT);
            shared.metrics.clock_disagrees.set(0);
        }
    }
}

/// `None` if every peer that has answered agrees.
fn describe_differences(own: TimestampMs, answers: &[(NodeId, Answer)]) -> Option<String> {
    let differences = answers.iter().filter_map(|(node, answer)| {
        let Answer::Date(date) = answer else { return None };
        let distance_ms = own.0.abs_diff(date.0);
        let direction = if own > *date { "ahead of" } else { "behind" };

        (distance_ms > CLOCK_TOLERANCE_MS).then(|| format!("{} s {direction} node {node}'s", distance_ms / 1000))
    });

    let named: Vec<String> = differences.take(NODES_NAMED_MAX).collect();
    (!named.is_empty()).then(|| named.join(", "))
}
