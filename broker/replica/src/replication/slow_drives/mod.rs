//! Moves leaderships off a node whose drives hang or crawl (`docs/internals/adr/0049-slow-drives.md`).
//!
//! `gauge` measures a drive, `watch` compares the node with its peers, and `heir` decides for one group. This file has
//! their tasks. **Invariant:** no step waits for a write on this node, or for the controller.
//!
//! A sole replica cannot leave. `stuck` keeps it from stopping the remote store's cuts.

mod gauge;
mod heir;
mod stuck;
#[cfg(test)]
mod tests;
mod watch;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_model::CoreId;
use thalweg_protocol::NodeId;
use thalweg_raft::node_id;
use thalweg_raft_types::GroupId;
use thalweg_storage::io::Backlog;

pub use self::gauge::Delay;
use self::gauge::LOOK_INTERVAL;
use self::heir::Voter;
pub(super) use self::stuck::{StuckDrives, unless_hanging};
pub use self::watch::{DriveReport, DriveWatch, Outlook};
use super::{ReplicaHost, ReplicaSet, in_sync};

const EXCHANGE_INTERVAL: Duration = Duration::from_millis(300);
const ROUND_INTERVAL: Duration = Duration::from_millis(200);

/// Bounds a core's elections in flight, so that they end within their timeout.
const TRANSFERS_PER_ROUND_MAX: usize = 1000;
/// A transfer that fails rejects records for a second, so the pause after it doubles.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(1200);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(20);

pub trait DriveHost: ReplicaHost {
    /// Runs `act` on the watch that all cores of the node share.
    fn with_watch<R>(&self, act: impl FnOnce(&mut DriveWatch) -> R) -> R;
    /// Writes a block to a drive and reads it. An error is a response too.
    fn check_drive(&self, drive: usize) -> impl Future<Output = ()>;
    fn live_peers(&self) -> Vec<NodeId>;
    /// Passes the report to the peer's [`DriveWatch::answer`]. `None` without a response in about a second.
    fn exchange_reports(&self, node: NodeId, own: DriveReport) -> impl Future<Output = Option<DriveReport>>;
    /// Called when a peer no longer stands back.
    fn peer_recovered(&self);
}

impl ReplicaSet {
    /// Whether a peer should be given neither leaderships nor consumers, because of its drives.
    pub fn avoids(&self, node: NodeId) -> bool {
        self.drives.borrow().peers_standing_back.contains(&node)
    }
}

/// Checks the drives, and exchanges reports while they are in doubt. Runs on the first core.
pub async fn run_checks(host: impl DriveHost) {
    let mut exchange_at = host.instant();
    loop {
        host.sleep(LOOK_INTERVAL).await;
        let now = host.instant();
        for drive in host.with_watch(|watch| watch.look(now)) {
            host.spawn(check(host.clone(), drive));
        }

        let own = host.with_watch(|watch| watch.report(now));
        if (own.delay.is_slow() || own.stands_back) && now >= exchange_at {
            exchange_at = now + EXCHANGE_INTERVAL;
            host.live_peers().into_iter().for_each(|node| host.spawn(exchange(host.clone(), node, own)));
        }
    }
}

async fn check(host: impl DriveHost, drive: usize) {
    let began = host.instant();
    host.check_drive(drive).await;
    let took = host.instant().saturating_duration_since(began);
    host.with_watch(|watch| watch.checked(drive, took));
}

async fn exchange(host: impl DriveHost, node: NodeId, own: DriveReport) {
    let asked_at = host.instant();
    if let Some(report) = host.exchange_reports(node, own).await {
        host.with_watch(|watch| watch.hear(node, report, asked_at));
    }
}

/// Reports this core's stuck operations, and hands its leaderships over. `backlogs` has one for each drive.
pub async fn run_hand_over(host: impl DriveHost, core: CoreId, backlogs: Vec<Rc<Backlog>>) {
    let replicas = host.replicas();
    let mut retries = BTreeMap::new();
    loop {
        host.sleep(ROUND_INTERVAL).await;
        let outlook = host.with_watch(|watch| {
            watch.note_operation_ages(core, backlogs.iter().map(|backlog| ROUND_INTERVAL * backlog.look()));
            watch.outlook(host.instant())
        });

        if outlook.own.delay.is_slow() {
            hand_over(&host, &outlook, &mut retries);
        } else {
            retries.clear();
        }

        let stands_back = outlook.own.stands_back;
        let before = replicas.drives.replace(outlook);
        if stands_back && !before.own.stands_back {
            // A fetch session looks only at partitions that change, and none does on a hanging drive.
            for group in replicas.groups_where(|partition| !partition.leads()) {
                replicas.with(group, |partition| partition.watchers.wake());
            }
        }
        if before.peers_standing_back.iter().any(|node| !replicas.avoids(*node)) {
            host.peer_recovered();
        }
    }
}

/// The earliest repetition of a group's transfer.
struct Retry {
    at: Instant,
    pause: Duration,
}

fn hand_over(host: &impl ReplicaHost, outlook: &Outlook, retries: &mut BTreeMap<GroupId, Retry>) {
    let now = host.instant();
    retries.retain(|group, _| host.replicas().leads(*group));
    let mut due = host.replicas().groups_where(|partition| partition.leads() && !partition.is_sole_voter());
    due.retain(|group| retries.get(group).is_none_or(|retry| now >= retry.at));

    let with_heir = |group| {
        Some((group, outlook.heir(group, &other_voters(host, group)?, &in_sync::preferred_leaders(host, group))?))
    };
    let mut started = 0;
    for (group, heir) in due.into_iter().filter_map(with_heir).take(TRANSFERS_PER_ROUND_MAX) {
        let pause = retries.get(&group).map_or(RETRY_PAUSE_MIN, |retry| (retry.pause * 2).min(RETRY_PAUSE_MAX));
        retries.insert(group, Retry { at: now + pause, pause });
        started += usize::from(in_sync::transfer(host, group, heir));
    }
    if started > 0 {
        tracing::info!(groups = started, "transferring leaderships to nodes with quicker drives");
    }
}

fn other_voters(host: &impl ReplicaHost, group: GroupId) -> Option<Vec<Voter>> {
    let replicas = host.replicas();
    let image = host.metadata();
    let in_sync = replicas.with(group, |partition| partition.in_sync())?;
    let raft = replicas.raft.borrow();
    let status = raft.status(group)?;
    let members = raft.membership(group)?;

    let mut voters = Vec::new();
    for (id, matched) in raft.matched(group) {
        let node = node_id(id)?;
        if node == replicas.node || !members.voters.contains(&id) {
            continue;
        }
        // The controller's group tracks no in-sync replicas.
        let is_in_sync = group == GroupId::CONTROLLER || in_sync.contains(&node.0);
        voters.push(Voter {
            node,
            is_up: host.is_node_up(node),
            // Raft keeps the entries that are not applied in memory.
            is_eligible: image.may_lead(node) && is_in_sync && matched >= status.applied,
        });
    }
    Some(voters)
}
