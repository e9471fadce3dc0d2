//! Nodes that talk to each other over TLS: certificates of their own, and strangers who have others or none.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustls::ALL_VERSIONS;
use thalweg_testkit::certificates::{Authority, HERE, Identity, write};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, read, send};
use crate::node::Facts;
use crate::tls_client::{Client, tcp};

struct Secured {
    cluster: Cluster,
    authority: Authority,
    dir: tempfile::TempDir,
}

/// Three nodes whose certificates are for these hosts.
fn prepare(hosts: &[&str]) -> Secured {
    let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let trusted = write(dir.path(), "trusted.pem", authority.pem());
    let nodes: Vec<String> = (1..=3).map(|node| format!("User:O=Thalweg,CN=node-{node}")).collect();
    let options = Options::default()
        .property("security.inter.broker.protocol", "SSL")
        .property("super.users", nodes.join(";"))
        .property("ssl.truststore.type", "PEM")
        .property("ssl.truststore.location", trusted.display())
        .property("listener.name.rpc.ssl.keystore.type", "PEM");
    let mut cluster = Cluster::prepare::<3>(options);
    for (node, id) in cluster.nodes.iter_mut().zip(1..) {
        let identity = authority.vouch_for_host(&format!("node-{id}"), hosts);
        let store = write(dir.path(), &format!("node-{id}.pem"), &identity.pem()).display().to_string();
        node.options_mut().properties.push(("listener.name.rpc.ssl.keystore.location".to_owned(), store));
    }
    Secured { cluster, authority, dir }
}

fn start(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
}

