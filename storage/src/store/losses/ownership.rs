//! Derives a lost list of owners from the cores' own states.
//!
//! A core keeps an outdated state of a replica that has left it, and the later state may be gone. So the derived list
//! only chooses the remains to salvage: no replica may vote because of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;

use super::examine::is_invalid;
use super::salvage::{Applied, directory_name, replay_core};
use super::{CHECKPOINT, CoreReport, Finding, WAL};
use crate::error::StorageError;
use crate::io::Disk;
use crate::log::{CacheShare, CoreLimits, CoreShared, LogRef};
use crate::store::cores::{count_path, read_count};
use crate::store::open::read_checkpoint;
use crate::store::{Owners, StoreConfig};
use crate::types::{GroupId, Incarnation, RaftIndex, Term};
use crate::wal::WalConfig;

/// One core's state of a replica.
struct Holding {
    group: GroupId,
    core: usize,
    directory: OsString,
    rank: Rank,
}

/// Orders the states of one replica. Records count before terms, because an outdated sole copy can elect itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Rank {
    incarnation: Incarnation,
    next_offset: KafkaOffset,
    last_index: RaftIndex,
    term: Term,
}

impl Holding {
    fn new(core: usize, log: &LogRef) -> Self {
        let directory = directory_name(log);
        let log = log.borrow();
        let rank = Rank {
            incarnation: log.descriptor().incarnation,
            next_offset: log.next_offset(),
            last_index: log.last_index(),
            term: log.hard_state().term,
        };
        Self { group: log.group(), core, directory, rank }
    }
}

/// Whether a replica is away from its first core, by each of the drives' numbers of cores.
fn has_migrated(group: GroupId, core: usize, counts: &BTreeSet<usize>) -> bool {
    counts.iter().all(|count| Owners::default().of(group, *count) != core)
}

/// The list that must replace the stored one, if that is older than a core has recorded or lacks a migrated replica.
/// Changes no file.
///
/// With `reports_damage`, a damaged list is replaced too. Otherwise damage stops the start at a later step.
///
/// # Errors
/// When the disk fails.
pub async fn derive_lost_owners(
    disk: &Rc<dyn Disk>,
    log_dirs: &[PathBuf],
    cores: &[CoreReport],
    reports_damage: bool,
) -> Result<Option<Owners>, StorageError> {
    match derive(disk, log_dirs, cores, reports_damage).await {
        Err(error) if is_invalid(&error) || matches!(error, StorageError::NewerVersion { .. }) => Ok(None),
        derived => derived,
    }
}

async fn derive(
    disk: &Rc<dyn Disk>,
    log_dirs: &[PathBuf],
    cores: &[CoreReport],
    reports_damage: bool,
) -> Result<Option<Owners>, StorageError> {
    let (stored, is_damaged) = match Owners::read(disk.as_ref(), log_dirs).await {
        Err(error) if is_invalid(&error) && reports_damage => (Owners::default(), true),
        read => (read?, false),
    };
    let recorded = cores.iter().map(|core| core.owners_generation).max().unwrap_or(0);
    let is_lost = is_damaged || stored.generation < recorded;

    let mut counts = BTreeSet::new();
    for log_dir in log_dirs {
        counts.extend(read_count(disk.as_ref(), &count_path(log_dir)).await?);
    }
    if counts.is_empty() {
        counts.extend(cores.iter().map(|report| report.core + 1).max());
    }
    if cores.is_empty() || !is_lost && counts.iter().all(|count| *count < 2) {
        return Ok(None);
    }

    // The records of the reach lag, and older releases write none.
    let is_unlisted = |group, core| has_migrated(group, core, &counts) && !stored.migrated.contains_key(&group);
    let has_unlisted = |holdings: &[Holding]| holdings.iter().any(|held| is_unlisted(held.group, held.core));
    let is_suspect = match reports_damage {
        true => has_unlisted(&read_holdings(disk, log_dirs, cores, Applied::CreationsAndRemovals).await?),
        // A migration puts its replica into a checkpoint, so an ordinary start reads no write-ahead log here.
        false => is_any_checkpointed(disk, cores, &is_unlisted).await?,
    };
    if !is_lost && !is_suspect {
        return Ok(None);
    }

    let holdings = read_holdings(disk, log_dirs, cores, Applied::All).await?;
    if !is_lost && !has_unlisted(&holdings) {
        return Ok(None);
    }
    Ok(Some(Owners { generation: stored.generation.max(recorded) + 1, migrated: choose(&holdings, &counts) }))
}

