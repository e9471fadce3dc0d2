//! Drives that hang or crawl. Some runs have them among the other faults. Others have one episode in a healthy cluster,
//! where leaderships must move in time, or must not move at all.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use thalweg_cluster::controller::GROUP;
use thalweg_model::CoreId;
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_replica::replication::slow_drives::{self, DriveHost, DriveReport, DriveWatch};
use thalweg_storage::io::Backlog;
use thalweg_storage::io::sim::{Access, Brake, SimRandom, Slowness};

use crate::draw::choices::Choose as _;
use crate::faults::Fault;
use crate::model::Verdict;
use crate::network::{SimRequest, SimResponse};
use crate::process::{DATA_DIR, SPARE_DIR, SimCore};
use crate::run::{HOSTS, Run};
use crate::seen::Count;

/// Separates this file's draws from the run's.
const STREAM: u64 = u64::from_be_bytes(*b"slowness");
const DIRS: [&str; 2] = [DATA_DIR, SPARE_DIR];
const HANGS: u32 = u32::MAX;

/// A calm round is 100 ms.
const HAND_OVER_ROUNDS_MAX: usize = 50;
const WATCHED_ROUNDS: usize = 20;
const RETURN_ROUNDS_MAX: usize = 100;
const STEPS_PER_CHANGE: u64 = 700;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Plan {
    None,
    AmongOtherFaults,
    OneHost,
    AllHosts,
}

pub(crate) struct SlowDrives {
    plan: Plan,
    random: SimRandom,
}

impl SlowDrives {
    pub(crate) fn new(seed: u64, fault: Fault) -> Self {
        let mut random = SimRandom::new(seed ^ STREAM);
        let plan = match (fault, random.below(8)) {
            (Fault::HangingLeaders, _) | (Fault::None, 0..2) => Plan::OneHost,
            (Fault::UncomparedDrives, _) | (Fault::None, 2) => Plan::AllHosts,
            (Fault::None, 3) => Plan::AmongOtherFaults,
            _ => Plan::None,
        };
        Self { plan, random }
    }

    fn any_host(&mut self) -> usize {
        self.random.index_below(HOSTS.len())
    }

    fn any_slowness(&mut self) -> Slowness {
        Slowness {
            below: self.random.pick(&["/", DATA_DIR, SPARE_DIR]).into(),
            access: self.random.pick(&[Access::Write, Access::Write, Access::Read]),
            ticks: self.random.pick(&[3, 8, 25, HANGS, HANGS]),
        }
    }
}

/// The drives as one process sees them.
pub(crate) struct ProcessDrives {
    pub(crate) brake: Rc<Brake>,
    watch: RefCell<DriveWatch>,
}

impl ProcessDrives {
    pub(crate) fn new() -> Self {
        let backlogs = DIRS.iter().map(|dir| Backlog::new(dir.into())).collect();
        Self { brake: Brake::new(backlogs), watch: DriveWatch::new(DIRS.len()).into() }
    }
}

impl SimCore {
    pub(crate) fn watch_drives(&self) {
        // The cores share their backlogs here, so the first looks at them for all.
        let mut backlogs = Vec::new();
        if self.id == 0 {
            backlogs = self.drives.brake.backlogs().to_vec();
            self.spawn(slow_drives::run_checks(self.clone()));
        }
        if self.birth.fault != Fault::HangingLeaders {
            self.spawn(slow_drives::run_hand_over(self.clone(), CoreId(self.id), backlogs));
        }
    }

    pub(crate) fn answer_drives(&self, asker: NodeId, report: DriveReport) -> SimResponse {
        SimResponse::Drives(self.with_watch(|watch| watch.answer(asker, report, self.instant())))
    }
}

impl DriveHost for SimCore {
    fn with_watch<R>(&self, act: impl FnOnce(&mut DriveWatch) -> R) -> R {
        act(&mut self.drives.watch.borrow_mut())
    }

    async fn check_drive(&self, drive: usize) {
        for access in [Access::Write, Access::Read] {
            self.drives.brake.pass(Path::new(DIRS[drive]), access).await;
        }
    }

    fn live_peers(&self) -> Vec<NodeId> {
        self.others().into_iter().filter(|node| self.is_node_up(*node)).collect()
    }

    async fn exchange_reports(&self, node: NodeId, own: DriveReport) -> Option<DriveReport> {
        if self.birth.fault == Fault::UncomparedDrives {
            return Some(DriveReport::default());
        }
        let SimResponse::Drives(report) = self.ask_peer(node, SimRequest::Drives(own)).await? else { return None };
        Some(report)
    }

    fn peer_recovered(&self) {}
}

impl Run {
    /// Called at each step. A drive is slow until the next change, or until its process ends.
    pub(crate) fn vary_drive_speeds(&mut self) {
        if self.slow_drives.plan == Plan::AmongOtherFaults && self.slow_drives.random.one_in(STEPS_PER_CHANGE) {
            let at = self.slow_drives.any_host();
            let slowness = self.slow_drives.any_slowness();
            self.release_drives();
            self.brake(at, Some(slowness));
        }
    }

