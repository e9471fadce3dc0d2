//! Startup checks of the kernel, the resource limits and the data directories. Each failure is one line with the
//! problem and its remedy.

mod ignored;
mod losses;
mod meta;
mod modes;
mod place;
mod resources;
mod strangers;
mod unmounted;

use std::fs::{self, File, TryLockError};
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use thalweg_cluster::identity::{ClusterIdentity, Founder};
use thalweg_host::{Backend, CHECKS, Finding, Host, Limits, RingObstacle, Status};
use thalweg_model::config::Config;
use thalweg_storage::dirs::{LOCK_FILE, WalDirs};
use thalweg_storage::io::Canary;
use thalweg_storage::store::LostCores;
use uuid::Uuid;

pub use self::ignored::refuse_ignored_settings;
pub use self::ignored::report_ignored_settings;
pub use self::losses::{accept_loss, begin_run};
use self::meta::{Life, Meta};
pub use self::modes::close_new_files;
pub use self::resources::report_resources;
pub use self::unmounted::refuse_unmounted;
use crate::drives;
use crate::startup_io::explain_ring_error;

/// The identity stored in the data directories. Holds their locks until it is dropped.
pub struct Identity {
    /// `None` while this node has not formed or joined a cluster.
    pub cluster: Option<ClusterIdentity>,
    /// The node's cluster before it lost the metadata log. The node must not found another one.
    pub was_in: Option<String>,
    /// Identifies this node's stored state to peers. It changes when the node loses a write-ahead log.
    pub directory_id: Uuid,
    /// The directory id with which the other cores ran. `None` if some of them have forgotten records, too.
    pub directory_before_lost_cores: Option<Uuid>,
    /// The cores of the previous run that lost their write-ahead logs.
    pub lost_cores: Option<LostCores>,
    pub wal_dirs: WalDirs,
    _locks: Vec<File>,
}

/// Checks that the kernel allows `thalweg.io.backend`. It ignores the limits, which differ between a shell and a service.
pub fn check_kernel(config: &Config) -> Result<(), String> {
    let unlimited = Limits { open_files: u64::MAX, locked_bytes: u64::MAX, owner: "the broker" };
    check_host(&Host::new(unlimited, 1, &[]).demanding_backend(demanded_backend(config))).map(drop)
}

/// Raises the soft limits to the hard ones, and fails if the host cannot run the broker. Returns the limit on open files.
///
/// No reactor may start before this call, because the first one fixes the process's I/O back end.
pub fn prepare_host(config: &Config) -> Result<usize, String> {
    let (open_files, locked_bytes) = (raise(Resource::Nofile), raise(Resource::Memlock));
    let limits = Limits { open_files, locked_bytes, owner: "the broker" };
    let host = Host::new(limits, config.cores, &config.log_dirs).with_wal_drive(drives::wal_space::drive(config));
    let host = host.demanding_backend(demanded_backend(config));
    let warnings = check_host(&host)?;
    choose_backend(&host, config)?;
    if !warnings.is_empty() {
        tracing::info!(checks = warnings.join(","), "this host could suit a broker better: see `thalweg host check`");
    }
    Ok(usize::try_from(open_files).unwrap_or(usize::MAX))
}

/// `None` stands for `thalweg.io.backend=auto`.
fn demanded_backend(config: &Config) -> Option<Backend> {
    config.io_backend.as_deref().and_then(Backend::named)
}

/// Chooses between io_uring and epoll, and logs the choice. It must precede the first reactor.
fn choose_backend(host: &Host, config: &Config) -> Result<(), String> {
    let choice = thalweg_reactor::choose_backend(demanded_backend(config))
        .map_err(|error| format!("cannot start a reactor: {}", explain_ring_error(&error, config.cores)))?;

    let backend = choice.backend.name();
    match choice.refusal.as_ref().map(|refusal| RingObstacle::of(host, refusal)) {
        None => tracing::info!("the I/O back end is {backend}"),
        Some(RingObstacle { cause, remedy }) => {
            tracing::info!("the I/O back end is {backend}, because {cause}. To get the faster io_uring: {remedy}");
        }
    }
    Ok(())
}

