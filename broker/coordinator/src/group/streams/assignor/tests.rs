//! Shares, copies, and what stays where.

#![expect(clippy::indexing_slicing, clippy::unwrap_used, reason = "tests")]

use super::*;

fn name(text: String) -> StrBytes {
    StrBytes::from_string(text)
}

/// Processes of so many threads each, without a past.
fn members(threads: &[usize]) -> BTreeMap<StrBytes, MemberSpec> {
    let process = |(at, threads): (usize, &usize)| {
        let process_id = name(format!("p{at}"));
        let new = MemberSpec {
            process_id,
            rack: Vec::new(),
            active: Tasks::new(),
            standby: Tasks::new(),
            progress: Rc::default(),
        };
        (0..*threads).map(move |thread| (name(format!("p{at}-{thread}")), new.clone())).collect::<Vec<_>>()
    };
    threads.iter().enumerate().flat_map(process).collect()
}

fn work(tasks: &[i32], standby_replicas: usize) -> Work {
    let ids = || (0..tasks.len()).map(|at| name(at.to_string()));
    Work { tasks: ids().zip(tasks.iter().copied()).collect(), stateful: ids().collect(), standby_replicas }
}

fn count(tasks: &Tasks) -> usize {
    tasks.values().map(BTreeSet::len).sum()
}

/// What members have becomes what they had.
fn later(
    members: &BTreeMap<StrBytes, MemberSpec>,
    targets: &BTreeMap<StrBytes, TaskSet>,
) -> BTreeMap<StrBytes, MemberSpec> {
    let with = |(id, member): (&StrBytes, &MemberSpec)| {
        let had = targets.get(id).cloned().unwrap_or_default();
        (id.clone(), MemberSpec { active: had.active, standby: had.standby, ..member.clone() })
    };
    members.iter().map(with).collect()
}

/// Tasks whose member changed.
fn moved(before: &BTreeMap<StrBytes, TaskSet>, after: &BTreeMap<StrBytes, TaskSet>) -> usize {
    let kept = |(id, target): (&StrBytes, &TaskSet)| {
        let had: BTreeSet<TaskId> = before.get(id).into_iter().flat_map(|target| ids(&target.active)).collect();
        ids(&target.active).filter(|task| !had.contains(task)).count()
    };
    after.iter().map(kept).sum()
}

#[test]
fn everything_is_given_out_evenly_and_copies_are_elsewhere() {
    for (threads, tasks, replicas) in
        [(&[1, 1][..], &[4, 4][..], 1), (&[2, 3, 1], &[7, 1, 12], 2), (&[1], &[9], 2), (&[4, 4], &[3], 1)]
    {
        let (members, work) = (members(threads), work(tasks, replicas));
        let targets = assign(&members, &work);
        let total: i32 = tasks.iter().sum();
        let active: BTreeSet<TaskId> = targets.values().flat_map(|target| ids(&target.active)).collect();
        assert_eq!(active.len(), total as usize, "{targets:?}");
        assert_eq!(targets.values().map(|target| count(&target.active)).sum::<usize>(), active.len());
        let copies = targets.values().map(|target| count(&target.standby)).sum::<usize>();
        assert_eq!(copies, total as usize * replicas.min(threads.len() - 1), "{targets:?}");
        let share = (total as usize).div_ceil(members.len());
        assert!(targets.values().all(|target| count(&target.active) <= share), "{targets:?}");
        for process in members.values().map(|member| &member.process_id) {
            let of_process = targets.iter().filter(|(id, _)| members[*id].process_id == *process);
            let all: Vec<TaskId> =
                of_process.flat_map(|(_, target)| ids(&target.active).chain(ids(&target.standby))).collect();
            assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len(), "{process:?}: {all:?}");
        }
    }
}

#[test]
fn tasks_stay_where_they_are_or_go_where_their_state_is() {
    let (first, work) = (members(&[1, 1, 1]), work(&[6], 1));
    let targets = assign(&first, &work);
    let same = assign(&later(&first, &targets), &work);
    assert_eq!(moved(&targets, &same), 0, "{targets:?} {same:?}");
    // The first process goes: its tasks go on where their copies are, as far as shares allow.
    let mut left = later(&first, &targets);
    left.remove(b"p0-0".as_slice());
    let after = assign(&left, &work);
    for (id, target) in &after {
        let had = &targets[id];
        assert!(ids(&had.active).all(|task| ids(&target.active).any(|now| now == task)), "{had:?} {target:?}");
    }
    let to_others = after.iter().flat_map(|(id, target)| {
        let had: BTreeSet<TaskId> = ids(&targets[id].active).chain(ids(&targets[id].standby)).collect();
        ids(&target.active).filter(move |task| !had.contains(task)).collect::<Vec<_>>()
    });
    // One process has both copies; even shares let it have one of these tasks.
    assert_eq!(to_others.count(), 1, "{targets:?} {after:?}");
    // A fourth one comes: it gets its share, and nothing else moves.
    let four = members(&[1, 1, 1, 1]);
    let grown = assign(&later(&four, &targets), &work);
    let new = count(&grown[b"p3-0".as_slice()].active);
    assert_eq!((new, moved(&targets, &grown)), (new, new), "{targets:?} {grown:?}");
}

