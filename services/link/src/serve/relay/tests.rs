#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_messages::link::{History, OfferedTopic, TieStep};
use thalweg_model::metadata::LinkChange;

use super::*;
use crate::life::tests::{Standby, id_of};
use crate::ties::append;

const OFFERED: [&str; 3] = ["a", "b", "c"];

fn tie(topics: &[&str], coordinators: &[i32]) -> Tie {
    Tie {
        topics: topics.iter().map(ToString::to_string).collect(),
        coordinators: coordinators.iter().copied().collect(),
        ..Tie::default()
    }
}

fn all() -> Tie {
    tie(&OFFERED, &[0, 1, 2, 3])
}

/// The first site has six group coordinators.
fn cut_with(steps: &[Tie]) -> Cut {
    let mut log = TieLog { coordinators: 6, ..TieLog::default() };
    for tie in steps {
        append(&mut log, vec![tie.clone()], &|_| true);
    }
    Cut { tie_log: Some(log), ..Cut::default() }
}

fn since(step: u64) -> Since {
    let mark = LinkMark { step: TieStep(step), ..LinkMark::default() };
    Since { link_marks: [(id_of("east"), mark)].into(), ..Since::default() }
}

/// The ties of the middle's offer. It has four group coordinators. `since` moves to the offer.
fn ask(middle: &Standby, cut: &Cut, since: &mut Since) -> Vec<Tie> {
    let topics = OFFERED.map(|name| (name.to_owned(), OfferedTopic::default())).into();
    let mut offer = Offer { topics, coordinators: 4, history: Some(History::default()), ..Offer::default() };
    for link in middle.image.links.values() {
        Relay::new(&middle.image, link, &offer, since).unwrap().add(&mut offer, Some(cut));
    }
    add_lost_links(&mut offer, &middle.image, since);

    since.link_marks = offer.link_marks;
    offer.history.unwrap().ties
}

#[test]
fn the_ties_after_the_mark_are_passed_on_once() {
    let middle = Standby::new(&["a", "b", "c", "unoffered"], 5);
    let cut = cut_with(&[tie(&["b", "c"], &[]), tie(&["a", "unoffered"], &[5]), tie(&["b", "unoffered"], &[])]);

    let since = &mut since(1);
    assert_eq!(ask(&middle, &cut, since), [tie(&["a", "b"], &[1, 3])]);
    assert_eq!(ask(&middle, &cut, since), []);
}

#[test]
fn groups_are_passed_on_by_name() {
    let named = Tie { groups: ["readers".to_owned()].into(), ..tie(&["a"], &[]) };
    let cut = cut_with(std::slice::from_ref(&named));
    assert_eq!(ask(&Standby::new(&OFFERED, 5), &cut, &mut since(0)), [named]);
}

#[test]
fn a_log_that_is_missing_or_has_gone_back_ties_everything() {
    let middle = Standby::new(&OFFERED, 5);
    assert_eq!(ask(&middle, &Cut::default(), &mut since(0)), [all()]);
    assert_eq!(ask(&middle, &cut_with(&[]), &mut since(1)), [all()]);
}

#[test]
fn a_promotion_adds_the_ties_of_its_last_commits() {
    let mut middle = Standby::new(&OFFERED, 5);
    middle.enter(Stage::Following, Stage::Promoted);
    let mut cut = cut_with(&[]);
    assert_eq!(ask(&middle, &cut, &mut since(0)), [all()]);

    let sealed = middle.image.mirrors("east").map(|(topic, mirror)| (topic.name.to_string(), mirror.began));
    cut.tie_log.as_mut().unwrap().sealed = sealed.collect();
    cut.ties = vec![tie(&["a", "b"], &[])];
    let since = &mut since(0);
    assert_eq!(ask(&middle, &cut, since), cut.ties);
    assert_eq!(ask(&middle, &cut, since), []);
}

#[test]
fn a_deleted_link_ties_everything_unless_its_end_was_seen() {
    let mut middle = Standby::new(&OFFERED, 5);
    middle.enter(Stage::Following, Stage::Promoted);
    let cut = cut_with(&[]);
    let informed = &mut since(0);
    ask(&middle, &cut, informed);

    middle.apply(LinkChange::Delete { link: "east".to_owned(), with_mirrors: false });
    assert_eq!(ask(&middle, &cut, informed), []);
    assert_eq!(ask(&middle, &cut, &mut since(0)), [all()]);
}
