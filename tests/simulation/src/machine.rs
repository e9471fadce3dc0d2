//! A host: the disk, the clocks and the cluster identity that outlive its processes.

use std::time::Instant;

use thalweg_cluster::controller::recovery::Lineage;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::io::sim::{SimDisk, SimRandom};
use thalweg_storage::log::LogRef;
use uuid::Uuid;

use super::clock::Clock;
use super::disturbances::Past;
use super::faults::Fault;
use super::process::{Birth, Process, SPARE_DIR, shut_down};

/// The size of a drive that foreign files fill. Its reserve has room for another file of the write-ahead log.
const CAPACITY_BYTES: u64 = 12 << 20;
/// Storage's reserve. After it has refused records, it needs twice as much.
pub(super) const RESERVE_BYTES: u64 = CAPACITY_BYTES / 20;

/// A start continues in another file of the write-ahead log, so only much later writes can do harm.
const LATE_BY_WRITES: u64 = 60;

/// The space that foreign files leave on a drive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FreeSpace {
    Plenty,
    /// Less than the reserve.
    None,
    /// One segment less than storage needs to accept records again.
    Nearly,
}

pub(super) struct Machine {
    pub(super) node: NodeId,
    pub(super) clock: Clock,
    pub(super) starts: u64,
    pub(super) live: Option<Process>,
    /// No process starts before this step of the run.
    pub(super) down_until: usize,
    /// No process starts, even after the faults have ended.
    pub(super) is_away: bool,
    pub(super) cores: usize,
    /// The content of `meta.properties`. `None` while the host belongs to no cluster.
    pub(super) lineage: Option<Lineage>,
    pub(super) directory: Uuid,
    pub(super) disk: SimDisk,
    /// A bit of this disk was flipped.
    pub(super) is_corrupted: bool,
    pub(super) past: Past,
    pub(super) room: FreeSpace,
    /// The number of the process whose drive was full at the last check.
    pub(super) was_full_in: Option<u64>,
    /// The calm rounds in which its drive has been full.
    pub(super) rounds_without_room: usize,
    seed: u64,
    fault: Fault,
}

impl Machine {
    pub(super) fn new(node: NodeId, seed: u64, fault: Fault, began: Instant, random: &mut SimRandom) -> Self {
        let speed = 2 + random.below(3);
        let mut machine = Self {
            node,
            clock: Clock::new(began, speed),
            starts: 0,
            live: None,
            down_until: 0,
            is_away: false,
            cores: if random.one_in(2) { 2 } else { 1 },
            lineage: None,
            directory: Uuid::nil(),
            disk: SimDisk::new(0),
            is_corrupted: false,
            past: Past::default(),
            room: FreeSpace::Plenty,
            was_full_in: None,
            rounds_without_room: 0,
            seed,
            fault,
        };
        machine.wipe(random);
        machine
    }

    /// Another host on a snapshot of this one's drives.
    pub(super) fn copy(&self) -> Self {
        assert!(self.live.is_none());
        Self { live: None, disk: self.disk.snapshot(), clock: self.clock.clone(), ..*self }
    }

    /// Replaces the disk with an empty one.
    pub(super) fn wipe(&mut self, random: &mut SimRandom) {
        self.live = None;
        self.lineage = None;
        self.is_corrupted = false;
        self.past = Past::default();
        self.directory = Uuid::from_u64_pair(random.below(u64::MAX), random.below(u64::MAX));
        self.disk = SimDisk::new(random.below(u64::MAX));
        (self.room, self.was_full_in) = (FreeSpace::Plenty, None);
        self.disk.change_faults(|faults| {
            faults.ignores_sync_errors = self.fault == Fault::BelievedSyncs;
            faults.ignores_late_writes = self.fault == Fault::LateWrites;
            faults.planted = self.fault.in_storage();
            faults.late_by_writes = LATE_BY_WRITES;
        });
        self.slow_down(6);
    }

    /// Writes take up to so many polls from now on.
    pub(super) fn slow_down(&mut self, write_delay_polls_max: u64) {
        self.disk.change_faults(|faults| faults.write_delay_polls_max = write_delay_polls_max);
    }