    pub(crate) fn release_drives(&self) {
        (0..HOSTS.len()).for_each(|at| self.brake(at, None));
    }

    /// The cluster must be healthy.
    pub(crate) fn try_slow_drives(&mut self) -> Verdict {
        // A link starts elections of its own.
        if self.services.is_some() {
            return Ok(());
        }
        match std::mem::replace(&mut self.slow_drives.plan, Plan::None) {
            Plan::OneHost => self.slow_down_one_host(),
            Plan::AllHosts => self.slow_down_all_hosts(),
            Plan::None | Plan::AmongOtherFaults => Ok(()),
        }
    }

    fn slow_down_one_host(&mut self) -> Verdict {
        self.calm_rounds(WATCHED_ROUNDS)?;
        let controller = self.leader(GROUP).and_then(|core| HOSTS.iter().position(|host| *host == core.birth.node));
        let any = self.slow_drives.any_host();
        let at = self.slow_drives.random.pick(&[any, controller.unwrap_or(any)]);
        let node = HOSTS[at];
        let slowness = self.slow_drives.any_slowness();
        let is_busy = !self.slow_drives.random.one_in(3);
        let led = self.led_with_two_others(node);

        self.brake(at, Some(slowness.clone()));
        for round in 1..HAND_OVER_ROUNDS_MAX + WATCHED_ROUNDS {
            self.round_with_clients(is_busy)?;
            let is_stuck = |group: &&GroupId| self.leader(**group).is_none_or(|core| core.birth.node == node);
            if round >= HAND_OVER_ROUNDS_MAX
                && let Some(group) = led.iter().find(is_stuck)
            {
                return Err(format!("host {node} has {slowness:?}, and no other serves {group}{}", self.standing()));
            }
        }
        if self.cores().any(|core| core.birth.node != node && !core.replicas.avoids(node)) {
            return Err(format!("host {node} has {slowness:?}, and could be given leaderships"));
        }
        self.model.seen.add(Count::SlowLeaders, led.len());

        self.release_drives();
        self.calm_rounds(RETURN_ROUNDS_MAX)?;
        if self.cores().any(|core| core.replicas.avoids(node)) {
            return Err(format!("host {node} has recovered from {slowness:?}, and is still avoided"));
        }
        Ok(())
    }

    /// The drives slow down within 300 ms of each other, and then hang or crawl at changing speeds.
    fn slow_down_all_hosts(&mut self) -> Verdict {
        self.calm_rounds(WATCHED_ROUNDS)?;
        let speeds = self.slow_drives.random.pick(&[[1, 3], [2, 6], [10, 25], [HANGS; 2]]);
        let before = self.terms();

        for round in 0..HAND_OVER_ROUNDS_MAX + WATCHED_ROUNDS {
            let ticks = self.slow_drives.random.pick(&speeds);
            self.brake(round % HOSTS.len(), Some(Slowness { below: "/".into(), access: Access::Write, ticks }));
            self.round_with_clients(true)?;
        }
        self.release_drives();
        self.calm_rounds(WATCHED_ROUNDS)?;

        let after = self.terms();
        if let Some(group) = before.keys().find(|group| before.get(group) != after.get(group)) {
            return Err(format!("the leader of {group} flaps while all drives take {speeds:?} ticks"));
        }
        if let Some(core) = self.cores().find(|core| core.replicas.drives.borrow().own.stands_back) {
            return Err(format!("host {} stands back although all drives took {speeds:?} ticks", core.birth.node));
        }
        self.model.seen.note(Count::CommonStalls);
        Ok(())
    }

    fn round_with_clients(&mut self, is_busy: bool) -> Verdict {
        if is_busy {
            self.client()?;
            self.application()?;
        }
        self.calm_round()
    }

    fn brake(&self, at: usize, slowness: Option<Slowness>) {
        if let Some(process) = &self.machines[at].live {
            process.first().drives.brake.set(slowness);
        }
    }

    /// The groups that a host leads, and that have a majority without it.
    fn led_with_two_others(&self, node: NodeId) -> Vec<GroupId> {
        let mut led = Vec::new();
        for core in self.cores().filter(|core| core.birth.node == node) {
            let voters = |group| core.replicas.raft.borrow().membership(group).unwrap_or_default().voters.len();
            led.extend(core.replicas.groups_where(|partition| partition.leads() && voters(partition.group) >= 3));
        }
        led
    }

    /// The highest term of each group.
    fn terms(&self) -> BTreeMap<GroupId, Term> {
        let mut terms = BTreeMap::new();
        for core in self.cores() {
            let raft = core.replicas.raft.borrow();
            for group in raft.groups() {
                let highest = terms.entry(group).or_insert(Term::ZERO);
                *highest = raft.status(group).unwrap().term.max(*highest);
            }
        }
        terms
    }
}
