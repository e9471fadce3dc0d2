//! The limiters with a clock turned by hand.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use super::accounts::{Account, Accounts};
use super::connections::{ConnectionRates, Verdict};
use super::fetch::FetchGate;
use super::find::{Found, Holder, Name, QuotaEntity, QuotaTable};
use super::rate::{Rate, Windows};
use super::tokens::Tokens;
use super::*;
use crate::limits::QUOTA_ACCOUNTS_MAX;

const SECOND: Duration = Duration::from_secs(1);
const START: Duration = Duration::from_secs(1_000_000);

fn windows() -> Windows {
    Windows::new(11, SECOND)
}

/// Sends as fast as it may until `end`; each request takes a millisecond. How much went through.
fn press(rate: &Rate, from: Duration, end: Duration, size: u64, per_second: f64) -> u64 {
    let (mut now, mut sent) = (from, 0);
    while now < end {
        sent += size;
        now += rate.record(now, size, per_second) + Duration::from_millis(1);
    }
    sent
}

#[test]
fn a_client_is_held_to_its_rate() {
    for (size, per_second) in [(1000, 100_000.0), (50_000, 100_000.0), (1_000_000, 100_000.0), (10, 50.0)] {
        let rate = Rate::new(windows());
        let sent = press(&rate, START, START + 100 * SECOND, size, per_second) as f64;
        // The burst that the empty windows allow comes first, and the last request may be the one that is waited for.
        let most = per_second * 111.0 + size as f64;
        assert!((per_second * 95.0..=most).contains(&sent), "{sent} bytes in requests of {size}");
    }
}

#[test]
fn who_is_below_its_quota_never_waits() {
    let rate = Rate::new(windows());
    for step in 0..1000 {
        assert_eq!(rate.record(START + step * SECOND / 10, 99, 1000.0), Duration::ZERO);
    }
}

#[test]
fn a_burst_is_waited_for_and_then_forgotten() {
    let rate = Rate::new(windows());
    // As Kafka: 10 whole windows and what there is of the current one; 30 000 bytes take 30 s.
    assert_eq!(rate.record(START, 30_000, 1000.0), Duration::from_secs(20));
    // Samples go after 11 s.
    assert_eq!(rate.record(START + 10 * SECOND, 1, 1000.0), Duration::from_millis(20_001));
    assert_eq!(rate.record(START + 11 * SECOND, 1, 1000.0), Duration::ZERO);
    assert!(!rate.is_idle(START + 21 * SECOND));
    assert!(rate.is_idle(START + 22 * SECOND));
}

#[test]
fn another_quota_counts_with_the_next_request() {
    let rate = Rate::new(windows());
    assert!(rate.record(START, 30_000, 1000.0) > Duration::ZERO);
    assert_eq!(rate.record(START + SECOND, 0, 10_000.0), Duration::ZERO);
    assert!(rate.record(START + SECOND, 0, 100.0) > 200 * SECOND);
}

#[test]
fn what_is_taken_back_does_not_count() {
    let rate = Rate::new(windows());
    assert!(rate.record(START, 20_000, 1000.0) > Duration::ZERO);
    rate.take_back(20_000);
    assert_eq!(rate.record(START, 10_000, 1000.0), Duration::ZERO);
}

/// All cores at once: what they use together is what one would.
#[test]
fn cores_share_a_rate() {
    const CORES: u64 = 4;
    const REQUESTS: u64 = 50_000;
    let rate = Arc::new(Rate::new(windows()));
    let cores = (0..CORES).map(|_| {
        let rate = Arc::clone(&rate);
        std::thread::spawn(move || {
            for request in 0..REQUESTS {
                // Ten windows go by, each of them begun by whoever is first.
                rate.record(START + Duration::from_micros(request * 200), 100, 1.0);
            }
        })
    });
    cores.collect::<Vec<_>>().into_iter().for_each(|core| core.join().unwrap());
    let all = (CORES * REQUESTS * 100) as f64;
    let wait = rate.record(START + 10 * SECOND, 0, 1.0).as_secs_f64() + 10.0;
    assert!((wait - all).abs() < all / 1000.0, "{wait} of {all}");
}

#[test]
fn many_windows_are_merged() {
    let many = Windows::new(3600, SECOND);
    assert_eq!(many.total(), Duration::from_secs(3596).max(many.total()));
    assert!(many.total() < Duration::from_secs(3700));
    assert_eq!(Windows::new(1, SECOND).total(), SECOND);
    assert!(Rate::new(Windows::new(1, SECOND)).record(START, 10, 1.0) > Duration::ZERO);
}