fn await_line(node: &Broker, line: &str) {
    let until = Instant::now() + PATIENCE;
    while !node.log().contains(line) {
        assert!(Instant::now() < until, "the log does not say {line}:\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
}

impl Secured {
    /// What node 1 answers somebody who introduces itself as a node and shows this; nothing where the connection is cut.
    fn introduce(&self, shows: Option<&Identity>) -> String {
        let facts = Facts::member(&self.cluster_id(), 9);
        let mut client = Client::open(&self.cluster.rpc[0], &self.authority, shows, ALL_VERSIONS).unwrap();
        let mut answer = vec![0; 4096];
        let heard = client.send(&facts.call("question")).and_then(|()| client.stream().read(&mut answer));
        answer.truncate(heard.unwrap_or(0));
        String::from_utf8_lossy(&answer).into_owned()
    }

    fn cluster_id(&self) -> String {
        crate::cluster::forming::cluster_id(&self.cluster.nodes[0])
    }

    /// Everybody who should not be heard, on the port of node 1. Some stay connected for as long as they may.
    fn strangers_call(&self) -> Vec<TcpStream> {
        assert!(self.introduce(Some(&self.authority.vouch_for("node-2"))).contains("welcome"), "a node is heard");
        assert_eq!(self.introduce(None), "", "without a certificate");
        let foreign = Authority::new("foreign").vouch_for("node-2");
        assert_eq!(self.introduce(Some(&foreign)), "", "nobody vouches for it");
        let refused = self.introduce(Some(&self.authority.vouch_for("alice")));
        assert!(refused.contains("refused") && refused.contains("super.users"), "a client's certificate: {refused}");
        let plain = Facts::member(&self.cluster_id(), 9).call("question");
        for bytes in [plain, vec![0x5a; 100_000]] {
            let mut stream = tcp(&self.cluster.rpc[0]);
            // It may be closed before all of it is sent.
            let _ = stream.write_all(&bytes);
            let mut answer = Vec::new();
            let _ = stream.read_to_end(&mut answer);
            assert!(!answer.windows(4).any(|word| word == b"THWG"), "{answer:?}");
        }
        // The beginning of a ClientHello.
        let begin = |mut stream: TcpStream| stream.write_all(&[22, 3, 1, 1, 0, 1, 0]).map(|()| stream);
        (0..300).map(|_| begin(tcp(&self.cluster.rpc[0])).unwrap()).collect()
    }
}

#[test]
fn nodes_with_certificates_replicate_and_hear_nobody_else() {
    let mut secured = prepare(HERE);
    start(&mut secured.cluster);
    let bootstrap = secured.cluster.bootstrap();
    create_topic(&bootstrap, "secret", 1, 3);
    let producer = producer(&bootstrap);
    let mut written = Vec::new();
    let mut write_some = |tag: &str| {
        for n in 0..20 {
            // Larger than what is encrypted at a time.
            let value = format!("{tag}-{n}-{}", "x".repeat(n * 10_000));
            send(&producer, "secret", 0, &value);
            written.push(value);
        }
        written.clone()
    };
    write_some("before");
    let held = secured.strangers_call();
    write_some("beside strangers");
    let killed = leader(&bootstrap, "secret", 0, -1);
    secured.cluster.node(killed).kill9();
    write_some("without the leader");
    secured.cluster.node(killed).restart();
    // With another one gone, nothing is acknowledged that the one that came back does not have.
    secured.cluster.node(killed % 3 + 1).kill9();
    let written = write_some("after");
    assert_eq!(read(&bootstrap, "secret", 0), written);
    drop(held);
    let log = secured.cluster.nodes[0].log();
    for line in ["peer sent no certificates", "UnknownIssuer", "User:O=Thalweg,CN=alice is not accepted as a node"] {
        assert_eq!(log.matches(line).count(), 1, "{line}:\n{}", secured.cluster.nodes[0].log_tail());
    }
}

#[test]
fn a_certificate_that_is_replaced_counts_for_new_connections() {
    let mut secured = prepare(HERE);
    start(&mut secured.cluster);
    let shown = |secured: &Secured| {
        let node = secured.authority.vouch_for("node-2");
        let mut client = Client::open(&secured.cluster.rpc[0], &secured.authority, Some(&node), ALL_VERSIONS).unwrap();
        client.send(b"THWG").unwrap();
        client.server()
    };
    let before = shown(&secured);
    // One that no other node would take is not taken here either.
    let wrong = secured.authority.vouch_for("somebody").pem();
    write(secured.dir.path(), "node-1.pem", &wrong);
    await_line(&secured.cluster.nodes[0], "new connections keep the previous TLS settings: super.users");
    assert_eq!(shown(&secured), before);
    write(secured.dir.path(), "node-1.pem", &secured.authority.vouch_for("node-1").pem());
    await_line(&secured.cluster.nodes[0], "new connections get the new TLS settings");
    assert_ne!(shown(&secured), before);
    secured.cluster.node(2).restart();
}

#[test]
fn a_certificate_for_another_host_is_refused_unless_hosts_do_not_count() {
    let mut secured = prepare(&["elsewhere.example"]);
    secured.cluster.nodes.iter_mut().for_each(Broker::spawn);
    await_line(&secured.cluster.nodes[0], "certificate not valid for name");
    for node in &mut secured.cluster.nodes {
        node.kill9();
        let key = "listener.name.rpc.ssl.endpoint.identification.algorithm";
        node.options_mut().properties.push((key.to_owned(), String::new()));
    }
    start(&mut secured.cluster);
    create_topic(&secured.cluster.bootstrap(), "anywhere", 1, 3);
}

#[test]
fn nodes_that_wait_for_each_other_get_in_with_better_certificates() {
    let mut secured = prepare(&["elsewhere.example"]);
    secured.cluster.nodes.iter_mut().for_each(Broker::spawn);
    await_line(&secured.cluster.nodes[0], "certificate not valid for name");
    for id in 1..=3 {
        let better = secured.authority.vouch_for(&format!("node-{id}"));
        write(secured.dir.path(), &format!("node-{id}.pem"), &better.pem());
    }
    secured.cluster.await_ready();
}
