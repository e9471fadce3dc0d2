//! Each topic has one partition, which ends at 20. The group has read `input` up to 15.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_messages::link::{Bounds, End, GroupOffset};
use thalweg_messages::loss::LossKind;
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_raft_types::{GroupId, Term};
use uuid::Uuid;

use super::content::assemble;
use super::draft::{Coverage, Draft, Trouble, Wanted};
use crate::Error;
use crate::point::{Catalog, Part, Point, SavedPartition, Split};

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

fn draft(offline: &[&str]) -> Draft {
    let date = 20;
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
    draft
}

/// Only `a` and `b` have transactions.
fn cut(draft: Draft) -> Point {
    assemble(draft, &["c", "input"].map(group).into())
}

fn ends(point: &Point) -> Vec<i64> {
    point.partitions().map(|partition| partition.end).collect()
}

fn splits(point: &Point) -> Vec<Option<Split>> {
    point.topics.iter().map(|topic| topic.may_split).collect()
}

fn kinds(point: &Point) -> Vec<LossKind> {
    point.losses().kinds().into_iter().collect()
}

#[test]
fn a_cut_without_trouble_is_whole() {
    let point = cut(draft(&[]));
    assert!(point.is_whole() && point.losses().is_empty() && point.lacking_parts().is_empty());
    assert_eq!(point.groups["app"]["input"][&0].offset, 15);
}

#[test]
fn a_cut_names_the_partition_that_it_lacks_and_the_topics_that_this_may_split() {
    let point = cut(draft(&["a"]));
    assert_eq!(ends(&point), [0, 20, 20, 20]);
    assert_eq!(splits(&point), [Some(Split::Lacking), Some(Split::Lacking), None, None]);
    assert_eq!(kinds(&point), [LossKind::StalePartitions, LossKind::SplitTransactions]);

    let lacks = point.lacks();
    assert!(lacks[0].starts_with("a-0 is stale and empty: ") && lacks[1].starts_with("a, b: "), "{lacks:?}");

    let topic = Uuid::from_u128(1);
    let parts =
        [Part::Cluster, Part::Topic(topic), Part::Partition { topic, index: 0 }, Part::Records { topic, index: 0 }];
    assert_eq!(point.lacking_parts(), parts.into());
}

#[test]
fn a_coordinator_in_trouble_makes_a_cut_partial() {
    let without_transactions = cut(draft(&[TRANSACTIONS_TOPIC]));
    assert!(!without_transactions.is_whole());
    assert_eq!(kinds(&without_transactions), [LossKind::SplitTransactions]);

    let without_groups = cut(draft(&[OFFSETS_TOPIC]));
    assert!(!without_groups.is_whole());
    assert_eq!(kinds(&without_groups), [LossKind::MissingOffsets, LossKind::SplitTransactions]);
}

#[test]
fn an_excluded_topic_never_makes_a_cut_partial() {
    let mut left_out = draft(&[]);
    left_out.topics.remove("a");
    assert!(cut(left_out).is_whole());

    let mut only_tiered = draft(&["a"]);
    only_tiered.excluded.insert("a".to_owned());
    let point = cut(only_tiered);
    assert!(point.is_whole());
    assert_eq!(kinds(&point), [LossKind::StalePartitions], "a restore still names the empty partition");
}

#[test]
fn a_topic_without_uploads_may_split_even_in_one_partition() {
    let mut draft = draft(&[]);
    draft.topics.insert("a".to_owned(), Coverage::Uploaded);
    let mut point = cut(draft);
    assert!(point.is_whole());
    assert_eq!(kinds(&point), [LossKind::SplitTransactions]);

    point.topics.truncate(1);
    assert_eq!(kinds(&point), [LossKind::SplitTransactions]);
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
