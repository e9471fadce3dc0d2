//! Startup checks of the kernel, the resource limits and the data directories. Each failure is one line with the
//! problem and its remedy.

mod meta;

use std::fs::{self, File, TryLockError};
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use thalweg_model::config::Config;
use thalweg_storage::store::LostCores;
use uuid::Uuid;

use self::meta::{Life, Meta};
use crate::cluster::{ClusterIdentity, Founder};
use crate::drives;

/// Advice for a reactor that fails to start.
pub const HINT: &str = "check that the kernel is 5.11 or newer, that io_uring is allowed (kernel.io_uring_disabled) and \
                        that `ulimit -l` is at least 512 KiB per core";

/// Locked memory that each reactor's ring needs.
const MEMLOCK_PER_CORE_BYTES: u64 = 512 * 1024;

/// The lowest usable limit on open files.
const FILES_MIN: u64 = 1024;

/// The identity stored in the data directories. Holds their locks until it is dropped.
pub struct Identity {
    /// `None` while this node has not formed or joined a cluster.
    pub cluster: Option<ClusterIdentity>,
    /// The node's cluster before it lost the metadata log. The node must not found another one.
    pub was_in: Option<String>,
    /// Identifies this node's stored state to peers. It changes when the node loses a write-ahead log.
    pub directory_id: Uuid,
    /// The cores of the previous run that lost their write-ahead logs.
    pub lost_cores: Option<LostCores>,
    _locks: Vec<File>,
}

/// Checks that the kernel supports and allows io_uring.
pub fn check_kernel() -> Result<(), String> {
    let disabled = fs::read_to_string("/proc/sys/kernel/io_uring_disabled").unwrap_or_default();
    if disabled.trim() == "2" {
        return Err("this kernel forbids io_uring; allow it with `sysctl kernel.io_uring_disabled=0`".to_owned());
    }
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    match kernel_version(&release) {
        Some(version) if version < (5, 11) => Err(format!(
            "this kernel is {}, but the broker needs 5.11 or newer for io_uring; upgrade the kernel",
            release.trim()
        )),
        _ => Ok(()),
    }
}