#[test]
fn partitions_are_paid_for_with_tokens() {
    let (burst, tokens) = (11 * SECOND, Tokens::default());
    let take = |now, count, strict| tokens.take(now, count, 10.0, burst, strict);
    // A full bucket has 110; as long as any are left, more than that may be taken.
    assert_eq!(take(START, 100, true), Ok(Duration::ZERO));
    assert_eq!(take(START, 60, true), Ok(Duration::ZERO));
    assert_eq!(take(START, 1, true), Err(5 * SECOND));
    assert_eq!(take(START + 4 * SECOND, 1, true), Err(SECOND));
    assert_eq!(take(START + 5 * SECOND, 1, true), Ok(Duration::ZERO));
    // Who does not know the error gets what he asks for, and waits afterwards.
    assert_eq!(take(START + 5 * SECOND, 19, false), Ok(2 * SECOND));
    assert!(!tokens.is_idle(START + 17 * SECOND, burst));
    assert!(tokens.is_idle(START + 18 * SECOND, burst));
}

fn found(client: &str) -> Found {
    let entity = Holder { kind: Kind::Produce, user: Name::Any, client_id: Name::Default };
    let holder = Holder { client_id: Name::Is(client.to_owned()), ..entity.clone() };
    Found { per_second: 1.0, holder, entity }
}

#[test]
fn idle_clients_are_forgotten_and_busy_ones_are_not() {
    let accounts = Accounts::new(windows(), 11 * SECOND);
    let connected = accounts.of(START, &found("connected"));
    accounts.of(START, &found("gone")).rate.record(START, 5, 1.0);
    assert_eq!(accounts.count(), 2);
    accounts.forget_idle(START + 5 * SECOND);
    assert_eq!(accounts.count(), 2);
    accounts.forget_idle(START + 60 * SECOND);
    assert_eq!(accounts.count(), 1);
    assert!(Arc::ptr_eq(&connected, &accounts.of(START, &found("connected"))));
}

#[test]
fn made_up_client_ids_take_no_more_than_so_much_memory() {
    let accounts = Accounts::new(windows(), 11 * SECOND);
    for client in 0..QUOTA_ACCOUNTS_MAX {
        accounts.of(START, &found(&client.to_string())).rate.record(START, 5, 1.0);
    }
    let (one, another) = (accounts.of(START, &found("one")), accounts.of(START, &found("another")));
    assert!(Arc::ptr_eq(&one, &another), "they share an account");
    assert_eq!(accounts.count(), QUOTA_ACCOUNTS_MAX + 1);
    let later = START + 60 * SECOND;
    assert!(!Arc::ptr_eq(&one, &accounts.of(later, &found("one"))));
    assert_eq!(accounts.count(), 2);
}

fn of_user(user: &str, client: &str) -> Found {
    let entity = Holder { kind: Kind::Produce, user: Name::Default, client_id: Name::Default };
    let is = |name: &str| Name::Is(name.to_owned());
    Found { per_second: 1.0, holder: Holder { user: is(user), client_id: is(client), ..entity.clone() }, entity }
}

#[test]
fn made_up_client_ids_are_held_against_who_makes_them_up() {
    let accounts = Accounts::new(windows(), 11 * SECOND);
    for client in 0..=QUOTA_ACCOUNTS_MAX {
        accounts.of(START, &of_user("mallory", &client.to_string())).rate.record(START, 5, 1.0);
    }
    let of = |user, client| accounts.of(START, &of_user(user, client));
    assert!(Arc::ptr_eq(&of("mallory", "x"), &of("mallory", "y")));
    assert!(!Arc::ptr_eq(&of("mallory", "x"), &of("alice", "x")), "others are not throttled for it");
}

#[test]
fn long_client_ids_take_no_memory_of_their_own() {
    let accounts = Accounts::new(windows(), 11 * SECOND);
    for letter in ["a", "b", "c"] {
        accounts.of(START, &of_user("mallory", &letter.repeat(32_000)));
    }
    assert_eq!(accounts.count(), 1);
}

/// A client id is a part of the frame that it came in, which may be as large as a request can be.
#[test]
fn a_connection_does_not_keep_the_frame_that_its_client_id_came_in() {
    let frame = bytes::Bytes::from(b"client, and a megabyte of records".to_vec());
    let client_id = StrBytes::from_utf8(frame.slice(..6)).unwrap();
    let accounts = Accounts::new(windows(), 11 * SECOND);
    let principal = Arc::new(Principal::user("alice"));
    let quotas = ClientQuotas::find(&accounts, &QuotaTable::default(), 0, principal, Some(client_id));
    assert!(frame.is_unique());
    assert!(!quotas.any());
}

