#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use thalweg_messages::link::{Bounds, GroupOffset, History, OfferedTopic, Tie};

use super::*;
use crate::life::tests::{Standby, end, id_of};
use crate::limits::{LAG_PATIENCE, TROUBLE_PATIENCE};
use crate::ties::Part;

const TOPICS: [&str; 3] = ["broken", "free", "tied"];
/// They share a coordinator, and read `free`.
const GROUPS: [&str; 3] = ["apart", "plain", "tying"];

/// Offers all topics and groups at this offset, and returns the ends of the cut afterwards.
fn offer(cuts: &mut Cuts, standby: &Standby, offset: i64, history: Option<History>) -> [i64; 3] {
    let view = standby.view();
    let copies = view.mirrors().map(|seen| (seen.source_name.to_owned(), seen.mirror.began));
    let mut pending = Pending::new(standby.now, offset, copies.collect());
    pending.expression = ".*".to_owned();
    pending.offer.history = history;
    for topic in TOPICS {
        let partitions = vec![Bounds { start: 0, end: end(offset) }];
        let offered = OfferedTopic { id: id_of(topic), partitions, epochs: vec![0], ..OfferedTopic::default() };
        pending.offer.topics.insert(topic.to_owned(), offered);
    }
    let at = GroupOffset { offset, metadata: String::new(), has_epoch: false };
    let offsets = BTreeMap::from([("free".to_owned(), [(0, at)].into())]);
    pending.groups = Rc::new(GROUPS.map(|group| (group.to_owned(), offsets.clone())).into());

    cuts.add(pending);
    cuts.merge(&view, &Discovery { skipped: &BTreeMap::new(), began: None });
    let cut = cuts.unstored().or_else(|| cuts.stored()).unwrap();
    TOPICS.map(|topic| cut.topics.get(topic).unwrap().partitions.first().unwrap().end.offset)
}

/// The first topic has stopped at offset 5 a while ago, and the others have gone on to 9.
fn with_stopped_topic() -> (Cuts, Standby) {
    let (mut cuts, mut standby) = (Cuts::new(None), Standby::new(&TOPICS, 5));
    assert_eq!(offer(&mut cuts, &standby, 5, None), [5; 3]);

    standby.stop("broken");
    standby.copy("free", 9);
    standby.copy("tied", 9);
    assert_eq!(offer(&mut cuts, &standby, 7, None), [5; 3]);
    standby.now += TROUBLE_PATIENCE;
    (cuts, standby)
}

fn tie() -> Tie {
    Tie { topics: ["broken".to_owned(), "tied".to_owned()].into(), ..Tie::default() }
}

#[test]
fn a_stopped_topic_holds_back_only_those_that_a_commit_ties_to_it() {
    let (mut cuts, standby) = with_stopped_topic();
    let history = History { ties: vec![tie()], ..History::default() };
    assert_eq!(offer(&mut cuts, &standby, 8, Some(history)), [5, 8, 5]);
    assert_eq!(cuts.holds().get("tied").unwrap().culprit, Part::Topic("broken".to_owned()));

    // The next history begins after that commit, and another leader has only the stored cut.
    let mut cuts = Cuts::new(cuts.unstored().as_deref().cloned());
    let mut standby = standby;
    offer(&mut cuts, &standby, 9, Some(History::default()));
    standby.now += TROUBLE_PATIENCE;
    assert_eq!(offer(&mut cuts, &standby, 9, Some(History::default())), [5, 9, 5]);
}

#[test]
fn a_topic_is_marked_as_held_until_it_has_reached_the_newest_offer() {
    let (mut cuts, mut standby) = with_stopped_topic();
    let mut held_at = |standby: &Standby, offset, ties| {
        let ends = offer(&mut cuts, standby, offset, Some(History { ties, ..History::default() }));
        let cut = cuts.unstored().unwrap();
        (ends, TOPICS.map(|topic| cut.topics.get(topic).unwrap().is_held))
    };
    assert_eq!(held_at(&standby, 8, vec![tie()]), ([5, 8, 5], [true, false, true]));

    standby.apply(LinkChange::Resume { id: id_of("broken"), source_ends: vec![9] });
    standby.copy("broken", 8);
    standby.now += LAG_PATIENCE;
    assert_eq!(held_at(&standby, 9, Vec::new()), ([8, 9, 8], [true, false, true]));

    standby.copy("broken", 9);
    assert_eq!(held_at(&standby, 9, Vec::new()), ([9; 3], [false; 3]));
}

fn tie_with_group(topic: &str, group: &str) -> Tie {
    Tie { topics: [topic.to_owned()].into(), groups: [group.to_owned()].into(), ..Tie::default() }
}