#[test]
fn a_large_group_is_shared_out_evenly() {
    let (members, work) = (members(&[10; 200]), work(&[100; 50], 1));
    let targets = assign(&members, &work);
    assert!(targets.values().all(|target| count(&target.active) <= 3), "an even share of 5000 among 2000 is 3");
}

/// The same, each process at its place.
fn placed(members: BTreeMap<StrBytes, MemberSpec>, places: &[&[&str]]) -> BTreeMap<StrBytes, MemberSpec> {
    let place = |(id, member): (StrBytes, MemberSpec)| {
        let process: usize = member.process_id[1..].parse().unwrap();
        let tag = |value: &&str| (!value.is_empty()).then(|| name((*value).to_owned()));
        (id, MemberSpec { rack: places[process].iter().map(tag).collect(), ..member })
    };
    members.into_iter().map(place).collect()
}

/// Places of a task and of its copies, as often as they occur.
fn places_of_tasks(
    members: &BTreeMap<StrBytes, MemberSpec>,
    targets: &BTreeMap<StrBytes, TaskSet>,
    tag: usize,
) -> BTreeMap<TaskId, Vec<String>> {
    let mut places = BTreeMap::<TaskId, Vec<String>>::new();
    for (id, target) in targets {
        for task in ids(&target.active).chain(ids(&target.standby)) {
            let value = members[id].rack[tag].as_ref().map(StrBytes::to_string).unwrap_or_default();
            places.entry(task).or_default().push(value);
        }
    }
    places.values_mut().for_each(|places| places.sort());
    places
}

#[test]
fn copies_are_in_other_racks_than_their_tasks() {
    let zones: [&[&str]; 4] = [&["a"], &["a"], &["b"], &["b"]];
    let (members, work) = (placed(members(&[1, 1, 1, 1]), &zones), work(&[8, 4], 1));
    let targets = assign(&members, &work);
    let places = places_of_tasks(&members, &targets, 0);
    assert!(places.values().all(|zones| *zones == ["a", "b"]), "{places:?}");
    // It stays like that, and nothing moves.
    assert_eq!(assign(&later(&members, &targets), &work), targets);
}

#[test]
fn the_first_tag_is_the_most_important_one() {
    // Two copies, three zones, two clusters: both clusters must have the state, and then as many zones as can be.
    let places: [&[&str]; 6] = [&["c1", "x"], &["c1", "y"], &["c1", "z"], &["c2", "x"], &["c2", "y"], &["c2", "z"]];
    let (members, work) = (placed(members(&[1; 6]), &places), work(&[12], 2));
    let targets = assign(&members, &work);
    let clusters = places_of_tasks(&members, &targets, 0);
    assert!(clusters.values().all(|of| of.len() == 3 && of.contains(&"c1".into()) && of.contains(&"c2".into())));
    let zones = places_of_tasks(&members, &targets, 1);
    assert!(zones.values().all(|zones| zones.windows(2).any(|pair| pair[0] != pair[1])), "{zones:?}");
}

#[test]
fn who_has_no_tags_and_who_is_alone_in_its_rack_works_too() {
    let places: [&[&str]; 3] = [&["a"], &["a"], &[""]];
    let (members, work) = (placed(members(&[2, 1, 1]), &places), work(&[9], 1));
    let targets = assign(&members, &work);
    assert_eq!(targets.values().map(|target| count(&target.standby)).sum::<usize>(), 9, "{targets:?}");
    assert!(targets.values().all(|target| count(&target.active) > 0), "{targets:?}");
}

#[test]
fn a_restarted_member_gets_the_tasks_whose_state_it_has() {
    let mut members = members(&[1, 1]);
    let offsets = BTreeMap::from([(name("0".to_owned()), BTreeMap::from([(1, 10), (3, 10)]))]);
    let progress = Progress { offsets, ..Progress::default() };
    members.get_mut(b"p1-0".as_slice()).unwrap().progress = Rc::new(progress);
    let targets = assign(&members, &work(&[4], 0));
    assert_eq!(ids(&targets[b"p1-0".as_slice()].active).map(|task| task.partition).collect::<Vec<_>>(), [1, 3]);
}
