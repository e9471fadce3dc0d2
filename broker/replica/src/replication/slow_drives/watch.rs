//! A node's knowledge of its own drives and of its peers'. Sans-IO.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_model::CoreId;
use thalweg_protocol::NodeId;

use super::gauge::{Delay, Gauge};

/// An older report cannot show that a peer is better off: its drives may have stalled together with this node's.
const REPORT_AGE_MAX: Duration = Duration::from_millis(800);
/// A peer that has been silent for this long no longer stands back.
const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// A node stands back for this long after its drives have recovered. Each relapse multiplies the time, because a drive
/// may be slow only under a leader's load.
const PROBATION_MIN: Duration = Duration::from_secs(5);
const PROBATION_FACTOR: u32 = 4;
const PROBATION_MAX: Duration = Duration::from_secs(600);
/// Slowness within this time after a probation is a relapse.
const RELAPSE_TIME_MAX: Duration = Duration::from_secs(600);

/// A node's statement about its drives.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct DriveReport {
    /// Of its slowest drive.
    pub delay: Delay,
    /// The node asks to be given no leaderships, and its followers send their consumers to the leaders.
    pub stands_back: bool,
}

/// The state at one moment, from which a core decides.
#[derive(Clone, Default, Debug)]
pub struct Outlook {
    pub own: DriveReport,
    /// Only the peers with a current report.
    pub(super) peers: BTreeMap<NodeId, DriveReport>,
    pub(super) peers_standing_back: Vec<NodeId>,
}

struct Heard {
    report: DriveReport,
    at: Instant,
}

#[derive(Clone, Copy)]
struct Probation {
    length: Duration,
    until: Instant,
}

#[derive(Clone, Default)]
struct Drive {
    gauge: Gauge,
    /// The age of each core's oldest operation, unless it is zero.
    operation_ages: BTreeMap<usize, Duration>,
}

/// Drives are identified by their position in the host's list.
pub struct DriveWatch {
    drives: Vec<Drive>,
    peers: BTreeMap<NodeId, Heard>,
    probation: Option<Probation>,
}

impl DriveWatch {
    pub fn new(drives: usize) -> Self {
        Self { drives: vec![Drive::default(); drives], peers: BTreeMap::new(), probation: None }
    }

    /// Returns the drives whose checks must start.
    pub(super) fn look(&mut self, now: Instant) -> Vec<usize> {
        let mut due = Vec::new();
        for (position, drive) in self.drives.iter_mut().enumerate() {
            if drive.gauge.look() {
                due.push(position);
            }
        }
        self.peers.retain(|_, heard| now < heard.at + REPORT_LIFETIME);
        self.compare(now);
        due
    }

    pub(super) fn checked(&mut self, drive: usize, took: Duration) {
        if let Some(drive) = self.drives.get_mut(drive) {
            drive.gauge.checked(took);
        }
    }

    pub(super) fn note_operation_ages(&mut self, core: CoreId, ages: impl Iterator<Item = Duration>) {
        for (drive, age) in self.drives.iter_mut().zip(ages) {
            if age.is_zero() {
                drive.operation_ages.remove(&core.0);
            } else {
                drive.operation_ages.insert(core.0, age);
            }
        }
    }

    /// Records a peer's state as of `at`.
    pub(super) fn hear(&mut self, node: NodeId, report: DriveReport, at: Instant) {
        if self.peers.get(&node).is_none_or(|heard| heard.at <= at) {
            self.peers.insert(node, Heard { report, at });
        }
    }

    /// Takes a peer's report, and returns this node's.
    pub fn answer(&mut self, node: NodeId, report: DriveReport, now: Instant) -> DriveReport {
        self.hear(node, report, now);
        self.report(now)
    }

    pub fn delays(&self) -> impl Iterator<Item = Delay> {
        self.drives.iter().map(|drive| {
            let oldest = drive.operation_ages.values().max().copied().unwrap_or_default();
            drive.gauge.delay().or_worse(Delay::of_operation(oldest))
        })
    }

    pub fn report(&self, now: Instant) -> DriveReport {
        DriveReport {
            delay: self.delays().fold(Delay::default(), Delay::or_worse),
            stands_back: self.probation.is_some_and(|probation| now < probation.until),
        }
    }

    /// The nodes that should get no more replicas. A placement lasts, so a peer counts from its first slow report on,
    /// which is one exchange before it says that it stands back.
    pub fn unfit_nodes(&self, own_node: NodeId, now: Instant) -> Vec<NodeId> {
        let own = self.report(now);
        let mut unfit = Vec::new();
        if own.stands_back {
            unfit.push(own_node);
        }

        for (node, heard) in &self.peers {
            if heard.report.stands_back || heard.report.delay.is_outpaced_by(own.delay) {
                unfit.push(*node);
            }
        }
        unfit
    }

    pub(super) fn outlook(&self, now: Instant) -> Outlook {
        let mut outlook = Outlook { own: self.report(now), ..Outlook::default() };
        for (node, heard) in &self.peers {
            if now <= heard.at + REPORT_AGE_MAX {
                outlook.peers.insert(*node, heard.report);
            }
            if heard.report.stands_back {
                outlook.peers_standing_back.push(*node);
            }
        }
        outlook
    }

    /// Starts or extends the probation while a peer is better off.
    fn compare(&mut self, now: Instant) {
        let Outlook { own, peers, .. } = self.outlook(now);
        if !peers.values().any(|peer| own.delay.is_outpaced_by(peer.delay)) {
            return;
        }

        let length = match self.probation {
            Some(running) if now < running.until => running.length,
            Some(ended) if now < ended.until + RELAPSE_TIME_MAX => (ended.length * PROBATION_FACTOR).min(PROBATION_MAX),
            _ => PROBATION_MIN,
        };
        self.probation = Some(Probation { length, until: now + length });
    }
}
