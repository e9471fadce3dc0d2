//! The async client over sockets.

use std::thread;
use std::time::Duration;

use thalweg_client::Connector;
use thalweg_client::driver::Client;
use thalweg_client::security::{Properties, Security};
use thalweg_testkit::{Broker, OlderVersions, Options, Program, Secured, Signal};

use crate::commands::Command;
use crate::{PATIENCE, run, sorted, thalweg};

/// Writes 1 000 records to each topic, and reads them back.
fn round_trip(bootstrap: &str, security: Security, topics: &[String], size: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut client = Client::new(Connector::new("test", security), bootstrap, PATIENCE);
    let mut run = |command: Command| sorted(&runtime.block_on(command.run(&mut client)).unwrap());
    let written = run(Command::Produce { topics: topics.to_vec(), numbers: (0, 1000), size });
    assert_eq!(written.len(), 1000 * topics.len());
    assert_eq!(run(Command::Consume { topics: topics.to_vec() }), written);
}

fn create_topics(bootstrap: &str, count: usize, flags: &str) -> Vec<String> {
    let topics: Vec<_> = (0..count).map(|number| format!("driver-{}-{number}", std::process::id())).collect();
    topics.iter().for_each(|topic| drop(thalweg(bootstrap, &format!("topic create {topic} -p 3{flags}"))));
    topics
}

/// `THALWEG_TEST_BOOTSTRAP=HOST:PORT` runs it against another broker.
#[test]
fn records_of_many_topics_are_read_at_their_acknowledged_offsets() {
    let external = std::env::var("THALWEG_TEST_BOOTSTRAP").ok();
    let own = external.is_none().then(|| Broker::start(Options::default()));
    let bootstrap = external.as_deref().or(own.as_ref().map(Broker::bootstrap)).unwrap();
    // The limit is below the batch size, so batches are split.
    round_trip(bootstrap, Security::default(), &create_topics(bootstrap, 10, " -c max.message.bytes=5000"), 100);
}

/// The quota makes the run outlast several sessions.
#[test]
fn a_throttled_client_renews_its_login_over_tls() {
    let secured = Secured::new();
    let options = Options::default().protocol("SASL_SSL").settings(&secured.settings);
    let broker = Broker::start(options.property("connections.max.reauth.ms", 1500).property("quota.window.num", 2));
    let login = secured.scram_login(broker.bootstrap());
    let topics = create_topics(broker.bootstrap(), 1, &format!(" --command-config {login}"));
    thalweg(broker.bootstrap(), &format!("quota set --user alice --produce 200KiB --command-config {login}"));
    let security = Security::read(&Properties::load(login.as_ref()).unwrap()).unwrap();
    round_trip(broker.bootstrap(), security, &topics, 1000);
    assert!(broker.metric("thalweg_throttled_requests_total") > 0);
    assert!(!broker.log().contains("closing the connection"), "{}", broker.log_tail());
}

/// The broker refuses two renewals within a second.
#[test]
fn a_delayed_renewal_is_not_repeated_at_once() {
    let lifetime = Duration::from_secs(2);
    let secured = Secured::new();
    let options = Options::default().protocol("SASL_SSL").settings(&secured.settings);
    let broker = Broker::start(options.property("connections.max.reauth.ms", lifetime.as_millis()));
    let login = secured.scram_login(broker.bootstrap());
    let security = Security::read(&Properties::load(login.as_ref()).unwrap()).unwrap();
    let mut connection = Connector::new("test", security).open(broker.bootstrap(), PATIENCE).unwrap();

    broker.pause();
    thread::sleep(lifetime / 2);
    assert!(connection.is_session_ending());
    thread::scope(|scope| {
        scope.spawn(|| connection.renew_session().unwrap());
        thread::sleep(lifetime);
        broker.signal(Signal::Continue);
    });
    connection.renew_session().unwrap();
}

#[test]
fn all_clients_work_with_redpandas_versions() {
    let older = OlderVersions::start(Options::default().property("group.initial.rebalance.delay.ms", 0));
    let topics = create_topics(&older.bootstrap, 2, "");
    round_trip(&older.bootstrap, Security::default(), &topics, 10);
    let operator = |line: &str| thalweg(&older.bootstrap, &line.replace("TOPIC", &topics[0]));
    operator("produce TOPIC one more");
    assert_eq!(operator("consume TOPIC -e --group g -X auto.offset.reset=earliest").lines().count(), 1002);
    for line in [
        "topic describe TOPIC",
        "config get topic TOPIC",
        "cluster health",
        "cluster info",
        "group list --state empty",
        "group lag",
        "group reset-offsets g --all-topics --to-earliest --execute",
    ] {
        operator(line);
    }
    for line in [
        "topic --topic load --partitions 2",
        "latency --topic load --records 20 --warmup 0",
        "run --topic load --rate 100 --warmup 0 --duration 1 --tail 1",
        "verify --topic verified --partitions 2 --replication 1 --records 500 --idempotent",
        "groups --groups 2 --members 2 --rounds 1 --commits 0",
    ] {
        run(Program::Bench, &older.bootstrap, line);
    }
    assert_eq!(older.refused(), 0);
}
