//! Missing and older files and directories, and a simulated host's side of `replication::forgetting`.
//!
//! Every start of every run examines its files, and any finding on an unharmed host fails the run.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::executor::block_on;
use thalweg_cluster::controller::{GROUP, LOG_TOPIC};
use thalweg_model::metadata::Command;
use thalweg_protocol::NodeId;
use thalweg_raft::raft_id;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_replica::replication::forgetting::{
    self, Contradiction, Inquiry, NewRun, Premises, Runs, Witness, WitnessHost,
};
use thalweg_storage::StorageError;
use thalweg_storage::io::Disk as _;
use thalweg_storage::io::sim::{SimDisk, SimRandom};
use thalweg_storage::log::LogDescriptor;
use thalweg_storage::store::losses::ReachWriter;
use uuid::Uuid;

use crate::draw::choices::Choose as _;
use crate::faults::Fault;
use crate::joining::{CONTROLLER_DIR, restore_voters};
use crate::machine::Machine;
use crate::model::Verdict;
use crate::network::{SimRequest, SimResponse};
use crate::process::{Birth, DATA_DIR, SPARE_DIR, SimCore, store_config};
use crate::run::{HOSTS, Run};
use crate::seen::Count;

/// Separates this file's draws from the run's.
const STREAM: u64 = 0x0046_f026_e771;
/// Enough for an election, or for a peer to hear and store a host's progress.
const PHASE_ROUNDS: usize = 60;