    pub(super) fn leave_room(&mut self, room: FreeSpace, random: &mut SimRandom) {
        self.room = room;
        let free_bytes = match room {
            FreeSpace::Plenty => return self.disk.change_faults(|faults| faults.capacity_bytes = None),
            FreeSpace::None => random.below(RESERVE_BYTES),
            FreeSpace::Nearly => 2 * RESERVE_BYTES - 1 - random.below(1000),
        };
        self.leave_free(free_bytes);
    }

    pub(super) fn leave_free(&self, free_bytes: u64) {
        let used_bytes = self.disk.used_bytes();
        self.disk.change_faults(|faults| {
            faults.capacity_bytes = Some(CAPACITY_BYTES);
            faults.others_bytes = CAPACITY_BYTES.saturating_sub(used_bytes + free_bytes);
        });
    }

    pub(super) fn free_bytes(&self) -> u64 {
        let faults = self.disk.faults();
        let capacity_bytes = faults.capacity_bytes.unwrap_or(u64::MAX);
        capacity_bytes.saturating_sub(faults.others_bytes + self.disk.used_bytes())
    }

    /// Of two drives, the one without the write-ahead log dies.
    pub(super) fn lose_drive(&mut self) {
        self.disk.change_faults(|faults| faults.dead = Some(SPARE_DIR.into()));
    }

    pub(super) fn has_lost_drive(&self) -> bool {
        self.disk.faults().dead.is_some()
    }

    /// A replica's log, unless it is known to be damaged or its drive is dead.
    pub(super) fn intact_log(&self, group: GroupId) -> Option<LogRef> {
        let store = &self.live.as_ref()?.owner(group).store;
        let log = store.log(group).filter(|_| !store.is_damaged(group))?;
        let is_lost = log.borrow().descriptor().dir.starts_with(SPARE_DIR) && self.has_lost_drive();
        (!is_lost).then_some(log)
    }

    fn birth(&self) -> Option<Birth> {
        Some(Birth {
            node: self.node,
            directory: self.directory,
            lineage: self.lineage?,
            number: self.starts,
            past: self.past,
            cores: self.cores,
            has_spare: !self.has_lost_drive(),
            seed: self.seed,
            fault: self.fault,
        })
    }

    /// Starts a process on the disk, if the host belongs to the cluster.
    pub(super) fn start(&mut self) {
        self.try_start().unwrap_or_else(|error| panic!("host {} does not start: {error}", self.node));
    }

    /// Fails only where another attempt would fail too.
    pub(super) fn try_start(&mut self) -> Result<(), StorageError> {
        if self.is_away {
            return Ok(());
        }
        self.starts += 1;
        let Some(mut birth) = self.birth() else { return Ok(()) };
        tracing::info!(node = %self.node, lineage = ?birth.lineage, "a process starts");
        let witness = self.begin_run(&mut birth);
        match witness.and_then(|witness| Process::start(birth, witness, &self.disk, self.clock.read())) {
            Ok(process) => {
                let damaged: Vec<_> = process.cores.iter().flat_map(|core| core.store.damaged()).collect();
                let is_harmed = self.is_corrupted || self.has_lost_drive();
                assert!(damaged.is_empty() || is_harmed, "host {} starts with damage: {damaged:?}", self.node);
                self.live = Some(process);
            }
            Err(error) if error.is_disk_full() || matches!(error, StorageError::SyncFailed { .. }) => {
                tracing::warn!(node = %self.node, %error, "a process does not start");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// After a crash, leaves the disk as a clean shutdown would. Returns false if the drive failed.
    pub(super) fn shut_down(&self) -> bool {
        self.birth().is_some_and(|birth| shut_down(birth, &self.disk).is_ok())
    }

    /// Ends the process. A power cut may drop unsynced data. Returns the number of writes that are still in flight.
    pub(super) fn crash(&mut self, power_cut: bool) -> usize {
        self.lineage = self.live.take().map(|process| process.first().stored_lineage.get()).or(self.lineage);
        if !power_cut {
            self.disk.kill();
            return self.disk.late_writes();
        }
        self.disk.power_cut();
        0
    }
}