fn kernel_version(release: &str) -> Option<(u32, u32)> {
    let mut parts = release.split(['.', '-']);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Raises the soft limits to the hard ones and fails if one is too low. Returns the limit on open files.
pub fn raise_limits(cores: usize) -> Result<usize, String> {
    let memlock = raise(Resource::Memlock);
    let needed = MEMLOCK_PER_CORE_BYTES * cores as u64;
    if memlock < needed {
        return Err(format!(
            "the limit on locked memory is {} KiB, and {cores} core(s) need {}; raise it with `ulimit -l` or LimitMEMLOCK=, \
             or lower thalweg.cores",
            memlock / 1024,
            needed / 1024
        ));
    }
    let files = raise(Resource::Nofile);
    if files < FILES_MIN {
        return Err(format!(
            "the limit on open files is {files}, and at least {FILES_MIN} are needed; raise it with `ulimit -n` or LimitNOFILE="
        ));
    }
    Ok(usize::try_from(files).unwrap_or(usize::MAX))
}

/// The limit after raising it as far as it goes.
fn raise(resource: Resource) -> u64 {
    let limit = getrlimit(resource);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    let now = match setrlimit(resource, raised) {
        Ok(()) => limit.maximum,
        Err(_) => limit.current,
    };
    now.unwrap_or(u64::MAX)
}

/// Creates or checks every data directory, and locks it.
pub fn claim_directories(config: &Config) -> Result<Identity, String> {
    let mut locks = Vec::with_capacity(config.log_dirs.len());
    let mut metas = Vec::with_capacity(config.log_dirs.len());
    for dir in &config.log_dirs {
        fs::create_dir_all(dir)
            .map_err(|error| format!("cannot create the data directory {}: {error}; check log.dirs", dir.display()))?;
        locks.push(lock(dir)?);
        let meta = Meta::read(dir)?;
        meta.iter().try_for_each(|meta| meta.check(dir, config))?;
        metas.push((dir.as_path(), meta));
    }
    let newest = metas.iter().filter_map(|(_, meta)| meta.as_ref()?.life()).max();
    let first = metas.iter().find_map(|(_, meta)| Some(meta.as_ref()?.directory_id()));
    let mut metas = bring_back(config, metas, newest.unwrap_or_default())?;
    let first = first.or_else(|| Some(metas.first()?.1.directory_id()));
    let mut life = newest.unwrap_or(Life { number: 0, id: first.unwrap_or_default() });
    let lost_cores = drives::lost_cores(config)?;
    if let Some(lost) = &lost_cores {
        life = Life { number: life.number + 1, id: Uuid::new_v4() };
        forget(&mut metas, lost);
    }
    for (dir, meta) in &mut metas {
        if meta.life() != Some(life) {
            // Persist the new life before any lost state is recreated.
            meta.set_life(life);
            meta.write(dir)?;
        }
    }
    let me =
        Founder { node_id: config.node_id.0, directory_id: life.id, address: config.rpc_address().unwrap_or_default() };
    let was_in = metas.iter().find_map(|(_, meta)| meta.was_in().cloned());
    let known = metas.iter().filter_map(|(_, meta)| meta.cluster()).filter(|_| was_in.is_none());
    let known = known.map(|lines| ClusterIdentity::from_properties(lines, &me)).collect::<Result<Vec<_>, _>>()?;
    // A drive may have been away when the others were written.
    let mut cluster = known.into_iter().flatten().max_by_key(|known| (known.generation, known.outlived_by));
    if cluster.is_none() && was_in.is_none() && config.founds_alone() {
        cluster = Some(ClusterIdentity::founded(new_id(), vec![me]));
    }
    if let Some(cluster) = &cluster {
        record_cluster(config, cluster)?;
    }
    Ok(Identity { cluster, was_in, directory_id: life.id, lost_cores, _locks: locks })
}

/// Sets aside the outdated core state of directories that missed the newest life.
fn bring_back<'a>(
    config: &Config,
    found: Vec<(&'a Path, Option<Meta>)>,
    newest: Life,
) -> Result<Vec<(&'a Path, Meta)>, String> {
    let mut metas = Vec::with_capacity(found.len());
    for (dir, meta) in found {
        let is_back = meta.as_ref().is_some_and(|meta| meta.life().unwrap_or_default().number < newest.number);
        let mut meta = meta.unwrap_or_else(|| Meta::new(config));
        if is_back {
            drives::put_aside(dir)?;
            meta.forget_cluster();
        }
        metas.push((dir, meta));
    }
    Ok(metas)
}

/// Marks the node for rejoining if it lost the first core, which held the metadata log.
fn forget(metas: &mut [(&Path, Meta)], lost: &LostCores) {
    let id = metas.iter().find_map(|(_, meta)| meta.was_in().or_else(|| meta.cluster()?.get(ClusterIdentity::ID)));
    if let Some(id) = id.cloned().filter(|_| lost.lost.contains(&0)) {
        metas.iter_mut().for_each(|(_, meta)| meta.set_was_in(id.clone()));
    }
}

/// Writes the cluster identity to every data directory where it differs.
///
/// # Errors
/// If a directory belongs to another cluster or cannot be written.
pub fn record_cluster(config: &Config, cluster: &ClusterIdentity) -> Result<(), String> {
    for dir in &config.log_dirs {
        let mut meta = Meta::read(dir)?.unwrap_or_else(|| Meta::new(config));
        let known = meta.cluster().and_then(|lines| lines.get(ClusterIdentity::ID));
        if let Some(id) = known.filter(|id| **id != cluster.id) {
            return Err(format!(
                "the directories of log.dirs belong to different clusters: {} to {id}, others to {}",
                dir.display(),
                cluster.id
            ));
        }
        if meta.set_cluster(cluster) {
            meta.write(dir)?;
        }
    }
    Ok(())
}

fn lock(dir: &Path) -> Result<File, String> {
    let path = dir.join(".lock");
    let file =
        File::options().create(true).truncate(false).write(true).open(&path).map_err(|error| {
            format!("cannot write to the data directory {}: {error}; check its owner", dir.display())
        })?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(format!(
            "the data directory {} is in use by another process; stop that one or choose another with log.dirs",
            dir.display()
        )),
        Err(TryLockError::Error(error)) => Err(format!("cannot lock {}: {error}", path.display())),
    }
}

/// A random id in Kafka's form.
pub(crate) fn new_id() -> String {
    thalweg_protocol::uuid_text(Uuid::new_v4().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_versions_are_read() {
        assert_eq!(kernel_version("6.18.44-fc-v657\n"), Some((6, 18)));
        assert_eq!(kernel_version("5.4.0"), Some((5, 4)));
        assert_eq!(kernel_version(""), None);
    }

    #[test]
    fn cluster_ids_have_kafkas_form() {
        let id = new_id();
        assert_eq!(id.len(), 22);
        assert!(id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_'), "{id}");
        assert_ne!(id, new_id());
    }
}