/// The history of a host's files.
#[derive(Clone, Copy, Default)]
pub(crate) struct Past {
    /// An accident has made it forget.
    pub(crate) has_forgotten: bool,
    /// The number of times that its files were copied.
    copies: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Accident {
    Missing(Part),
    Older(Part),
    TruncatedWal,
    /// No drive has the list of migrated replicas.
    MissingOwners,
    /// All drives return to a snapshot, and the stale peer has seen the host after it.
    OlderVolumes,
    /// All files return from a copy, and the stale peer has not seen the host after it.
    OlderCopy,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Part {
    WalFile,
    Wal,
    Checkpoint,
    Core,
    FirstDrive,
}

const ACCIDENTS: [Accident; 12] = [
    Accident::Missing(Part::WalFile),
    Accident::Missing(Part::Wal),
    Accident::Missing(Part::Checkpoint),
    Accident::Missing(Part::Core),
    Accident::Older(Part::Wal),
    Accident::Older(Part::Checkpoint),
    Accident::Older(Part::Core),
    Accident::Older(Part::FirstDrive),
    Accident::TruncatedWal,
    Accident::MissingOwners,
    Accident::OlderVolumes,
    Accident::OlderCopy,
];

impl Run {
    /// In a healthy cluster, one host forgets what it acknowledged while another was down. The two then run without
    /// the hosts that still have those records.
    pub(crate) fn outlast_forgetting(&mut self, seed: u64, fault: Fault) -> Verdict {
        let mut random = SimRandom::new(seed ^ STREAM);
        let accident = match fault {
            Fault::TrustedFiles => Accident::Older(Part::Core),
            Fault::UnaskedPeers | Fault::VotingRemains => Accident::OlderVolumes,
            Fault::TrustedCopies => Accident::OlderCopy,
            Fault::None if random.one_in(2) => random.pick(&ACCIDENTS),
            _ => return Ok(()),
        };
        let Some([victim, stale]) = self.two_voters(&mut random) else { return Ok(()) };
        self.model.seen.note(Count::Forgettings);

        if accident != Accident::OlderVolumes {
            self.keep_down(stale)?;
        }
        let older = self.machines[victim].disk.snapshot();
        if accident == Accident::OlderVolumes {
            self.work_for_a_phase()?;
            self.keep_down(stale)?;
        }
        self.work_for_a_phase()?;

        (0..HOSTS.len()).try_for_each(|at| self.keep_down(at))?;
        tracing::info!(node = %HOSTS[victim], ?accident, "a host forgets");
        self.machines[victim].suffer(accident, &older, &mut random);

        for at in [victim, stale] {
            self.machines[at].down_until = 0;
            self.machines[at].start();
        }
        self.work_for_a_phase()?;

        self.end_faults();
        self.calm_rounds(random.index_below(2 * PHASE_ROUNDS))?;
        self.end_process(victim, random.one_in(2))?;
        self.until("a host that has forgotten is not rebuilt", |run| {
            run.leader(GROUP).iter().for_each(restore_voters);
            Ok(run.is_healthy())
        })?;
        self.write_and_check_logs()
    }

    /// Two voters of the controller. The cluster can spare the first.
    fn two_voters(&self, random: &mut SimRandom) -> Option<[usize; 2]> {
        if !self.hazards.loses_disks {
            return None;
        }
        let members = self.leader(GROUP)?.replicas.raft.borrow().membership(GROUP)?;
        let mut voters: Vec<usize> =
            (0..HOSTS.len()).filter(|at| members.voters.contains(&raft_id(HOSTS[*at]))).collect();

        let victim = random.pick(&voters);
        voters.retain(|at| *at != victim);
        let is_sound = self.can_spare(HOSTS[victim]) && !self.machines[victim].has_lost_drive();
        is_sound.then(|| [victim, random.pick(&voters)])
    }

    fn keep_down(&mut self, at: usize) -> Verdict {
        self.machines[at].down_until = usize::MAX;
        self.end_process(at, false)
    }

    fn work_for_a_phase(&mut self) -> Verdict {
        for round in 0..PHASE_ROUNDS {
            if let Some(leader) = self.leader(GROUP).filter(|_| round.is_multiple_of(10)) {
                drop(leader.propose_commands(&[Command::nothing()]));
            }
            self.client()?;
            self.calm_round()?;
        }
        Ok(())
    }
}

impl Machine {
    fn suffer(&mut self, accident: Accident, older: &SimDisk, random: &mut SimRandom) {
        self.past.has_forgotten = true;
        // Its segments may not be those that its state lists.
        self.is_corrupted = true;
        self.disk.change_faults(|faults| faults.capacity_bytes = None);

        let core = Path::new(DATA_DIR).join(format!("thalweg/core-{}", random.below(self.cores as u64)));
        let wal = core.join("wal");
        let mut files: Vec<PathBuf> = block_on(self.disk.read_dir(&wal)).unwrap();
        files.retain(|name| name.extension().is_some_and(|suffix| suffix == "wal"));
        let file = wal.join(&files[0]);
        let path_of = |part| match part {
            Part::WalFile => file.clone(),
            Part::Wal => wal.clone(),
            Part::Checkpoint => core.join("checkpoint"),
            Part::Core => core.clone(),
            Part::FirstDrive => PathBuf::from(DATA_DIR),
        };

        match accident {
            Accident::Missing(part) => self.disk.restore(&SimDisk::new(0), &path_of(part)),
            Accident::Older(part) => self.disk.restore(older, &path_of(part)),
            Accident::TruncatedWal => {
                let mut content = self.disk.content(&file).unwrap();
                content.truncate(content.len() / 8);
                block_on(self.disk.replace_file(&file, content.into())).unwrap();
            }
            Accident::MissingOwners => {
                for dir in [DATA_DIR, SPARE_DIR] {
                    self.disk.restore(&SimDisk::new(0), &Path::new(dir).join("thalweg/owners"));
                }
            }
            Accident::OlderVolumes | Accident::OlderCopy => {
                [DATA_DIR, SPARE_DIR].iter().for_each(|dir| self.disk.restore(older, Path::new(dir)));
                self.past.copies += u64::from(accident == Accident::OlderCopy);
            }
        }
        // A core without a directory takes the path of a dead drive.
        block_on(self.disk.create_dir_all(&core)).unwrap();
    }

    /// As `preflight::begin_run`.
    pub(crate) fn begin_run(&mut self, birth: &mut Birth) -> Result<Option<Arc<Witness>>, StorageError> {
        if birth.fault == Fault::TrustedFiles {
            return Ok(None);
        }
        let config = store_config(*birth, 0);
        let premises = || Premises {
            log_dirs: config.log_dirs.clone(),
            lost_dirs: config.lost_dirs.clone(),
            emptied_dir: None,
            is_alone: false,
            has_run: false,
            is_accepting: false,
            place: (birth.fault != Fault::TrustedCopies).then_some(birth.past.copies),
        };

        let mut inquiry = block_on(Inquiry::open(&self.disk.disk(), premises()))?;
        if inquiry.needs_acceptance() {
            block_on(inquiry.accept(&self.disk))?;
            inquiry = block_on(Inquiry::open(&self.disk.disk(), premises()))?;
        }
        if let Some(loss) = inquiry.loss() {
            assert!(self.past.has_forgotten, "host {} raises a false alarm: {loss}", self.node);
            tracing::warn!(node = %self.node, loss, "a host has forgotten");
            self.directory = Uuid::from_u128(self.directory.as_u128() + 1);
            birth.directory = self.directory;
        }

        let controller = LogDescriptor {
            topic_id: [1; 16],
            topic: LOG_TOPIC.into(),
            dir: PathBuf::from(CONTROLLER_DIR),
            ..LogDescriptor::default()
        };
        let run = NewRun {
            id: birth.number << 8,
            directory: birth.directory,
            cores: birth.cores,
            controller,
            unflushed_bytes: config.unflushed_bytes,
        };
        Ok(Some(Arc::new(block_on(inquiry.begin_run(&self.disk.disk(), run))?)))
    }
}

impl SimCore {
    /// As `replicas::forgetting::start`. It precedes the opening of the replicas.
    pub(crate) fn start_witness(&self, witness: &Arc<Witness>) -> Result<(), StorageError> {
        let reach = block_on(ReachWriter::begin(&self.store, witness.unused_wal_id(self.id)))?;
        self.replicas.gate.guard(witness);
        if self.birth.fault == Fault::VotingRemains && forgetting::has_forgotten(self, GROUP) {
            block_on(self.store.waive_admission(GROUP))?;
        }

        self.spawn(forgetting::keep_reach(self.clone(), self.id, reach));
        self.spawn(forgetting::recover_sole_copies(self.clone(), self.disk.disk()));
        if self.id == 0 {
            self.spawn(forgetting::tell_peers(self.clone()));
            self.spawn(forgetting::keep_memory(self.clone(), self.disk.disk()));
        }
        Ok(())
    }

    pub(crate) fn hear_runs(&self, node: NodeId, runs: &Runs) -> Option<SimResponse> {
        Some(SimResponse::Heard(self.replicas.gate.witness()?.hear(node, runs)))
    }
}

impl WitnessHost for SimCore {
    async fn tell_runs(&self, node: NodeId, runs: Runs) -> Option<Result<(), Contradiction>> {
        if self.birth.fault == Fault::UnaskedPeers {
            return Some(Ok(()));
        }
        let answer = self.ask_peer(node, SimRequest::Runs { start: self.birth.number, runs }).await?;
        if let SimResponse::Heard(heard) = answer { Some(heard) } else { None }
    }

    fn restart(&self) {
        self.failure.borrow_mut().get_or_insert(StorageError::WalClosed);
    }
}
