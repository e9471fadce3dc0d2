//! Connects [`slow_drives`] to the node's drives and peers, and tells the operator.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_model::CoreId;
use thalweg_protocol::NodeId;
use thalweg_reactor::sleep;
use thalweg_replica::replication::slow_drives::{self, DriveHost, DriveReport, DriveWatch};
use thalweg_storage::io::Backlog;

use crate::cores::watched_drives::SUBJECT;
use crate::cores::{Core, Shared};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
const TELL_INTERVAL: Duration = Duration::from_millis(250);

/// Starts a core's tasks.
pub(crate) fn start(core: &Core, backlogs: Vec<Rc<Backlog>>) {
    core.in_background(slow_drives::run_hand_over(core.clone(), core.id, backlogs));
    if core.id == CoreId::FIRST {
        core.in_background(slow_drives::run_checks(core.clone()));
        core.in_background(run_telling(Arc::clone(&core.shared)));
    }
}

/// Keeps the health report and the log current.
async fn run_telling(shared: Arc<Shared>) {
    let mut told = None;
    loop {
        sleep(TELL_INTERVAL).await;
        let concern = shared.drives.concern();
        if concern == told {
            continue;
        }
        if let Some(concern) = &concern {
            tracing::warn!("{}", concern.message);
            shared.concerns.raise(concern.clone());
        } else {
            tracing::info!("the drives keep up again");
            shared.concerns.clear(SUBJECT);
        }
        told = concern;
    }
}

impl DriveHost for Core {
    fn with_watch<R>(&self, act: impl FnOnce(&mut DriveWatch) -> R) -> R {
        act(&mut self.shared.drives.lock())
    }

    async fn check_drive(&self, drive: usize) {
        let Some(drive) = self.shared.drives.drive(drive) else { return };
        // The store handles full and failed drives when it meets them.
        if let Err(error) = Arc::clone(&drive.canary).touch().await {
            tracing::debug!(dir = %drive.dir.display(), %error, "cannot time a drive");
        }
    }

    fn live_peers(&self) -> Vec<NodeId> {
        self.peers.live().into_iter().filter(|node| *node != self.shared.config.node_id).collect()
    }

    async fn exchange_reports(&self, node: NodeId, own: DriveReport) -> Option<DriveReport> {
        let question = PeerRequest::Drives { node: self.shared.config.node_id.0, report: own };
        match ask_peer(self, node, question, ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Drives(report)) => Some(report),
            Ok(_) | Err(_) => None,
        }
    }

    fn peer_recovered(&self) {
        self.leadership.preferred.raise();
    }
}
