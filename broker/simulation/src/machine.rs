//! A host: a disk and clocks that outlive its processes, and what it remembers of how it came to its cluster.

use std::time::Instant;

use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::StorageError;
use thalweg_storage::io::sim::{SimDisk, SimRandom};
use thalweg_storage::log::LogRef;
use uuid::Uuid;

use super::clock::Clock;
use super::faults::Fault;
use super::process::{Birth, Process, SPARE_DIR, shut_down};

/// Of a drive that somebody else fills. Its reserve has room for another file of the write-ahead log.
const CAPACITY_BYTES: u64 = 12 << 20;
/// What storage keeps free for itself; once it refused records it wants twice as much.
pub(super) const RESERVE_BYTES: u64 = CAPACITY_BYTES / 20;

/// A start goes on in another file of the write-ahead log: what lands soon does no harm there, whether it was waited for or not.
const LATE_BY_WRITES: u64 = 60;

/// What somebody else's files leave of a drive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Plenty,
    /// Less than storage wants, down to nothing.
    None,
    /// A segment less than what it wants to take records again.
    Nearly,
}

pub(super) struct Machine {
    pub(super) node: NodeId,
    pub(super) clock: Clock,
    pub(super) starts: u64,
    pub(super) live: Option<Process>,
    /// No process starts before this step of the run.
    pub(super) down_until: usize,
    cores: usize,
    /// Where the controller's log took it in; zero for a founder, `None` while it belongs to no cluster.
    pub(super) joined_at: Option<RaftIndex>,
    pub(super) directory: Uuid,
    pub(super) disk: SimDisk,
    pub(super) room: Room,
    /// The process whose storage refused records when it was last looked, by its number.
    pub(super) was_full_in: Option<u64>,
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
            cores: if random.one_in(2) { 2 } else { 1 },
            joined_at: None,
            directory: Uuid::nil(),
            disk: SimDisk::new(0),
            room: Room::Plenty,
            was_full_in: None,
            seed,
            fault,
        };
        machine.wipe(random);
        machine
    }

    /// Another disk, with nothing on it.
    pub(super) fn wipe(&mut self, random: &mut SimRandom) {
        self.live = None;
        self.joined_at = None;
        self.directory = Uuid::from_u64_pair(random.below(u64::MAX), random.below(u64::MAX));
        self.disk = SimDisk::new(random.below(u64::MAX));
        (self.room, self.was_full_in) = (Room::Plenty, None);
        self.disk.change_faults(|faults| {
            faults.ignores_sync_errors = self.fault == Fault::BelievedSyncs;
            faults.ignores_late_writes = self.fault == Fault::LateWrites;
            faults.late_by_writes = LATE_BY_WRITES;
        });
        self.slow_down(6);
    }

    /// Writes take up to so many polls from now on.
    pub(super) fn slow_down(&mut self, write_delay_polls_max: u64) {
        self.disk.change_faults(|faults| faults.write_delay_polls_max = write_delay_polls_max);
    }

    pub(super) fn leave_room(&mut self, room: Room, random: &mut SimRandom) {
        self.room = room;
        let free_bytes = match room {
            Room::Plenty => return self.disk.change_faults(|faults| faults.capacity_bytes = None),
            Room::None => random.below(RESERVE_BYTES),
            Room::Nearly => 2 * RESERVE_BYTES - 1 - random.below(1000),
        };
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
            joined_at: self.joined_at?,
            number: self.starts,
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
        self.starts += 1;
        let Some(birth) = self.birth() else { return Ok(()) };
        tracing::info!(node = %self.node, joined_at = %birth.joined_at, "a process starts");
        match Process::start(birth, &self.disk, self.clock.read()) {
            Ok(process) => self.live = Some(process),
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

    /// The process ends; with a power cut whatever was not on the device may be gone. Gives how many of its writes are still under way.
    pub(super) fn crash(&mut self, power_cut: bool) -> usize {
        self.live = None;
        if !power_cut {
            self.disk.kill();
            return self.disk.late_writes();
        }
        self.disk.power_cut();
        0
    }
}