fn positions(cuts: &mut Cuts) -> Vec<i64> {
    let cut = cuts.unstored().unwrap();
    cut.groups.values().flat_map(BTreeMap::values).flat_map(BTreeMap::values).map(|at| at.offset).collect()
}

#[test]
fn a_group_stays_behind_without_the_others_of_its_coordinator() {
    let (mut cuts, mut standby) = with_stopped_topic();
    let ties = vec![tie(), tie_with_group("tied", "tying"), tie_with_group("free", "apart")];
    assert_eq!(offer(&mut cuts, &standby, 8, Some(History { ties, ..History::default() })), [5, 8, 5]);
    assert_eq!(offer(&mut cuts, &standby, 9, Some(History::default())), [5, 9, 5]);
    assert_eq!(positions(&mut cuts), [9, 9, 5]);
    assert_eq!(cuts.held_groups(), ["tying"]);

    // It catches up through the offers that its coordinator has passed.
    standby.apply(LinkChange::Resume { id: id_of("broken"), source_ends: vec![9] });
    standby.copy("broken", 8);
    assert_eq!(offer(&mut cuts, &standby, 9, Some(History::default())), [8, 9, 8]);
    assert_eq!(positions(&mut cuts), [9, 9, 8]);
}

#[test]
fn a_commit_with_an_unknown_group_holds_back_all_of_its_coordinator() {
    let (mut cuts, standby) = with_stopped_topic();
    let ties = vec![Tie { coordinators: [0].into(), ..tie() }, tie_with_group("free", "apart")];
    assert_eq!(offer(&mut cuts, &standby, 8, Some(History { ties, ..History::default() })), [5; 3]);
    assert_eq!(positions(&mut cuts), [5; 3]);
}

#[test]
fn commits_that_the_source_cannot_read_may_tie_anything_that_it_names() {
    let (mut cuts, standby) = with_stopped_topic();
    let history = History { unread: vec![1], possible: tie(), ..History::default() };
    assert_eq!(offer(&mut cuts, &standby, 8, Some(history)), [5, 8, 5]);
}

#[test]
fn without_a_history_all_topics_wait_and_the_link_asks_for_a_thorough_one() {
    let (mut cuts, standby) = with_stopped_topic();
    assert_eq!(offer(&mut cuts, &standby, 8, None), [5; 3]);
    assert!(cuts.since(0).is_thorough);
}

#[test]
fn a_tie_is_logged_when_its_parts_move() {
    let (mut cuts, mut standby) = with_stopped_topic();
    let log = |cuts: &mut Cuts| cuts.unstored().unwrap().tie_log.clone().unwrap();
    let before = log(&mut cuts).last_step;

    offer(&mut cuts, &standby, 8, Some(History { ties: vec![tie()], ..History::default() }));
    assert_eq!(log(&mut cuts).last_step, before);

    standby.apply(LinkChange::Resume { id: id_of("broken"), source_ends: vec![9] });
    standby.copy("broken", 9);
    assert_eq!(offer(&mut cuts, &standby, 9, Some(History::default())), [9; 3]);
    assert_eq!(log(&mut cuts).after(before).unwrap().collect::<Vec<_>>(), [&tie()]);
}

#[test]
fn a_cut_does_not_follow_a_source_that_has_gone_back() {
    let mut cuts = Cuts::new(None);
    let mut standby = Standby::new(&TOPICS, 9);
    offer(&mut cuts, &standby, 8, Some(History { ties: vec![tie()], ..History::default() }));
    assert_eq!(offer(&mut cuts, &standby, 0, Some(History::default())), [8; 3]);

    // The source has other records by now, and its history lacks the commit.
    standby.stop("broken");
    standby.now += TROUBLE_PATIENCE;
    assert_eq!(offer(&mut cuts, &standby, 9, Some(History::default())), [8, 9, 8]);
}

#[test]
fn a_later_topic_in_trouble_has_an_empty_cut_unless_it_is_a_copy() {
    for is_copy in [false, true] {
        let mut cuts = Cuts::new(Some(Cut { expression: Some(".*".to_owned()), ..Cut::default() }));
        let mut standby = Standby::new(&["late"], 0);
        let mut pending = Pending::new(standby.now, 1, BTreeMap::new());
        let offered =
            OfferedTopic { id: id_of("late"), is_copy, trouble: Some(String::new()), ..OfferedTopic::default() };
        pending.offer.topics.insert("late".to_owned(), offered);
        pending.offer.history = Some(History::default());
        cuts.add(pending);

        standby.now += TROUBLE_PATIENCE;
        cuts.merge(&standby.view(), &Discovery { skipped: &BTreeMap::new(), began: None });
        assert_eq!(cuts.unstored().unwrap().uncovered.contains("late"), is_copy);
    }
}
