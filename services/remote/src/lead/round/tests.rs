//! Each topic has one partition. In the cut at the date N, a fresh partition ends at N, and the group has read `input`
//! up to N - 5.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_messages::link::{Bounds, End, GroupOffset};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_raft_types::{GroupId, Term};
use uuid::Uuid;

use super::carry::{RecentTies, assemble};
use super::draft::{Coverage, Draft, Trouble, Wanted};
use crate::Error;
use crate::point::{Catalog, Mark, Point, SavedPartition};

const TOPICS: [&str; 4] = ["a", "b", "c", "input"];

fn image() -> ClusterImage {
    let mut image = ClusterImage::default();
    for (name, id) in TOPICS.into_iter().chain([OFFSETS_TOPIC, TRANSACTIONS_TOPIC]).zip(1..) {
        let create = Command::CreateTopic {
            name: name.to_owned(),
            id: Uuid::from_u128(id),
            internal: name.starts_with("__"),
            assignments: vec![vec![1]],
            configs: BTreeMap::new(),
        };
        image.apply(create).unwrap();
    }
    image
}

fn group(topic: &str) -> GroupId {
    image().topic(topic).unwrap().partitions[0].group
}

fn draft(date: i64, offline: &[&str]) -> Draft {
    let mut draft = Draft { image: Arc::new(image()), taken_ms: date, ..Draft::default() };
    for topic in TOPICS {
        draft.topics.insert(topic.to_owned(), Coverage::UpToCut);
        draft.saved.insert(group(topic), SavedPartition { end: date, ..SavedPartition::default() });
    }
    for topic in offline {
        draft.saved.remove(&group(topic));
        draft.add_trouble(group(topic), Trouble::NoLeader);
    }

    let committed = GroupOffset { offset: date - 5, metadata: String::new(), has_epoch: false };
    draft.groups.entry("app".to_owned()).or_default().insert("input".to_owned(), [(0, committed)].into());
    draft.ties.marks.insert(group(TRANSACTIONS_TOPIC).0, Mark { incarnation: 0, offset: date });
    draft
}

fn commits(sets: &[&[&str]]) -> RecentTies {
    let sets = sets.iter().map(|set| set.iter().map(|topic| group(topic).0).collect()).collect();
    RecentTies { sets, ..RecentTies::default() }
}

fn first_cut() -> Point {
    assemble(draft(10, &[]), None, commits(&[]))
}

fn ends(point: &Point) -> Vec<i64> {
    point.partitions().map(|partition| partition.end).collect()
}

fn committed(point: &Point) -> i64 {
    point.groups["app"]["input"][&0].offset
}

#[test]
fn tied_partitions_stay_stale_until_the_trouble_ends() {
    let second = assemble(draft(20, &["a"]), Some(&first_cut()), commits(&[&["a", "b"], &["c", "input"]]));
    assert_eq!(ends(&second), [10, 10, 20, 20]);

    let third = assemble(draft(30, &["a"]), Some(&second), commits(&[&["b", "c"]]));
    assert_eq!(ends(&third), [10, 10, 20, 30]);
    assert_eq!(third.oldest_ms(None), 10);

    let fourth = assemble(draft(40, &["c"]), Some(&third), commits(&[]));
    assert_eq!(ends(&fourth), [10, 10, 20, 40]);

    let fifth = assemble(draft(50, &["input"]), Some(&fourth), commits(&[]));
    assert_eq!(ends(&fifth), [50, 50, 50, 40]);
    assert!(fifth.ties.sets.is_empty());
}

#[test]
fn a_topic_that_was_left_out_gives_no_copy() {
    let mut without_a = draft(10, &[]);
    without_a.topics.remove("a");
    let first = assemble(without_a, None, commits(&[]));

    let second = assemble(draft(20, &["a"]), Some(&first), commits(&[]));
    assert!(second.stale_remarks()[0].starts_with("a-0 is stale and empty"));
}

#[test]
fn unknown_commits_tie_all_with_transactions_until_they_are_known() {
    let coordinator = group(TRANSACTIONS_TOPIC);
    let without_transactions = ["c", "input", OFFSETS_TOPIC].map(group).into();
    let unknown = RecentTies { sets: Vec::new(), unread: vec![coordinator], without_transactions };

    let second = assemble(draft(20, &["a"]), Some(&first_cut()), unknown);
    assert_eq!(ends(&second), [10, 10, 20, 20]);
    assert_eq!(second.ties.marks[&coordinator.0].offset, 10);

    let third = assemble(draft(30, &["a"]), Some(&second), commits(&[&["b"]]));
    assert_eq!(ends(&third), [10, 30, 30, 30]);
}

#[test]
fn offsets_stay_with_their_results_and_keep_their_input() {
    for (input_start, input_end) in [(5, 20), (6, 10)] {
        let mut draft = draft(20, &["a"]);
        draft.saved.get_mut(&group("input")).unwrap().start = input_start;

        let point = assemble(draft, Some(&first_cut()), commits(&[&["a", OFFSETS_TOPIC]]));
        assert_eq!(ends(&point), [10, 20, 20, input_end]);
        assert_eq!(committed(&point), 5);
    }
}

#[test]
fn results_do_not_outrun_a_stale_input() {
    let cut_at = |date, recent| assemble(draft(date, &["input"]), Some(&first_cut()), recent);

    let within_copy = cut_at(15, commits(&[&["a", OFFSETS_TOPIC]]));
    assert_eq!((ends(&within_copy), committed(&within_copy)), (vec![15, 15, 15, 10], 10));

    let beyond_copy = cut_at(16, commits(&[&["a", OFFSETS_TOPIC]]));
    assert_eq!((ends(&beyond_copy), committed(&beyond_copy)), (vec![10, 16, 16, 10], 5));

    let without_transactions = cut_at(16, commits(&[]));
    assert_eq!((ends(&without_transactions), committed(&without_transactions)), (vec![16, 16, 16, 10], 5));
}

#[test]
fn a_topic_takes_no_copy_from_an_earlier_one_of_its_name() {
    let mut first = first_cut();
    first.topics[3].id = Some(Uuid::max());

    let second = assemble(draft(20, &["input"]), Some(&first), commits(&[]));
    assert_eq!(ends(&second), [20, 20, 20, 0]);
    assert!(second.groups.is_empty());
    assert!(second.stale_remarks()[0].starts_with("input-0 is stale and empty: "));
}

#[test]
fn a_catalog_counts_only_with_the_start_and_the_term_of_the_cut() {
    let mut draft = Draft { nodes: vec![1, 2], ..Draft::default() };
    for (group, node) in [(1, 1), (2, 1), (3, 1), (4, 2)] {
        let bounds = Bounds { start: 3, end: End { offset: 9, stable: 9 } };
        let wanted = Wanted { node, term: Term(7), coverage: Coverage::UpToCut, bounds, open: Vec::new(), stale: None };
        draft.wanted.insert(GroupId(group), wanted);
    }

    let saved = |start| SavedPartition { start, end: 9, ..SavedPartition::default() };
    let catalog = Catalog { led: vec![(1, 7, saved(3)), (2, 7, saved(4)), (3, 8, saved(3))], ..Catalog::default() };
    draft.add_catalogs(vec![Ok(catalog), Err(Error::Unavailable("away".to_owned()))]).unwrap();

    assert!(draft.saved.keys().eq(&[GroupId(1)]));
    assert!(draft.troubles.values().eq(&[Trouble::Overtaken, Trouble::NoLeader, Trouble::Node("away".to_owned())]));
}
