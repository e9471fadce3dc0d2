//! The choice of a data directory for a replica.

use std::path::PathBuf;

use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::GroupId;
use thalweg_replica::drive_shares::DriveShares;

use crate::cores::{Core, Shared};

/// The directory for a further replica of this core.
pub(crate) fn place(core: &Core, topic: &str, partition: PartitionIndex) -> PathBuf {
    let dirs = &core.shared.config.log_dirs;
    let open = core.replicas.partitions.borrow().len();
    let mut shares = match core.replicas.drive_shares.take() {
        Some((counted, shares)) if counted == open => shares,
        _ => count_replicas(core),
    };

    let drive = shares.place();
    core.replicas.drive_shares.replace(Some((open + 1, shares)));
    dirs.get(drive).cloned().unwrap_or_default().join(format!("{topic}-{partition}"))
}

fn count_replicas(core: &Core) -> DriveShares {
    let dirs = &core.shared.config.log_dirs;
    let mut shares = DriveShares::new(core.id.0, core.shared.cores, dirs.len());
    for log in core.store.logs() {
        let log = log.borrow();
        let drive = dirs.iter().position(|dir| log.descriptor().dir.parent() == Some(dir));
        // The controller's log stays small.
        if let Some(drive) = drive
            && log.group() != GroupId::CONTROLLER
        {
            shares.count(drive);
        }
    }
    shares
}

impl Shared {
    /// The directory for the controller's log, which depends only on its name.
    pub fn place(&self, topic: &str, partition: PartitionIndex) -> PathBuf {
        let dirs = &self.config.log_dirs;
        let hash = topic.bytes().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(usize::from(byte)));
        let turn = hash.wrapping_add(usize::try_from(partition.0).unwrap_or(0)) % dirs.len().max(1);
        dirs.get(turn).cloned().unwrap_or_default().join(format!("{topic}-{partition}"))
    }
}
