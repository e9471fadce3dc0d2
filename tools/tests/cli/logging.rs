//! The broker's log, and `thalweg log level`.

use std::io::{self, PipeReader, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_client::security::{Properties, Security};
use thalweg_client::{Connector, text};
use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_testkit::{Broker, Cluster, Options, Signal};

use crate::support::{thalweg, thalweg_with_input};

const PATIENCE: Duration = Duration::from_secs(60);
const HANDLERS: &str = "thalweg_broker::handlers";

fn await_that(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "{what}");
        thread::sleep(Duration::from_millis(50));
    }
}

/// Node 1's lines with this message. Every complete line must be JSON.
fn lines(nodes: &Cluster, message: &str) -> Vec<Value> {
    let log = nodes.get(1).log();
    let all =
        log.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(|line| serde_json::from_str(line).unwrap());
    all.filter(|line: &Value| line["message"].as_str().unwrap().contains(message)).collect()
}

/// Causes one warning.
fn send_empty_frame(address: &str) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(&[0; 4]).unwrap();
    let _ = stream.shutdown(Shutdown::Write);
    assert_eq!(stream.read_to_end(&mut Vec::new()).unwrap(), 0);
}

/// Sets loggers of node 1 to INFO through Kafka's API, and returns the error code.
fn alter(address: &str, loggers: &[String], validate_only: bool) -> i16 {
    let configs =
        loggers.iter().map(|name| AlterableConfig::default().with_name(text(name)).with_value(Some(text("INFO"))));
    let resource = AlterConfigsResource::default()
        .with_resource_type(8)
        .with_resource_name(text("1"))
        .with_configs(configs.collect());
    let request =
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(validate_only);
    let security = Security::read(&Properties::parse(String::new(), "").unwrap()).unwrap();
    Connector::new("test", security).open(address, PATIENCE).unwrap().call(&request).unwrap().responses[0].error_code
}

#[test]
fn a_cluster_logs_as_configured() {
    let first = ["thalweg.log.format=json", "thalweg.log.lines.per.second=1"].map(str::to_owned);
    let mut nodes =
        Cluster::start_with::<2>(
            Options::default().cores(1),
            |node| if node == 1 { first.to_vec() } else { Vec::new() },
        );
    await_that("both nodes are up", || thalweg(&nodes.bootstrap(), &["cluster", "health"]).code == Some(0));
    let address = nodes.get(1).bootstrap();
    levels_change_and_expire(&nodes, address);
    debug_lines_name_their_partition(&nodes);
    floods_are_limited_and_counted(&nodes, address);

    assert!(lines(&nodes, "").iter().all(|line| line["node"] == 1));
    assert!(nodes.get(2).log().contains(" this_node=2\n"));

    nodes.node(2).kill9();
    let partly = thalweg(&nodes.bootstrap(), &["log", "level", "set", "root", "warn"]);
    assert!(partly.failed().contains("node-2: ") && partly.text().contains("WARN"), "{partly}");
}

fn levels_change_and_expire(nodes: &Cluster, address: &str) {
    let level = |arguments: &[&str]| thalweg(address, &[&["log", "level"], arguments].concat());
    let warnings = || {
        send_empty_frame(address);
        lines(nodes, "announces 0 bytes").len()
    };
    let initial = level(&[]).ok();
    assert_eq!(level(&["set", "thalweg_broker::net", "off"]).ok().matches("OFF").count(), 2);
    assert_eq!(warnings(), 0);
    level(&["reset", "thalweg_broker::net", "--node", "2"]).ok();
    assert_eq!(warnings(), 0);
    level(&["set", "thalweg_broker::net", "off", "--for", "1s", "--node", "1"]).ok();
    await_that("the level expires", || warnings() > 0);

    assert!(level(&["set", "thalweg_broker::nett", "info"]).failed().contains("show --all"));
    assert!(level(&["--node", "7"]).failed().contains("no node has the id 7"));
    assert!(level(&["set", "root", "info", "--for", "soon"]).refused().contains("expected a duration"));
    assert_eq!(alter(address, &[HANDLERS.to_owned(), format!("{HANDLERS}::a\nb")], false), 40);
    assert_eq!(alter(address, &[HANDLERS.to_owned()], true), 0);
    assert_eq!(level(&[]).ok(), initial);
    assert_eq!(alter(address, &["thalweg_broker.handlers".to_owned()], false), 0);
    let expected = json!({ "name": HANDLERS, "level": "INFO", "source": "dynamic", "expires_in_ms": null });
    assert_eq!(level(&["show", "--json"]).json()["nodes"][0]["loggers"][1], expected);
    assert_eq!(level(&["reset"]).ok(), initial);
}

