//! The controller's snapshots: their interval, crashes while one is received, and lost or damaged files.

use std::path::{Path, PathBuf};

use futures::executor::block_on;
use thalweg_cluster::controller::GROUP;
use thalweg_storage::io::sim::SimRandom;

use super::corruption::files;
use crate::joining::CONTROLLER_DIR;
use crate::machine::{FreeSpace, RESERVE_BYTES};
use crate::model::Verdict;
use crate::run::Run;
use crate::seen::Count;

/// Separates this file's draws from the run's.
const STREAM: u64 = 0x736e_6170;
const HARM_ONE_IN: u64 = 1500;
/// More than any snapshot of a run takes.
const SNAPSHOT_BYTES_MAX: u64 = 8 << 10;

pub(crate) struct SnapshotFaults {
    random: SimRandom,
    /// `metadata.log.max.record.bytes.between.snapshots`. A command has about 200 bytes.
    pub(crate) interval_bytes: u64,
}

impl SnapshotFaults {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = SimRandom::new(seed ^ STREAM);
        let interval_bytes = if random.one_in(3) { 1 << 20 } else { 256 << random.below(4) };
        Self { random, interval_bytes }
    }
}

impl Run {
    pub(crate) fn disturb_snapshots(&mut self, at: usize) -> Verdict {
        let Some(process) = &mut self.machines[at].live else { return Ok(()) };
        let random = &mut self.snapshots.random;

        if process.first().was_offered_snapshot.take() && random.one_in(6) {
            process.go_on(Some(random.below(12)));
            let power_cut = random.one_in(2);
            return self.end_process(at, power_cut);
        }
        if random.one_in(HARM_ONE_IN) && self.machines[at].room == FreeSpace::Plenty {
            return self.start_with_harmed_snapshots(at);
        }
        Ok(())
    }

    /// Restarts a host without its newest snapshot, or without any. It must have the right image or refuse to start.
    /// After a refusal, an operator restores the files.
    fn start_with_harmed_snapshots(&mut self, at: usize) -> Verdict {
        if self.snapshot_files(at).is_empty() || self.machines[at].is_corrupted {
            return Ok(());
        }
        self.end_process(at, true)?;

        let disk = self.machines[at].disk.clone();
        let mut harmed = self.snapshot_files(at);
        let random = &mut self.snapshots.random;
        if random.one_in(2) {
            harmed = harmed.pop().into_iter().collect();
        }
        for (path, content) in &harmed {
            if random.one_in(2) {
                block_on(disk.disk().remove_file(path)).unwrap();
            } else {
                assert!(disk.rot(path, random.below(content.len() as u64), 1 << random.below(8)));
            }
        }
        self.model.seen.note(Count::HarmedSnapshots);

        self.machines[at].start();
        if let Some(process) = &mut self.machines[at].live {
            process.go_on(None);
            process.first().load_error.take();
            if process.first().controller.applied_offset().is_some() {
                process.first().touch(GROUP);
                return self.write(at, None);
            }
        }

        self.end_process(at, false)?;
        for (path, content) in harmed {
            block_on(disk.disk().replace_file(&path, content.into())).unwrap();
        }
        Ok(())
    }

    /// A host that needs a snapshot cannot follow the metadata while foreign files take its whole reserve. They release
    /// a part of it, so the drive still counts as full.
    pub(super) fn leave_room_for_snapshot(&self, at: usize) {
        let machine = &self.machines[at];
        let is_offered = machine.live.as_ref().is_some_and(|process| process.first().was_offered_snapshot.take());
        if is_offered && machine.free_bytes() < SNAPSHOT_BYTES_MAX {
            machine.leave_free(RESERVE_BYTES / 2);
        }
    }

    /// The oldest first, with their contents.
    fn snapshot_files(&self, at: usize) -> Vec<(PathBuf, Vec<u8>)> {
        let mut found = files(&self.machines[at].disk, Path::new(CONTROLLER_DIR));
        found.retain(|(path, _)| path.extension().is_some_and(|extension| extension == "checkpoint"));
        found
    }
}
