//! Drives that fill up.

use thalweg_raft_types::GroupId;
use thalweg_replica::replication::ReplicaHost as _;

use crate::machine::{FreeSpace, RESERVE_BYTES};
use crate::model::Verdict;
use crate::run::Run;
use crate::seen::Count;

/// The calm rounds within which a host with a full drive must start, and must transfer its leaders.
const START_ROUNDS_MAX: usize = 40;
const RELIEF_ROUNDS_MAX: usize = 150;

impl Run {
    /// Foreign files fill a drive. They then shrink until retention can free the rest, and finally disappear.
    pub(crate) fn fill(&mut self, at: usize) -> Verdict {
        // One at a time: two would hold up every partition that has both.
        let at = self.machines.iter().position(|machine| machine.room != FreeSpace::Plenty).unwrap_or(at);
        let room = match self.machines[at].room {
            FreeSpace::Plenty => FreeSpace::None,
            FreeSpace::None => FreeSpace::Nearly,
            FreeSpace::Nearly => FreeSpace::Plenty,
        };
        self.machines[at].leave_room(room, &mut self.random);
        self.look_for_room(at);
        self.turn(at)
    }

    /// Sometimes takes the last byte, before storage can notice.
    pub(crate) fn fill_during_migration(&mut self, at: usize) {
        if !self.is_calm
            && self.machines.iter().all(|machine| machine.room == FreeSpace::Plenty)
            && self.random.one_in(4)
        {
            self.machines[at].room = FreeSpace::None;
            self.machines[at].leave_free(0);
        }
    }

    /// Runs storage's periodic work: the check of free space, and retention.
    fn look_for_room(&self, at: usize) {
        self.on_cores(at, async |core| {
            core.survive(core.store.tick(core.timestamp()).await);
            core.survive(core.store.check_retention(core.timestamp()).await);
            core.survive(core.store.tick(core.timestamp()).await);
            core.survive(core.store.tick(core.timestamp()).await);
        });
    }

    pub(crate) fn note_room(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let is_full =
            machine.live.as_ref().is_some_and(|process| process.cores.iter().any(|core| core.store.is_disk_full()));
        let was_full_in = std::mem::replace(&mut machine.was_full_in, is_full.then_some(machine.starts));
        let has_room_again = !is_full && was_full_in == Some(machine.starts);
        self.model.seen.add(Count::RoomsMade, has_room_again && machine.room == FreeSpace::Nearly);
    }

    /// A host whose drive is still full after the other faults must transfer its leaderships. It then gets space.
    pub(crate) fn relieve(&mut self, round: usize) -> Verdict {
        let Some(at) = self.machines.iter().position(|machine| machine.room == FreeSpace::None) else { return Ok(()) };
        let Some(cores) = self.machines[at].live.as_ref().map(|process| process.cores.clone()) else {
            // A start needs another file of the write-ahead log.
            if round > START_ROUNDS_MAX {
                self.machines[at].leave_room(FreeSpace::Plenty, &mut self.random);
            }
            return Ok(());
        };
        self.leave_room_for_snapshot(at);
        let (core, is_full) = (&cores[0], cores.iter().any(|core| core.store.is_disk_full()));
        let is_known = is_full && !core.metadata().may_lead(core.birth.node);
        let leads: Vec<GroupId> = cores.iter().flat_map(|core| core.transferable()).map(|(group, _)| group).collect();
        // Retention can keep the drive above its reserve for a while, and the host has nothing to do until then.
        let free_bytes = self.machines[at].free_bytes();
        let lacks_room = is_full || free_bytes < RESERVE_BYTES;
        self.machines[at].rounds_without_room += usize::from(lacks_room);
        if is_known && leads.is_empty() {
            self.model.seen.note(Count::Reliefs);
            self.machines[at].leave_room(FreeSpace::Plenty, &mut self.random);
        } else if self.machines[at].rounds_without_room > RELIEF_ROUNDS_MAX {
            let why = format!("its storage is full: {is_full}, {free_bytes} bytes are free{}", self.standing());
            return Err(format!("host {} has no room, and still leads {leads:?}; {why}", core.birth.node));
        } else if round > RELIEF_ROUNDS_MAX && !lacks_room {
            self.machines[at].leave_room(FreeSpace::Plenty, &mut self.random);
        }
        Ok(())
    }
}
