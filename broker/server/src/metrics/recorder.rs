//! The events that one core has counted. Only that core touches them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft::{Role, RoleChange};
use thalweg_raft_types::{GroupId, GroupMap};
use thalweg_reactor::Histogram;
use thalweg_storage::io::{Cause, DriveMeter};

use super::requests::Requests;
use super::series::Label;
use super::{Metric, Series};

/// Timestamps that were read before, so that the lag of an idle group costs no reads.
pub(crate) type Timestamps = RefCell<HashMap<(GroupId, KafkaOffset), TimestampMs>>;

/// An amount of data.
#[derive(Clone, Copy, Default)]
pub(crate) struct Volume {
    pub(crate) bytes: u64,
    pub(crate) records: u64,
}

impl Volume {
    fn add(&mut self, bytes: u64, records: u64) {
        self.bytes += bytes;
        self.records += records;
    }
}

/// The data that clients wrote and read.
#[derive(Clone, Copy, Default)]
pub(crate) struct Flow {
    pub(crate) produced: Volume,
    pub(crate) fetched: Volume,
}

/// Owned by one core.
pub(crate) struct Recorder {
    pub(crate) requests: RefCell<Requests>,
    pub(crate) commit_latency: RefCell<Histogram>,
    /// An entry stays after its replica has left this core, so that the sums by topic never fall.
    pub(crate) flows: RefCell<GroupMap<Flow>>,
    total: RefCell<Flow>,
    produced_batches: Cell<u64>,
    elections: Cell<u64>,
    elections_won: Cell<u64>,
    /// Successes and failures, by mechanism.
    logins: RefCell<BTreeMap<&'static str, (u64, u64)>>,
    drives: Vec<Rc<DriveMeter>>,
    pub(crate) timestamps: Timestamps,
}

impl Recorder {
    /// The mechanism of a TLS handshake.
    pub(crate) const TLS: &str = "TLS";

    pub(crate) fn new(drives: Vec<Rc<DriveMeter>>) -> Self {
        Self {
            requests: RefCell::default(),
            commit_latency: RefCell::new(Histogram::SECONDS),
            flows: RefCell::default(),
            total: RefCell::default(),
            produced_batches: Cell::default(),
            elections: Cell::default(),
            elections_won: Cell::default(),
            logins: RefCell::default(),
            drives,
            timestamps: Timestamps::default(),
        }
    }

    /// Counts one batch.
    pub(crate) fn note_produced(&self, group: GroupId, bytes: u64, records: u64) {
        self.produced_batches.update(|batches| batches + 1);
        self.total.borrow_mut().produced.add(bytes, records);
        self.flows.borrow_mut().entry(group).or_default().produced.add(bytes, records);
    }

    pub(crate) fn note_fetched(&self, group: GroupId, bytes: u64, records: u64) {
        self.total.borrow_mut().fetched.add(bytes, records);
        self.flows.borrow_mut().entry(group).or_default().fetched.add(bytes, records);
    }

    pub(crate) fn note_role(&self, change: &RoleChange) {
        match change.role {
            Role::Candidate => self.elections.update(|count| count + 1),
            Role::Leader => self.elections_won.update(|count| count + 1),
            Role::Follower | Role::PreCandidate => {}
        }
    }

    pub(crate) fn note_login(&self, mechanism: &'static str, succeeded: bool) {
        let mut logins = self.logins.borrow_mut();
        let (successes, failures) = logins.entry(mechanism).or_default();
        *if succeeded { successes } else { failures } += 1;
    }

    /// Drops the flows of deleted partitions, once there are more flows than partitions.
    pub(crate) fn forget_deleted(&self, image: &ClusterImage) {
        let mut flows = self.flows.borrow_mut();
        if flows.len() > image.groups.len() {
            flows.retain(|group, _| image.groups.contains_key(group));
        }
    }

    pub(crate) fn report(&self, series: &mut Series) {
        let Flow { produced, fetched } = *self.total.borrow();
        series.add(Metric::produced_batches_total, &[], self.produced_batches.get());
        series.add(Metric::produced_bytes_total, &[], produced.bytes);
        series.add(Metric::produced_records_total, &[], produced.records);
        series.add(Metric::fetched_bytes_total, &[], fetched.bytes);
        series.add(Metric::fetched_records_total, &[], fetched.records);
        series.add(Metric::raft_elections_total, &[], self.elections.get());
        series.add(Metric::raft_elections_won_total, &[], self.elections_won.get());
        series.add(Metric::raft_commit_seconds, &[], &*self.commit_latency.borrow());
        for (mechanism, (successes, failures)) in &*self.logins.borrow() {
            report_logins(series, mechanism, *successes, *failures);
        }
        self.requests.borrow().report(series);
        self.drives.iter().for_each(|drive| report_drive(series, drive));
    }
}

pub(crate) fn report_logins(series: &mut Series, mechanism: &str, successes: u64, failures: u64) {
    series.add(Metric::logins_total, &[mechanism.into(), "success".into()], successes);
    series.add(Metric::logins_total, &[mechanism.into(), "failure".into()], failures);
}

fn report_drive(series: &mut Series, drive: &DriveMeter) {
    let (dir, usage) = (Label::from(drive.dir()), drive.usage());
    let operations = [
        ("durable_write", usage.durable_writes),
        ("write", usage.writes),
        ("read", usage.reads),
        ("sync", usage.syncs),
    ];
    for (operation, latency) in operations {
        series.add(Metric::drive_operation_seconds, &[dir.clone(), operation.into()], &latency);
    }
    for (cause, bytes) in Cause::ALL.into_iter().zip(usage.written_bytes) {
        series.add(Metric::drive_written_by_cause_bytes_total, &[dir.clone(), cause.name().into()], bytes);
    }
    let dir = &[dir];
    series.add(Metric::drive_operations_in_flight, dir, usage.in_flight);
    series.add(Metric::drive_written_bytes_total, dir, usage.written_bytes.iter().sum::<u64>());
    series.add(Metric::drive_read_bytes_total, dir, usage.read_bytes);
}