/// The line's call site names only the Raft group.
fn debug_lines_name_their_partition(nodes: &Cluster) {
    let at = &nodes.bootstrap();
    thalweg(at, &["log", "level", "set", "thalweg_storage", "debug", "--node", "1"]).ok();
    thalweg(at, &["topic", "create", "orders", "-p", "1", "-r", "2", "-c", "segment.bytes=1048576"]).ok();
    await_that("a segment is sealed", || {
        thalweg_with_input(at, &["produce", "orders"], &vec![b'x'; 600_000]).ok();
        !lines(nodes, "segment sealed").is_empty()
    });
    let line = &lines(nodes, "segment sealed")[0];
    assert!(line["topic"] == "orders" && line["partition"] == 0 && line["raft_group"].is_number(), "{line}");
    assert!(!nodes.get(2).log().contains("DEBUG"));
}

fn floods_are_limited_and_counted(nodes: &Cluster, address: &str) {
    let loggers: Vec<_> = (0..200).map(|number| format!("{HANDLERS}::flood{number}")).collect();
    assert_eq!(alter(address, &loggers, false), 0);
    let written = nodes.get(1).log().matches("::flood").count() as u64;
    assert!((1..200).contains(&written), "{written}");
    await_that("every line is written or counted", || {
        let reports = lines(nodes, "similar lines were suppressed");
        let own = reports.iter().filter(|line| line["logger"].as_str().unwrap().starts_with(HANDLERS));
        written + own.map(|line| line["suppressed"].as_u64().unwrap()).sum::<u64>() == 200
    });
}

/// Starts a broker whose stderr is a pipe.
fn piped(settings: &[&str]) -> (Broker, PipeReader) {
    let mut broker = Broker::prepare(Options::default().cores(1).env("THALWEG_LOG", "info").settings(settings));
    let (reader, writer) = io::pipe().unwrap();
    broker.spawn_with(Stdio::null(), writer);
    (broker, reader)
}

/// Waits for the exit, and returns its code and the log.
fn finish(broker: &mut Broker, stderr: PipeReader) -> (Option<i32>, String) {
    let reading = thread::spawn(|| io::read_to_string(stderr).unwrap());
    await_that("the broker exits", || !broker.is_running());
    (broker.exit_code(), reading.join().unwrap())
}

#[test]
fn a_blocked_stderr_stops_no_core_and_keeps_its_lines() {
    let (mut broker, stderr) = piped(&[]);
    await_that("the broker serves", || thalweg(broker.bootstrap(), &["topic", "list"]).code == Some(0));
    // These lines are several times the capacity of a pipe.
    let loggers: Vec<_> = (0..200).map(|number| format!("{HANDLERS}::m{number:090}")).collect();
    for _ in 0..5 {
        assert_eq!(alter(broker.bootstrap(), &loggers, false), 0);
    }
    broker.signal(Signal::Term);
    let (code, log) = finish(&mut broker, stderr);
    assert_eq!((code, log.matches("log level changed").count()), (Some(0), 1000));
    assert!(log.lines().last().unwrap().contains("INFO stopped"));
}

#[test]
fn the_reason_for_an_exit_is_the_last_line() {
    let (mut broker, stderr) = piped(&["thalweg.log.format=json", "log.dirs=/dev/null/data"]);
    let (code, log) = finish(&mut broker, stderr);
    let last: Value = serde_json::from_str(log.lines().last().unwrap()).unwrap();
    assert!(code == Some(1) && last["message"].as_str().unwrap().contains("/dev/null/data"), "{log}");
}