/// Whether a core's checkpoint has a group that `is_wanted` there. Only one log at a time is in memory, without
/// producer snapshots.
async fn is_any_checkpointed(
    disk: &Rc<dyn Disk>,
    cores: &[CoreReport],
    is_wanted: &dyn Fn(GroupId, usize) -> bool,
) -> Result<bool, StorageError> {
    let shared = CoreShared::new(Rc::clone(disk), CoreLimits::default(), CacheShare::default());
    let mut is_found = false;
    for core in cores {
        let search = async {
            let Some(file) = read_checkpoint(disk.as_ref(), &core.dir.join(CHECKPOINT)).await? else {
                return Ok(());
            };
            file.decode(&Rc::default(), &shared, &mut |log| is_found |= is_wanted(log.group(), core.core)).await
        };
        match search.await {
            Err(error) if core.finding.is_some() && is_invalid(&error) => {}
            searched => searched?,
        }
    }
    Ok(is_found)
}

async fn read_holdings(
    disk: &Rc<dyn Disk>,
    log_dirs: &[PathBuf],
    cores: &[CoreReport],
    applied: Applied,
) -> Result<Vec<Holding>, StorageError> {
    let mut holdings = Vec::new();
    for core in cores {
        let config = StoreConfig {
            core: core.core,
            log_dirs: log_dirs.to_vec(),
            wal: WalConfig::new(core.dir.join(WAL)),
            ..StoreConfig::default()
        };
        let applied = if core.finding == Some(Finding::ForeignLog) { Applied::Nothing } else { applied };
        let replayed = match replay_core(disk, core, &config, applied).await?.replay.finish().await {
            Err(error) if is_invalid(&error) => {
                replay_core(disk, core, &config, Applied::Nothing).await?.replay.finish().await?
            }
            replayed => replayed?,
        };
        holdings.extend(replayed.logs.values().map(|log| Holding::new(core.core, log)));
    }
    Ok(holdings)
}

/// Gives each replica to the core with its latest state. Lists only those that need an entry.
fn choose(holdings: &[Holding], counts: &BTreeSet<usize>) -> BTreeMap<GroupId, usize> {
    let mut by_group: BTreeMap<GroupId, Vec<&Holding>> = BTreeMap::new();
    for held in holdings {
        by_group.entry(held.group).or_default().push(held);
    }

    let cores = counts.last().copied().unwrap_or_default();
    let mut directories = BTreeSet::new();
    let mut migrated = BTreeMap::new();
    for (group, states) in by_group.iter().rev() {
        let Some(latest) = states.iter().max_by_key(|held| held.rank) else { continue };

        if !directories.insert(&latest.directory) {
            // A later topic has its name, so its owner has removed it. Any core without it can stand for that one.
            let without = (0..cores).find(|core| states.iter().all(|held| held.core != *core));
            migrated.insert(*group, without.unwrap_or(latest.core));
        } else if states.len() > 1 || has_migrated(*group, latest.core, counts) {
            migrated.insert(*group, latest.core);
        }
    }
    migrated
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(group: u64, core: usize, directory: &str, end: i64) -> Holding {
        let rank = Rank { next_offset: KafkaOffset(end), ..Rank::default() };
        Holding { group: GroupId(group), core, directory: directory.into(), rank }
    }

    #[test]
    fn the_latest_state_of_the_latest_topic_decides_the_owner() {
        let holdings = [
            held(1, 1, "stayed-0", 5),
            held(2, 1, "left-0", 5),
            held(3, 0, "twice-0", 9),
            held(3, 1, "twice-0", 5),
            held(4, 0, "returned-0", 9),
            held(4, 1, "returned-0", 5),
            held(6, 0, "recreated-0", 9),
            held(7, 1, "recreated-0", 1),
        ];
        let expected = [(2, 1), (3, 0), (4, 0), (6, 1)].map(|(group, core)| (GroupId(group), core));
        assert_eq!(choose(&holdings, &BTreeSet::from([2])), BTreeMap::from(expected));
    }
}