fn of_address(address: Option<&str>, rate: &str) -> (QuotaEntity, Arc<BTreeMap<String, String>>) {
    let entity = QuotaEntity::from([("ip".to_owned(), address.map(str::to_owned))]);
    (entity, Arc::new(BTreeMap::from([("connection_creation_rate".to_owned(), rate.to_owned())])))
}

/// Whoever comes from ever new addresses must not have all of them looked at each time.
#[test]
fn idle_addresses_are_looked_for_once_in_a_window() {
    let mut rates = ConnectionRates::new(windows());
    assert_eq!([START, START + SECOND / 2, START + SECOND].map(|now| rates.forget_idle(now)), [true, false, true]);
}

#[test]
fn connections_come_as_fast_as_they_may() {
    let mut rates = ConnectionRates::new(windows());
    let address = |text: &str| text.parse::<IpAddr>().unwrap();
    let (own, other) = (address("::ffff:10.0.0.1"), address("10.0.0.2"));
    let none = QuotaTable::default();
    let quotas = QuotaTable::from_iter([of_address(Some("10.0.0.1"), "2"), of_address(None, "4")]);
    let mut admitted = |address, quotas: &QuotaTable, limit| {
        let judged = (0..100).map(|_| rates.judge(START, address, limit, quotas));
        judged.filter(|verdict| *verdict == Verdict::After(Duration::ZERO)).count()
    };
    assert_eq!(admitted(own, &quotas, f64::MAX), 20);
    assert_eq!(admitted(other, &quotas, f64::MAX), 40);
    assert_eq!(admitted(own, &none, f64::MAX), 100);
    // 160 came about so far; those that were closed do not count.
    assert_eq!(admitted(own, &none, 20.0), 40);
    assert_eq!(rates.judge(START, own, 20.0, &none), Verdict::After(SECOND));
}

/// One connection for each response size, all under one quota. Each waits out its throttle, and pauses between
/// fetches. Returns the bytes that each received in 1 000 s.
fn fetched<const N: usize>(windows: Windows, per_second: f64, connections: [(usize, Duration); N]) -> [usize; N] {
    let account = Account { rate: Rate::new(windows), tokens: Tokens::default() };
    let mut connections = connections.map(|(bytes, pause)| (START, bytes, pause, FetchGate::default(), 0));
    loop {
        let (now, bytes, pause, gate, received) = connections.iter_mut().min_by_key(|(now, ..)| *now).unwrap();
        if *now >= START + 1000 * SECOND {
            return connections.map(|(.., received)| received);
        }
        let admission = gate.admit(&account, *now, *bytes, per_second);
        *received += if admission.is_sent { *bytes } else { 0 };
        *now += admission.throttle + *pause;
    }
}

/// The quota allows 25 MB. A withheld response costs throughput.
#[test]
fn a_consumer_gets_batches_of_any_size_at_about_its_rate() {
    for bytes in [1_000, 100_000, 249_000, 251_000, 300_000, 1_000_000] {
        let [received] = fetched(windows(), 25_000.0, [(bytes, SECOND / 100)]);
        assert!((17_000_000..26_500_000).contains(&received), "{received} bytes in batches of {bytes}");
    }
    let [received] = fetched(Windows::new(1, SECOND), 25_000.0, [(100_000, SECOND / 100)]);
    assert!((24_000_000..26_000_000).contains(&received), "{received} bytes with one window");
}

#[test]
fn no_connection_starves_another_under_the_same_quota() {
    for bytes in [240_000, 300_000, 1_000_000] {
        let [small, large] = fetched(windows(), 25_000.0, [(1_000, SECOND / 10), (bytes, SECOND / 100)]);
        assert!(small > 50_000 && large > 10_000_000 && small + large < 28_000_000, "{small} and {large} bytes");
        let all = fetched(windows(), 25_000.0, [(bytes, SECOND / 100); 4]);
        assert!(all.iter().all(|received| *received > 3_000_000) && all.iter().sum::<usize>() < 35_000_000, "{all:?}");
    }
}

#[test]
fn a_response_that_fits_later_is_withheld_and_not_charged() {
    let (account, gate) = (Account { rate: Rate::new(windows()), tokens: Tokens::default() }, FetchGate::default());
    assert!(gate.admit(&account, START, 200_000, 25_000.0).is_sent);
    let second = gate.admit(&account, START, 200_000, 25_000.0);
    assert_eq!((second.is_sent, second.throttle), (false, 6 * SECOND));
    assert_eq!(account.rate.record(START, 50_000, 25_000.0), Duration::ZERO);
}
