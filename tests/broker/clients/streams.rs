//! Kafka Streams with exactly_once_v2, beside a broker that is killed and stopped while it works: as members of a classic group,
//! and of a streams group (KIP-1071). And an application in two zones: where its copies are, and what Kafka's tool says of it.

use std::time::Duration;

use thalweg_testkit::{Broker, Options};

use crate::jvm::Jars;
use crate::suite::{self, Expected};

const LINES: u32 = 6000;

/// After how many written lines something happens to the broker.
const KILLED_AT: [&str; 2] = ["progress 1500\n", "progress 4500\n"];
const STOPPED_AT: &str = "progress 3000\n";

/// In a classic group the leader of the members gives out the tasks.
pub fn classic(jars: &Jars) {
    let expected = Expected { suite: "streams", checks_min: 2, timeout: Duration::from_secs(300) };
    run(jars, "classic", expected);
}

/// In a streams group the broker does.
pub fn streams(jars: &Jars) {
    let expected = Expected { suite: "streams-group", checks_min: 3, timeout: Duration::from_secs(300) };
    run(jars, "streams", expected);
}

/// The topology is told as the application itself tells it, also after a restart of the broker.
pub fn racks(jars: &Jars) {
    let mut broker = Broker::start(options());
    let dir = thalweg_testkit::scratch_dir();
    let mut java = jars.java("thalweg.clients.StreamsRacks");
    java.arg(broker.bootstrap()).arg(dir.path());
    let expected = Expected { suite: "streams-racks", checks_min: 3, timeout: Duration::from_secs(300) };
    suite::run(expected, java, &suite::log_path(expected.suite));
    broker.restart();
    let mut tool = jars.java("org.apache.kafka.tools.streams.StreamsGroupCommand");
    tool.args(["--bootstrap-server", broker.bootstrap(), "--describe", "--topology", "--group", "racks"]);
    let output = tool.output().unwrap();
    let told = String::from_utf8_lossy(&output.stdout);
    let expected = std::fs::read_to_string(dir.path().join("topology")).unwrap();
    assert!(told.contains("Source: ") && output.status.success(), "{output:?}");
    assert_eq!(words(&told), words(&expected), "{told}");
    broker.stop();
}

/// Of the nodes, whose order is nobody's concern. Global stores are numbered anew by the tool.
fn words(text: &str) -> Vec<&str> {
    let nodes = text.lines().filter(|line| !line.contains("Sub-topology"));
    let mut words: Vec<&str> = nodes.flat_map(str::split_whitespace).collect();
    words.sort_unstable();
    words
}

fn options() -> Options {
    Options::default()
        .property("group.initial.rebalance.delay.ms", 0)
        .property("group.streams.initial.rebalance.delay.ms", 500)
        .property("group.streams.min.heartbeat.interval.ms", 200)
        .property("group.streams.heartbeat.interval.ms", 200)
}

fn run(jars: &Jars, protocol: &str, expected: Expected) {
    let mut broker = Broker::start(options());
    let dir = thalweg_testkit::scratch_dir();
    let mut java = jars.java("thalweg.clients.StreamsExact");
    java.arg(broker.bootstrap()).arg(dir.path()).arg(LINES.to_string()).arg(protocol);
    let (mut kills, mut stops) = (0, 0);
    suite::run_beside(expected, java, &suite::log_path(expected.suite), |said| {
        if KILLED_AT.get(kills).is_some_and(|moment| said.contains(moment)) {
            kills += 1;
            broker.restart();
        }
        if stops == 0 && said.contains(STOPPED_AT) {
            stops += 1;
            broker.stop();
            broker.restart();
        }
    });
    assert_eq!((kills, stops), (KILLED_AT.len(), 1), "the broker was killed and stopped meanwhile");
    broker.stop();
}