/// Tries a write, because an old kernel or a stacked file system can hide the drive's sector size.
fn refuse_unknown_alignment(dir: &Path) -> Result<(), String> {
    if Canary::new(dir.to_path_buf()).has_unknown_alignment() {
        return Err(format!(
            "{} rejects aligned direct writes; use sectors of at most 4 KiB, or of at most 64 KiB with XFS or ext4 \
             on Linux 6.1 or later",
            dir.display()
        ));
    }
    Ok(())
}

/// Returns the names of the checks that warn.
fn check_host(host: &Host) -> Result<Vec<&'static str>, String> {
    let mut warnings = Vec::new();
    for check in CHECKS.iter().filter(|check| !check.needs_processes) {
        match check.findings(host).into_iter().max_by_key(|finding| finding.status) {
            Some(Finding { status: Status::Failed, found, how, .. }) => {
                return Err(format!("{found}; {}", how.unwrap_or_default()));
            }
            Some(Finding { status: Status::Warning, .. }) => warnings.push(check.name),
            _ => {}
        }
    }
    Ok(warnings)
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
        refuse_unknown_alignment(dir)?;
        let meta = Meta::read(dir)?;
        meta.iter().try_for_each(|meta| meta.check(dir, config))?;
        metas.push((dir.as_path(), meta));
    }
    strangers::refuse(&metas)?;
    let newest = metas.iter().filter_map(|(_, meta)| meta.as_ref()?.life()).max();
    let first = metas.iter().find_map(|(_, meta)| Some(meta.as_ref()?.directory_id()));
    let mut metas = bring_back(config, metas, newest.unwrap_or_default())?;
    let wal_dirs = drives::wal_dir::claim(config)?;
    modes::close_metadata(config);
    // `wal_dir::prepare` reports a directory that cannot be created.
    if let Some(dir) = &config.wal_dir
        && fs::create_dir_all(dir).is_ok()
    {
        refuse_unknown_alignment(dir)?;
    }
    let first = first.or_else(|| Some(metas.first()?.1.directory_id()));
    let mut life = newest.unwrap_or(Life { number: 0, id: first.unwrap_or_default() });
    let lost_cores = drives::lost_cores(config)?;
    let directory_before_lost_cores = Some(life.id);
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
        cluster = Some(ClusterIdentity::founded(ClusterIdentity::unique_id(config.founding_id(), &new_id()), vec![me]));
    }
    if let Some(cluster) = &cluster {
        record_cluster(config, cluster)?;
    }
    Ok(Identity {
        cluster,
        was_in,
        directory_id: life.id,
        directory_before_lost_cores,
        lost_cores,
        wal_dirs,
        _locks: locks,
    })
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
    let id = metas.iter().find_map(|(_, meta)| meta.cluster_id());
    if let Some(id) = id.cloned().filter(|_| lost.lost.contains(&0)) {
        metas.iter_mut().for_each(|(_, meta)| meta.set_was_in(id.clone()));
    }
}

/// Writes the cluster identity to every data directory where it differs.
///
/// # Errors
/// If a directory belongs to another cluster or cannot be written.
pub fn record_cluster(config: &Config, cluster: &ClusterIdentity) -> Result<(), String> {
    if let Some(wanted) = config.wanted_cluster_id.as_ref().filter(|wanted| **wanted != cluster.public_id()) {
        tracing::warn!(
            "the cluster's id is {}, not {wanted}: see CLUSTER_ID in docs/setup/containers.md",
            cluster.public_id()
        );
    }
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
    let path = dir.join(LOCK_FILE);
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
    fn cluster_ids_have_kafkas_form() {
        let id = new_id();
        assert_eq!(id.len(), 22);
        assert!(id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_'), "{id}");
        assert_ne!(id, new_id());
    }
}
