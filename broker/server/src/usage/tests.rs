#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::requests::usage::{UsageQuery, Writers};
use thalweg_messages::space::Space;
use thalweg_messages::usage::DAY_MS;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, SpaceChange};
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use super::file::{LedgerFile, load};
use super::ledger::Ledger;
use super::tallies::Tally;
use crate::metrics::ClientName;

const TOPIC: Uuid = Uuid::from_u128(1);
const GROUP: GroupId = GroupId(1);
const NOON_MS: i64 = 20_000 * DAY_MS + DAY_MS / 2;
const ALL_DAYS: UsageQuery = UsageQuery::Totals { since_ms: 0, until_ms: i64::MAX };

fn register(image: &mut ClusterImage, node_id: i32, directory: u128) {
    let directory_id = Uuid::from_u128(directory);
    image
        .apply(Command::RegisterBroker { node_id, endpoints: Vec::new(), rack: None, rpc: None, directory_id })
        .unwrap();
}

fn image() -> ClusterImage {
    let mut image = ClusterImage::default();
    image.apply(Command::RaiseLevel { level: ClusterLevel::SAFEGUARDS }).unwrap();
    register(&mut image, 1, 1);
    image.apply(Command::ChangeSpace { change: SpaceChange::Set { space: Box::new(Space::named("shop")) } }).unwrap();
    let name = "shop.orders".to_owned();
    let create =
        Command::CreateTopic { name, id: TOPIC, internal: false, assignments: vec![vec![1]], configs: BTreeMap::new() };
    image.apply(create).unwrap();
    image
}

fn written(user: &str, written_bytes: u64) -> Tally {
    let client = Arc::new(ClientName { user: user.into(), client_id: "app".into(), address: None });
    Tally { written_bytes, ..Tally::new(&client, GROUP) }
}

#[test]
fn a_period_has_its_days_and_a_topics_size_is_divided_among_its_writers() {
    let (mut ledger, image) = (Ledger::default(), image());
    ledger.add(vec![written("ann", 100)], &[&image], NOON_MS - DAY_MS);
    ledger.add(vec![written("ann", 200), written("bob", 100)], &[&image], NOON_MS);

    // Another node leads the partition by now.
    let writers = Writers::sum([ledger.answer(&UsageQuery::Writers)].iter());
    assert_eq!(writers.shares(TOPIC, 1_001), [("ann", 750), ("bob", 251)]);
    let mut leader = Ledger::default();
    leader.follow(&image, NOON_MS);
    leader.set_sizes(&[(GROUP, 1_001)], &image);
    leader.charge(&writers, Duration::from_mins(15), &image, NOON_MS);
    assert_eq!(leader.answer(&ALL_DAYS).totals[0].volume.stored_byte_hours.to_string(), "187.5");

    let today = ledger.answer(&UsageQuery::Totals { since_ms: NOON_MS, until_ms: NOON_MS + 1 }).totals;
    let row = |at: usize| (&*today[at].space, &*today[at].user, today[at].volume.written_bytes);
    assert_eq!([row(0), row(1)], [("shop/shop.", "ann", 200), ("shop/shop.", "bob", 100)]);
    assert_eq!(ledger.answer(&ALL_DAYS).totals[0].volume.written_bytes, 300);
}

#[test]
fn the_file_is_found_behind_a_new_drive_and_a_crash_is_named() {
    let mut ledger = Ledger::default();
    ledger.add(vec![written("ann", 5)], &[&image()], NOON_MS);
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("thalweg")).unwrap();
    LedgerFile::in_dir(dir.path()).save(&ledger, NOON_MS, false).unwrap();

    let ledger = load(&[dir.path().join("new"), dir.path().to_owned()], 1, NOON_MS + 9);
    let answer = ledger.answer(&UsageQuery::Activity { since_ms: NOON_MS });
    assert_eq!(answer.activity[&TOPIC].last_use_ms, Some(NOON_MS));
    assert!(answer.gaps[0].contains("node 1 did not stop cleanly"));
    assert!(ledger.answer(&UsageQuery::Activity { since_ms: NOON_MS + 9 }).gaps.is_empty());
}

