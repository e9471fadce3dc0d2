//! A copy of a host that is started beside its original.
//!
//! Both start from the host's files of this moment, as after `kill -9`, and use the broker's own claim of directories.
//! They share a disk of their own, so the run continues unchanged.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use futures::executor::block_on;
use futures::future::join;
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::dirs::{WalDirError, WalDirs, WalPlaces};
use thalweg_storage::io::sim::{SimDisk, SimRandom};
use thalweg_storage::store::{Lost, Store, StoreConfig};
use thalweg_storage::wal::WalConfig;

use crate::draw::choices::Choose as _;
use crate::model::Verdict;
use crate::process::{Birth, DATA_DIR, SPARE_DIR, store_config};
use crate::run::Run;
use crate::seen::Count;

const WAL_DIR: &str = "/fast";
/// The copies of [`DATA_DIR`] and [`SPARE_DIR`].
const COPIED_DIRS: [&str; 2] = ["/copy/one", "/copy/two"];
const COPIED_WAL_DIR: &str = "/copy/fast";

/// The steps between two chances of a copy.
const INTERVAL_STEPS: usize = 2500;

/// The storage of a process.
struct Started {
    stores: Vec<Store>,
    _locks: WalDirs,
}

#[derive(PartialEq, Eq, Debug)]
struct Replica {
    last_index: RaftIndex,
    /// Its place among the node's own drives.
    drive: Option<usize>,
}

struct Scene {
    disk: SimDisk,
    birth: Birth,
    random: SimRandom,
}

impl Run {
    pub(crate) fn start_copy(&mut self, at: usize) -> Verdict {
        let machine = &self.machines[at];
        if !self.steps.is_multiple_of(INTERVAL_STEPS) || machine.is_corrupted || machine.has_lost_drive() {
            return Ok(());
        }
        let Some(birth) = machine.live.as_ref().map(|process| process.first().birth) else { return Ok(()) };
        let mut random = SimRandom::new(birth.seed.rotate_left(32) ^ self.steps as u64);
        if !random.one_in(3) {
            return Ok(());
        }

        let disk = SimDisk::new(random.next_u64());
        disk.change_faults(|faults| faults.planted = birth.fault.in_storage());
        disk.write_tree(Path::new("/"), &machine.disk.read_tree(Path::new("/"))).unwrap();

        self.model.seen.note(Count::Copies);
        Scene { disk, birth, random }.play().map_err(|problem| format!("a copy of host {} {problem}", birth.node))
    }
}

impl Scene {
    fn play(&mut self) -> Verdict {
        let original = self.start([DATA_DIR, SPARE_DIR], Some(WAL_DIR));
        let original = original.map_err(|error| format!("has an original that does not start: {error}"))?;
        let expected = original.replicas([DATA_DIR, SPARE_DIR]);
        // A running original's lock would hide a planted bug.
        let keeps_running = self.random.one_in(2) && self.birth.fault.in_storage().is_none();
        let running = keeps_running.then_some(original);

        for (from, to) in [(DATA_DIR, COPIED_DIRS[0]), (SPARE_DIR, COPIED_DIRS[1]), (WAL_DIR, COPIED_WAL_DIR)] {
            self.disk.write_tree(Path::new(to), &self.disk.read_tree(Path::new(from))).unwrap();
        }
        let before = [DATA_DIR, SPARE_DIR, WAL_DIR].map(|dir| (dir, self.disk.read_tree(Path::new(dir))));

        let wal_dirs = [Some(COPIED_WAL_DIR), Some(COPIED_WAL_DIR), Some(WAL_DIR), Some("/empty"), None];
        let wal_dir = self.random.pick(&wal_dirs);
        let mut log_dirs = COPIED_DIRS;
        log_dirs.rotate_left(self.random.index_below(2));
        let outcome = self.start(log_dirs, wal_dir).map(|copy| {
            let replicas = copy.replicas(COPIED_DIRS);
            copy.delete_all();
            replicas
        });

        for (dir, files) in before {
            let after = self.disk.read_tree(Path::new(dir));
            if let Some(name) = files.keys().find(|name| after.get(*name) != files.get(*name)) {
                return Err(format!("changes the original's {dir}/{}", name.display()));
            }
        }

        let must_refuse = running.is_some() && wal_dir != Some(COPIED_WAL_DIR);
        match outcome {
            Err(WalDirError::InUse { .. }) if must_refuse => Ok(()),
            Err(error) => Err(format!("does not start: {error}")),
            Ok(_) if must_refuse => Err("reads a write-ahead log that is in use".to_owned()),
            Ok(found) if found != expected => Err(format!("has {found:?}, not {expected:?}")),
            Ok(_) => Ok(()),
        }
    }

    fn start(&mut self, log_dirs: [&str; 2], wal_dir: Option<&str>) -> Result<Started, WalDirError> {
        let places = WalPlaces {
            log_dirs: log_dirs.map(PathBuf::from).into(),
            wal_dir: wal_dir.map(PathBuf::from),
            former_log_dirs: Vec::new(),
            random_id: self.random.next_u64().into(),
        };
        let log_dirs = places.log_dirs.clone();
        let mut locks = block_on(WalDirs::claim(&self.disk, &self.disk, places))?;
        block_on(locks.prepare(self.disk.disk(), &self.disk, self.birth.cores, &Lost::default()))?;

        let mut stores = Vec::new();
        for core in 0..self.birth.cores {
            let usual = store_config(self.birth, core);
            let dir = log_dirs[core % log_dirs.len()].join(format!("thalweg/core-{core}/wal"));
            let config = StoreConfig { log_dirs: log_dirs.clone(), wal: WalConfig { dir, ..usual.wal }, ..usual };
            stores.push(block_on(Store::open(self.disk.disk(), config))?.0);
        }
        Ok(Started { stores, _locks: locks })
    }
}

impl Started {
    fn replicas(&self, drives: [&str; 2]) -> BTreeMap<GroupId, Replica> {
        let mut replicas = BTreeMap::new();
        for log in self.stores.iter().flat_map(Store::logs) {
            let log = log.borrow();
            let drive = drives.iter().position(|drive| log.descriptor().dir.parent() == Some(Path::new(drive)));
            replicas.insert(log.group(), Replica { last_index: log.last_index(), drive });
        }
        replicas
    }

    /// The worst that an operator can do with a copy.
    fn delete_all(self) {
        for store in &self.stores {
            let groups: Vec<GroupId> = store.logs().iter().map(|log| log.borrow().group()).collect();
            groups.into_iter().for_each(|group| store.remove(group));

            let (written, closed) = block_on(join(store.wal().run(), store.close()));
            written.and(closed).unwrap();
        }
    }
}
