//! Fills each kind of state to its limit, restarts the cluster, and joins an empty node.

mod coordinators;
mod metadata;

use std::time::Duration;

use thalweg_testkit::{Broker, Cluster, Options, Random, eventually, free_ports};

use self::coordinators::Amounts;
use crate::cluster::metadata::is_cut;
use crate::speaker::Speaker;
use crate::wire::Client;

const LOGINS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"secret\";";

/// Fills one kind of metadata through a node, and returns the check that a node has all of it.
type Fill = fn(&Node, Form) -> Check;
type Check = Box<dyn Fn(&Node)>;

/// The settings come last, because they take all room that is left in the metadata.
const KINDS: &[Fill] =
    &[metadata::acls, metadata::users, metadata::quotas, metadata::tokens, metadata::topics, metadata::settings];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// Few items, with the longest names.
    Short,
    /// The numbers of docs/reference/limits.md.
    Full,
}

impl Form {
    const fn choose(self, short: usize, full: usize) -> usize {
        match self {
            Self::Short => short,
            Self::Full => full,
        }
    }
}

/// A node's listeners.
struct Node {
    plain: String,
    sasl: String,
}

impl Node {
    /// Gives a node that has not started a second listener, with logins.
    fn of(broker: &mut Broker) -> Self {
        let [port] = free_ports();
        let plain = broker.bootstrap().to_owned();
        let sasl = format!("127.0.0.1:{port}");
        let listeners = format!("PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}");
        broker.options_mut().properties.push(("listeners".to_owned(), listeners));
        Self { plain, sasl }
    }

    fn connect(&self) -> Client {
        Client::connect(&self.plain)
    }

    fn log_in(&self) -> Client {
        let mut speaker = Speaker::connect(&self.sasl);
        speaker.plain(b"\0admin\0secret").unwrap();
        speaker.wire
    }
}

/// Letters that depend only on the seed, and hardly compress.
fn text(seed: usize, length: usize) -> String {
    const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    let mut random = Random(seed as u64);
    (0..length).map(|_| char::from(LETTERS[random.below(LETTERS.len() as u64) as usize])).collect()
}

fn options(form: Form) -> Options {
    let metadata_bytes = form.choose(8 << 20, 640 << 20);
    let ready_within = Duration::from_secs(form.choose(90, 600) as u64);
    Options { ready_within, stop_within: ready_within, ..Options::default() }
        .cores(1)
        .property("thalweg.metadata.max.bytes", metadata_bytes)
        .property("metadata.log.max.record.bytes.between.snapshots", metadata_bytes / 8)
        .property("log.segment.delete.delay.ms", 0)
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:ANONYMOUS;User:admin")
        .property("thalweg.registry.security.listener", "PLAINTEXT")
        .property("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .property("listener.name.sasl_plaintext.plain.sasl.jaas.config", LOGINS)
        .property("delegation.token.secret.key", "of the cluster")
}

fn fill_restart_and_join(form: Form) {
    let mut cluster = Cluster::prepare::<3>(coordinators::with_settings(options(form)));
    let mut nodes: Vec<Node> = cluster.nodes.iter_mut().map(Node::of).collect();
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();

    let amounts = if form == Form::Full { Amounts::LONG } else { Amounts::SHORT };
    coordinators::fill(&cluster, amounts);

    // At least two of the nodes forward their changes.
    let checks: Vec<Check> = KINDS.iter().zip(nodes.iter().cycle()).map(|(fill, node)| fill(node, form)).collect();
    for node in &cluster.nodes {
        eventually(|| if is_cut(node) { Ok(()) } else { Err(format!("the log is whole:\n{}", node.log_tail())) });
    }

    cluster.node(1).stop();
    cluster.node(2).kill9();
    cluster.node(3).kill9();
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();

    let joining = cluster.prepare_another();
    nodes.push(Node::of(joining));
    joining.spawn();
    cluster.await_ready();
    let log = cluster.get(4).log();
    assert!(log.contains("receiving a snapshot of the cluster's metadata in pieces"), "{log}");

    for node in &nodes {
        checks.iter().for_each(|check| check(node));
    }
    coordinators::check(&cluster, amounts);

    metadata::only_growth_is_refused(&nodes);
    coordinators::remove(&cluster);
}

#[test]
fn a_filled_cluster_restarts_and_takes_in_an_empty_node() {
    fill_restart_and_join(Form::Short);
}

#[test]
#[ignore = "long form: .ci/full filled"]
fn a_cluster_at_its_documented_limits_restarts_and_takes_in_an_empty_node() {
    fill_restart_and_join(Form::Full);
}