#[test]
fn the_budget_drops_old_accounts_and_keeps_the_sums() {
    let (mut ledger, image) = (Ledger::default(), image());
    for number in 0..2_000 {
        ledger.add(vec![written(&format!("user-{number}"), 1)], &[&image], NOON_MS + number);
        ledger.keep_within(100_000, NOON_MS + number);
    }

    let answer = ledger.answer(&UsageQuery::Accounts { topics: vec![TOPIC], user: None, since_ms: 0 });
    assert!((50..200).contains(&answer.accounts.len()), "{}", answer.accounts.len());
    assert!(answer.accounts.iter().any(|(_, user, _)| user == "user-1999"));
    assert!(answer.gaps[0].contains("for lack of memory"));

    let totals = ledger.answer(&ALL_DAYS).totals;
    assert!(totals.len() < 500, "{}", totals.len());
    assert_eq!(totals.iter().map(|total| total.volume.written_bytes).sum::<u64>(), 2_000);
}

#[test]
fn a_node_that_returns_without_its_data_is_a_loss_also_after_a_restart() {
    let (mut ledger, mut image) = (Ledger::default(), image());
    register(&mut image, 2, 1);
    ledger.follow(&image, NOON_MS);
    ledger.add(vec![written("ann", 5)], &[&image], NOON_MS + 1);

    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("thalweg")).unwrap();
    let file = LedgerFile::in_dir(dir.path());
    file.save(&ledger, NOON_MS, true).unwrap();
    let mut ledger = load(&[dir.path().to_owned()], 1, NOON_MS);

    register(&mut image, 2, 2);
    ledger.follow(&image, NOON_MS + 7);
    let answer = ledger.answer(&UsageQuery::Activity { since_ms: 0 });
    assert_eq!(answer.last_loss_ms, Some(NOON_MS + 7));
    assert_eq!(
        (answer.activity[&TOPIC].first_seen_ms, answer.activity[&TOPIC].last_use_ms),
        (NOON_MS, Some(NOON_MS + 1))
    );
    assert!(ledger.answer(&ALL_DAYS).gaps[0].contains("node 2 has left the cluster or lost its data"));
}

#[test]
fn the_first_version_of_the_file_opens() {
    let stored = r#"{"version":1,"saved_ms":9,"is_final":true,"ledger":{
        "topics":{"00000000-0000-0000-0000-000000000001":{"activity":{"first_seen_ms":1,"last_use_ms":2,"stored_bytes":0},
            "accounts":{"ann":{"written_bytes":3,"read_bytes":4,"last_write_ms":2,"producer_ids":[7],
                "clients":[{"id":"app","address":"10.0.0.1","seen_ms":2}],
                "last_refusal":{"at_ms":2,"error":"INVALID_RECORD","reason":"why"}}}}},
        "days":{"0":{"shop/shop.":{"ann":{"written_bytes":3,"read_bytes":4,"stored_byte_hours":0.5}}}},
        "nodes":{"1":"00000000-0000-0000-0000-000000000001"},
        "gaps":[{"from_ms":1,"until_ms":2,"cause":"why"}],"last_loss_ms":null,"evicted_until_ms":null}}"#;
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("thalweg")).unwrap();
    let file = LedgerFile::in_dir(dir.path());
    std::fs::write(file.path(), stored).unwrap();

    let ledger = load(&[dir.path().to_owned()], 1, 10);
    let accounts = ledger.answer(&UsageQuery::Accounts { topics: vec![TOPIC], user: None, since_ms: 0 }).accounts;
    assert_eq!((accounts[0].2.read_bytes, &accounts[0].2.producer_ids), (4, &vec![7]));
    assert_eq!(ledger.answer(&ALL_DAYS).totals[0].volume.written_bytes, 3);
}
