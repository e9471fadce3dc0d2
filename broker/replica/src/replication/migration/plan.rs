//! Chooses the replica to migrate and its target core. Sans-IO.

use thalweg_model::CoreId;
use thalweg_raft_types::GroupId;

/// A migration must lower the load of the busiest core by this share. Each one then narrows the spread, so none is
/// undone.
const GAIN_MIN_PERCENT: u64 = 10;

/// The load of one core since the last sample.
#[derive(Debug)]
pub struct CoreLoad {
    pub busy_percent: u64,
    /// The work of all its replicas; see `Partition::take_work`.
    pub work: u64,
    /// The replicas that may migrate, with their work.
    pub movable: Vec<(GroupId, u64)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Migration {
    pub group: GroupId,
    pub from: CoreId,
    pub to: CoreId,
}

pub const fn may_relieve(gain: u64, core_work: u64) -> bool {
    gain * 100 > core_work * GAIN_MIN_PERCENT
}

/// Picks the busiest core that a migration can relieve, and the replica that brings it closest to the idlest core.
pub(super) fn plan(cores: &[CoreLoad], busy_min_percent: u64) -> Option<Migration> {
    let (to, idlest) = cores.iter().enumerate().min_by_key(|(_, core)| core.work)?;
    let busy = cores.iter().enumerate().filter(|(_, core)| core.busy_percent >= busy_min_percent);
    let reliefs = busy.filter_map(|(from, core)| {
        let gains = core
            .movable
            .iter()
            .map(|(group, work)| ((core.work - idlest.work).saturating_sub(*work).min(*work), *group));
        let (_, group) = gains.max().filter(|(gain, _)| may_relieve(*gain, core.work))?;
        Some((core.work, Migration { group, from: CoreId(from), to: CoreId(to) }))
    });
    reliefs.max_by_key(|(work, _)| *work).map(|(_, migration)| migration)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each replica's group is its work, and a core is as busy as their sum.
    fn planned(cores: &[&[u64]]) -> Option<(u64, usize, usize)> {
        let load = |works: &&[u64]| CoreLoad {
            busy_percent: works.iter().sum(),
            work: works.iter().sum(),
            movable: works.iter().map(|work| (GroupId(*work), *work)).collect(),
        };
        plan(&cores.iter().map(load).collect::<Vec<_>>(), 70).map(|it| (it.group.0, it.from.0, it.to.0))
    }

    #[test]
    fn the_replica_that_evens_most_goes_to_the_idlest_core() {
        assert_eq!(planned(&[&[40], &[5, 30, 55], &[20]]), Some((30, 1, 2)));
        assert_eq!(planned(&[&[99], &[35, 45], &[10]]), Some((35, 1, 2)), "the busiest cannot be relieved");
    }

    #[test]
    fn nothing_moves_for_little_gain_or_from_a_core_with_time_to_spare() {
        assert_eq!(planned(&[&[90], &[]]), None);
        assert_eq!(planned(&[&[85, 5], &[]]), None);
        assert_eq!(planned(&[&[45, 45], &[40]]), None);
        assert_eq!(planned(&[&[30, 30], &[]]), None);
    }
}
