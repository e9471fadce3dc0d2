//! Decides when a core repairs which of its damaged replicas, and how. Sans-IO.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_raft_types::{GroupId, Limit};

/// The searches that one core runs at a time.
const SEARCHES_MAX: usize = 4;

/// The pause after a search that left damage. It doubles up to the maximum, because peers may return at any time.
const SEARCH_PAUSE_MIN: Duration = Duration::from_millis(500);
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(8);

/// The pause between attempts to write a log's files again. A failing drive would otherwise never come to rest.
const RESUME_PAUSE: Duration = Duration::from_secs(10);

/// The state of a damaged replica's files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Files {
    /// Some ranges are corrupt or missing.
    Writable,
    Unwritable,
    OnDeadDrive,
}

/// A damaged, open replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct Damaged {
    pub(super) group: GroupId,
    pub(super) files: Files,
    pub(super) leads: bool,
    /// Another replica is in sync, so it has all committed records.
    pub(super) has_intact_peer: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Action {
    /// The replica became damaged or whole, and its leader must learn that.
    Announce,
    /// Transfer leadership to an in-sync replica.
    HandOver,
    /// Fetch the missing ranges, and report the end to [`Schedule::finished`].
    Search,
    /// The same, after the log has resumed writing, in another directory if its drive is dead.
    ResumeAndSearch,
}

/// The damaged replicas of one core.
#[derive(Default)]
pub(in crate::replication) struct Schedule {
    repairs: BTreeMap<GroupId, Repair>,
}

struct Repair {
    is_running: bool,
    due: Instant,
    pause: Duration,
    resumed: Option<Instant>,
}

impl Schedule {
    pub(super) fn tick(&mut self, damaged: &[Damaged], now: Instant) -> Vec<(GroupId, Action)> {
        let mut actions = Vec::new();
        self.repairs.retain(|group, repair| {
            let stays = repair.is_running || damaged.iter().any(|replica| replica.group == *group);
            actions.extend((!stays).then_some((*group, Action::Announce)));
            stays
        });
        let mut running = self.repairs.values().filter(|repair| repair.is_running).count();
        // The longest wait comes first, so that irreparable replicas starve no others.
        let mut damaged = damaged.to_vec();
        damaged.sort_by_key(|replica| self.repairs.get(&replica.group).map_or(now, |repair| repair.due));
        for replica in damaged {
            let repair = self.repairs.entry(replica.group).or_insert_with(|| {
                actions.push((replica.group, Action::Announce));
                Repair { is_running: false, due: now, pause: SEARCH_PAUSE_MIN, resumed: None }
            });
            if replica.leads && replica.has_intact_peer {
                actions.push((replica.group, Action::HandOver));
            }
            if !Limit::RepairSearches.is_reached(running, SEARCHES_MAX)
                && let Some(action) = repair.start(replica, now)
            {
                running += 1;
                actions.push((replica.group, action));
            }
        }
        actions
    }

    pub(super) fn finished(&mut self, group: GroupId, is_repaired: bool, now: Instant) {
        if let Some(repair) = self.repairs.get_mut(&group) {
            let pause = if is_repaired { Duration::ZERO } else { repair.pause };
            (repair.is_running, repair.due) = (false, now + pause);
            repair.pause = (pause * 2).clamp(SEARCH_PAUSE_MIN, SEARCH_PAUSE_MAX);
        }
    }
}

impl Repair {
    fn start(&mut self, replica: Damaged, now: Instant) -> Option<Action> {
        if self.is_running || now < self.due {
            return None;
        }
        // Resuming gives up files that cannot be reached. They may return, and be the last copy.
        let may_resume = replica.has_intact_peer && self.resumed.is_none_or(|at| now >= at + RESUME_PAUSE);
        let action = match replica.files {
            Files::Unwritable | Files::OnDeadDrive if may_resume => {
                self.resumed = Some(now);
                Action::ResumeAndSearch
            }
            Files::Writable | Files::Unwritable => Action::Search,
            Files::OnDeadDrive => return None,
        };
        self.is_running = true;
        Some(action)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn damaged(group: u64, files: Files, has_intact_peer: bool) -> Damaged {
        Damaged { group: GroupId(group), files, leads: false, has_intact_peer }
    }

    fn actions(schedule: &mut Schedule, replicas: &[Damaged], now: Instant) -> Vec<Action> {
        schedule.tick(replicas, now).into_iter().map(|(_, action)| action).collect()
    }

    #[test]
    fn a_replica_searches_even_if_all_others_are_damaged_too() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let replica = [Damaged { leads: true, ..damaged(1, Files::Writable, false) }];
        assert_eq!(actions(&mut schedule, &replica, now), [Action::Announce, Action::Search]);
        assert_eq!(actions(&mut schedule, &replica, now), []);
        schedule.finished(GroupId(1), false, now);
        assert_eq!(actions(&mut schedule, &replica, now), []);
        assert_eq!(actions(&mut schedule, &replica, now + SEARCH_PAUSE_MIN), [Action::Search]);
        schedule.finished(GroupId(1), true, now);
        assert_eq!(actions(&mut schedule, &[], now), [Action::Announce]);
    }

    #[test]
    fn a_replica_leaves_its_dead_drive_only_if_another_has_the_records() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        assert_eq!(actions(&mut schedule, &[damaged(1, Files::OnDeadDrive, false)], now), [Action::Announce]);
        let replica = [Damaged { leads: true, ..damaged(1, Files::OnDeadDrive, true) }];
        assert_eq!(actions(&mut schedule, &replica, now), [Action::HandOver, Action::ResumeAndSearch]);
    }

    #[test]
    fn irreparable_replicas_starve_no_others() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let replicas: Vec<_> = (1..=5).map(|group| damaged(group, Files::Writable, true)).collect();
        assert!(!schedule.tick(&replicas, now).contains(&(GroupId(5), Action::Search)));
        (1..=4).for_each(|group| schedule.finished(GroupId(group), false, now));
        assert!(schedule.tick(&replicas, now + SEARCH_PAUSE_MAX).contains(&(GroupId(5), Action::Search)));
    }
}
