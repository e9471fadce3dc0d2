//! Runs [`WalDirs`] on this host's drives.

use std::path::PathBuf;

use thalweg_model::config::Config;
use thalweg_storage::dirs::{WalDirs, WalPlaces, recorded_cores};
use thalweg_storage::io::{HostLinks, direct_disk};
use thalweg_storage::store::{Lost, LostCores};
use uuid::Uuid;

use super::mounts::Mounts;
use crate::startup_io::run_alone;

/// Finds and locks the write-ahead logs, before any is read. The data directories must be locked.
///
/// # Errors
/// If a log is missing or in use, or its drive fails.
pub fn claim(config: &Config) -> Result<WalDirs, String> {
    let places = WalPlaces {
        log_dirs: config.log_dirs.clone(),
        wal_dir: config.wal_dir.clone(),
        former_log_dirs: Mounts::read(&config.log_dirs).into_dirs(),
        random_id: Uuid::new_v4().as_u128(),
    };
    let claimed = run_alone(async move { WalDirs::claim(direct_disk().as_ref(), &HostLinks, places).await })?;
    claimed.map_err(|error| error.to_string())
}

/// For a node without any state: a data directory whose core has left a log in `thalweg.wal.dir`.
pub(super) fn outlived_dir(config: &Config) -> Option<&PathBuf> {
    let wal_dir = config.wal_dir.clone()?;
    if config.log_dirs.iter().any(|dir| dir.join("thalweg/cores").exists()) {
        return None;
    }

    // Without a reactor, the next step of the start fails.
    let mut cores = run_alone(async move { recorded_cores(direct_disk().as_ref(), &wal_dir).await }).ok()?;
    cores.retain(|core| !core.exists());
    config.log_dirs.iter().find(|dir| {
        let mut spellings = [dir.canonicalize(), std::path::absolute(dir)].into_iter().flatten();
        spellings.any(|spelling| cores.iter().any(|core| core.starts_with(spelling.join("thalweg"))))
    })
}

/// Copies the logs that this node may only read. It must precede any change of a log.
///
/// # Errors
/// If a drive fails or is full.
pub fn make_writable(mut dirs: WalDirs) -> Result<WalDirs, String> {
    let copied = run_alone(async move { dirs.make_writable(direct_disk().as_ref(), &HostLinks).await.map(|()| dirs) })?;
    copied.map_err(|error| error.to_string())
}

/// Assigns each replica to its core, and moves each write-ahead log to where the settings want it.
///
/// # Errors
/// If a drive fails or is full, or its files are damaged.
pub fn prepare(config: &Config, lost_cores: Option<LostCores>, mut dirs: WalDirs) -> Result<WalDirs, String> {
    let cores = config.cores;
    let lost = Lost { dirs: config.lost_dirs.clone(), cores: lost_cores };
    let prepared =
        run_alone(async move { dirs.prepare(direct_disk(), &HostLinks, cores, &lost).await.map(|()| dirs) })?;
    prepared.map_err(|error| error.to_string())
}
